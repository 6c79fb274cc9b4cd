//! Controls the k6 process and tracks its state.

use std::cell::{Cell, OnceCell};
use std::time::Duration;

use nix::sys::signal::Signal;
use protocol::K6_IS_SILENT_AFTER;
use tokio::time::{Instant, sleep};

use super::{Api, ExecutionStatus, ProcessGroup};

/// How often to ask k6 for its status before the test.
const POLL_INTERVAL_BEFORE_TEST: Duration = Duration::from_millis(100);
/// k6 is asked less often during the test, because it needs its CPU time to generate load.
pub const POLL_INTERVAL_DURING_TEST: Duration = Duration::from_millis(250);

/// A runner's k6 process.
pub struct K6 {
    api: Api,
    group: ProcessGroup,
    was_seen_past_setup: Cell<bool>,
    load_ended_at: OnceCell<Instant>,
    has_failed: Cell<bool>,
    is_finishing: Cell<bool>,
}

/// What a request for k6's status has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum K6News {
    /// k6's exit may come much later, after teardown().
    PastLoad,
    Silent(bool),
    /// About a teardown() that k6 runs by itself.
    InTeardown(bool),
}

impl K6 {
    pub fn new(api: Api, group: ProcessGroup) -> Self {
        Self {
            api,
            group,
            was_seen_past_setup: Cell::new(false),
            load_ended_at: OnceCell::new(),
            has_failed: Cell::new(false),
            is_finishing: Cell::new(false),
        }
    }

    pub fn api(&self) -> &Api {
        &self.api
    }

    /// Whether k6 waits for [`Self::finish`] after the test.
    pub fn lingers(&self) -> bool {
        self.group.lingers
    }

    /// Whether it has reported its load or teardown(). A very short test can pass between two polls.
    pub fn was_seen_past_setup(&self) -> bool {
        self.was_seen_past_setup.get()
    }

    /// When the agent saw that the load was over. None if k6 exited before that.
    pub fn load_ended_at(&self) -> Option<Instant> {
        self.load_ended_at.get().copied()
    }

    /// Whether a lingering k6 ended its load by itself, and will exit with an error.
    pub fn has_failed(&self) -> bool {
        self.has_failed.get()
    }

    /// Whether k6 was told to write its summary and exit. One more signal would stop it before the summary is complete.
    pub fn is_finishing(&self) -> bool {
        self.is_finishing.get()
    }

    /// Waits until k6 has a status that `is_wanted` accepts, and returns it.
    pub async fn wait_for_status(
        &self,
        is_wanted: impl Fn(ExecutionStatus) -> bool,
    ) -> ExecutionStatus {
        loop {
            let status = self.api.status().await;
            if let Some(status) = status
                && is_wanted(status)
            {
                return status;
            }
            let pause = match status {
                Some(status) if status.has_started() => POLL_INTERVAL_DURING_TEST,
                _ => POLL_INTERVAL_BEFORE_TEST,
            };
            sleep(pause).await;
        }
    }

    /// Returns when the test is over. A lingering k6 shows that in its status. Any other closes its API, and then
    /// writes its summary.
    pub async fn follow_load(&self, report: impl Fn(K6News)) {
        let mut answered_at = Instant::now();
        loop {
            match self.api.status().await {
                Some(status) if status.has_ended() => break,
                Some(status) => {
                    answered_at = Instant::now();
                    self.was_seen_past_setup.set(status.is_past_setup());
                    if status.is_past_load() {
                        self.note_end_of_load(&report);
                    }
                }
                None if self.api.is_closed().await => break,
                None => {}
            }
            report(K6News::Silent(answered_at.elapsed() > K6_IS_SILENT_AFTER));
            sleep(POLL_INTERVAL_DURING_TEST).await;
        }
        self.note_end_of_load(report);
    }

