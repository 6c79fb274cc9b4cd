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
}
