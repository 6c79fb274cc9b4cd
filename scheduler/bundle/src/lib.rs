//! Finds the files that a script needs, and decides which of them may leave this machine.

mod advised_command;
mod archived_code;
mod bindings;
mod carrier;
mod code;
mod code_path;
mod env_helpers;
mod env_names;
mod flag_files;
mod git_ignore;
mod module;
mod needed_files;
mod overridden;
mod packed_by_k6;
mod path_finder;
mod project;
mod read_variables;
mod secret;
mod syntax;
mod value;

pub use advised_command::may_be_secret;
pub use carrier::Carrier;
pub use code_path::{absolute_without_dots, directory_of};
pub use flag_files::{rewrite_paths, secret_source_files, with_file_of_variable};
pub use needed_files::{Bundle, BundleOptions, find_files};
pub use read_variables::Effect;