    /// Waits until a lingering k6 has ended its test by itself, and returns how.
    pub async fn wait_for_own_end(&self) -> ExecutionStatus {
        let status = self.wait_for_status(ExecutionStatus::has_ended).await;
        self.has_failed.set(status.has_failed());
        status
    }

    /// Ends the load of a lingering k6, and waits for that. Does nothing if k6 does not respond.
    pub async fn stop_load(&self, report: impl Fn(K6News)) {
        if self.api.stop().await {
            self.wait_for_status(ExecutionStatus::has_ended).await;
            self.note_end_of_load(report);
        }
    }

    /// Reports whether k6 is in its own teardown() while it shuts down.
    pub async fn follow_teardown(&self, report: impl Fn(K6News)) -> ! {
        loop {
            if let Some(status) = self.api.status().await {
                report(K6News::InTeardown(status == ExecutionStatus::Teardown));
                if status.is_past_load() {
                    self.note_end_of_load(&report);
                }
            }
            sleep(POLL_INTERVAL_DURING_TEST).await;
        }
    }

    /// Tells a lingering k6 to write its summary and exit, unless it has been told. Call this after the test.
    pub fn finish(&self) {
        if self.lingers() && !self.is_finishing() {
            self.is_finishing.set(true);
            // A command around k6, such as a shell script, would die of this signal. k6 is the one with the API.
            self.group
                .signal_listener_on(self.api.address.port(), Signal::SIGTERM);
        }
    }

    /// Signals k6, and everything that it has started.
    pub fn signal(&self, signal: Signal) {
        self.group.signal(signal);
    }

    fn note_end_of_load(&self, report: impl Fn(K6News)) {
        self.load_ended_at.get_or_init(Instant::now);
        report(K6News::PastLoad);
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;

    use tokio::time::{pause, resume, timeout};

    use super::*;
    use crate::k6::fake::{Answer, FakeApi, FakeProcess};

    const PATIENCE: Duration = Duration::from_mins(2);

    #[tokio::test]
    async fn a_k6_that_falls_silent_is_reported_and_has_not_ended() {
        let fake = FakeApi::start(Answer::status(ExecutionStatus::Running)).await;
        let process = FakeProcess::start().await;
        let k6 = K6::new(fake.api(), process.group);
        let all_news = RefCell::new(Vec::new());
        let following = k6.follow_load(|news| {
            let mut all_news = all_news.borrow_mut();
            if all_news.last() == Some(&news) || !k6.was_seen_past_setup() {
                return;
            }
            all_news.push(news);
            if news == K6News::Silent(false) {
                fake.set_answer(Answer::Never);
                pause();
            } else if news == K6News::Silent(true) {
                assert_eq!(k6.load_ended_at(), None);
                resume();
                fake.set_answer(Answer::status(ExecutionStatus::Ended));
            }
        });
        timeout(PATIENCE, following).await.unwrap();
        assert_eq!(
            all_news.take(),
            [K6News::Silent(false), K6News::Silent(true), K6News::PastLoad]
        );
        assert!(k6.load_ended_at().is_some());
    }

    #[tokio::test]
    async fn an_interrupted_k6_has_failed_only_if_the_agent_has_not_stopped_it() {
        let fake = FakeApi::start(Answer::status(ExecutionStatus::Interrupted)).await;
        let process = FakeProcess::start().await;
        let stopped = K6::new(fake.api(), process.group);
        stopped.stop_load(|_news| {}).await;
        assert!(!stopped.has_failed());

        let aborted = K6::new(fake.api(), process.group);
        aborted.wait_for_own_end().await;
        assert!(aborted.has_failed());
    }

    #[tokio::test]
    async fn a_second_request_to_finish_sends_no_signal() {
        let fake = FakeApi::start(Answer::Never).await;
        let mut process = FakeProcess::start().await;
        let k6 = K6::new(fake.api(), process.group);
        for expected in [1, 0] {
            k6.finish();
            assert!(k6.is_finishing());
            assert_eq!(process.count_new_signals().await, expected);
        }
    }
}
