//! Examples for tests: runners, and a test stage with them.

use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, TimeDelta, Utc};
use protocol::measurements::{ALL_SCENARIOS, Scenario};
use protocol::{
    CountedNumbers, LatePolicy, MeasuredNumbers, Offsets, Phase, Report, ReportedNumbers,
    RunnerResult, StageName, Start, StartPlan, VERSION, Work, WorkOverTime,
};
use serde_json::Value;

use crate::{ReportedMetrics, RunnerState, StageKind, StageOutcome, Status, Waiting};

pub fn start_at() -> DateTime<Utc> {
    DateTime::from_timestamp_secs(1_800_000_000).expect("it is a time")
}

/// The numbers of a runner that measures. They begin empty.
///
/// # Panics
/// If the runner counts.
pub fn measured_in(report: &mut Report) -> &mut MeasuredNumbers {
    if report.numbers == ReportedNumbers::NoneYet {
        report.numbers = ReportedNumbers::Measured(Box::default());
    }
    let ReportedNumbers::Measured(numbers) = &mut report.numbers else {
        panic!("the runner counts");
    };
    numbers
}

/// The numbers of a runner that counts. They begin empty.
///
/// # Panics
/// If the runner measures.
pub fn counted_in(report: &mut Report) -> &mut CountedNumbers {
    if report.numbers == ReportedNumbers::NoneYet {
        report.numbers = ReportedNumbers::Counted(Box::default());
    }
    let ReportedNumbers::Counted(numbers) = &mut report.numbers else {
        panic!("the runner measures");
    };
    numbers
}

/// The start plan of a stage.
pub fn plan() -> StartPlan {
    StartPlan {
        format: protocol::Format::CURRENT,
        version: VERSION.to_owned(),
        start_at: start_at(),
        runners: 1,
        late: LatePolicy::Refuse,
        late_tolerance: Duration::from_secs(1),
        scheduler_judges_thresholds: true,
        wrong_clocks: Vec::new(),
        common_offset: None,
        are_servers_apart: false,
        runner_for_teardown: None,
        announces_teardown: true,
        announces_verdict: true,
        is_trial: false,
        precedes_container: false,
        is_start_only: false,
        left_out: Vec::new(),
        longest_load: None,
        runner_for_summary: None,
        runners_for_script_summaries: Vec::new(),
        wants_each_second: false,
        offsets: Offsets::default(),
    }
}

/// A stage that started with all of these runners, and was followed to its end.
pub fn outcome(runners: Vec<RunnerState>) -> StageOutcome {
    let mut reported = ReportedMetrics::default();
    reported.collect(&runners);
    StageOutcome {
        test_name: "a test".to_owned(),
        stage: StageName::main(),
        kind: StageKind::Main,
        is_old: false,
        expects_further_test: false,
        was_under_way: false,
        shows_stage: true,
        wanted: runners.len(),
        scripts: Vec::new(),
        start_only: false,
        plan: Some(plan()),
        error: None,
        aborted_for: None,
        stop: None,
        runners,
        reported,
        is_in_cluster: true,
        is_login_rejected: false,
        share_a_clock: false,
        clocks_apart: None,
        shows_k6: false,
    }
}

/// A runner with this status, and without a report.
pub fn with_status(name: &str, status: Status) -> RunnerState {
    let report = None;
    RunnerState::new(&name.into(), report, status)
}

/// A runner whose last report contains this exit code, but no start.
pub fn not_started(name: &str, exit_code: u8, reason: &str) -> RunnerState {
    let mut report = last_report(name, exit_code);
    report.reason = Some(reason.to_owned());
    from_report(report)
}

/// A runner that started on time, and ended with this code. `metrics`: in the form of k6's summary.
pub fn finished(name: &str, exit_code: u8, metrics: Value) -> RunnerState {
    let mut result = RunnerResult {
        metrics: serde_json::from_value(metrics).expect("they are metrics"),
        exceptions: Some(0),
        ..RunnerResult::default()
    };
    complete(&mut result);
    let mut report = last_report(name, exit_code);
    report.start = Some(Start { at: start_at(), ..Start::default() });
    measured_in(&mut report).result = Some(result.pack().expect("it is small"));
    from_report(report)
}

/// Adds what every agent sends beside its metrics: their units, and a scenario that has all of the load.
pub fn complete(result: &mut RunnerResult) {
    for name in result.metrics.keys() {
        if name.starts_with("data_") {
            result.units.insert(name.clone(), "data".to_owned());
        } else if name.starts_with("http_req_") || name.ends_with("duration") {
            result.units.insert(name.clone(), "time".to_owned());
        }
    }
    let scenario = Scenario {
        end: result.load_seconds(),
        requests: result.count_of("http_reqs"),
        completed: result.count_of("iterations"),
        dropped: result.count_of("dropped_iterations"),
        ..Scenario::default()
    };
    result.scenarios.insert(ALL_SCENARIOS.to_owned(), scenario);
}

/// What a runner reports when it ends.
fn last_report(runner: &str, exit_code: u8) -> Report {
    let mut report = Report::new(&StageName::main(), &runner.into());
    report.phase = Phase::Finished;
    report.clock.written_at = Some(start_at() + TimeDelta::seconds(9));
    report.end.exit_code = Some(exit_code);
    report
}

/// A runner of which only this report is known.
pub fn from_report(report: Report) -> RunnerState {
    let name = report.runner.clone();
    let status_of_process = Status::Waiting(Waiting::NoReport);
    let mut runner = RunnerState::new(&name, Some(Arc::new(report)), status_of_process);
    // However old the report is, the runner is not lost.
    let earliest_renewal = None;
    runner.update_status(earliest_renewal);
    runner
}

/// A runner with `--start-only`. Each part of its `load` has a number of seconds, and the requests in each of them.
pub fn counting(name: &str, phase: Phase, load: &[(usize, u64)]) -> RunnerState {
    let seconds: Vec<_> = load
        .iter()
        .flat_map(|(seconds, requests)| vec![*requests; *seconds])
        .collect();
    let mut counters: WorkOverTime = seconds
        .iter()
        .map(|&requests| Work { requests, iterations: requests, ..Work::default() })
        .collect();
    let first_with_requests = seconds.iter().position(|requests| *requests > 0);
    counters.responded_within = first_with_requests.map(|second| second as u32 + 1);
    let mut report = Report {
        phase,
        start: Some(Start { at: start_at(), ..Start::default() }),
        ..Report::new(&StageName::main(), &name.into())
    };
    counted_in(&mut report).counters = Some(counters);
    report.end.exit_code = (phase == Phase::Finished).then_some(0);
    from_report(report)
}
