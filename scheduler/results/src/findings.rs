//! What the user should know about a test stage, and how severe that is. The verdict follows from these findings, which
//! the module `checks` makes.

pub mod deciding;
pub mod failure_counts;
pub mod finding;
pub mod runner_finding;
mod shortfalls;
