//! Follows the runners of a test *stage* (a warm-up or the main test) until they end.
//!
//! The plan has just been published, unless the run was aborted before that.

use std::collections::HashSet;
use std::time::Duration;

use chrono::{SecondsFormat, TimeDelta};
use model::{Error, RunnerState, Status, SummedSeconds, name_with_node};
use program::units::counted;
use program::warn_once;
use protocol::{Message, Phase, RunMessage, RunnerName, exit};

use crate::brake::Brake;
use crate::early_warnings::memory_notes;
use crate::start::interleave::line_about_offsets;
use crate::whole_run::stop_in_background;
use crate::{
    Backend, ConditionTimer, Event, Others, StageRun, WaitFor, machine_now, progress, setup_turns,
};

/// How often to print a new progress line if the output goes to a log instead of a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(30);
/// Stop waiting for a runner that still has not received the plan this long after the start time. Its pod may have no
/// permission to read the ConfigMap with the plan.
const MAX_PLAN_DELAY: TimeDelta = TimeDelta::seconds(15);
/// Stop waiting for a runner that still says that it waits for the start time this long after it. Only the time in which
/// reports can arrive counts.
const START_TIMEOUT: Duration = Duration::from_secs(40);
/// If no runner has reported anything for this long, the state of the run is unknown.
pub(super) const MAX_SILENCE: Duration = Duration::from_mins(15);
/// A runner's last report may come this long after Kubernetes reports that its container has ended.
pub(super) const LAST_REPORT_TIMEOUT: Duration = Duration::from_secs(2);

