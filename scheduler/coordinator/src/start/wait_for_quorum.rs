//! The loop that starts a stage: poll the runners, [`decide`], and act.

use std::future::pending;
use std::time::Duration;

use futures_util::FutureExt;
use model::{Error, Status};
use protocol::{Published, RENEW_INTERVAL, StartPlan};

use crate::start::gathering::Gathering;
use crate::start::start_decision::{Decision, Shortfall, decide};
use crate::{Backend, Publishing, StageRun, machine_now};

impl<P: Backend> StageRun<'_, P> {
    /// Waits until enough runners are ready, and publishes the plan with their start time. Returns the plan that applies,
    /// which may be another scheduler's.
    pub(crate) async fn wait_for_plan(&mut self) -> Result<StartPlan, Error> {
        self.take_first_poll().await?;
        // The greeting has the API server's name, so it begins once that is known.
        let mut choosing_api_server = self.choose_api_server().fuse();
        let mut api_server = None;
        let mut greeting: Publishing<Published> = Box::pin(pending());
        let mut gathering = Gathering::default();
        loop {
            self.update_runners_and_messages().await?;
            // Another scheduler, or an earlier try of this one, may have published a plan.
            if let Some(plan) = &self.published.plan {
                return Ok(plan.clone());
            }
            check_not_aborted(&self.published)?;
            self.record_poll(&mut gathering);
            self.show_waiting_progress(&mut gathering);

            let situation = self.situation(&gathering);
            let decision = decide(&situation);
            gathering.last_decision = Some(decision);

            self.check_before_start(decision, situation.has_read_messages)?;
            match decision {
                Decision::WaitForRunners | Decision::WaitForMessages => {}
                Decision::WaitForSetupTime => self.show_setup_time(),
                Decision::RunSetup => self.run_setup().await?,
                Decision::Publish => {
                    if let Some(plan) = self.publish_plan().await? {
                        return Ok(plan);
                    }
                }
                Decision::GiveUp(shortfall) => return Err(self.error_for(shortfall)),
                Decision::TimeOut => {
                    return Err(Error::TimedOut(self.run.settings.options.max_wait));
                }
            }

            tokio::select! {
                chosen = &mut choosing_api_server => {
                    api_server = chosen;
                    greeting = self.greet_runners_after(Duration::ZERO, api_server.clone());
                }
                sent = &mut greeting => {
                    sent?;
                    // Repeat it, in case the ConfigMap with the messages is deleted.
                    greeting = self.greet_runners_after(RENEW_INTERVAL, api_server.clone());
                }
                result = self.wait_for_next_poll() => result?,
            }
        }
    }

    /// Finds out whether the stage has begun without this scheduler. This poll also lets later ones tell fresh reports
    /// from old ones: only a fresh one shows the time on a runner's clock, on which the start time depends.
    async fn take_first_poll(&mut self) -> Result<(), Error> {
        self.update_runners_and_messages().await?;
        let runners = &self.outcome.runners;
        let has_begun = runners
            .iter()
            .any(|runner| runner.reported_start().is_some());
        let is_active = runners
            .iter()
            .any(|runner| matches!(runner.status, Status::Armed | Status::Running));
        // The single runner of a `tminus local` does not wait for this program, so it may have ended already.
        self.outcome.was_under_way = has_begun && !self.run.backend.has_single_runner();
        self.outcome.is_old = self.outcome.was_under_way && !is_active;
        Ok(())
    }

    fn error_for(&self, shortfall: Shortfall) -> Error {
        let runners = &self.outcome.runners;
        // The real cause may be a cluster with a wrong clock, which makes its runners seem stuck or lost.
        if let Some(times) = self.time.contradiction_of_clusters(runners, machine_now()) {
            return Error::DifferentClocks(times);
        }
        match shortfall {
            Shortfall::Ended => Error::Impossible,
            Shortfall::Stuck => Error::Stuck,
        }
    }
}

fn check_not_aborted(published: &Published) -> Result<(), Error> {
    let Some(reason) = &published.abort else {
        return Ok(());
    };
    if published.is_run_aborted {
        Err(Error::Aborted(reason.clone()))
    } else {
        // An earlier scheduler aborts a single test before its start only if too few runners are left.
        Err(Error::Impossible)
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;
    use std::path::Path;

    use clap::Parser;
    use model::{Stage, fixtures};
    use program::Signals;
    use protocol::{Message, RunMessage, RunnerName, StageName, Store, exit, store};
    use tokio::time::Instant;

    use super::*;
    use crate::start::quorum::Quorum;
    use crate::{Messages, Run, RunSettings, Snapshot, StageStart};

    #[derive(Parser)]
    struct Options {
        #[command(flatten)]
        stage: crate::StageOptions,
    }

    /// A Job waiting in a queue, which has taken its only runner back.
    struct QueuedJob {
        messages: Messages,
        queued_until: Instant,
    }

    impl QueuedJob {
        fn new(directory: &Path, queued_for: Duration) -> Self {
            let store = store::directory::Store::open(directory, "a").unwrap();
            Self {
                messages: Messages::new(Store::Directory(store)),
                queued_until: Instant::now() + queued_for,
            }
        }
    }

    impl Backend for QueuedJob {
        const IS_ONE_MACHINE: bool = false;

        fn test_name(&self) -> String {
            "a".to_owned()
        }

        async fn poll(&mut self, _stage: &StageName) -> Result<Snapshot, Error> {
            let removed = fixtures::not_started("a", exit::INTERRUPTED, "stopped by SIGTERM");
            Ok(Snapshot {
                runners: vec![removed],
                published: Published { max_wait: Some(Duration::ZERO), ..Published::default() },
                is_current: true,
                is_queued: Instant::now() < self.queued_until,
            })
        }

        fn messages_of(&self, runner: &RunnerName) -> (&Messages, RunnerName) {
            (&self.messages, runner.clone())
        }

        fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published> {
            self.messages.publish(stage, message)
        }

        fn publish_to_run(&self, message: RunMessage) -> Publishing<()> {
            self.messages.publish_to_run(message)
        }
    }

    #[tokio::test(start_paused = true)]
    async fn no_limit_counts_while_the_runners_are_in_a_queue() {
        let directory = tempfile::tempdir().unwrap();
        let in_queue = Duration::from_hours(1);
        let job = QueuedJob::new(directory.path(), in_queue);
        let options = Options::parse_from(["tminus", "--max-wait", "5m"]);
        let quorum = Quorum::new(&options.stage, 1).unwrap();
        let mut run = Run::new(job, RunSettings::new(options.stage, quorum), Signals::listen());
        let began = Instant::now();
        let mut stage =
            StageRun::new(&mut run, StageStart::new(Stage::main()), Box::new(|_, _| {}));
        let error = stage.wait_for_plan().await.unwrap_err();
        assert_matches!(error, Error::Impossible, "{error}");
        assert!(began.elapsed() > in_queue);
    }
}
