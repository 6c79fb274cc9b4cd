//! How a run compares with earlier ones.

pub mod comparison_lines;
pub mod history_text;
