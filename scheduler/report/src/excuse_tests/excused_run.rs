//! Judges a stress test that has an excuse and a failure, in the order in which the commands do that.

use std::ops::Range;
use std::rc::Rc;

use model::{AfterK6, RunnerState, Stage, StageOutcome};
use protocol::measurements::{Corners, LoadShape, Scenario};
use protocol::{Interval, LiveMetrics, Report, RunnerResult, Stop, exit};
use record::summary_file::TminusFields;
use results::command::{CommandEnd, SuiteEnd};
use results::{
    Comparison, ComparisonFinding, Context, Excuses, Finding, Mismatch, Summary, assess_runners,
    decide_stage, fixtures, measure_stage,
};
use serde_json::{Value, json};

use super::{Failure, Missed, RunExcuse};
use crate::junit::junit_file::CaseStatus;
use crate::wording::judging::findings::line_of;
use crate::{CommandResult, Deliverable, StageResult, TestOfCommand};

/// A smoke scenario has the first 10 s. Then come 5, 10 and 20 iterations/s, and a recovery at 10.
const CORNERS: [(f64, f64); 10] = [
    (0.0, 0.0),
    (10.0, 0.0),
    (10.0, 5.0),
    (15.0, 5.0),
    (15.0, 10.0),
    (20.0, 10.0),
    (20.0, 20.0),
    (30.0, 20.0),
    (30.0, 10.0),
    (40.0, 10.0),
];
const LOAD: Range<usize> = 10..40;
/// The runner that an excuse is for. The findings of `samples` are about it too.
const EXCUSED_RUNNER: &str = "a";

pub struct Shown {
    pub exit_code: u8,
    /// Its verdict is the last line.
    pub json: TminusFields,
    pub has_failed_case: bool,
    /// Words that name the failure.
    pub cause: String,
}

impl Shown {
    pub fn new(excuse: RunExcuse, failure: Option<&Failure>) -> Self {
        let stage = StageResult::from(summary(excuse, failure));
        let (verdict, file, suites) = match command(excuse, &stage) {
            Some(command) => (command.verdict(), command.json(), command.junit()),
            None => (stage.verdict(), stage.json(), stage.junit()),
        };
        let mut cases = suites.iter().flat_map(|suite| &suite.cases);
        Self {
            exit_code: verdict.exit_code(),
            json: file.tminus,
            has_failed_case: cases.any(|case| case.status == CaseStatus::Failed),
            cause: failure.map_or_default(|failure| cause(failure, &stage.summary)),
        }
    }
}

fn cause(failure: &Failure, summary: &Summary) -> String {
    match failure {
        Failure::Threshold(_) | Failure::Stop(_) | Failure::AbortOnFail(_) => "paid".to_owned(),
        Failure::AfterK6(_) => "no upload".to_owned(),
        Failure::FailedWarmUp => "never appeared".to_owned(),
        Failure::Other(Finding::LoadTooSmall(_)) => "of the planned iterations".to_owned(),
        Failure::Other(Finding::Comparison(_)) => "worse than before".to_owned(),
        Failure::Other(finding) => {
            let line = line_of(summary, finding, Some(summary.verdict().exit_code()));
            line.unwrap_or(format!(" {EXCUSED_RUNNER}: "))
        }
    }
}

fn command(excuse: RunExcuse, stage: &StageResult) -> Option<CommandResult> {
    let has_gates = true;
    let tests = vec![TestOfCommand::from_stage(1, "stress.js".to_owned(), has_gates, stage)];
    match excuse {
        RunExcuse::CommandDropsCode => {
            Some(CommandResult::new(String::new(), CommandEnd::Exited(0), None, tests, None))
        }
        RunExcuse::SuiteDropsCode => Some(CommandResult::for_suite(
            String::new(),
            &SuiteEnd { started: 1, ..SuiteEnd::default() },
            tests,
        )),
        _ => None,
    }
}

