//! One poll of the runners, and the wait until the next, which a signal such as Ctrl-C can interrupt.

use std::time::Duration;

use model::{
    Error, LOST_AFTER, RENEWALS_UNTIL_LOST, ReportedMetrics, RunnerState, Status, Waiting,
};
use protocol::RunMessage;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::clocks::common_offset::common_offset;
use crate::clocks::runners_time::MAX_WRITE_TIME;
use crate::{Backend, Event, POLL_INTERVAL, STOP_TIMEOUT, StageRun, machine_now};

/// If waiting for `POLL_INTERVAL` takes longer than this, this process was suspended, for example on a sleeping laptop.
const SUSPENDED_AFTER: Duration = Duration::from_secs(3);
/// How long to wait after a suspension for the reports that were written in the meantime. The connection that delivers
/// them may be dead, and takes 2 s to be replaced.
const CATCH_UP_DELAY: Duration = Duration::from_secs(3);

impl<P: Backend> StageRun<'_, P> {
    /// Checks all runners and messages, and passes an abort on.
    pub(super) async fn update_runners_and_messages(&mut self) -> Result<(), Error> {
        self.read_runners_and_messages().await?;
        if let Some(reason) = &self.published.abort
            && self.published.is_run_aborted
            && !self.run.has_forwarded_abort
            && !P::IS_ONE_MACHINE
        {
            // Publish the abort everywhere, because it may have reached only one of several clusters.
            self.run.has_forwarded_abort = true;
            self.run
                .notify_in_background(RunMessage::Abort(reason.clone()));
        }
        Ok(())
    }

    /// Updates `outcome.runners`, `published` and `time`.
    pub(super) async fn read_runners_and_messages(&mut self) -> Result<(), Error> {
        let snapshot = self.run.backend.poll(&self.outcome.stage).await?;
        let mut runners = snapshot.runners;
        // Learn from the timestamps of new reports what time it is on the runners' clocks.
        if snapshot.is_current {
            self.time.observe(&runners, machine_now());
        } else {
            self.time.observe_during_outage(&runners, machine_now());
        }
        match self
            .outcome
            .plan
            .as_ref()
            .or(snapshot.published.plan.as_ref())
        {
            Some(plan) => self.time.set_common_offset(plan.common_offset),
            None => self.time.propose_common_offset(common_offset(&runners)),
        }
        self.proven_offsets.observe(&runners, machine_now());
        if self.outcome.plan.is_some() {
            self.time.admit_agreeing_clocks(&runners);
        }

        // A runner is lost if it stops renewing its report. Allow extra time for each renewal, because a busy API
        // server writes the reports of all runners one after another.
        let delay_per_renewal = MAX_WRITE_TIME * runners.len() as i32;
        let longest_delay = delay_per_renewal * RENEWALS_UNTIL_LOST as i32;
        let now = machine_now();
        for runner in &mut runners {
            // While the API server is unreachable, no runner can renew its report, so none counts as lost.
            let mut lost_if_older_than = None;
            if snapshot.is_current
                && let Some(runner_now) = self.time.now_by_clock_of(&runner.name, now)
            {
                lost_if_older_than = Some(runner_now - LOST_AFTER - longest_delay);
            }
            runner.update_status(lost_if_older_than);
            self.mark_wrong_clock(runner, &snapshot.published);
            self.correct_status(runner);
        }
        self.absences.update(&mut runners);
        if P::IS_ONE_MACHINE {
            // Mark any runners beyond the wanted number as `Unexpected`. A forged report file could pose as one.
            self.slots
                .assign(&mut runners, self.run.settings.quorum.wanted);
        }
        if let [only_runner] = &runners[..]
            && let Some(plan) = &mut self.outcome.plan
            && self.run.backend.has_single_runner()
            && let Some(start) = only_runner.reported_start()
        {
            // A single local runner does not wait for the planned start time, so record when it really started.
            plan.start_at = start.at;
        }
        if runners
            .iter()
            .flat_map(|runner| &runner.report)
            .any(|report| report.process.is_quiet)
        {
            self.tell(Event::Quiet);
        }
        if self.outcome.is_start_only() {
            // A poll before the plan was known may have listed the runners, which would now seem to report no numbers.
            self.outcome.reported = ReportedMetrics::default();
        } else {
            // Add the metrics that are new in the runners' reports.
            self.outcome.reported.collect(&runners);
        }
        if let Some(plan) = &self.outcome.plan {
            self.outcome.clocks_apart = self.proven_offsets.clocks_apart(&runners, plan);
        }
        self.outcome.runners = runners;
        self.outcome.is_login_rejected = self.run.backend.is_login_rejected();
        self.published = snapshot.published;
        self.is_queued = snapshot.is_queued;
        self.are_reports_current = snapshot.is_current;
        Ok(())
    }

    /// Corrects a runner's status by comparing it with the previous poll.
    fn correct_status(&self, runner: &mut RunnerState) {
        // `outcome` still contains the runners of the previous poll.
        let mut runners_before = self.outcome.runners.iter();
        let same_runner = runners_before.find(|before| before.name == runner.name);
        let status_before = same_runner.map(|before| &before.status);
        // Kubernetes keeps retrying a container that cannot start, and between attempts the pod only reports that it is
        // waiting. Keep the status `Stuck` during that time.
        let pod_only_waits = runner.report.is_none()
            && matches!(
                runner.status,
                Status::Waiting(
                    Waiting::ContainerNotStarted
                        | Waiting::InitContainer { .. }
                        | Waiting::Because(_)
                )
            );
        if pod_only_waits && let Some(Status::Stuck(reason)) = status_before {
            runner.status = Status::Stuck(reason.clone());
        }
        if status_before != Some(&runner.status) {
            info!(stage = %self.outcome.stage, runner = %runner.name, status = %runner.status);
        }
    }

    /// Waits until the next poll of the runners. After a signal such as Ctrl-C, tells the runners to stop, and fails if
    /// they do not stop in time.
    pub(super) async fn wait_for_next_poll(&mut self) -> Result<(), Error> {
        if self.run.stopped_at.is_some() && self.is_teardown_under_way() {
            self.run.stopped_at = Some(Instant::now());
        }
        if let Some(stopped_at) = self.run.stopped_at
            && stopped_at.elapsed() > STOP_TIMEOUT
        {
            return Err(Error::NotStopped);
        }
        tokio::select! {
            () = sleep_until_next_poll() => {}
            _signal = self.run.signals.next() => {
                if self.run.stopped_at.is_none() {
                    self.run.stopped_at = Some(Instant::now());
                    self.stop_runners();
                } else {
                    self.kill_runners();
                }
            }
        }
        Ok(())
    }

    fn is_teardown_under_way(&self) -> bool {
        let is_busy =
            |runner: &RunnerState| runner.status.is_ready_or_running() && runner.is_in_teardown();
        self.are_reports_current && !self.published.kill && self.outcome.runners.iter().any(is_busy)
    }

    /// Makes each runner stop k6 gracefully, after the first signal.
    fn stop_runners(&mut self) {
        let mut stopping = 0;
        for runner in &self.outcome.runners {
            let has_ended = matches!(runner.status, Status::Ended(_));
            // Without a report, there is no agent yet, and no k6 to stop.
            if runner.report.is_some() && !has_ended {
                stopping += 1;
            }
        }
        if stopping > 0 {
            self.tell(Event::Stopping(stopping));
        }
        self.run
            .notify_in_background(RunMessage::Abort(self.run.settings.reason_after_signal.clone()));
    }

    /// Makes each runner kill k6, after another signal.
    fn kill_runners(&mut self) {
        self.tell(Event::Killing);
        self.run.notify_in_background(RunMessage::Kill);
    }
}

pub(super) async fn sleep_until_next_poll() {
    let began = Instant::now();
    sleep(POLL_INTERVAL).await;
    let was_suspended = began.elapsed() > SUSPENDED_AFTER;
    if was_suspended {
        // Wait for fresh reports. The current ones are old, so their runners would look lost.
        sleep(CATCH_UP_DELAY).await;
    }
}
