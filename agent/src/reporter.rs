//! Publishes this runner's status report, which shows the scheduler what the runner is doing and how it ended.
//!
//! The report goes through the store: the cluster, or a directory that one machine's runners share with their
//! scheduler. The scheduler's messages to the runners, such as the start plan with the start time, go the same way.

use std::cell::Cell;
use std::time::Duration;

use measure::health::ResourceWatch;
use program::steady_clock::steady_now;
use program::warn_once;
use protocol::store::jitter::with_jitter;
use protocol::store::retry::Patience;
use protocol::{
    Phase, Published, RENEW_INTERVAL, Report, ReportedNumbers, Start, StartPlan, Store, StoreError,
    report_interval_during_load,
};
use rand::random_range;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tracing::{debug, info, warn};

use crate::agent_options::RunOptions;
use crate::clock::{Bounds, Clock, ResumedAt};
use crate::k6::K6News;
use crate::pod;
use crate::trigger::{ConfirmedAt, RequestedAt};

/// How long to wait after an error before publishing the report again.
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The longest random delay before a report, which keeps the runners from all reporting at the same moment.
const MAX_RANDOM_DELAY: Duration = Duration::from_secs(2);
/// The same for a report each second, which has to be on the user's screen within a second.
const MAX_DELAY_OF_SECOND: Duration = Duration::from_millis(300);

/// What a runner that measures or counts adds to each report.
pub trait LiveNumbers {
    /// - `plan`: says what the scheduler can read of the live metrics.
    /// - `reported_seconds`: how many seconds of the test the earlier reports have covered.
    fn so_far(
        &self,
        phase: Phase,
        plan: Option<&StartPlan>,
        reported_seconds: u32,
    ) -> ReportedNumbers;

    /// Adds what is known of the beginning of the load.
    fn with_first_load(&self, start: Start, resumed_at: Bounds) -> Start;

    /// How long it takes until another second of the test is complete.
    fn time_until_next_second(&self) -> Duration;
}

pub struct Reporter<'a> {
    store: Store,
    pub clock: Clock,
    pub requested_at: RequestedAt,
    /// When this runner resumed its paused k6, which then started the test. Empty before that.
    pub resumed_at: ResumedAt,
    pub confirmed_at: ConfirmedAt,
    live_numbers: &'a dyn LiveNumbers,
    pub resources: &'a ResourceWatch,
    /// The report without its timestamp and the latest metrics, which `publish` adds. It is kept in a channel, so that
    /// each change wakes up `keep_publishing`.
    report: watch::Sender<Report>,
    /// How many seconds of the test the published reports have covered.
    reported_seconds: Cell<u32>,
    armed_at: Cell<Option<Instant>>,
}

impl<'a> Reporter<'a> {
    pub fn new(
        options: &RunOptions,
        store: Store,
        clock: Clock,
        live_numbers: &'a dyn LiveNumbers,
        resources: &'a ResourceWatch,
    ) -> Self {
        let mut report = Report::new(&options.stage, &options.runner);
        report.process.is_main_process = pod::is_main_process();
        report.process.command_id = options.command_id;
        let report = watch::Sender::new(report);
        Self {
            store,
            resumed_at: clock.resumed_at.clone(),
            clock,
            requested_at: RequestedAt::default(),
            confirmed_at: ConfirmedAt::default(),
            live_numbers,
            resources,
            report,
            reported_seconds: Cell::new(0),
            armed_at: Cell::new(None),
        }
    }

    /// Reports and logs that the runner has reached the next phase.
    pub fn set_phase(&self, phase: Phase) {
        let phase_name = format!("{phase:?}").to_lowercase();
        info!("{phase_name}");
        if phase == Phase::Armed {
            self.armed_at.set(Some(Instant::now()));
        }
        self.change(|report| {
            report.phase = phase;
            // The old reason explained why the runner had not reached this phase yet.
            report.reason = None;
        });
    }

    /// Reports why the runner is not ready yet.
    pub fn set_reason(&self, reason: &str) {
        debug!("not ready: {reason}");
        self.change(|report| report.reason = Some(reason.to_owned()));
    }

    /// How long after the start time this runner is due to resume k6.
    pub fn offset(&self) -> Duration {
        self.report.borrow().offset
    }

    /// How long ago this runner resumed k6. None if it has not.
    pub fn time_since_start(&self) -> Option<Duration> {
        let resumed_at = self.resumed_at.get()?.steady_time;
        (steady_now() - resumed_at).to_std().ok()
    }

    pub fn add_news(&self, news: K6News) {
        match news {
            K6News::PastLoad => self.set_past_load(),
            K6News::Silent(is_silent) => self.set_k6_silent(is_silent),
            K6News::InTeardown(is_in_teardown) => self.set_in_teardown(is_in_teardown),
        }
    }