impl<P: Backend> StageRun<'_, P> {
    /// Shows the runners' progress until all have started or ended, as `wait_for` specifies. If there is no plan, the
    /// run was aborted before its start, and this waits for the runners to stop.
    pub(super) async fn follow(&mut self, wait_for: WaitFor) -> Result<(), Error> {
        self.say_start_time();
        let runners_at_start = self.runners_at_start();
        // Each timer measures how long its condition has been true without interruption.
        let mut over_timer = ConditionTimer::default();
        let mut past_start_timer = ConditionTimer::default();
        let mut silence_timer = ConditionTimer::default();
        let mut heartbeat_sent_at = None;
        let mut report_times_before = Vec::new();
        let mut seconds = SummedSeconds::default();
        let mut brake = Brake::new(&self.run.settings.options.stop_if_missed);
        loop {
            self.update_runners_and_messages().await?;
            self.announce_wrong_clocks().await?;
            self.stop_if_missed(&mut brake, &mut seconds).await?;
            self.send_heartbeat_if_due(&mut heartbeat_sent_at).await;

            // The stage is over when there is no runner left to wait for.
            let runners = &self.outcome.runners;
            let since_start = self.since_start();
            let is_past_start = since_start.is_some_and(|time| time > TimeDelta::zero());
            let past_start_for = past_start_timer.update(is_past_start && self.are_reports_current);
            let is_overdue = |runner: &RunnerState| {
                runner.status == Status::Armed && past_start_for > START_TIMEOUT
            };
            let awaited: Vec<_> = runners
                .iter()
                .filter(|runner| !is_overdue(runner))
                .filter(|runner| self.is_awaited(runner, since_start, wait_for))
                .collect();
            let is_over = awaited.is_empty();
            let over_for = over_timer.update(is_over);
            if is_over {
                let needs_results = wait_for == WaitFor::AllEnded;
                if !needs_results || runners.iter().all(has_sent_last_report) {
                    break;
                }
                if over_for > LAST_REPORT_TIMEOUT {
                    // A last report is overdue. Try once more over a new connection, in case the current one is dead.
                    self.run.backend.refresh().await;
                    self.update_runners_and_messages().await?;
                    break;
                }
            }

            // Give up if no runner writes a new report. Compare all timestamps, not only the latest: that one may come
            // from a clock that is ahead, and would stay the same while other runners report.
            let report_times: Vec<_> = runners
                .iter()
                .filter_map(RunnerState::reported_at)
                .collect();
            let is_silent = report_times == report_times_before;
            report_times_before = report_times;
            let silent_for = silence_timer.update(is_silent);
            if silent_for > MAX_SILENCE {
                return Err(Error::Silent(MAX_SILENCE));
            }

            // Runners hold teardown() back until a message says that the load of all is over.
            let only_teardown_is_left = setup_turns::only_teardown_is_left(&awaited);

            if runners.iter().any(RunnerState::is_overloaded) {
                self.tell(Event::Overloaded);
            }
            if let Some(warning) = memory_notes::warning_of_many_series(&self.outcome.runners) {
                warn_once(warning);
            }
            self.show_activity(since_start);
            self.abort_if_supervisor_asks();
            if only_teardown_is_left {
                let is_message_published = self.published.tear_down;
                if !is_message_published {
                    self.publish(Message::TearDown).await?;
                }
            } else {
                self.abort_others_if_one_failed(&runners_at_start);
            }
            // This pauses briefly. It also handles Ctrl-C, and fails if the runners do not stop in time after that.
            self.wait_for_next_poll().await?;
        }
        if wait_for == WaitFor::AllEnded && self.outcome.plan.is_some() {
            // Tell runners that come later not to start. Ignore an error, because it does not affect the result.
            let _ = self.publish(Message::Over).await;
            if self.run.stopped_at.is_none() {
                self.wait_for_reasons_of_nodes().await;
            }
        }
        self.check_for_abort(&runners_at_start)
    }

    /// `since_start`: None if there is no start time, or if the runners' time is not known yet.
    pub(super) fn show_activity(&mut self, since_start: Option<TimeDelta>) {
        let Some(since_start) = since_start.filter(|_| self.run.stopped_at.is_none()) else {
            self.show_progress(&progress::status_of_all(&self.outcome.runners), LOG_INTERVAL);
            return;
        };
        if since_start < TimeDelta::zero() {
            self.show_progress(&progress::countdown(-since_start), LOG_INTERVAL);
        } else {
            let are_reports_current = self.are_reports_current;
            self.tell(Event::Running { since_start, are_reports_current });
        }
    }

    /// Aborts the run if `--stop-if-missed` says so, or did in an earlier scheduler of the same run.
    async fn stop_if_missed(
        &mut self,
        brake: &mut Brake,
        seconds: &mut SummedSeconds,
    ) -> Result<(), Error> {
        let is_ending = self.published.abort.is_some()
            || self.published.tear_down
            || self.outcome.aborted_for.is_some();
        if !is_ending
            && !self.run.settings.options.stop_if_missed.is_empty()
            && let Some(elapsed) = self.since_start().and_then(|time| time.to_std().ok())
            && !self.outcome.is_load_over(elapsed)
        {
            seconds.update(&self.outcome.runners, &self.outcome.reported, elapsed);
            if let Some(stop) = brake.update(seconds, elapsed.as_secs() as u32) {
                // This comes before the abort, so that any scheduler that sees the abort knows its reason.
                self.publish(Message::Stop(stop)).await?;
            }
        }
        if self.outcome.stop.is_none()
            && let Some(stop) = self.published.stop.clone()
        {
            let reason = stop.to_string();
            if self.published.abort.is_none() {
                self.say(&format!("aborting the runners (--stop-if-missed): {reason}"));
                self.run
                    .notify_in_background(RunMessage::Abort(reason.clone()));
            }
            self.outcome.aborted_for = Some(reason);
            self.outcome.stop = Some(stop);
        }
        Ok(())
    }

    fn abort_if_supervisor_asks(&self) {
        if let Some(supervisor) = &self.run.settings.caller.supervisor
            && let Some(reason) = supervisor.reason_to_stop(&self.outcome.runners)
        {
            self.run.notify_in_background(RunMessage::Abort(reason));
        }
    }

    pub(super) fn say_start_time(&mut self) {
        if let Some(plan) = &self.outcome.plan {
            let start_at = plan.start_at.to_rfc3339_opts(SecondsFormat::Millis, true);
            let ready = plan.runners;
            // `status` may look at only some of a run's Jobs.
            let wanted = counted(self.outcome.wanted.max(ready), "runner");
            let about_offsets = line_about_offsets(
                &plan.offsets,
                &self.outcome.runners,
                &mut self.run.has_advised_split,
            );
            let starts = if self.outcome.is_old { "started" } else { "starts" };
            self.tell(Event::Routine(&format!("{starts} at {start_at} with {ready} of {wanted}")));
            if let Some(line) = about_offsets {
                self.tell(Event::Routine(&line));
            }
        }
    }

    /// How long ago the start time was, by the runners' clocks. Negative before the start.
    ///
    /// `None` if there is no plan, or if no report has shown the time on the runners' clocks yet.
    pub(super) fn since_start(&self) -> Option<TimeDelta> {
        let plan = self.outcome.plan.as_ref()?;
        let now = self.time.runners_now(machine_now())?;
        Some(now - plan.start_at)
    }

    /// The runners that take part from the start. Only their failures can abort the others.
    fn runners_at_start(&self) -> HashSet<RunnerName> {
        // If this scheduler continues a run that an earlier one started, a runner may have ended since its start.
        self.outcome
            .runners
            .iter()
            .filter(|runner| {
                runner.status.is_ready_or_running() || runner.reported_start().is_some()
            })
            .map(|runner| runner.name.clone())
            .collect()
    }

    /// Whether the scheduler is waiting for something that this runner still has to do.
    fn is_awaited(
        &self,
        runner: &RunnerState,
        since_start: Option<TimeDelta>,
        wait_for: WaitFor,
    ) -> bool {
        match runner.status {
            // The runner has not received the plan yet. Wait for it only until shortly after the start time.
            Status::Ready => match since_start {
                Some(since_start) => since_start < MAX_PLAN_DELAY,
                // Either the run was aborted and the runner is stopping, or the runners' time is not known yet.
                None => true,
            },
            // The runner has the plan, and is waiting for the start time.
            Status::Armed => true,
            Status::Running => wait_for == WaitFor::AllEnded,
            Status::Waiting(_) => {
                // This runner is still not ready, so the test goes ahead without it. But after an abort, wait for it to
                // stop, if it got far enough to report.
                let was_aborted_before_start = self.outcome.plan.is_none();
                was_aborted_before_start && runner.report.is_some()
            }
            // `Stuck` will not become ready, and `Ended` and `Lost` do nothing more. `Unexpected` is a report from a
            // runner that does not belong to this test.
            Status::Stuck(_) | Status::Ended(_) | Status::Lost(_) | Status::Unexpected => false,
        }
    }

    /// Aborts the test if a runner failed or is lost, and the user wants the others to stop in that case.
    fn abort_others_if_one_failed(&mut self, runners_at_start: &HashSet<RunnerName>) {
        let has_already_aborted = self.outcome.aborted_for.is_some();
        if has_already_aborted {
            return;
        }
        let mut reason = None;
        for runner in &self.outcome.runners {
            if runners_at_start.contains(&runner.name) && self.must_end_the_others(runner) {
                let name = name_with_node(&runner.name, runner.node.as_deref());
                reason = Some(format!("{name}: {}", why_it_ended(runner)));
                break;
            }
        }
        if let Some(reason) = reason {
            self.say(&format!("aborting the others: {reason}"));
            if self.outcome.is_main_test() {
                stop_in_background(
                    self.run
                        .backend
                        .publish(&self.outcome.stage, Message::Abort(reason.clone())),
                );
            } else {
                self.run
                    .notify_in_background(RunMessage::Abort(reason.clone()));
            }
            // This marks the abort as caused by a runner, so that `check_for_abort` does not treat it as an error.
            self.outcome.aborted_for = Some(reason);
        }
    }

    /// Whether the others must stop because of what happened to this runner.
    fn must_end_the_others(&self, runner: &RunnerState) -> bool {
        if runner.status.is_lost() {
            return self.run.settings.options.on_lost == Others::Abort;
        }
        // One big k6 would end in these cases. The runner itself may still be alive, waiting to run teardown().
        if runner.ended_by_threshold()
            || runner.ended_by_overload()
            || runner.ended_by_script_abort()
        {
            return self.on_failure() != Some(Others::Continue);
        }
        let is_about_to_fail = runner
            .report
            .as_ref()
            .is_some_and(|report| report.end.failed_before_teardown);
        let has_failed = runner.has_failed() || is_about_to_fail;
        has_failed && self.on_failure() == Some(Others::Abort)
    }

    /// Fails if a person or a pipeline aborted the run. An abort because of one of the run's own runners is part of its
    /// result, and not an error.
    fn check_for_abort(&mut self, runners_at_start: &HashSet<RunnerName>) -> Result<(), Error> {
        // This message may come from this scheduler, from another one, or from `tminus abort`.
        let Some(reason) = self.published.abort.clone() else {
            return Ok(());
        };
        let was_caused_by_runner = self.outcome.aborted_for.is_some();
        if was_caused_by_runner {
            return Ok(());
        }
        let runners = &self.outcome.runners;
        let is_cause = |runner: &RunnerState| {
            runners_at_start.contains(&runner.name) && self.must_end_the_others(runner)
        };
        if runners.iter().any(is_cause) {
            // An earlier scheduler of the same run aborted the others because of this runner.
            self.outcome.aborted_for = Some(reason);
            return Ok(());
        }
        let has_changed_nothing = match self.published.verdict {
            Some(code) => code != exit::ABORTED,
            None => {
                runners.iter().all(RunnerState::has_ended_without_abort)
                    && !self.is_verdict_awaited()
            }
        };
        if has_changed_nothing {
            return Ok(());
        }
        Err(Error::Aborted(reason))
    }
}

/// Whether a runner that has ended has also sent its last report.
fn has_sent_last_report(runner: &RunnerState) -> bool {
    match &runner.report {
        Some(report) => report.phase == Phase::Finished,
        // This runner never reported at all, so no last report is expected either.
        None => true,
    }
}

/// One line about why a runner ended: in its own words, unless it was lost and could not report its end.
fn why_it_ended(runner: &RunnerState) -> String {
    let reason = if !runner.status.is_lost()
        && let Some(report) = &runner.report
        && let Some(reported_reason) = &report.reason
    {
        reported_reason.clone()
    } else {
        runner.status.to_string()
    };
    reason.lines().next().unwrap_or_default().to_owned()
}
