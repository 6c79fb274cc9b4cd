//! Decides which files may leave this machine.

pub mod carrier;
pub mod git_ignore;
pub mod project;
pub mod secret;
