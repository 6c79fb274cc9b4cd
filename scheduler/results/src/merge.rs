//! Adds up what the runners measured, as if they were one k6.
//!
//! In: each runner's result. Out: the metrics, percentiles and rows of the whole test.

pub mod add_exports;
pub mod add_totals;
pub mod counted_plan;
pub mod describe_runner;
pub mod dropped_iterations;
pub mod group;
pub mod load_over_time;
pub mod load_phase;
pub mod merge_metrics;
pub mod merged_result;
pub mod percentile;
pub mod scenario_rows;
pub mod sender;
pub mod silence;
pub mod start_spread;
pub mod test_load;
pub mod unfinished;
