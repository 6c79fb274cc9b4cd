//! Checks where k6 would send its samples and write its files in a pod.
//!
//! In: the commands of a Job's containers. Out: warnings about what would be split up or lost, and a Job that sends its
//! summaries back.

pub mod cloud_output;
pub mod written_files;
