//! Learns about a test before k6 runs it.
//!
//! In: the user's k6 command. Out: the script's options, thresholds and files, and what its code uses.

pub mod added_thresholds;
pub mod archive;
mod declared_trends;
mod module_reader;
mod name;
mod name_flow;
pub mod parser_process;
pub mod script_facts;
pub mod script_thresholds;
mod script_uses;
