//! The plain rows that a result shows and stores. The crate `results` fills them in.

pub mod estimate;
pub mod peak;
pub mod pipeline;
pub mod run_metadata;
pub mod runner_metrics;
pub mod runner_row;
pub mod runner_threshold;
pub mod runner_values;
pub mod scenario_row;
pub mod spread;
pub mod stage_totals;
pub mod step;
pub mod threshold;
pub mod threshold_course;
pub mod unfinished_runner;
pub mod unit;
