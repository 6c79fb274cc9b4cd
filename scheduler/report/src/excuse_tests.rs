//! Each excuse beside each kind of failure. The run is red unless [`covers`] says otherwise, in all forms of its result.

mod excused_run;

use model::{AfterK6, RunnerEnd};
use protocol::exit;
use results::{ExitReason, Finding, RunnerFinding, Severity, fixtures};

use excused_run::Shown;

/// The ways in which a run passes although something went wrong. Each comes with the trouble that it is meant for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RunExcuse {
    PassAtLimit,
    WarmUpMayMissThresholds,
    MinRunnersInWarmUp,
    PodReplacedInWarmUp,
    /// A pod failed before the start, and its replacement took part.
    PodReplacedBeforeStart,
    PodRemovedAfterResult,
    ContainerStillRunning,
    /// A runner too many came late.
    LateSkip,
    /// Under `tminus local`, as with `k6 run script.js || true`.
    CommandDropsCode,
    /// The same in a container with several tests.
    SuiteDropsCode,
    GateWithNothingToCompare,
    ThresholdWithoutSamples,
}

const EXCUSES: [RunExcuse; 12] = [
    RunExcuse::PassAtLimit,
    RunExcuse::WarmUpMayMissThresholds,
    RunExcuse::MinRunnersInWarmUp,
    RunExcuse::PodReplacedInWarmUp,
    RunExcuse::PodReplacedBeforeStart,
    RunExcuse::PodRemovedAfterResult,
    RunExcuse::ContainerStillRunning,
    RunExcuse::LateSkip,
    RunExcuse::CommandDropsCode,
    RunExcuse::SuiteDropsCode,
    RunExcuse::GateWithNothingToCompare,
    RunExcuse::ThresholdWithoutSamples,
];

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "no pattern can look into a Box")]
enum Failure {
    Threshold(Missed),
    /// `--stop-if-missed`
    Stop(Missed),
    AbortOnFail(Missed),
    AfterK6(AfterK6),
    FailedWarmUp,
    /// If it is about a runner, that is the one which the excuse is for.
    Other(Finding),
}

/// Where a threshold was missed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Missed {
    InSetup,
    InSmokeScenario,
    AtHighestLoad,
    /// It holds at the highest load, and its timeouts end later.
    AfterPeak,
    /// It holds at the highest load.
    InColdStart,
    InRecovery,
    InTeardown,
    /// Nobody knows when.
    ByCounter,
}

fn failures() -> Vec<Failure> {
    use Missed::{
        AfterPeak, AtHighestLoad, ByCounter, InColdStart, InRecovery, InSetup, InSmokeScenario,
        InTeardown,
    };
    let mut all = Vec::from(
        [InSetup, InSmokeScenario, AtHighestLoad, InRecovery, InTeardown, ByCounter]
            .map(Failure::Threshold),
    );
    all.extend([AfterPeak, InColdStart].map(Failure::Threshold));
    all.extend([AtHighestLoad, InRecovery].map(Failure::Stop));
    all.extend([AtHighestLoad, AfterPeak, InRecovery].map(Failure::AbortOnFail));
    all.push(Failure::AfterK6(AfterK6::Failed(RunnerEnd {
        code: 3,
        reason: Some("no upload".to_owned()),
        at: None,
    })));
    all.push(Failure::FailedWarmUp);
    for (finding, _severity) in fixtures::findings() {
        let is_listed_above = matches!(finding, Finding::ThresholdFailed(_) | Finding::Stopped(_));
        if finding.is_failure() && !is_listed_above {
            all.push(Failure::Other(finding));
        }
    }
    all
}

