//! Compares a result with earlier ones: `--baseline`, `--baseline-fail` and `--history`.
//!
//! In: a merged result or a search's answer, and the earlier results. Out: each difference, and whether it is worse.

pub mod baseline;
pub mod compare_limit;
pub mod compare_run;
pub mod difference;
