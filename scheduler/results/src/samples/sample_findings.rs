//! Examples for tests: each kind of finding, with the severity that it must have.

use model::{RunnerEnd, StageKind, Status};
use protocol::{Attempts, ClockSteps, Condition, Protocol, RunnerShortage, Shortage, Stop, exit};

use crate::ExitReason::{Aborted, Incomplete, Invented, NoQuorum, Runner, ThresholdFailed};
use crate::Severity::{Failure, Note, Warning};
use crate::compare::compared_value::{ComparedValue, Quantity};
use crate::compare::difference::{Gate, classify};
use crate::merge::percentile::Estimate;
use crate::{
    Attempted, ComparisonFinding, CompletedIterations, Demand, Difference, Failures, Finding, Loss,
    Medians, Obstacle, PartOfLoad, RunnerFinding, Severity, StageProblem, TargetNote, TestEvent,
    Threshold, ThresholdVerdict, Trouble, samples,
};

/// All but `EarlierStage`, whose severity is that stage's verdict.
pub fn findings() -> Vec<(Finding, Severity)> {
    let mut all = stage_findings();
    for (finding, severity) in runner_findings() {
        all.push((Finding::Runner("a".into(), finding), severity));
    }
    all
}

fn stage_findings() -> Vec<(Finding, Severity)> {
    let problem = StageProblem {
        error: text(),
        reason: NoQuorum,
        had_start_time: false,
        is_explained_by_runners: false,
    };
    let not_applied = |kind| Finding::OptionsNotApplied { options: vec!["--threshold"], kind };
    let event = |trouble| Finding::Event(TestEvent { trouble, time: 1..3, request: None });
    let medians = Medians { usual: 1.0, raised: 9.0 };
    vec![
        (Finding::StageFailed(problem), Failure(NoQuorum)),
        (Finding::NotStarted { failed_stage: "a".into() }, Failure(Incomplete)),
        (Finding::NeverAppeared { runners: 1 }, Failure(Incomplete)),
        (Finding::AbortedFor(text()), Failure(Incomplete)),
        (
            Finding::ThresholdFailed(threshold(ThresholdVerdict::Failed)),
            Failure(ThresholdFailed),
        ),
        (
            Finding::Stopped(Stop { threshold: text(), missed_from: 1, at: 31 }),
            Failure(ThresholdFailed),
        ),
        (Finding::AbortedByOneRunner(threshold(ThresholdVerdict::Passed)), Note),
        (Finding::LoadTooSmall(half_of_load(Some(0.9))), Failure(ThresholdFailed)),
        (
            Finding::NotEvaluated(Demand::MinLoad, Obstacle::NoPlan),
            Failure(ThresholdFailed),
        ),
        (
            Finding::Comparison(ComparisonFinding::Regression(difference())),
            Failure(ThresholdFailed),
        ),
        (Finding::OldResult(samples::start_at()), Warning),
        (Finding::IgnoredThreshold(threshold(ThresholdVerdict::Failed)), Warning),
        (
            Finding::NoSamples(vec![crate::EmptyThreshold {
                script: None,
                metric: "a".to_owned(),
            }]),
            Warning,
        ),
        (not_applied(StageKind::EarlierTest), Warning),
        (Finding::Comparison(ComparisonFinding::WithinNoise(difference())), Warning),
        (Finding::LoadIncomplete(half_of_load(None)), Warning),
        (Finding::Stuck(1), Warning),
        (
            Finding::ManyDropped {
                work: Default::default(),
                planned: None,
                is_exact: true,
                weakest: Some("a".into()),
            },
            Warning,
        ),
        (Finding::NothingFinished, Warning),
        (
            Finding::Stalled(crate::Silence {
                time: 8..55,
                afterwards: crate::Afterwards::Nothing,
            }),
            Warning,
        ),
        (
            Finding::OldAgent {
                runners: vec!["a".into()],
                version: text(),
                unreported: vec![crate::Unreported::Health],
            },
            Note,
        ),
        (Finding::NoTotals(vec!["a".into()], protocol::MissingTotals::SummaryOff), Note),
        (Finding::Exceptions { count: 1, are_all_counted: true }, Warning),
        (Finding::FewExceptions { count: 1, are_all_counted: true }, Note),
        (Finding::UnreadableLogs { runners: 1 }, Warning),
        (Finding::TooManyRunners(3), Warning),
        (many_failed(Attempted::Checks, 1, 2), Warning),
        (many_failed(Attempted::Check(text()), 1, 2), Warning),
        (many_failed(Attempted::Requests(Protocol::Http), 1, 2), Warning),
        (
            event(Trouble::Stall { has_successes: false, has_failures: false, script: None }),
            Warning,
        ),
        (
            event(Trouble::Failures {
                attempts: Attempts { requests: 2, failed: 1 },
                counts_all_names: true,
                is_expected: false,
            }),
            Warning,
        ),
        (event(Trouble::Unanswered { sent: 9, script: None }), Warning),
        (Finding::SkippedScenarios(vec![text()]), Warning),
        (Finding::TargetDisrupted, Warning),
        (Finding::Progress(text()), Note),
        (Finding::SetupFailedInSome { runners: 1 }, Note),
        (Finding::SetupAfterStart, Note),
        (Finding::MissedAfterPeak(vec![text()]), Warning),
        (Finding::NotAtLimit { threshold: text(), why: crate::Unexcused::Counter }, Note),
        (Finding::AbortedBeforeLoad, Note),
        (Finding::ScriptWithoutPlan(text()), Note),
        (Finding::NeedsWait("--threshold"), Note),
        (not_applied(StageKind::OwnWarmUp), Note),
        (not_applied(StageKind::AddedWarmUp), Note),
        (Finding::Comparison(ComparisonFinding::OtherInterleaving), Note),
        (event(Trouble::Slow(medians)), Note),
        (event(Trouble::Slowing(medians)), Note),
        (Finding::UnjudgedInterruptions(6), Note),
        (Finding::UnlistedStatus(404), Note),
        (Finding::PartialRows(1), Note),
        (Finding::UnreachableLocalhost(text()), Note),
        (Finding::IdleScenarios(vec![text()]), Note),
        (Finding::MixedTypes(text()), Note),
        (Finding::TargetNotObserved(TargetNote::BeganLate { second: 1 }), Note),
    ]
}