fn summary(excuse: RunExcuse, failure: Option<&Failure>) -> Summary {
    let stage = stage(excuse);
    let outcome = StageOutcome { kind: stage.kind, ..outcome(excuse, failure) };
    let mut assessment = assess_runners(&outcome, outcome.reported.results.clone(), true);
    if let Some(Failure::Other(finding)) = failure {
        assessment.findings.push(finding.clone());
    }
    let earlier_stages: Vec<_> = matches!(failure, Some(Failure::FailedWarmUp))
        .then(failed_warm_up)
        .into_iter()
        .collect();
    let has_gate = excuse == RunExcuse::GateWithNothingToCompare;
    let context = Context {
        allowed_change: has_gate.then_some(0.1),
        passes_at_limit: excuse == RunExcuse::PassAtLimit,
        earlier_stages: &earlier_stages,
        excuses: Some(Excuses {
            may_miss_thresholds: stage.may_miss_thresholds,
            min_runners: (excuse == RunExcuse::MinRunnersInWarmUp).then_some(1),
            replaced_runners: if excuse == RunExcuse::PodReplacedInWarmUp {
                vec![EXCUSED_RUNNER.into()]
            } else {
                Vec::new()
            },
        }),
        ..Context::default()
    };
    let alone = measure_stage(&outcome, assessment, &context);
    let comparison = match alone.to_record() {
        Some(now) if has_gate => {
            let baselines =
                compare::Baselines { ruled_out: vec![Mismatch::NoRuns], ..Default::default() };
            compare::compare(&now, &baselines, context.gate_for(&alone))
        }
        _ => Comparison::default(),
    };
    let mut summary = decide_stage(alone, comparison, &outcome, &context);
    let mut after_k6 = Vec::new();
    match excuse {
        RunExcuse::PodRemovedAfterResult => {
            after_k6.push((EXCUSED_RUNNER.into(), AfterK6::Removed("evicted".to_owned())))
        }
        RunExcuse::ContainerStillRunning => {
            after_k6.push((EXCUSED_RUNNER.into(), AfterK6::StillRunning("k6".to_owned())))
        }
        _ => {}
    }
    match failure {
        Some(Failure::AfterK6(after)) => after_k6.push(("b".into(), after.clone())),
        // These two findings come with numbers in the summary.
        Some(Failure::Other(Finding::LoadTooSmall(part))) => {
            fixtures::measured_mut(&mut summary).completed_iterations = Some(part.iterations)
        }
        Some(Failure::Other(Finding::Comparison(ComparisonFinding::Regression(row)))) => {
            summary.differences.push(row.clone())
        }
        _ => {}
    }
    results::judge_aftermath(&mut summary, &results::Aftermath { after_k6, ..Default::default() });
    summary
}

fn failed_warm_up() -> Rc<Summary> {
    let outcome = fixtures::outcome(vec![fixtures::finished("b", 0, json!({}))]);
    Rc::new(fixtures::summary(&StageOutcome { wanted: 2, ..outcome }))
}

fn stage(excuse: RunExcuse) -> Stage {
    let warm_up = Stage::named(&["warmup".into(), "main".into()]).remove(0);
    match excuse {
        RunExcuse::WarmUpMayMissThresholds => Stage { may_miss_thresholds: true, ..warm_up },
        RunExcuse::MinRunnersInWarmUp | RunExcuse::PodReplacedInWarmUp => warm_up,
        _ => Stage::main(),
    }
}

fn outcome(excuse: RunExcuse, failure: Option<&Failure>) -> StageOutcome {
    let (excused_runner, wanted) = match excuse {
        RunExcuse::MinRunnersInWarmUp | RunExcuse::PodReplacedInWarmUp => {
            (Some(fixtures::finished(EXCUSED_RUNNER, exit::INTERRUPTED, json!({}))), 2)
        }
        RunExcuse::PodReplacedBeforeStart => {
            (Some(fixtures::not_started(EXCUSED_RUNNER, exit::SIGKILLED, "evicted")), 1)
        }
        RunExcuse::LateSkip => (Some(fixtures::not_started(EXCUSED_RUNNER, 0, "too late")), 1),
        _ => (None, 1),
    };
    let mut outcome = fixtures::outcome(
        excused_runner
            .into_iter()
            .chain([measured_runner(excuse, failure)])
            .collect(),
    );
    outcome.wanted = wanted;
    outcome.plan.as_mut().unwrap().runners = wanted;
    if let Some(Failure::Stop(missed)) = failure {
        let Range { start, end } = seconds_of(*missed);
        outcome.stop = Some(Stop {
            threshold: "paid".to_owned(),
            missed_from: start as u32,
            at: end as u32,
        });
    }
    outcome
}

