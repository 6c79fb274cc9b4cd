//! Brings tminus-agent and a script's files into pods whose images lack them.
//!
//! In: files on this machine. Out: an archive with the agent in ConfigMaps, and one with the files in Secrets.

pub mod agents;
pub mod package;
pub mod upload;
