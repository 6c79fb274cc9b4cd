//! The result of a command such as `make load`, in which each `k6 run` is a test.
//!
//! In: the result of each test. Out: one verdict and one set of files for the command.

pub mod command_result;
mod test_list;
pub mod test_of_command;
