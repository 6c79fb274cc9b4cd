//! Compares a result with earlier ones: `--baseline`, `--baseline-fail`, `--history` and `tminus compare`.
//!
//! It reads each run as a [`record::RunRecord`], whatever the mode, and even the run that has just ended. Its answer is a
//! [`results::Comparison`], which is plain data.
//!
//! The modules are layers. Each builds on those before it:
//!
//! - `margin`: how much a value must move
//! - `percentiles`: how far sampling moves a time
//! - `same_plan`: whether two runs planned the same load
//! - `limits`, `ending`: where a stress test's target gave way, and whether it stayed down
//! - `values`: the one list of a run's values
//! - `test_id`: which results belong to the same test
//! - `runs`: the files of the earlier runs, and which of them can be used
//! - `comparison`: a row for each value, the gate, and the conclusion
//! - `finished`: `tminus compare`
//! - `history`: the runs in a `--history` directory
//! - `output`: the last two, in words and charts

mod comparison;
mod ending;
mod finished;
pub mod history;
mod limits;
mod margin;
pub mod output;
mod percentiles;
mod runs;
mod same_plan;
mod test_id;
pub mod values;

pub use comparison::compare;
pub use comparison::compare_limit::compare_searches;
pub use finished::finished_runs::FinishedRuns;
pub use finished::finished_suites::FinishedSuites;
pub use margin::Margin;
pub use runs::baseline::{Baseline, Baselines, left_out};
pub use runs::chosen_runs::{chosen_runs, is_in_suite, read_baselines};
pub use runs::replaced_baselines::ReplacedBaselines;
pub use runs::run_files::{is_failed_run, result_in, summary_paths, tests_of_suite};
pub use test_id::TestId;
