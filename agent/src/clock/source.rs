//! The steps that each source of time takes, in their order.

use std::time::Duration;

use super::measurement::{ClockError, Measurement};

pub trait Source {
    /// Keeps the measurement good enough, with as few requests as possible. It must run beside the other steps.
    async fn keep_measuring(&self) -> !;

    /// Waits until the runner may report that it is ready.
    ///
    /// `explain`: gets each new reason why it may not.
    async fn wait_until_ready(&self, explain: impl Fn(&str)) -> Result<(), ClockError>;

    /// Measures once more, within `time_left`. If that fails, the earlier measurements still count.
    async fn measure_before_start(&self, time_left: Duration);

    /// The measurement to start by.
    fn measurement(&self) -> Result<Measurement, ClockError>;
}
