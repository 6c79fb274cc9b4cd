//! What a stored run is: the types that write `summary.json`, and the rules that reading one of any release needs.
//!
//! It merges and judges nothing. The crate `results` fills these types, and `compare` reads them.
//!
//! The modules are layers. Each builds on those before it:
//!
//! - `allowances`: which failures a script allows
//! - `rows`: a runner, a scenario, a step, a threshold, and the other parts of a result
//! - `differences`: what a file keeps of a comparison
//! - `summary_file`: the content of `summary.json`
//! - `run_record`: a run as a comparison reads it, in one form for both modes

mod allowances;
mod differences;
#[cfg(any(test, feature = "fixtures"))]
pub mod file_fixtures;
mod json_numbers;
mod rows;
mod run_record;
pub mod summary_file;

pub use allowances::allowed_failures::{
    CHECKS, FailureAllowance, MANY_FAILED_REQUESTS, allows_failures, are_many_failed, are_most,
};
pub use allowances::failure_statistic::{FailureStatistic, failures_among};
pub use differences::compared_steps::{ComparedSteps, StepPair};
pub use differences::difference_fields::{DifferenceFields, Differences, EarlierRange, Meaning};
pub use differences::earlier_run::{EarlierRun, RunId};
pub use rows::estimate::Estimate;
pub use rows::peak::Peak;
pub use rows::pipeline::Pipeline;
pub use rows::run_metadata::{EarlierTest, Order, RunMetadata, VainAttempts};
pub use rows::runner_metrics::{RunnerMetric, RunnerMetrics};
pub use rows::runner_row::{MeasuredByRunner, RunnerRow};
pub use rows::runner_threshold::{RunnerThreshold, ThresholdDoubt};
pub use rows::runner_values::{RunnerValues, ValueUnit};
pub use rows::scenario_row::{COMPLETE_SHARE, CompletedIterations, ScenarioRow};
pub use rows::spread::Spread;
pub use rows::stage_totals::{RangeOfRunners, StageTotals};
pub use rows::step::{
    MAX_DROPPED_SHARE, MIN_MISSES, MIN_SAMPLES_OF_STEP, Step, StepDoubt, StepRequests,
    are_too_many_failed,
};
pub use rows::threshold::{Threshold, ThresholdVerdict};
pub use rows::threshold_course::ThresholdCourse;
pub use rows::unfinished_runner::UnfinishedRunner;
pub use rows::unit::{Unit, built_in_unit};
pub use run_record::read_file::FoundRun;
pub use run_record::{Origin, RunRecord, outage, own_failures};
