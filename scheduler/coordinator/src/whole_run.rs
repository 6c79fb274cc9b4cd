//! What lasts from one stage of a run to the next.

use std::time::Duration;

use model::{AfterK6, ReportedMetrics, RunnerState, Stage, StageOutcome, Status};
use program::{Signals, warn_once};
use protocol::{Message, RunMessage, RunnerName, StageName};
use tokio::time::{Instant, timeout};

use crate::{ANSWER_TIMEOUT, Backend, Publishing, RunSettings};

/// How long to try to tell waiting runners that they will not start. The API server may be unreachable.
const ABORT_TIMEOUT: Duration = Duration::from_secs(10);
/// How often to try to publish a message after the test. The result must not wait long for an unreachable API server.
const ATTEMPTS: usize = 5;

/// A run whose stages are started one after another, each as a [`StageRun`](crate::StageRun).
pub struct Run<P> {
    pub(crate) backend: P,
    pub(crate) settings: RunSettings,
    pub(crate) signals: Signals,
    /// When this program received the first signal to stop, or since then last saw a runner in teardown().
    pub(crate) stopped_at: Option<Instant>,
    /// Whether a signal has arrived after the load, so that nothing may delay the result any longer.
    pub(crate) is_cancelled: bool,
    /// Whether an abort was already forwarded to the runners of all clusters, which is needed only once.
    pub(crate) has_forwarded_abort: bool,
    /// Whether a stage has advised `--split`, which the others need not repeat.
    pub(crate) has_advised_split: bool,
}

/// What is left of a stage that is no longer followed.
pub struct EndedStage {
    pub outcome: StageOutcome,
    /// The runners whose commands did not end as their k6 did.
    pub after_k6: Vec<(RunnerName, AfterK6)>,
    /// What the runners' `k6` was told to return. None if it has returned a code of its own.
    pub verdict: Option<u8>,
    /// Whether a scheduler has followed the main test's containers to the end.
    pub is_closed: bool,
    /// Whether a signal or `tminus abort` has ended the run while a further test could still have come.
    pub was_stopped_after_test: bool,
}

impl<P: Backend> Run<P> {
    pub fn new(backend: P, settings: RunSettings, signals: Signals) -> Self {
        Self {
            backend,
            settings,
            signals,
            stopped_at: None,
            is_cancelled: false,
            has_forwarded_abort: false,
            has_advised_split: false,
        }
    }

    /// Where the runners are: in Kubernetes Jobs, or on this machine.
    pub fn backend(&self) -> &P {
        &self.backend
    }

    pub fn backend_mut(&mut self) -> &mut P {
        &mut self.backend
    }

    pub fn settings(&self) -> &RunSettings {
        &self.settings
    }

    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// What is known about a stage before it begins.
    pub fn outcome_before_start(&self, stage: &Stage) -> StageOutcome {
        let Self { backend, settings, .. } = self;
        StageOutcome {
            test_name: backend.test_name(),
            stage: stage.name.clone(),
            kind: stage.kind,
            is_old: false,
            expects_further_test: false,
            was_under_way: false,
            shows_stage: backend.names(stage),
            wanted: settings.quorum.wanted,
            scripts: backend.scripts(),
            start_only: settings.options.start_only,
            plan: None,
            error: None,
            aborted_for: None,
            stop: None,
            runners: Vec::new(),
            reported: ReportedMetrics::default(),
            is_in_cluster: !P::IS_ONE_MACHINE,
            is_login_rejected: false,
            // The user may start agents on any machine that can reach their directory.
            share_a_clock: backend.starts_agents(),
            clocks_apart: None,
            shows_k6: backend.has_single_runner(),
        }
    }

    /// Whether more runners have failed or were lost in a stage than `--min-runners` can spare. Those that
    /// Kubernetes may replace do not count: the next stage finds out whether it does.
    pub fn have_too_many_failed(&self, stage: &EndedStage) -> bool {
        let mut failed = 0;
        for runner in &stage.outcome.runners {
            let has_failed =
                runner.has_failed() || runner.status.is_lost() || stage.has_failed_after_k6(runner);
            if has_failed && !self.was_taken_away(runner) && !self.backend.may_replace(&runner.name)
            {
                failed += 1;
            }
        }
        failed > self.settings.quorum.wanted - self.settings.quorum.minimum
    }

    pub(crate) fn was_taken_away(&self, runner: &RunnerState) -> bool {
        // The pod of a node that is gone seems to run for some minutes more.
        let has_lost_node =
            matches!(runner.status, Status::Lost(_)) && self.backend.may_replace(&runner.name);
        has_lost_node || (runner.was_removed && runner.status.is_lost())
    }

    /// Awaits what follows a stage's load. Returns None after a signal, which ends all later waits too.
    pub async fn unless_cancelled<T>(
        &mut self,
        outcome: &StageOutcome,
        waiting: impl AsyncFnOnce(&mut P) -> T,
    ) -> Option<T> {
        if self.is_cancelled {
            return None;
        }
        tokio::select! {
            done = waiting(&mut self.backend) => return Some(done),
            _signal = self.signals.next() => self.is_cancelled = true,
        }
        if !outcome.is_main_test() {
            // The next stage must not start.
            self.stopped_at.get_or_insert_with(Instant::now);
            let abort = RunMessage::Abort(self.settings.reason_after_signal.clone());
            self.notify_in_background(abort);
        }
        None
    }

    pub async fn abort(&self, why: String) {
        // If this fails, the runners exit by themselves later.
        let _ = timeout(ABORT_TIMEOUT, self.backend.publish_to_run(RunMessage::Abort(why))).await;
    }

    /// Keeps a later command from passing with the same result. Call this last, when the result's files are written.
    pub async fn mark_as_delivered(&self, outcome: &StageOutcome) {
        // After an error, a later command either fails as well, or gets a result that this one has not had.
        if outcome.is_main_test()
            && outcome.error.is_none()
            && !self.settings.caller.takes_result
            && !self
                .publish_patiently(&outcome.stage, Message::Delivered)
                .await
        {
            warn_once(
                "the run could not be marked as delivered, so another `tminus start` can pass with this result",
            );
        }
    }

    /// Returns whether the message has arrived.
    pub(crate) async fn publish_patiently(&self, stage: &StageName, message: Message) -> bool {
        let is_user_waiting = self.is_cancelled || self.stopped_at.is_some();
        let attempts = if is_user_waiting { 1 } else { ATTEMPTS };
        for _ in 0..attempts {
            let publishing = self.backend.publish(stage, message.clone());
            if let Ok(Ok(_published)) = timeout(ANSWER_TIMEOUT, publishing).await {
                return true;
            }
        }
        false
    }

    /// Publishes a message for the runners of all stages, without waiting, because the API server may be unreachable.
    pub(crate) fn notify_in_background(&self, message: RunMessage) {
        stop_in_background(self.backend.publish_to_run(message));
    }
}

impl EndedStage {
    fn has_failed_after_k6(&self, runner: &RunnerState) -> bool {
        self.after_k6
            .iter()
            .any(|(name, after)| *name == runner.name && matches!(after, AfterK6::Failed(_)))
    }
}

pub(crate) fn stop_in_background<T: 'static>(publishing: Publishing<T>) {
    tokio::spawn(async move {
        if let Err(error) = publishing.await {
            warn_once(format!("the runners cannot be told to stop: {error}"));
        }
    });
}
