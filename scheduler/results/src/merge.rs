//! Adds up what the runners measured, as if they were one k6.
//!
//! In: each runner's result. Out: the metrics, percentiles and rows of the whole test.

pub mod counted_plan;
pub mod dropped_iterations;
pub mod group;
pub mod load_over_time;
pub mod load_phase;
pub mod merge_metrics;
pub mod merged_result;
pub mod percentile;
pub mod runner_metrics;
pub mod runner_row;
pub mod scenario_rows;
pub mod sender;
pub mod silence;
pub mod stage_totals;
pub mod start_spread;
pub mod test_load;
pub mod unfinished;
pub mod unit;
