//! What follows a test: the scripts around k6 learn its verdict, and go on until their containers end, or until they come
//! to a further test.

use std::collections::HashMap;
use std::time::Duration;

use model::{AfterK6, Error, GroupedRunners, NextK6, RunnerState, StageOutcome, Status};
use program::warn_once;
use protocol::{FurtherTests, MAX_TESTS, Message, Phase, Refusal, RunnerName};
use tokio::time::{Instant, sleep};

use crate::follow::MAX_SILENCE;
use crate::{Backend, ConditionTimer, Event, POLL_INTERVAL, StageRun, WaitFor, progress};

/// How long the commands after k6 may take, such as an upload. Only a longer `--max-wait` changes that.
pub const CONTAINER_EXIT_TIMEOUT: Duration = Duration::from_mins(2);
const SAY_WAIT_AFTER: Duration = Duration::from_secs(5);
const SAY_WAIT_INTERVAL: Duration = Duration::from_mins(1);
const ADVICE_ON_LONG_WAIT: &str = "another test may still follow, so the run fails if the commands after k6 outlast \
    --max-wait. If they never end, give the number of tests with --tests N";

impl<P: Backend> StageRun<'_, P> {
    /// Ends a test whose runners were followed to their end. Returns whether their containers have come to a further
    /// test. If not, this sets `after_k6`. A signal ends the wait for them.
    ///
    /// `code_for_scripts`: the verdict.
    pub async fn end_test(&mut self, code_for_scripts: u8) -> bool {
        let longest_pause = self.run.settings.longest_pause;
        if self.has_only_k6_failed_to_start() {
            // Abort this test now, and the run only if the scripts come to no other.
            self.publish_patiently(Message::Abort("k6 failed in another runner".to_owned()))
                .await;
            self.announce_verdict(code_for_scripts).await;
            if self.wait_for_further_test(longest_pause).await {
                return true;
            }
            self.abort_after_error().await;
        } else {
            self.abort_after_error().await;
            self.announce_verdict(code_for_scripts).await;
            // Any other error alone decides the verdict, and a pipeline that was cancelled has no time to wait.
            if self.outcome.error.is_none() && self.wait_for_further_test(longest_pause).await {
                return true;
            }
        }
        if self.outcome.error.is_none() && code_for_scripts == 0 {
            self.wait_for_reasons_of_nodes().await;
        }
        self.read_ends_of_commands(self.run.is_cancelled).await;
        for (runner, container) in self.containers_that_may_run_test() {
            self.replace_end_of_command(runner, AfterK6::MayRunTest(container));
        }
        self.close().await;
        false
    }

    /// Sets `after_k6`. `has_waited`: whether there is no reason to wait for the commands any longer.
    pub async fn read_ends_of_commands(&mut self, has_waited: bool) {
        self.after_k6 = self
            .run
            .backend
            .ends_of_commands(&self.outcome, has_waited)
            .await;
        for (runner, refusal) in self.outcome.refusals() {
            // The refusal explains whatever became of the script.
            self.replace_end_of_command(runner, AfterK6::Refused(refusal));
        }
    }

    fn replace_end_of_command(&mut self, runner: RunnerName, end: AfterK6) {
        self.after_k6.retain(|(other, _after)| *other != runner);
        self.after_k6.push((runner, end));
    }

    /// Those that are still running, although neither `--tests` nor a final `sleep` shows that their tests are over.
    fn containers_that_may_run_test(&self) -> Vec<(RunnerName, String)> {
        let is_counted = self.run.settings.options.tests.is_some();
        let is_only_test = self.run.settings.caller.no_further_tests.is_some();
        if is_counted || is_only_test || !self.outcome.is_main_test() {
            return Vec::new();
        }
        let mut running = self
            .run
            .backend
            .awaited_containers(&self.outcome, Duration::MAX);
        // The container of a lost node seems to run for ever.
        for removed in self
            .outcome
            .runners
            .iter()
            .filter(|runner| runner.was_removed)
        {
            running.retain(|(runner, _container)| *runner != removed.name);
        }
        running
    }

    /// What this program tells the containers of this stage.
    pub(super) fn rule_for_further_tests(&self) -> FurtherTests {
        FurtherTests::Refused(if !self.outcome.is_main_test() {
            Refusal::BeforeMainTest
        } else if let Some(refusal) = self.run.settings.caller.no_further_tests {
            refusal
        } else if !self.run.backend.is_single_job() {
            Refusal::SeveralJobs
        } else if self.start.wait_for == WaitFor::AllStarted {
            Refusal::WithoutWait
        } else {
            return FurtherTests::Accepted;
        })
    }

    pub(super) fn accepts_further_tests(&self) -> bool {
        self.published.further_tests == Some(FurtherTests::Accepted)
    }

    /// Whether the test did not start because k6 failed behind a script, which decides itself whether it goes on.
    fn has_only_k6_failed_to_start(&self) -> bool {
        let can_go_on = |runner: &RunnerState| match (&runner.status, &runner.report) {
            (status, _) if status.is_lost() => false,
            (Status::Ended(_), Some(report)) => {
                report.phase == Phase::Finished && !report.process.is_main_process
            }
            (Status::Ended(_), None) => false,
            _ => true,
        };
        matches!(self.outcome.error, Some(Error::Impossible))
            && self.accepts_further_tests()
            && self.outcome.is_main_test()
            && self.outcome.runners.iter().all(can_go_on)
    }

    /// False once the containers have ended, or have had their time.
    pub(super) async fn wait_for_further_test(&mut self, longest_pause: Duration) -> bool {
        if self.run.backend.starts_agents() {
            return false;
        }
        let began = Instant::now();
        let mut timer = ConditionTimer::default();
        let mut say_after = SAY_WAIT_AFTER;
        // This fails only if a Job was deleted, or the directory of `--store` stays unreadable.
        while self.read_what_follows_k6().await.is_ok() && !self.run.is_cancelled {
            if self.has_further_test() {
                return true;
            }
            // No runner can ask for a further test while the API server is unreachable.
            let waited = timer
                .update(self.are_reports_current)
                .max(began.elapsed().saturating_sub(MAX_SILENCE));
            let awaited = self.run.backend.awaited_containers(&self.outcome, waited);
            let is_open = !self.published.is_closed && !self.published.is_cancelled();
            let may_run_test = is_open && !self.containers_that_may_run_test().is_empty();
            let limit = if self.outcome.expects_further_test || may_run_test {
                CONTAINER_EXIT_TIMEOUT.max(self.run.settings.options.max_wait)
            } else if self.accepts_further_tests() {
                longest_pause
            } else {
                CONTAINER_EXIT_TIMEOUT
            };
            // After a single test, an abort changes nothing unless another one comes.
            let is_suite_aborted = self.published.is_cancelled() && self.outcome.is_in_suite();
            if awaited.is_empty() || waited > limit || is_suite_aborted {
                break;
            }
            if began.elapsed() > say_after {
                if self.outcome.error.is_some() {
                    self.say(&progress::status_of_all(&self.outcome.runners));
                }
                self.say(&line_of_wait(&awaited, limit, &self.outcome));
                if may_run_test && waited > CONTAINER_EXIT_TIMEOUT {
                    warn_once(ADVICE_ON_LONG_WAIT);
                }
                say_after += SAY_WAIT_INTERVAL;
            }
            self.run
                .unless_cancelled(&self.outcome, async |_backend| sleep(POLL_INTERVAL).await)
                .await;
        }
        false
    }

    /// Waits until it is known who has stopped a runner. A node says so only when the whole pod has ended.
    pub(super) async fn wait_for_reasons_of_nodes(&mut self) {
        let began = Instant::now();
        let is_awaited = |runner: &RunnerState| {
            runner
                .reason_comes_within
                .is_some_and(|limit| limit > began.elapsed())
        };
        while self.outcome.runners.iter().any(is_awaited)
            && !self.run.is_cancelled
            && !self.published.is_cancelled()
        {
            self.show_progress(
                "a runner was stopped: waiting for its node to say why",
                SAY_WAIT_AFTER,
            );
            self.run
                .unless_cancelled(&self.outcome, async |_backend| sleep(POLL_INTERVAL).await)
                .await;
            if self.read_what_follows_k6().await.is_err() {
                break;
            }
        }
        self.tell(Event::WaitOver);
    }

    /// The test is over, so its runners and their exit codes stay as they are.
    async fn read_what_follows_k6(&mut self) -> Result<(), Error> {
        let snapshot = self.run.backend.poll(&self.outcome.stage).await?;
        let by_name: HashMap<_, _> = snapshot
            .runners
            .iter()
            .map(|runner| (&runner.name, runner))
            .collect();
        for runner in &mut self.outcome.runners {
            if let Some(now) = by_name.get(&runner.name) {
                runner.next_k6 = now.next_k6;
                runner.was_removed = now.was_removed;
                runner.removal_reason.clone_from(&now.removal_reason);
                runner.reason_comes_within = now.reason_comes_within;
                runner.explain_end();
            }
        }
        self.published = snapshot.published;
        self.are_reports_current = snapshot.is_current;
        Ok(())
    }

    fn has_further_test(&self) -> bool {
        let outcome = &self.outcome;
        let asks = |runner: &RunnerState| {
            runner.next_k6 == Some(NextK6::FurtherTest) && outcome.has_taken_part(runner)
        };
        // `--stop-if-missed` ends the whole run. If that test passes at its limit, the next must show that it could not run.
        let has_failed_by_stop = self.published.stop.is_some() && self.published.verdict != Some(0);
        let may_go_on = self.accepts_further_tests()
            && !has_failed_by_stop
            && outcome.stage.test_number() < MAX_TESTS;
        may_go_on && outcome.refusals().is_empty() && outcome.runners.iter().any(asks)
    }

    /// Makes any later `k6 run` fail at once.
    async fn close(&self) {
        let has_seen_the_end = matches!(self.outcome.error, None | Some(Error::Aborted(_)));
        let is_open = self.published.further_tests.is_some() && !self.published.is_closed;
        if self.outcome.is_main_test() && has_seen_the_end && is_open {
            self.publish_patiently(Message::Closed).await;
        }
    }

    pub(super) fn was_stopped_after_test(&self) -> bool {
        let was_stopped = self.run.is_cancelled || self.published.is_cancelled();
        was_stopped && self.outcome.error.is_none() && self.leaves_running_container()
    }

    fn leaves_running_container(&self) -> bool {
        self.after_k6.iter().any(|(_runner, after)| {
            matches!(after, AfterK6::StillRunning(_) | AfterK6::MayRunTest(_))
        })
    }

    /// Tells runners that are waiting for a start time that they will not get one, if the stage has an error.
    pub async fn abort_after_error(&self) {
        match &self.outcome.error {
            // The runners were already told to stop.
            None | Some(Error::Aborted(_) | Error::NotStopped) => {}
            // The runners are gone, unless other scripts have Jobs of their own.
            Some(Error::JobDeleted(_)) if self.outcome.scripts.is_empty() => {}
            // No reports arrive, but the runners may still be running the test, and the user can follow it again.
            Some(Error::Silent(_) | Error::LoginExpired) => {}
            Some(error) => self.run.abort(error.to_string()).await,
        }
    }
}

fn line_of_wait(
    awaited: &[(RunnerName, String)],
    limit: Duration,
    outcome: &StageOutcome,
) -> String {
    let next_test = if outcome.expects_further_test {
        format!("{} in ", outcome.stage.for_next_test().label())
    } else {
        String::new()
    };
    let minutes = limit.as_secs().div_ceil(60);
    let mut running = GroupedRunners::default();
    for (runner, container) in awaited {
        let text =
            format!("k6 has finished, waiting up to {minutes} min for {next_test}{container}");
        running.add_by_name(runner, None, text);
    }
    running.lines().join("; ")
}
