//! Compares a result with earlier ones: `--baseline`, `--baseline-fail`, `--history` and `tminus compare`.
//!
//! In: the `summary.json` of a run or a search, and those of earlier ones. Out: each difference, and what it means.

pub mod baseline;
pub mod compare_limit;
pub mod compare_run;
pub mod compare_steps;
pub mod comparison_finding;
pub mod difference;
pub mod finished_runs;
pub mod noise;
pub mod same_plan;
