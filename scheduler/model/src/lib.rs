//! The types that all crates of the scheduler share: a [`RunnerState`] and its [`Status`], the [`StageOutcome`] of a test stage,
//! and [`Error`].

mod counted_runners;
mod error;
#[cfg(any(test, feature = "fixtures"))]
#[path = "runner_fixtures.rs"]
pub mod fixtures;
mod grouped_runners;
mod lost_files;
mod outcome;
mod reported_metrics;
mod runner_state;
mod script_names;
mod stage;
mod summed_seconds;
mod test_name;

pub use counted_runners::{CountedRunners, Coverage, SMOOTHED_SECONDS};
pub use error::{Error, check, on_file};
pub use grouped_runners::{GroupedRunners, name_with_node};
pub use lost_files::LostFiles;
pub use outcome::{ClocksApart, ScriptRunners, StageOutcome};
pub use reported_metrics::{MetricsOfRunner, ReportedMetrics, Results};
pub use runner_state::{
    AfterK6, AgentSource, LOST_AFTER, NextK6, RENEWALS_UNTIL_LOST, RunnerEnd, RunnerState, Status,
    Stuck, Waiting,
};
pub use script_names::script_names;
pub use stage::{Stage, StageKind, is_named_as_warm_up};
pub use summed_seconds::{SummedSeconds, reporting_runners, seconds_reported_by_all};
pub use test_name::{UNNAMED_SCRIPT, name_in_suite, test_label};
