//! Finds the files that a script and its command name, with k6 or from the parsed code.

pub mod advised_command;
pub mod code;
pub mod code_path;
pub mod flag_files;
pub mod packed_by_k6;
pub mod path_finder;
