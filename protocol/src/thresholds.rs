//! Thresholds, as both programs must read them.
//!
//! In: their text, such as `http_req_duration: p(95)<500`. Out: the metric, its tags and the condition.

pub mod added_threshold;
pub mod built_in_metrics;
pub mod condition;
pub mod stop;
pub mod tallies;
pub mod tally;

/// For all scripts of a test together. A runner's last report has room for this many, each on a metric of its own.
pub const MAX_THRESHOLDS: usize = 1000;
