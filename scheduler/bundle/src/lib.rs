//! Finds the files that a script needs, and decides which of them may leave this machine.

mod file_checks;
mod file_search;
mod needed_files;
mod parsed_code;

pub use file_checks::carrier::Carrier;
pub use file_search::advised_command::may_be_secret;
pub use file_search::code_path::{absolute_without_dots, directory_of};
pub use file_search::flag_files::{rewrite_paths, secret_source_files, with_file_of_variable};
pub use needed_files::{Bundle, BundleOptions, find_files};
pub use parsed_code::read_variables::Effect;
