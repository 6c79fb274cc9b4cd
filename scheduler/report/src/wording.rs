//! Puts facts into words, once for all formats.
//!
//! In: findings, events, verdicts and numbers. Out: sentences, names and marks.

pub mod comparison_lines;
pub mod counted_text;
pub mod event_lines;
pub mod finding_lists;
pub mod findings;
pub mod health_text;
pub mod history_text;
pub mod marks;
pub mod obstacle_text;
pub mod phrases;
pub mod request_names;
pub mod runner_text;
pub mod runners_line;
pub mod step_text;
pub mod stretches;
pub mod target_lines;
pub mod threshold_limits;
pub mod totals_text;
pub mod values;
pub mod verdict;
pub mod warnings;