/// The table: which excuses cover a failure.
fn covers(failure: &Failure) -> Vec<RunExcuse> {
    use RunExcuse::{CommandDropsCode, PassAtLimit, WarmUpMayMissThresholds};
    match failure {
        Failure::Threshold(Missed::AtHighestLoad | Missed::AfterPeak)
        | Failure::AbortOnFail(Missed::AtHighestLoad | Missed::AfterPeak) => {
            vec![PassAtLimit, WarmUpMayMissThresholds, CommandDropsCode]
        }
        Failure::Threshold(_) | Failure::AbortOnFail(_) => {
            vec![WarmUpMayMissThresholds, CommandDropsCode]
        }
        Failure::Stop(Missed::AtHighestLoad) => vec![PassAtLimit],
        Failure::Stop(_) => vec![],
        Failure::AfterK6(_) | Failure::FailedWarmUp => vec![CommandDropsCode],
        Failure::Other(finding) => covers_finding(finding),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn covers_finding(finding: &Finding) -> Vec<RunExcuse> {
    match finding {
        Finding::Runner(_, of_runner) => covers_runner_finding(of_runner),
        Finding::NotStarted { .. }
        | Finding::StageFailed(_)
        | Finding::NeverAppeared { .. }
        | Finding::AlreadyDelivered
        | Finding::AbortedFor(_) => vec![RunExcuse::CommandDropsCode],
        // No k6 has returned this to its command.
        Finding::MissedBySum { .. } => vec![RunExcuse::WarmUpMayMissThresholds],
        // The user has asked tminus for these, and not k6.
        Finding::LoadTooSmall(_)
        | Finding::NotEvaluated(..)
        | Finding::Comparison(_)
        | Finding::NotSaved(_) => vec![],
        Finding::ThresholdFailed(_) | Finding::Stopped(_) | Finding::EarlierStage(_) => {
            unreachable!("it has rows of its own")
        }
        Finding::OldResult(_)
        | Finding::Progress(_)
        | Finding::LostFiles(_)
        | Finding::TooManyRunners(_)
        | Finding::SetupFailedInSome { .. }
        | Finding::SetupAfterStart
        | Finding::ClocksCorrected(_)
        | Finding::ClocksUncompared { .. }
        | Finding::ClocksApart(_)
        | Finding::AbortedBeforeLoad
        | Finding::IgnoredThreshold(_)
        | Finding::AtLimit(_)
        | Finding::MissedAfterPeak(_)
        | Finding::NotAtLimit { .. }
        | Finding::AbortedByOneRunner(_)
        | Finding::DecidedBySum(_)
        | Finding::NoSamples(_)
        | Finding::ScriptWithoutPlan(_)
        | Finding::NeedsWait(_)
        | Finding::OptionsNotApplied { .. }
        | Finding::LoadIncomplete(_)
        | Finding::Stuck(_)
        | Finding::Exceptions { .. }
        | Finding::UnreadableLogs { .. }
        | Finding::UnlistedStatus(_)
        | Finding::Event(_)
        | Finding::PartialRows(_)
        | Finding::UnreachableLocalhost(_)
        | Finding::IdleScenarios(_)
        | Finding::SkippedScenarios(_)
        | Finding::MixedTypes(_)
        | Finding::ManyDropped { .. }
        | Finding::ManyFailed(_)
        | Finding::NothingFinished
        | Finding::Stalled(_)
        | Finding::FewExceptions { .. }
        | Finding::NoTotals(..)
        | Finding::TargetDisrupted
        | Finding::TargetNotObserved(_) => unreachable!("it is no failure"),
    }
}

#[deny(clippy::wildcard_enum_match_arm)]
fn covers_runner_finding(finding: &RunnerFinding) -> Vec<RunExcuse> {
    use RunExcuse::{
        CommandDropsCode, MinRunnersInWarmUp, PassAtLimit, PodReplacedInWarmUp,
        WarmUpMayMissThresholds,
    };
    let has_own_exit_code = finding.severity() != Severity::Failure(ExitReason::Incomplete);
    match finding {
        RunnerFinding::DidNotStart { .. } | RunnerFinding::Lost(_) if has_own_exit_code => {
            vec![PodReplacedInWarmUp, CommandDropsCode]
        }
        RunnerFinding::DidNotStart { .. } | RunnerFinding::Lost(_) | RunnerFinding::Late { .. } => {
            vec![MinRunnersInWarmUp, PodReplacedInWarmUp, CommandDropsCode]
        }
        // In this one, the last samples have made the threshold pass again.
        RunnerFinding::EndedByThreshold { .. } => {
            vec![PassAtLimit, WarmUpMayMissThresholds, CommandDropsCode]
        }
        RunnerFinding::Failed(end) if end.code == exit::THRESHOLDS => {
            vec![WarmUpMayMissThresholds, CommandDropsCode]
        }
        RunnerFinding::Unexpected
        | RunnerFinding::Failed(_)
        | RunnerFinding::CommandFailed(_)
        | RunnerFinding::RefusedTest(_)
        | RunnerFinding::MayRunTest(_)
        | RunnerFinding::NoResult(_)
        | RunnerFinding::WrongClock { .. }
        | RunnerFinding::ThresholdsUnknown(_)
        | RunnerFinding::InfiniteValues(_)
        | RunnerFinding::TypeOfThresholdUnknown { .. } => vec![CommandDropsCode],
        RunnerFinding::Absent { .. }
        | RunnerFinding::IgnoredThresholds(_)
        | RunnerFinding::CutShort
        | RunnerFinding::StillRunning(_)
        | RunnerFinding::RemovedAfterTest(_)
        | RunnerFinding::TeardownCutOff
        | RunnerFinding::MissedWarmUp(_)
        | RunnerFinding::ResumedLate { .. }
        | RunnerFinding::Unfinished { .. }
        | RunnerFinding::TypesUnknown { .. }
        | RunnerFinding::Shortage(_)
        | RunnerFinding::Overloaded { .. }
        | RunnerFinding::HasMostFailures { .. }
        | RunnerFinding::ManySeries
        | RunnerFinding::ClockSet(_)
        | RunnerFinding::Remark(_) => unreachable!("it is no failure"),
    }
}

/// None if all forms of the result say the right thing.
fn mistake(shown: &Shown, must_pass: bool) -> Option<&'static str> {
    let Shown { exit_code, json, has_failed_case, cause } = shown;
    let last_line = &json.verdict;
    let says_outcome = if must_pass {
        last_line.starts_with("passed")
    } else {
        last_line.contains(&format!("exit code {exit_code}"))
    };
    if (*exit_code == 0) != must_pass {
        Some("the exit code")
    } else if !says_outcome {
        Some("the last line")
    } else if *has_failed_case == must_pass {
        Some("JUnit")
    } else if json.exit_code != Some(*exit_code) || (must_pass && !json.problems.is_empty()) {
        Some("summary.json")
    } else if !must_pass && !last_line.contains(without_advice(cause)) {
        Some("the cause in the last line")
    } else {
        None
    }
}

/// A full line leaves its last sentences to the lines above it.
fn without_advice(cause: &str) -> &str {
    cause
        .split_once(". ")
        .map_or(cause, |(first, _advice)| first)
}

#[test]
fn each_excuse_alone_lets_the_run_pass() {
    for excuse in EXCUSES {
        let shown = Shown::new(excuse, None);
        assert_eq!(mistake(&shown, true), None, "{excuse:?}: {}", shown.json.verdict);
    }
}

#[test]
fn an_excuse_covers_only_the_failures_that_it_names() {
    let mut wrong_cells = Vec::new();
    for excuse in EXCUSES {
        for failure in failures() {
            let shown = Shown::new(excuse, Some(&failure));
            let is_covered = covers(&failure).contains(&excuse);
            if let Some(mistake) = mistake(&shown, is_covered) {
                wrong_cells
                    .push(format!("{mistake} | {excuse:?} | {failure:?} | {}", shown.json.verdict));
            } else if excuse == RunExcuse::PassAtLimit {
                assert_eq!(shown.json.failed_at_limit, Some(is_covered), "{failure:?}");
            }
        }
    }
    assert!(wrong_cells.is_empty(), "\n{}", wrong_cells.join("\n"));
}

#[test]
fn pass_at_limit_says_why_it_does_not_apply() {
    for (failure, reason) in [
        (Failure::Threshold(Missed::InRecovery), "no samples above the load that held"),
        (Failure::Threshold(Missed::InColdStart), "held from the overload to the end"),
        (Failure::Threshold(Missed::ByCounter), "use a Rate"),
        (Failure::Stop(Missed::InRecovery), "no step missed it above"),
    ] {
        let notes = Shown::new(RunExcuse::PassAtLimit, Some(&failure))
            .json
            .notes;
        assert!(
            notes
                .iter()
                .any(|note| note.contains("excuse paid") && note.contains(reason)),
            "{notes:?}"
        );
    }
}
