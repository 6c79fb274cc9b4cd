//! The result of a test stage: what all runners measured together, what went wrong, and the exit code.
//!
//! [`assess_runners`] evaluates each runner. [`judge`] then evaluates the whole stage, and returns a [`Summary`]. That
//! is plain data, which the crate `report` formats. Its [`Verdict`] is a function of its [`Finding`]s.

mod assess;
mod baseline;
pub mod command;
mod compare;
mod compare_limit;
mod demands;
mod difference;
mod doubts;
mod events;
mod finding;
mod group;
pub mod history;
mod merge;
mod merged_result;
mod output_directory;
mod percentile;
mod reason;
mod recording;
mod result_options;
mod row;
mod run_metadata;
mod runner_finding;
mod runner_timing;
#[cfg(any(test, feature = "samples"))]
#[path = "sample_results.rs"]
pub mod samples;
mod scenario_rows;
mod script_data;
pub mod search;
mod series;
mod start_spread;
mod summary;
mod target_activity;
mod target_notes;
mod target_pods;
mod target_threshold;
mod target_workload;
mod thresholds;
mod unfinished;
mod unit;
mod unknown_types;
mod verdict;

pub use assess::{Assessment, assess_runners};
pub use baseline::{Baseline, ENOUGH_RUNS};
pub use compare_limit::compare_limit;
pub use difference::{Difference, Meaning, median};
pub use doubts::MANY_FAILED_REQUESTS;
pub use events::{Medians, TestEvent, Trouble};
pub use finding::{Demand, Finding, Obstacle, Severity, StageProblem};
pub use group::Group;
pub use merged_result::{MergedResult, RequestRow, TREND_STATISTICS};
pub use output_directory::OutputDirectory;
pub use reason::ExitReason;
pub use recording::{
    Allowance, EventKind, ObservedPods, PodEvent, PodId, PodRecord, Reading, Recording, UsageRecord,
};
pub use result_options::{ResultOptions, parse_percent};
pub use row::{MeasuredByRunner, RunnerRow};
pub use run_metadata::{Pipeline, RunMetadata};
pub use runner_finding::{AbortingThreshold, Loss, RunnerFinding};
pub use scenario_rows::{CompletedIterations, PartOfLoad, ScenarioRow};
pub use script_data::metrics_for_script;
pub use series::{AtLimit, Series};
pub use summary::{Context, State, Summary, judge, summarize_not_started, summarize_so_far};
pub use target_activity::{Query, TargetActivity};
pub use target_notes::TargetNote;
pub use target_pods::{PodCount, PodHistory, SAME_MOMENT_SECONDS};
pub use target_threshold::is_about_target;
pub use target_workload::{Event, Workload};
pub use thresholds::{Threshold, ThresholdVerdict};
pub use unit::Unit;
pub use verdict::Verdict;
