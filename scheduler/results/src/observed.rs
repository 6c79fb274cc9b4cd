//! What the target's pods did during a test: `--observe` and `--prometheus`.
//!
//! These are the types that the crate `observe` fills, and the threshold `target_restarts` on them.

pub mod series;
pub mod target_activity;
pub mod target_notes;
pub mod target_pods;
pub mod target_threshold;
pub mod target_workload;
