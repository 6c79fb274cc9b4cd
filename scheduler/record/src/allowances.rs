//! What the thresholds of a script say about its failures.

pub mod allowed_failures;
pub mod failure_statistic;