fn shortage(kind: Shortage) -> RunnerFinding {
    RunnerFinding::Shortage(RunnerShortage::new(kind, kind.to_string()))
}

fn runner_findings() -> Vec<(RunnerFinding, Severity)> {
    let end = |code| RunnerEnd { code, reason: None, at: None };
    let not_started = |code, is_alone| RunnerFinding::DidNotStart {
        status: Status::Ended(end(code)),
        is_alone,
        may_have_bypassed_agent: false,
    };
    let clock_set = |largest_at_second| {
        RunnerFinding::ClockSet(ClockSteps { largest_at_second, ..ClockSteps::default() })
    };
    let by_threshold = RunnerFinding::EndedByThreshold { seconds: None, thresholds: Vec::new() };
    let unknown_type = RunnerFinding::TypeOfThresholdUnknown { metric: text(), reason: text() };
    vec![
        (RunnerFinding::Unexpected, Failure(Invented)),
        (not_started(exit::SCRIPT_THREW, true), Failure(Runner(107))),
        (not_started(exit::SCRIPT_THREW, false), Failure(Incomplete)),
        (not_started(0, true), Failure(Incomplete)),
        (lost(Status::Lost(samples::start_at())), Failure(Incomplete)),
        (lost(Status::Ended(end(exit::INTERRUPTED))), Failure(Incomplete)),
        (lost(Status::Ended(end(exit::SIGKILLED))), Failure(Runner(137))),
        (RunnerFinding::Failed(end(exit::SCRIPT_THREW)), Failure(Runner(107))),
        (RunnerFinding::Failed(end(exit::THRESHOLDS)), Failure(ThresholdFailed)),
        (RunnerFinding::Failed(end(exit::ABORTED)), Failure(Aborted)),
        (RunnerFinding::Failed(end(exit::ALREADY_STARTED)), Failure(Incomplete)),
        (RunnerFinding::CommandFailed(end(3)), Failure(Runner(3))),
        (RunnerFinding::StillRunning(text()), Warning),
        (RunnerFinding::RemovedAfterTest(text()), Warning),
        (RunnerFinding::RefusedTest(protocol::Refusal::TooMany), Failure(Incomplete)),
        (RunnerFinding::ResumedLate { seconds: 2.0 }, Warning),
        (RunnerFinding::TeardownCutOff, Warning),
        (RunnerFinding::MissedWarmUp(Box::new(not_started(0, false))), Warning),
        (RunnerFinding::Late { seconds: 2.0 }, Failure(Incomplete)),
        (RunnerFinding::WrongClock { seconds_ahead: 2.0 }, Failure(Incomplete)),
        (RunnerFinding::NoResult(text()), Failure(Incomplete)),
        (by_threshold, Failure(ThresholdFailed)),
        (RunnerFinding::ThresholdsUnknown(text()), Failure(ThresholdFailed)),
        (RunnerFinding::InfiniteValues(text()), Failure(ThresholdFailed)),
        (unknown_type, Failure(ThresholdFailed)),
        (RunnerFinding::MistakenForTrend(text()), Failure(ThresholdFailed)),
        (shortage(Shortage::NoCpuLeft), Warning),
        (shortage(Shortage::Memory), Warning),
        (RunnerFinding::Overloaded { lag_seconds: 3 }, Warning),
        (RunnerFinding::Absent { times: vec![10..55, 70..110] }, Warning),
        (clock_set(0), Warning),
        (clock_set(-1), Note),
        (RunnerFinding::Unfinished { has_partial_result: true }, Note),
        (RunnerFinding::TypesUnknown { metrics: vec![text()], reason: text() }, Note),
        (RunnerFinding::LoggedError(text()), Note),
        (RunnerFinding::CutShort, Note),
        (RunnerFinding::ManySeries, Note),
        (RunnerFinding::Remark(text()), Note),
    ]
}

pub fn many_failed(attempted: Attempted, failed: u64, all: u64) -> Finding {
    Finding::ManyFailed(Failures::new(None, attempted, Attempts { requests: all, failed }))
}

fn text() -> String {
    "a".to_owned()
}

fn lost(status: Status) -> RunnerFinding {
    RunnerFinding::Lost(Loss {
        status,
        seconds_after_start: 1,
        script: None,
        percent_of_load: 50.0,
        had_teardown: false,
        has_result: false,
    })
}

fn threshold(verdict: ThresholdVerdict) -> Threshold {
    let condition = Condition::parse("avg<1").expect("it has an operator");
    Threshold::new("took", "avg<1", &condition, Estimate::exact(2.0), verdict)
}

fn half_of_load(required_share: Option<f64>) -> PartOfLoad {
    let iterations = CompletedIterations { planned: 100.0, made: 50.0, required_share };
    PartOfLoad { name: None, iterations, dropped: crate::DroppedIterations::default() }
}

fn difference() -> Difference {
    let value = ComparedValue::new(&text(), "p(95)", Quantity::Time, [Some(2.0), Some(1.0)]);
    let judged = ComparedValue { is_judged: true, ..value.expect("there is an earlier run") };
    classify(judged, Some(Gate { allowed_change: 0.1, runs_needed: 1 }))
}
