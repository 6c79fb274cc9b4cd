//! A runner's steps after its load: teardown(), the last report, and the verdict.
//!
//! In: a k6 whose load is over. Out: the last status report, with the result.

pub mod end_of_load;
pub mod last_report;
pub mod run_teardown;
mod send_files;
pub mod wait_for_files;
pub mod wait_for_verdict;
