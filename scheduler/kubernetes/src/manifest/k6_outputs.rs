//! Checks where k6 would send its samples and write its files in a pod.
//!
//! In: the commands of a Job's containers. Out: warnings about what would be split up or lost.

pub mod cloud_output;
pub mod written_files;
