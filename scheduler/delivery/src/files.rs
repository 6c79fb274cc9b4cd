//! The directories of `--results` and `--history`.
//!
//! In: a result, and the files from the script's handleSummary(). Out: this run's files, and none of an earlier run.

pub mod directories;
pub mod earlier_results;
pub mod file_names;
pub mod history_files;
pub mod own_files;
pub mod part_marker;
pub mod pod_files;
pub mod result_files;
pub mod script_files;
