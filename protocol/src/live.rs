//! What a runner measures beyond k6's summary, and reports while it runs.
//!
//! In: requests, with their times and names. Out: counts for each second and name, which add up over runners.

pub mod failure_cause;
pub mod highlights;
pub mod latency_histogram;
pub mod live_metrics;
pub mod message_counts;
pub mod protocol_counts;
pub mod timeline;
