//! A runner's steps up to the start.
//!
//! In: a paused k6, and the scheduler's messages. Out: a k6 that was resumed at the start time.

mod check_variables;
pub mod claim_test;
pub mod get_ready;
pub mod read_test;
pub mod run_setup;
pub mod single_runner;
pub mod wait_for_start;
