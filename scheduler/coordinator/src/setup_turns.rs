//! `--setup once`: one runner runs setup() for all, and one runs teardown(). tminus chooses these runners, and
//! announces its choice in messages to all runners. `Published` contains the messages sent so far.

use model::{RunnerState, Status};
use protocol::{Message, Published, RunnerName, SharedSetup};

/// Returns the next message that the runners need to share one setup(): first which runner should run it, then where the
/// others find its data. `None` if there is no new message, or no runner has `--setup once`.
pub fn next_message_for_setup_once(
    runners: &[RunnerState],
    published: &Published,
) -> Option<Message> {
    let is_already_shared = published.setup_data.is_some();
    if is_already_shared {
        return None;
    }

    let mut candidates = Vec::new();
    for runner in runners {
        let is_ready_or_getting_ready = matches!(runner.status, Status::Waiting(_) | Status::Ready);
        // A runner stores what setup() returned in one or more parts. `setup.parts` is their number: 0 until it has run
        // setup(), and `None` without `--setup once`.
        if is_ready_or_getting_ready
            && let Some(report) = &runner.report
            && let Some(parts) = report.setup.parts
        {
            let has_run_setup = parts > 0;
            if has_run_setup {
                let data = SharedSetup { runner: runner.name.clone(), parts };
                return Some(Message::SetupData(data));
            }
            candidates.push(&runner.name);
        }
    }

    // A new runner is chosen only if the previous one was lost, so only the last choice matters.
    let chosen_before = &published.chosen_for_setup;
    if let Some(last_chosen) = chosen_before.last()
        && candidates.contains(&last_chosen)
    {
        // The chosen runner is still there, so keep waiting for its setup() to finish.
        return None;
    }
    let runner = *candidates.first()?;
    // Attempts count from 0, and each earlier one chose one runner.
    let attempt = chosen_before.len();
    Some(Message::SetUp { attempt, runner: runner.clone() })
}

/// Chooses the runner that runs teardown() for all. Prefers the one that ran setup(), and falls back to the first ready
/// runner that shares its data. `None` without `--setup once`.
///
/// Only the reports decide, because the runners may get a message before this scheduler does.
pub fn choose_runner_for_teardown(runners: &[RunnerState]) -> Option<RunnerName> {
    let mut candidates = Vec::new();
    for runner in runners {
        if runner.status == Status::Ready
            && let Some(report) = &runner.report
            && let Some(parts) = report.setup.parts
        {
            let has_run_setup = parts > 0;
            if has_run_setup {
                return Some(runner.name.clone());
            }
            candidates.push(runner.name.clone());
        }
    }
    candidates.first().cloned()
}

/// Whether the load is over everywhere, and the runners that have not ended yet are waiting to run teardown().
///
/// `awaited`: the runners that tminus is still waiting for.
pub fn only_teardown_is_left(awaited: &[&RunnerState]) -> bool {
    let awaits_teardown = |runner: &&RunnerState| {
        runner
            .report
            .as_ref()
            .is_some_and(|report| report.end.awaits_teardown)
    };
    !awaited.is_empty() && awaited.iter().all(awaits_teardown)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use model::{RunnerEnd, Waiting};
    use protocol::{Report, StageName};

    use super::*;

    fn runner(name: &str, setup_parts: usize) -> RunnerState {
        let mut report = Report::new(&StageName::main(), &name.into());
        report.setup.parts = Some(setup_parts);
        RunnerState::new(&name.into(), Some(Arc::new(report)), Status::Waiting(Waiting::NoReport))
    }

    #[test]
    fn another_runner_runs_setup_if_the_first_is_lost() {
        let set_up =
            |attempt, runner: &str| Some(Message::SetUp { attempt, runner: runner.into() });
        let mut runners = vec![runner("a", 0), runner("b", 0)];
        let mut published = Published::default();
        assert_eq!(next_message_for_setup_once(&runners, &published), set_up(0, "a"));

        published.chosen_for_setup.push("a".into());
        assert_eq!(next_message_for_setup_once(&runners, &published), None);

        runners[0].status = Status::Ended(RunnerEnd::killed(None));
        assert_eq!(next_message_for_setup_once(&runners, &published), set_up(1, "b"));

        published.chosen_for_setup.push("b".into());
        runners[1] = runner("b", 2);
        let data = SharedSetup { runner: "b".into(), parts: 2 };
        assert_eq!(
            next_message_for_setup_once(&runners, &published),
            Some(Message::SetupData(data.clone()))
        );

        published.setup_data = Some(data);
        assert_eq!(next_message_for_setup_once(&runners, &published), None);
    }

    #[test]
    fn the_runner_that_has_run_setup_runs_teardown_unless_it_is_lost() {
        let ready = |name, parts| RunnerState { status: Status::Ready, ..runner(name, parts) };
        let lost = RunnerState { status: Status::Ended(RunnerEnd::killed(None)), ..runner("b", 2) };
        let with_own_setup = RunnerState { report: None, ..ready("a", 0) };
        for (runners, expected) in [
            (vec![ready("a", 0), ready("b", 2)], Some("b")),
            (vec![ready("a", 0), lost.clone(), ready("c", 0)], Some("a")),
            (vec![with_own_setup.clone(), lost, ready("c", 0)], Some("c")),
            (vec![with_own_setup], None),
        ] {
            assert_eq!(choose_runner_for_teardown(&runners), expected.map(RunnerName::from));
        }
    }
}
