//! The code that two programs share, including the documents that they exchange: `tminus`, which is called the
//! *scheduler* here, and `tminus-agent`, the *agent* that runs k6 in each runner.
//!
//! - A *run* has one or more *stages*, such as a warm-up and the main test. Each has its own start time.
//! - A *runner* is a k6 process with the agent that started it.
//! - A [`Message`] goes from the scheduler to a stage's runners. The most important one is the [`StartPlan`], which contains
//!   the start time.
//! - A [`Report`] is a runner's status report to the scheduler.
//! - The [`Store`] carries messages and reports.
//!
//! Users' images may contain an agent of another release. Both programs must have the same [`Format`].

mod common_clock;
pub mod exit;
mod format;
mod further_tests;
mod k6_return;
mod live;
mod load_part;
pub mod measurements;
mod names;
pub mod needed_variables;
pub mod parts;
mod report;
mod script_errors;
mod setup_data;
mod stage_settings;
mod start_plan;
pub mod store;
mod thresholds;
mod written_file;

use chrono::{DateTime, Datelike, Utc};

pub use common_clock::{
    API_SERVER_SOURCE, ApiServerClock, ClockReference, MAX_SERVER_DISTANCE, NodeClock, NodeOffset,
    Uncompared,
};
pub use exit::ExitMeaning;
pub use format::Format;
pub use further_tests::{FurtherTests, MAX_TESTS, Refusal};
pub use k6_return::{EndedK6, K6Return};
pub use live::failure_cause::{Failure, FailureCause};
pub use live::highlights::{
    Highlights, MAX_HIGHLIGHTED_REQUESTS, NEWEST_PROBLEMS, Problem, ProblemSource,
};
pub use live::latency_histogram::LatencyHistogram;
pub use live::live_metrics::{LiveMetrics, OTHERS, take_unimportant_names};
pub use live::message_counts::MessageCounts;
pub use live::protocol_counts::{
    Attempts, Protocol, ProtocolCounts, WEBSOCKET_METHOD, duration_metric,
};
pub use live::timeline::names_over_time::FollowedNames;
pub use live::timeline::{FEW_NAMES, Interval, Timeline};
pub use load_part::{LoadPart, vus_in_part};
pub use measurements::{Check, Kind, Metric, RunnerResult, checks, keep_worst_checks, percent_of};
pub use names::{RunnerName, StageName};
pub use report::clean;
pub use report::clock_steps::ClockSteps;
pub use report::exported_metric::{
    COMPARED_STATS, Emptiness, ExportedMetric, MAX_STATISTICS, is_same_statistic,
};
pub use report::k6_counters::{Work, WorkOverTime};
pub use report::k6_totals::{FailureThreshold, MissingTotals, RunnerTotals, TotalCounts};
pub use report::load_details::{ExportedThreshold, LoadDetails, MAX_EXPORTED_METRICS};
pub use report::repeated_number::RepeatedNumber;
pub use report::reported_end::ReportedEnd;
pub use report::reported_numbers::{CountedNumbers, MeasuredNumbers, ReportedNumbers};
pub use report::returned_files::{RETURN_VARIABLE, ReturnedFiles};
pub use report::runner_health::{CpuSpike, CpuUse, Health, MemoryUse, SPIKE_DURATION};
pub use report::script_plan::{LoadTimes, RampFoot, ScaledLoad, ScriptPlan};
pub use report::script_summary::{Content, ScriptSummary};
pub use report::shortage::{CpuCause, RunnerShortage, Shortage};
pub use report::{
    K6_IS_SILENT_AFTER, MANY_TIME_SERIES, MAX_RUNNERS_FOR_EACH_SECOND, OVERLOADED_FROM_LAG, Phase,
    RENEW_INTERVAL, Report, ReportedClock, ReportedProcess, ReportedSetup, Start,
    report_interval_during_load,
};
pub use script_errors::error_message;
pub use script_errors::logged_errors::{
    ErrorCounter, ErrorSource, LoggedError, LoggedErrors, MAX_ERRORS_OF_RUNNER,
};
pub use setup_data::without_setup_data;
pub use stage_settings::{
    LOAD_VARIABLE, RUNNERS_VARIABLE, SKIP_VARIABLE, SPLIT_VARIABLE, SettingsError, Setup,
    StageSettings, WARM_UP_VARIABLE,
};
pub use start_plan::{LatePolicy, MAX_OFFSET, Offsets, SharedSetup, StartPlan, WrongClock};
pub use store::{Message, Published, RunMessage, Store, StoreError};
pub use thresholds::MAX_THRESHOLDS;
pub use thresholds::added_threshold::{
    AddedThreshold, SCRIPT_EXCEPTIONS, tag_list, tags_of_metric, without_tags,
};
pub use thresholds::built_in_metrics::{BUILT_IN_METRICS, built_in_kind, built_in_metric};
pub use thresholds::condition::{Condition, has_failed};
pub use thresholds::stop::Stop;
pub use thresholds::tallies::{Tallies, TalliesByThreshold};
pub use thresholds::tally::{Tally, TallyRule};
pub use written_file::WrittenFile;

/// The version of both programs.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The name of the stage that a runner belongs to by default.
pub const MAIN: &str = "main";

/// The name of the stage that `--warm-up` adds.
pub const WARM_UP: &str = "warm-up";

/// The environment variable with the name of the runner's script, if a load test has several.
pub const SCRIPT_VARIABLE: &str = "TMINUS_SCRIPT";

/// Whether it is safe to calculate with a time that another program wrote. chrono panics if a result is later than the
/// last time that it can represent, and a damaged document may contain a time close to that.
pub fn is_plausible(time: DateTime<Utc>) -> bool {
    (2000..2200).contains(&time.year())
}
