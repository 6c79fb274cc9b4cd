//! Finds what the user should know about a test stage, and how severe that is.
//!
//! In: the runners' states and the merged result. Out: findings, from which the verdict follows.

mod at_limit;
pub mod command;
pub mod deciding;
pub(crate) mod doubts;
pub mod excuses;
pub mod finding;
pub(crate) mod load_checks;
pub mod old_agents;
pub mod option_checks;
pub mod quality_checks;
pub mod runner_checks;
pub mod runner_finding;
pub mod runner_timing;
pub mod totals_checks;
pub mod unfinished;
pub mod unknown_types;
