//! Reads the samples of a k6 process, and adds them up. Nothing here can start, stop or delay a test.
//!
//! In: k6's CSV output, through a named pipe. Out: totals by metric, by request and over time, and, with or without samples,
//! the runner's `health`: its CPU and memory.

pub mod health;
pub mod live_numbers;
pub mod metrics;
mod samples;
mod steady_time;

pub use samples::{NewestErrors, Samples};
pub use steady_time::{Nanoseconds, SteadyTime, TENTH_OF_SECOND};