    /// The next regular report tells this, because all runners get here at once, and most are about to send their result.
    fn set_past_load(&self) {
        self.report.send_if_modified(|report| {
            report.end.is_past_load = true;
            report.process.is_k6_silent = false;
            false
        });
    }

    /// Reports whether k6 has stopped answering, if that is news.
    fn set_k6_silent(&self, is_silent: bool) {
        if self.report.borrow().process.is_k6_silent != is_silent {
            self.change(|report| report.process.is_k6_silent = is_silent);
        }
    }

    /// Reports whether teardown() is under way, if that is news.
    pub fn set_in_teardown(&self, is_in_teardown: bool) {
        if self.report.borrow().end.is_in_teardown != is_in_teardown {
            self.change(|report| report.end.is_in_teardown = is_in_teardown);
        }
    }

    /// Waits until a change makes `condition` true for the report.
    pub async fn wait_until(&self, condition: impl Fn(&Report) -> bool) {
        // The channel cannot close, because `self` has its sender.
        let _ = self.report.subscribe().wait_for(condition).await;
    }

    /// Whether the scheduler expects this runner to call handleSummary() for the whole test.
    pub fn owes_summary(&self) -> bool {
        let report = self.report.borrow();
        report.end.awaits_metrics && report.end.summary_parts.is_none()
    }

    /// Changes the report. [`keep_publishing`](Self::keep_publishing) notices that, and publishes it.
    pub fn change(&self, change: impl FnOnce(&mut Report)) {
        self.report.send_modify(change);
    }

    /// Publishes the report whenever it changes, and regularly in between.
    ///
    /// Returns only if the store keeps rejecting the report, for example because the runner has no write
    /// permission. Once the runner knows its start time, it can do without the store, and this never returns.
    ///
    /// `published`: the scheduler's messages to the runners.
    pub async fn keep_publishing(&self, mut published: watch::Receiver<Published>) -> StoreError {
        let mut report_changes = self.report.subscribe();
        // Tracks how long the store has rejected the reports, not counting an unreachable or busy API server.
        let mut patience = Patience::default();
        let mut has_reported_before_plan = false;
        loop {
            let report = report_changes.borrow_and_update().clone();
            let phase = report.phase;
            has_reported_before_plan |= phase == Phase::Ready && published.borrow().plan.is_none();
            let is_latecomer = !has_reported_before_plan;
            let plan = published.borrow().plan.clone();
            let next_report_in = match self.publish(report, plan.as_ref()).await {
                Ok(()) => {
                    // Forget any earlier rejections.
                    patience.renew();
                    self.time_to_next_report(phase, is_latecomer, &published.borrow())
                }
                Err(error) => {
                    let is_rejected_for_good = patience.gives_up_after(&error);
                    let waits_for_start_time = matches!(phase, Phase::Starting | Phase::Ready);
                    if is_rejected_for_good && waits_for_start_time {
                        return error;
                    }
                    warn_once(error);
                    with_jitter(RETRY_DELAY)
                }
            };
            tokio::select! {
                // Until this runner reports the step, its clock contradicts those that became ready after it.
                () = self.clock.wait_for_step(), if phase <= Phase::Ready && plan.is_none() => {}
                _ = report_changes.changed() => {}
                // A new message may come from a scheduler that has just started. It needs a fresh report from each
                // runner, because it derives the current time from the reports' timestamps.
                _ = published.changed() => {}
                () = sleep(next_report_in) => {
                    if self.time_until_next_second(phase, &published.borrow()).is_some() {
                        // `next_report_in` already had a random part.
                        continue;
                    }
                }
            }
            // All runners receive the start time at the same moment, and start the test at the same moment. If they
            // also reported at these moments, k6 and the API server would lack CPU time. So each runner first waits for
            // a random time.
            let has_start_time = published.borrow().plan.is_some();
            if has_start_time {
                let delay = self.random_delay(&published.borrow());
                // teardown() and the abort of the others wait for the end of the load, so do not delay that.
                let _ = timeout(delay, self.wait_until(Report::has_ended_load)).await;
            }
        }
    }

    /// How long to wait for a change before publishing the report again without one. That is shorter during the test,
    /// because each report then contains new metrics, and for a runner that comes after the start plan, because the
    /// scheduler needs two reports to be sure that its clock is wrong.
    fn time_to_next_report(
        &self,
        phase: Phase,
        is_latecomer: bool,
        published: &Published,
    ) -> Duration {
        if let Some(time) = self.time_until_next_second(phase, published) {
            return time + up_to(MAX_DELAY_OF_SECOND);
        }
        match &published.plan {
            Some(plan) if phase == Phase::Running || is_latecomer => {
                report_interval_during_load(plan)
            }
            _ => RENEW_INTERVAL,
        }
    }

