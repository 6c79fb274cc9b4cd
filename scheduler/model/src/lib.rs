//! The types that all crates of the scheduler share: a [`Runner`] and its [`Status`], the [`Outcome`] of a test stage,
//! and [`Error`].

mod error;
mod grouped_runners;
mod outcome;
mod reported_figures;
mod runner;
#[cfg(any(test, feature = "samples"))]
pub mod samples;
mod script_names;

pub use error::{Error, check, on_file};
pub use grouped_runners::GroupedRunners;
pub use outcome::{Outcome, Script};
pub use reported_figures::{FiguresOfRunner, ReportedFigures, Results};
pub use runner::{LOST_AFTER, RENEWALS_UNTIL_LOST, Runner, RunnerEnd, Status, Stuck, Waiting};
pub use script_names::script_names;
