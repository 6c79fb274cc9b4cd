//! The result of a test stage: what all runners measured together, what went wrong, and the exit code.
//!
//! [`assess_runners`] evaluates each runner, and [`measure_stage`] the whole stage. After the crate `compare` has held
//! that against earlier runs, [`decide_stage`] returns the final [`Summary`]. That is plain data, which the crate `report`
//! formats. Its [`Verdict`] is a function of its [`Finding`]s. The crate `record` defines the rows that a file stores.
//!
//! The modules are layers. Each builds on those before it:
//!
//! - `verdict`: passed, amber or failed, and the exit code
//! - `output_directory`: where results are written
//! - `merge`: the runners' numbers, added up
//! - `thresholds`: which thresholds hold, and which failures they allow
//! - `observed`: what the crate `observe` finds
//! - `events`: stalls, bursts of failures, and slow times
//! - `steps`: the result at each load
//! - `compared`: what the crate `compare` finds
//! - `findings`: what the user should know, and how severe that is
//! - `summary`: the whole result of a stage
//! - `checks`: the rules that make findings and steps
//! - `circumstances`: what was tested, and in which build
//! - `to_file`: puts a summary into the form of `summary.json`
//! - `judging`: applies all rules to a stage
//! - `result_options`: the options that ask for all this

mod checks;
mod circumstances;
mod compared;
mod events;
mod findings;
#[cfg(any(test, feature = "fixtures"))]
pub mod fixtures;
mod judging;
mod merge;
mod observed;
mod output_directory;
mod result_options;
mod steps;
mod summary;
mod thresholds;
mod to_file;
mod verdict;

pub use checks::command;
pub use checks::context::{Context, Excuses};
pub use checks::runner_checks::{Assessment, assess_runners};
pub use circumstances::build_server::pipeline_from_environment;
pub use compared::Comparison;
pub use compared::comparison_finding::{
    ComparisonFinding, GateObstacle, LeftOut, Mismatch, ShortHistory,
};
pub use compared::conclusion::{Conclusion, Reservation, RunnerResource, Side};
pub use compared::difference::{Difference, main_latency};
pub use compared::earlier_values::{ENOUGH_RUNS, EarlierValues};
pub use compared::value_kinds::{GateExcuse, MIN_DIVISOR, Quantity, Topic};
pub use events::{Medians, TestEvent, Trouble, Unanswered, unanswered_times};
pub use findings::failure_counts::{Attempted, Failures};
pub use findings::finding::{
    CorrectedClock, Demand, EarlierStage, EmptyThreshold, Finding, StageProblem, Unexcused,
};
pub use findings::runner_finding::{AbortingThreshold, Loss, RunnerFinding};
pub use judging::{
    Aftermath, decide_stage, judge_aftermath, measure_stage, summarize_not_started,
    summarize_so_far,
};
pub use merge::dropped_iterations::DroppedIterations;
pub use merge::group::RunnerGroup;
pub use merge::load_over_time::{CountedRunner, LoadOverTime};
pub use merge::merged_result::{MergedResult, RequestRow, TREND_STATISTICS};
pub use merge::percentile::median;
pub use merge::scenario_rows::{PartOfLoad, idle_scenarios};
pub use merge::silence::{Afterwards, Silence};
pub use merge::test_load::TestLoad;
pub use observed::series::{Allowance, AtLimit, Reading, UsageSeries};
pub use observed::target_activity::{Query, TargetActivity};
pub use observed::target_notes::TargetNote;
pub use observed::target_pods::{PodCount, PodHistory, SAME_MOMENT_SECONDS};
pub use observed::target_threshold::is_about_target;
pub use observed::target_workload::{EventKind, Workload, WorkloadEvent};
pub use output_directory::OutputDirectory;
pub use result_options::{OtherNames, ResultOptions, parse_percent};
pub use steps::load_limit::{LimitRange, LoadLimit};
pub use steps::load_measure::LoadMeasure;
pub use steps::request_courses::{CoursePoint, RequestCourse, request_courses};
pub use steps::turning_points::TurningPoints;
pub use summary::by_script::ScenarioWithRequests;
pub use summary::counted::CountedStage;
pub use summary::measured::MeasuredStage;
pub use summary::script_data::metrics_for_script;
pub use summary::{StageNumbers, State, Summary};
pub use thresholds::obstacle::Obstacle;
pub use thresholds::request_limits::{Limit, LimitedMetric, is_named, limit};
pub use verdict::exit_reason::ExitReason;
pub use verdict::{Severity, Verdict};
