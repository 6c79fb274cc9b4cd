//! `tminus compare`: the comparison of `--baseline`, for runs that are all over.

pub mod finished_runs;
pub mod finished_suites;