    /// How long to put off a report once there is a start time.
    fn random_delay(&self, published: &Published) -> Duration {
        let delay = up_to(MAX_RANDOM_DELAY);
        let phase = self.report.borrow().phase;
        self.time_until_next_second(phase, published)
            .map_or(delay, |time| delay.min(time))
    }

    /// None unless this runner reports each second of its test.
    fn time_until_next_second(&self, phase: Phase, published: &Published) -> Option<Duration> {
        let is_wanted = phase == Phase::Running
            && published
                .plan
                .as_ref()
                .is_some_and(|plan| plan.wants_each_second);
        is_wanted.then(|| self.live_numbers.time_until_next_second())
    }

    /// Publishes the last report, to which `add_end` adds how the runner ended. Gives up after `time_limit`. Returns
    /// whether the scheduler can read the test's result.
    pub async fn publish_end(
        &self,
        add_end: impl FnOnce(&mut Report),
        time_limit: Duration,
    ) -> bool {
        self.change(|report| {
            report.phase = Phase::Finished;
            add_end(report);
        });
        let accepted_in_time = timeout(time_limit, self.publish_until_accepted()).await;
        let is_published = accepted_in_time.unwrap_or(false);
        if !is_published {
            warn!("the last report could not be written within {time_limit:?}");
        }
        // If the store rejected the result, the report was published without it.
        let has_result = self.report.borrow().numbers.result().is_some();
        is_published && has_result
    }

    /// Publishes the report, and retries after an error. If the store rejects the report, publishes it without its
    /// result. Returns false if the store rejects that as well.
    async fn publish_until_accepted(&self) -> bool {
        let began = Instant::now();
        let mut patience = Patience::default();
        loop {
            let report = self.report.borrow().clone();
            // The last report contains no live metrics, so the plan makes no difference.
            let Err(error) = self.publish(report, None).await else {
                return true;
            };
            warn_once(&error);
            // This is false while the API server is unreachable or busy. The loop then runs until the caller stops it.
            let is_rejected_for_good = patience.gives_up_after(&error);
            if is_rejected_for_good {
                let has_result = self.report.borrow().numbers.result().is_some();
                if !has_result {
                    return false;
                }
                // In a cluster, the report is a Lease's annotation. The result may be too large for that, so omit it.
                self.change(|report| {
                    report.numbers.drop_result();
                    report.reason = Some(error.to_string());
                });
            }
            // All runners finish at about the same time, which can overload the API server. So the wait grows with the
            // time spent so far, and is random, so that the runners do not all retry at the same moment.
            let longest_wait = RETRY_DELAY.max(began.elapsed() / 4);
            sleep(longest_wait.mul_f64(random_range(0.2..1.0))).await;
        }
    }

    /// Publishes a report once, with the time and the latest metrics.
    ///
    /// `plan`: says what the scheduler can read of the live metrics.
    async fn publish(
        &self,
        mut report: Report,
        plan: Option<&StartPlan>,
    ) -> Result<(), StoreError> {
        // Read this before the clock, so that it is never too long.
        let armed_for = self.armed_at.get().map(|armed_at| armed_at.elapsed());
        report.clock = self.clock.read_for_report(report.phase);
        report.clock.armed_for = armed_for.unwrap_or_default();
        let resumed_at = self.resumed_at.get();
        report.start = resumed_at.map(|time| {
            let start = Start {
                at: time.best_guess(),
                clock_error: time.error(),
                clock_reference: time.reference.unwrap_or_default(),
                clock_correction_microseconds: (time.best_guess() - time.machine_time)
                    .num_microseconds()
                    .unwrap_or_default(),
                confirmed_at: self.confirmed_at.get().copied(),
                ..Start::default()
            };
            self.live_numbers.with_first_load(start, time)
        });
        report.process.health = resumed_at.is_some().then(|| self.resources.health());
        // Only the last report comes with its numbers.
        if report.numbers == ReportedNumbers::NoneYet {
            report.numbers =
                self.live_numbers
                    .so_far(report.phase, plan, self.reported_seconds.get());
        }
        self.store.publish_report(&report).await?;
        if let Some(measured) = report.numbers.measured()
            && let Some(second) = measured.recent.keys().next_back()
        {
            self.reported_seconds.set(second + 1);
        }
        Ok(())
    }
}

/// A random time.
fn up_to(longest: Duration) -> Duration {
    longest.mul_f64(random_range(0.0..1.0))
}
