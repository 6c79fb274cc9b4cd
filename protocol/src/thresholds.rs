//! Thresholds, as both programs must read them.
//!
//! In: their text, such as `http_req_duration: p(95)<500`. Out: the metric, its tags and the condition.

pub mod added_threshold;
pub mod built_in_metrics;
pub mod condition;
pub mod stop;
pub mod tallies;
pub mod tally;
