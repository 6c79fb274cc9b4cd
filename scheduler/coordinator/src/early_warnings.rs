//! What the user must know before any load is generated.
//!
//! In: what the ready runners report about their script and settings. Out: warnings, or a refusal to start.

pub mod memory_notes;
pub mod repeated_numbers;
pub mod repeated_scripts;
pub mod same_test;
pub mod service_links;
pub mod settings_check;
pub mod split_warnings;
pub mod unheard_settings;
