//! Whether a run passed, and why: its verdict, problems, warnings and notes.

pub mod finding_lists;
pub mod findings;
pub mod obstacle_text;
pub mod verdict;
pub mod warnings;
