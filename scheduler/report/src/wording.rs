//! Puts facts into words, once for all formats.
//!
//! In: findings, events, verdicts and numbers. Out: sentences, names and marks.

pub mod common;
pub mod comparing;
pub mod judging;
pub mod load;
pub mod runners;
