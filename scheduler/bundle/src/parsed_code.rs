//! Parses a script's modules without running them: the values in their code, and the variables that they read.

pub mod archived_code;
pub mod bindings;
pub mod env_helpers;
pub mod env_names;
pub mod module;
pub mod overridden;
pub mod read_variables;
pub mod syntax;
pub mod value;
