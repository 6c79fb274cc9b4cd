//! Summarizes the state of all runners in one line.

use std::collections::HashSet;
use std::time::Duration;

use chrono::TimeDelta;
use model::{GroupedRunners, RunnerState, Status, Waiting};
use program::units::counted;
use protocol::{Published, StartPlan, exit};

/// Progress until tminus publishes the plan with the start time:
///
/// `5 of 6 runners ready; load-test-3: image k6:typo cannot be pulled`
///
/// `said`: the statuses that the user has already read, and that are left out.
pub fn line_before_plan(runners: &[RunnerState], wanted: usize, said: &HashSet<String>) -> String {
    let mut ready = 0;
    let mut others = GroupedRunners::default();
    for runner in runners {
        match runner.status {
            // An `Armed` runner is ready, and already knows the start time.
            Status::Ready | Status::Armed => ready += 1,
            // This runner lacks only setup(). It counts as ready, because setup() does not run until enough runners
            // have got this far.
            Status::Waiting(Waiting::Setup) => ready += 1,
            _ if said.contains(&runner.status.to_string()) => {}
            _ => others.add(runner, runner.status.to_string()),
        }
    }
    let mut parts = vec![format!("{ready} of {} ready", counted(wanted, "runner"))];
    parts.extend(others.lines());
    if runners.len() < wanted {
        parts.push(format!("{} not seen yet", wanted - runners.len()));
    }
    parts.join("; ")
}

/// How much longer a wait can take: `up to 14 more min (--max-wait)`
pub fn time_left(left: Duration) -> String {
    let minutes = left.as_secs().div_ceil(60).max(1);
    format!("up to {minutes} more min (--max-wait)")
}

/// The status of all runners: `5 runners: running; load-test-3: exit code 137: OOMKilled`
pub fn status_of_all(runners: &[RunnerState]) -> String {
    let mut all = GroupedRunners::default();
    for runner in runners {
        all.add(runner, runner.status.to_string());
    }
    all.lines().join("; ")
}

/// `main: start time 2030-01-31 12:00:00 UTC; 6 runners on node1, node2: running`
pub fn status_of_stage(stage: &str, published: &Published, runners: &[RunnerState]) -> String {
    // An abort is for the whole run, in which this stage or this Job may have been over already.
    let mut started = runners
        .iter()
        .filter(|runner| runner.reported_start().is_some())
        .peekable();
    let ran_to_end = started.peek().is_some() && started.all(RunnerState::has_ended_without_abort);
    let abort = published.abort.as_ref().filter(|_| !ran_to_end);
    let course = match (&published.plan, abort) {
        (Some(plan), Some(reason)) => format!("aborted: {reason}; start time {}", plan.start_at),
        (Some(plan), None) => format!("start time {}", plan.start_at),
        (None, Some(reason)) => format!("aborted: {reason}"),
        (None, None) => "no start time yet".to_owned(),
    };
    let mut all = GroupedRunners::default();
    for runner in runners {
        all.add(runner, status_in_stage(runner, published.plan.as_ref()));
        for end_of_log in &runner.ends_of_logs {
            all.add(runner, end_of_log);
        }
    }
    format!("{stage}: {course}; {}", all.lines().join("; "))
}

fn status_in_stage(runner: &RunnerState, plan: Option<&StartPlan>) -> String {
    let Status::Ended(end) = &runner.status else {
        return runner.status.to_string();
    };
    if !runner.has_started(plan) && !runner.may_have_bypassed_agent() {
        // The exit code may be that of another stage's container.
        return match &end.reason {
            Some(reason) if end.code != exit::ABORTED => format!("did not start: {reason}"),
            _ => "did not start".to_owned(),
        };
    }
    // A threshold that fails for one runner's samples may hold over all runners.
    let is_judged_over_all =
        plan.is_some_and(|plan| plan.scheduler_judges_thresholds) && !runner.ended_by_threshold();
    if end.code == exit::THRESHOLDS && is_judged_over_all {
        "finished".to_owned()
    } else {
        end.to_string()
    }
}

/// `starts in 3 s`
pub fn countdown(until_start: TimeDelta) -> String {
    // `num_seconds` drops the fraction. Add 1, so that 2.5 s before the start this shows 3 s.
    format!("starts in {} s", until_start.num_seconds() + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_told_in_whole_minutes() {
        for (seconds, text) in [
            (0, "up to 1 more"),
            (1, "up to 1 more"),
            (60, "up to 1 more"),
            (890, "up to 15 more"),
        ] {
            let left = time_left(Duration::from_secs(seconds));
            assert!(left.starts_with(text), "{seconds}: {left}");
        }
    }
}