/// The threshold on `found` is the one that an excuse is for, and that on `paid` is the failure beside it.
fn measured_runner(excuse: RunExcuse, failure: Option<&Failure>) -> RunnerState {
    let gives_way = matches!(
        excuse,
        RunExcuse::PassAtLimit | RunExcuse::WarmUpMayMissThresholds | RunExcuse::CommandDropsCode
    );
    let mut metrics = json!({"found": rate(200, if gives_way { 100 } else { 0 })});
    if excuse == RunExcuse::ThresholdWithoutSamples {
        metrics["unused"] = rate(0, 0);
    }
    let mut paid = 0..0;
    let mut unpaid = 0..0;
    if let Some(Failure::Threshold(missed) | Failure::AbortOnFail(missed)) = failure {
        let counter = json!({"count": 9, "rate": 1, "thresholds": {"count<1": true}});
        metrics["paid"] = if *missed == Missed::ByCounter { counter } else { rate(0, 100) };
        unpaid = seconds_of(*missed);
        if matches!(missed, Missed::AfterPeak | Missed::InColdStart) {
            paid = seconds_of(Missed::AtHighestLoad);
        }
    }
    let runner = runner_with(metrics, matches!(failure, Some(Failure::AbortOnFail(_))));
    fixtures::with_tallies(
        runner,
        seconds_of(Missed::InTeardown).end,
        |metric, second| match metric {
            "found" if gives_way && seconds_of(Missed::AtHighestLoad).contains(&second) => {
                vec![0.0; 10]
            }
            "found" if LOAD.contains(&second) => vec![1.0; 10],
            "paid" if paid.contains(&second) => vec![1.0; 10],
            "paid" if unpaid.contains(&second) => vec![0.0; 10],
            _ => Vec::new(),
        },
    )
}

fn seconds_of(missed: Missed) -> Range<usize> {
    match missed {
        Missed::InSetup | Missed::ByCounter => 0..0,
        Missed::InSmokeScenario | Missed::InColdStart => 0..10,
        Missed::AtHighestLoad => 20..30,
        Missed::AfterPeak | Missed::InRecovery => 30..40,
        Missed::InTeardown => 40..50,
    }
}

fn rate(passes: u32, fails: u32) -> Value {
    let value = f64::from(passes) / f64::from((passes + fails).max(1));
    json!({"passes": passes, "fails": fails, "value": value, "thresholds": {"rate==1": fails > 0}})
}

fn runner_with(metrics: Value, is_aborted: bool) -> RunnerState {
    let mut live = LiveMetrics::default();
    for second in LOAD {
        live.timeline
            .add(second, &Interval { iterations: 10, ..Interval::default() });
    }
    let result = RunnerResult {
        metrics: serde_json::from_value(metrics).unwrap(),
        aborting_thresholds: is_aborted
            .then(|| ("paid".to_owned(), vec!["rate==1".to_owned()]))
            .into_iter()
            .collect(),
        scenarios: [("stress".to_owned(), Scenario::default())].into(),
        load_shape: Some(LoadShape { rate: Corners(CORNERS.into()), ..LoadShape::default() }),
        load_seconds: Some(LOAD.end as f64),
        live: Some(live),
        exceptions: Some(0),
        ..RunnerResult::default()
    };
    let finished =
        fixtures::finished("b", if is_aborted { exit::THRESHOLDS } else { 0 }, json!({}));
    let mut report = Report::clone(&finished.report.unwrap());
    report.end.ended_by_threshold = is_aborted;
    fixtures::measured_in(&mut report).result = Some(result.pack().unwrap());
    fixtures::from_report(report)
}
