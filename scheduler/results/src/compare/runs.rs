//! The runs of a comparison: which ones the user has named, where their files are, and which of them can be used.

pub(crate) mod chosen_runs;
pub(crate) mod finished_runs;
pub(super) mod finished_suites;
pub(crate) mod run_files;
pub(super) mod usable_runs;
