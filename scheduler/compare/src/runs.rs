//! The runs of a comparison: which ones the user has named, where their files are, and which of them can be used.

pub mod baseline;
pub mod chosen_runs;
pub mod lasting_gains;
pub mod replaced_baselines;
pub mod run_files;
pub mod sent_file;
pub mod small_files;
pub mod usable_runs;
