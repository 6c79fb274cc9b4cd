//! One run of the test in a search for the maximum load (`--find-limit`). In each run, the runners generate only part
//! of the script's load.

use std::cell::Cell;
use std::rc::Rc;

use coordinator::{CallerSettings, Supervisor};
use model::{Error, RunnerState, StageOutcome, Status, check};
use protocol::{ExitMeaning, LoadPart, Refusal};
use report::finding_lists::{listed_line, problems};
use results::{ExitReason, Finding, Obstacle, RunnerFinding, Summary};
use search::RecoveryGoal;

/// Rejects runners that would generate a different load, and may end the run early.
///
/// The search and the run share this value, so fields that change are in a `Cell`.
#[derive(Debug)]
pub struct TrialRun {
    /// Starts at 1. A run with a recovery goal has the number of the trial before it.
    number: usize,
    /// The part of the script's load that the runners have to generate.
    pub part: LoadPart,
    /// Set if the run only waits for the target to recover from an overload: how well the target must respond for the
    /// run to end early. `None` if the test should run to its end.
    recovery_goal: Option<RecoveryGoal>,
    /// Whether the target has reached the recovery goal.
    pub has_recovered: Cell<bool>,
    /// Whether any of the load is a rate, not a number of users. `check_runners` sets this before the test starts.
    pub has_arrival_rate: Cell<bool>,
    /// How many VUs the largest scenario has. `None` if unknown. `check_runners` sets this too.
    pub most_vus: Cell<Option<u64>>,
    /// Whether there is a `--threshold`. The runners do not know of those on restarts and exceptions.
    pub has_added_threshold: Cell<bool>,
}

impl TrialRun {
    /// A run that finds out whether the target sustains a load.
    pub fn new(number: usize, part: LoadPart) -> Self {
        Self {
            number,
            part,
            recovery_goal: None,
            has_recovered: Cell::new(false),
            has_arrival_rate: Cell::new(false),
            most_vus: Cell::new(None),
            has_added_threshold: Cell::new(false),
        }
    }

    /// A run that only waits for the target to recover from an earlier run, and ends as soon as `goal` is reached.
    pub fn until_recovered(number: usize, part: LoadPart, goal: RecoveryGoal) -> Self {
        Self { recovery_goal: Some(goal), ..Self::new(number, part) }
    }

    /// How this run differs from an ordinary one.
    pub fn settings(self: &Rc<Self>) -> CallerSettings {
        let title = match self.recovery_goal {
            Some(_) => format!("recovery from trial {}", self.number),
            None => format!("trial {}", self.number),
        };
        CallerSettings {
            title: Some(title),
            takes_result: true,
            expects_failure: true,
            ends_after_k6: true,
            no_further_tests: Some(Refusal::InSearch),
            supervisor: Some(self.clone()),
        }
    }
}

impl Supervisor for TrialRun {
    /// Rejects runners that would generate a different part of the load than `part`, and a test without thresholds,
    /// which would not show when a load is too high. Also records `has_arrival_rate` and `most_vus`.
    fn check_runners(&self, outcome: &StageOutcome) -> Result<(), Error> {
        let mut loads = Vec::new();
        for runner in &outcome.runners {
            let Some(report) = &runner.report else {
                continue;
            };
            if runner.status != Status::Ready {
                // The runner's report does not show yet which load it will generate.
                continue;
            }
            let Some(load) = &report.script.scaled_load else {
                // Agents scale the load with k6's execution segment, which they cannot do if the user has set one.
                return Err(Error::Usage(format!(
                    "{} cannot scale its load: leave out --execution-segment, because --find-limit sets it",
                    runner.name
                )));
            };
            // The parts can differ if the user sets TMINUS_LOAD, for example with `-e`. `--warm-up` has its own.
            check(
                load.part == self.part || !outcome.is_main_test(),
                format!("{} generates {} of the load, not {}", runner.name, load.part, self.part),
            )?;
            loads.push(load);
        }
        self.has_arrival_rate
            .set(loads.iter().any(|load| load.has_arrival_rate));
        self.most_vus
            .set(loads.iter().filter_map(|load| load.most_vus).max());
        // Only the main test is judged, so a warm-up needs no thresholds.
        check(
            !outcome.is_main_test()
                || self.has_added_threshold.get()
                || loads.iter().any(|load| load.has_thresholds),
            "the script has no thresholds to show when a load is too high: add one, such as --threshold \
             'http_req_duration: p(95)<500'",
        )
    }

    /// Stops a run that has a recovery goal as soon as the target reaches it. Gives the reason only once.
    fn reason_to_stop(&self, runners: &[RunnerState]) -> Option<String> {
        let goal = self.recovery_goal?;
        if self.has_recovered.get() {
            // The runners were already told to stop.
            return None;
        }
        if !goal.is_reached_now(runners) {
            return None;
        }
        self.has_recovered.set(true);
        Some("the target has recovered".to_owned())
    }
}

