//! What the target's pods did during a test: `--observe` and `--prometheus`.
//!
//! In: a recording of pods, events and usage. Out: the activity of each workload, and `target_restarts`.

pub mod recording;
pub mod series;
pub mod target_activity;
pub mod target_notes;
pub mod target_pods;
pub mod target_threshold;
pub mod target_workload;
