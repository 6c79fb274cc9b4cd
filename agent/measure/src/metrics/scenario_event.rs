//! What a sample shows about the iterations of a scenario.

/// What a sample shows about its part of the test.
#[derive(Debug, Clone, Copy)]
pub enum ScenarioEvent {
    /// An iteration, setup() or teardown() ended in any way.
    Ended,
    IterationCompleted {
        milliseconds: f64,
    },
    IterationsDropped(u64),
    Request,
    /// A session is a WebSocket or a gRPC stream.
    SessionOpened,
    SessionRefused,
    MessageReceived,
}

impl ScenarioEvent {
    /// Whether it shows that an iteration got further.
    pub fn is_sign_of_life(self) -> bool {
        matches!(self, Self::IterationCompleted { .. } | Self::Request | Self::MessageReceived)
    }
}