/// Why a run's result cannot be used: the run could not start, was not followed to its end, could not
/// evaluate something, or k6 failed. `None` if the result can be used, even if some runners were lost.
pub fn failure_of_run(summary: &Summary) -> Option<String> {
    for finding in &summary.findings {
        if let Finding::NotStarted { .. } = finding {
            return listed_line(summary, summary.deciding_finding()?);
        }
        if let Finding::Runner(
            _,
            RunnerFinding::ThresholdsUnknown(_) | RunnerFinding::RefusedTest(_),
        ) = finding
        {
            // A load would seem to hold without the thresholds, or without one of the tests.
            return listed_line(summary, finding);
        }
        let Finding::StageFailed(problem) = finding else {
            continue;
        };
        // The test failed as a whole, for example with "not enough runners are left". If the runners' own problems
        // caused that, the first of them is more useful to the user.
        if problem.is_explained_by_runners
            && let Some(first_runner_problem) = problems(summary).first()
        {
            return Some(first_runner_problem.clone());
        }
        return Some(problem.error.clone());
    }
    if let Some(unevaluated) = summary
        .findings
        .iter()
        .find(|finding| is_unevaluated_at_any_load(finding))
    {
        return Some(listed_line(summary, unevaluated).unwrap_or(report::verdict(summary)));
    }
    if is_result_usable(summary.verdict().reason()) {
        return None;
    }
    // Describe the problem that determined the run's exit code, with the names of all runners that had it.
    Some(listed_line(summary, summary.deciding_finding()?).unwrap_or(report::verdict(summary)))
}

/// Whether something that was asked for was not checked, and the trial's load is not the reason.
fn is_unevaluated_at_any_load(finding: &Finding) -> bool {
    let Finding::NotEvaluated(_demand, obstacle) = finding else {
        return false;
    };
    // A light load may reach no sample of a metric, and a heavy one may end early. The search judges both itself.
    let depends_on_load = matches!(
        obstacle,
        Obstacle::NoSamples
            | Obstacle::AllSamplesSkipped
            | Obstacle::NoLoadAfterCut
            | Obstacle::FailedBeforeCut(_)
    );
    !depends_on_load
}

/// Whether the search can learn something from a run that ended for this reason.
fn is_result_usable(reason: ExitReason) -> bool {
    match reason {
        // A runner exited with this code. The result still counts if the runner was stopped from outside, or if the
        // script marked the test as failed. Any other code means that k6 itself failed.
        ExitReason::Runner(code) => {
            let meaning = ExitMeaning::from_code(code);
            meaning.was_stopped() || meaning == ExitMeaning::FailedByScript
        }
        // Results were reported under a name that no runner has, so they may be forged.
        ExitReason::Invented | ExitReason::NotSaved => false,
        // All other results are usable, including a failed threshold, which is what the search looks for.
        _ => true,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::Waiting;
    use protocol::{Phase, Report, ScaledLoad, StageName, exit};
    use results::fixtures;
    use serde_json::json;

    use super::*;

    /// Checks a runner in a trial that should generate a sixteenth of the load. `scaled_load`: the load that the runner
    /// reports.
    fn check_runner(scaled_load: Option<ScaledLoad>) -> Result<(), String> {
        let mut report = Report::new(&StageName::main(), &"a".into());
        report.phase = Phase::Ready;
        report.script.scaled_load = scaled_load;
        let mut runner = RunnerState::new(
            &"a".into(),
            Some(Arc::new(report)),
            Status::Waiting(Waiting::NoReport),
        );
        runner.update_status(None);
        let part = LoadPart { numerator: 1, denominator: 16 };
        let trial = TrialRun::new(1, part);
        let outcome = fixtures::outcome(vec![runner]);
        trial
            .check_runners(&outcome)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn a_search_goes_on_if_only_the_target_or_a_kill_has_failed_the_run() {
        for (code, is_useful) in [
            (0, true),
            (exit::SCRIPT_ABORTED, true),
            (exit::SCRIPT_FAILED, true),
            (exit::SIGKILLED, true),
            (exit::SCRIPT_THREW, false),
            (exit::HUNG, true),
        ] {
            let metrics = json!({"iterations": {"count": 9, "rate": 3}});
            let outcome = fixtures::outcome(vec![fixtures::finished("a", code, metrics)]);
            let failure = failure_of_run(&fixtures::summary(&outcome));
            assert_eq!(failure.is_none(), is_useful, "{code}: {failure:?}");
        }
    }

    #[test]
    fn a_search_ends_if_no_load_would_let_it_evaluate_a_threshold() {
        for (obstacle, goes_on) in [
            (Obstacle::NoSamples, true),
            (Obstacle::NoSuchStatistic, false),
            (Obstacle::TagsNotMeasured, false),
            (Obstacle::NotObservedThroughout, false),
            (Obstacle::ExceptionsNotCounted, false),
        ] {
            let mut summary =
                fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, json!({}))]));
            let threshold = results::Demand::AddedThreshold("orders: avg<1".to_owned());
            summary
                .findings
                .push(Finding::NotEvaluated(threshold, obstacle.clone()));
            assert_eq!(failure_of_run(&summary).is_none(), goes_on, "{obstacle:?}");
        }
    }

    #[test]
    fn runners_that_would_make_another_load_are_refused_before_it() {
        let load = |text: &str, has_thresholds| {
            let part = text.parse().unwrap();
            Some(ScaledLoad { part, has_thresholds, has_arrival_rate: true, most_vus: None })
        };
        for (scaled_load, expected) in [
            (load("1/16", true), ""),
            (None, "leave out --execution-segment"),
            (load("1/16", false), "the script has no thresholds"),
            // The user sets TMINUS_LOAD.
            (load("1/2", true), "a generates 1/2 of the load, not 1/16"),
        ] {
            let checked = check_runner(scaled_load);
            let mistake = checked.err().unwrap_or_default();
            assert!(mistake.contains(expected), "{mistake}");
            assert_eq!(mistake.is_empty(), expected.is_empty(), "{mistake}");
        }
    }
}
