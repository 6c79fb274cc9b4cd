//! Learns about a test before k6 runs it.
//!
//! In: the user's k6 command. Out: the script's options, thresholds and files.

pub mod added_thresholds;
pub mod archive;
pub mod number_uses;
pub mod script_facts;
pub mod script_thresholds;
mod summary_changes;
