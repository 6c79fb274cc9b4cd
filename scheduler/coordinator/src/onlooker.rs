//! Follows a run that another scheduler starts and judges. It publishes nothing, so it cannot affect the run.

use std::time::Duration;

use clap::{Args, Command, FromArgMatches};
use model::{Error, RunnerState, Stage, Status};
use program::Signals;
use protocol::Published;

use crate::follow::LAST_REPORT_TIMEOUT;
use crate::poll_runners::sleep_until_next_poll;
use crate::{
    Backend, CONTAINER_EXIT_TIMEOUT, ConditionTimer, Event, ProgressHook, Quorum, Run, RunSettings,
    StageOptions, StageRun, StageStart, progress,
};

pub struct Onlooker<P> {
    run: Run<P>,
    /// None if that is unknown.
    wanted: Option<usize>,
}

pub struct WatchedStage<'a, P> {
    stage: StageRun<'a, P>,
    wanted: Option<usize>,
}

/// Why an [`Onlooker`] no longer follows a stage.
#[derive(Debug, PartialEq, Eq)]
pub enum WatchEnd {
    /// Contains the stage's last status, as a line for the user.
    StageIsOver(String),
    /// A signal such as Ctrl-C arrived.
    UserLeft,
}

impl<P: Backend> Onlooker<P> {
    /// `wanted`: how many runners the run should have. None if that is unknown.
    pub fn new(backend: P, wanted: Option<usize>, signals: Signals) -> Self {
        let options = default_options();
        let any_number = Quorum::new(&options, usize::MAX).expect("there is no --min-runners");
        Self {
            run: Run::new(backend, RunSettings::new(options, any_number), signals),
            wanted,
        }
    }

    pub fn turn_to(&mut self, stage: &Stage, hook: ProgressHook) -> WatchedStage<'_, P> {
        let stage = StageRun::new(&mut self.run, StageStart::new(stage.clone()), hook);
        WatchedStage { stage, wanted: self.wanted }
    }
}

impl<P: Backend> WatchedStage<'_, P> {
    pub async fn watch(&mut self) -> Result<WatchEnd, Error> {
        let end = self.follow().await;
        self.stage.tell(Event::WaitOver);
        end
    }

    /// Call this after `watch`. Waits until the containers end, or come to a further test.
    pub async fn wait_for_further_test(&mut self) -> bool {
        let stage = &mut self.stage;
        stage.outcome.plan.clone_from(&stage.published.plan);
        let has_ended = stage.published.is_closed || stage.published.is_run_aborted;
        let longest_pause = if has_ended { Duration::ZERO } else { CONTAINER_EXIT_TIMEOUT };
        stage.accepts_further_tests() && stage.wait_for_further_test(longest_pause).await
    }

    async fn follow(&mut self) -> Result<WatchEnd, Error> {
        let stage = &mut self.stage;
        let mut over_timer = ConditionTimer::default();
        loop {
            stage.read_runners_and_messages().await?;
            let runners = &stage.outcome.runners;
            stage.outcome.wanted = self.wanted.unwrap_or(runners.len());
            let is_over = !stage.is_queued && is_stage_over(&stage.published, runners);
            if over_timer.update(is_over) > LAST_REPORT_TIMEOUT || stage.published.verdict.is_some()
            {
                let line = progress::status_of_stage(
                    &stage.outcome.stage.label(),
                    &stage.published,
                    runners,
                );
                return Ok(WatchEnd::StageIsOver(line));
            }
            if !is_over {
                if stage.outcome.plan.is_none() && stage.published.plan.is_some() {
                    stage.outcome.plan = stage.published.plan.clone();
                    stage.time.keep_reference(runners);
                    stage.say_start_time();
                }
                stage.show_activity(stage.since_start());
            }
            tokio::select! {
                () = sleep_until_next_poll() => {}
                _signal = stage.run.signals.next() => return Ok(WatchEnd::UserLeft),
            }
        }
    }
}

/// Only a scheduler that publishes reads these.
fn default_options() -> StageOptions {
    let matches = StageOptions::augment_args(Command::new("")).get_matches_from([""]);
    StageOptions::from_arg_matches(&matches).expect("all of them are optional")
}

/// Whether nothing more will happen in a stage. Its scheduler may have exited, so this does not rely on its messages
/// alone.
fn is_stage_over(published: &Published, runners: &[RunnerState]) -> bool {
    if published.is_over {
        return true;
    }
    let mut statuses = runners.iter().map(|runner| &runner.status);
    if published.plan.is_some() || published.abort.is_some() {
        return !statuses.any(|status| status.is_ready_or_running());
    }
    !runners.is_empty()
        && statuses.all(|status| matches!(status, Status::Ended(_) | Status::Lost(_)))
}

#[cfg(test)]
mod tests {
    use model::{RunnerEnd, Waiting, fixtures};

    use super::*;

    #[test]
    fn a_stage_is_over_when_no_runner_can_do_more() {
        let nothing = Published::default();
        let started = Published { plan: fixtures::outcome(Vec::new()).plan, ..nothing.clone() };
        let aborted = Published { abort: Some("why".to_owned()), ..nothing.clone() };
        let ended = || Status::Ended(RunnerEnd::killed(None));
        let waiting = || Status::Waiting(Waiting::Starting);
        for (published, statuses, expected) in [
            (&nothing, vec![], false),
            (&nothing, vec![ended(), waiting()], false),
            (&nothing, vec![ended(), ended()], true),
            (&started, vec![ended(), Status::Running], false),
            (&started, vec![Status::Lost(fixtures::start_at()), waiting()], true),
            (&aborted, vec![Status::Running], false),
            (&aborted, vec![waiting()], true),
        ] {
            let runners = statuses
                .iter()
                .map(|status| fixtures::with_status("a", status.clone()));
            let is_over = is_stage_over(published, &runners.collect::<Vec<_>>());
            assert_eq!(is_over, expected, "{published:?}, {statuses:?}");
        }
    }
}
