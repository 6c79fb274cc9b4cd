//! The rules that judge a test stage.
//!
//! In: the runners' states, the merged result and the options. Out: findings, and the courses and steps of a summary.

pub(crate) mod accept;
mod at_limit;
pub mod clock_checks;
pub mod command;
pub mod context;
pub mod courses;
pub mod doubts;
pub mod excuses;
pub mod find_steps;
pub mod load_checks;
mod never_worked;
pub mod option_checks;
pub mod quality_checks;
pub mod runner_checks;
mod runner_timing;
mod totals_checks;
mod unknown_types;
