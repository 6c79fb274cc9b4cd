//! The errors in k6's log, in a form that adds up over runners.
//!
//! In: messages. Out: groups of like messages, with their counts.

pub mod error_message;
pub mod logged_errors;
