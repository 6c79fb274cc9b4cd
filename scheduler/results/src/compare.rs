//! Compares a result with earlier ones: `--baseline`, `--baseline-fail`, `--history` and `tminus compare`.
//!
//! In: the `summary.json` of a run or a search, and those of earlier ones. Out: each difference, what fails the gate,
//! and one [`Conclusion`].

pub(crate) mod baseline;
pub(crate) mod capacity;
pub(crate) mod chosen_runs;
pub(crate) mod compare_limit;
pub(crate) mod compare_run;
pub(crate) mod compare_steps;
pub(crate) mod comparison_finding;
mod conclusion;
pub(crate) mod difference;
mod ending;
pub(crate) mod failed_shares;
pub(crate) mod finished_runs;
pub(crate) mod noise;
mod own_failures;
#[cfg(test)]
mod pair_tests;
pub(crate) mod run_files;
pub(crate) mod same_plan;
mod usable_runs;

pub use compare_run::Comparison;
pub use conclusion::{Change, Conclusion, DecidingFact};
pub use failed_shares::has_mostly_failed;
pub use run_files::{result_in, summary_paths};
