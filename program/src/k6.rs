//! How a user's command starts k6.
//!
//! In: the words of a command. Out: k6's program, flags and script, or a way to pose as k6 for that command.

pub mod find_k6;
pub mod guessed_k6;
pub mod k6_command;
pub mod k6_log;
pub mod posing;
pub mod standard_input;
