//! Holds the script's teardown() back until no runner generates load any more, because it may remove what they use.
//!
//! k6 would run it right after its own load. So k6 gets `--no-teardown --linger`, the runner reports when its load is
//! over, and the scheduler announces when that is true of all. Then the agent runs teardown() through k6's API. With
//! `--setup once`, only the runner that the scheduler chose does that.

use std::cell::Cell;
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::{BoxFuture, Shared};
use protocol::{Published, Setup, exit};
use tokio::time::{Instant, sleep, timeout};
use tracing::warn;

use crate::end::decision::TeardownEnd;
use crate::k6::Api;
use crate::k6::api::FunctionError;
use crate::runner::Runner;

/// If the scheduler's announcement never comes, teardown() runs anyway, this long after the latest possible end of the
/// load.
const EXTRA_WAIT: Duration = Duration::from_secs(10);
/// How long to wait for the others if they are probably being stopped, too. It takes k6 milliseconds to stop its load.
pub const OTHERS_STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// The state of a teardown() that the agent runs.
pub struct Teardown {
    /// Runs teardown() when it is first awaited. It is kept here because k6 cancels teardown() if the request is
    /// dropped, and an abort must neither cut it short nor repeat it.
    request: Shared<BoxFuture<'static, Result<Duration, FunctionError>>>,
    /// Whether the load of all runners is known to be over.
    have_others_ended: Cell<bool>,
}

impl Teardown {
    pub fn new(api: Api) -> Self {
        let request = async move {
            let began = Instant::now();
            api.tear_down().await?;
            Ok(began.elapsed())
        };
        Self { request: request.boxed().shared(), have_others_ended: Cell::new(false) }
    }

    /// Zero unless teardown() has succeeded.
    pub fn took(&self) -> Duration {
        match self.request.peek() {
            Some(Ok(took)) => *took,
            _ => Duration::ZERO,
        }
    }

    pub fn end(&self) -> TeardownEnd {
        match self.request.peek() {
            None => TeardownEnd::NotByAgent,
            Some(Ok(_took)) => TeardownEnd::Passed,
            Some(Err(error)) => {
                TeardownEnd::Failed { exit_code: error.exit_code, error: error.error.clone() }
            }
        }
    }
}

impl Runner<'_> {
    /// Whether it is this agent's job to run teardown() after the load.
    pub fn tears_down_after_load(&self) -> bool {
        if self.test.setup != Setup::Once {
            return self.test.agent_runs_teardown();
        }
        match &self.messages.borrow().plan {
            Some(plan) => plan.runner_for_teardown.as_ref() == Some(&self.options.runner),
            None => false,
        }
    }

    /// Tells the user if the script's teardown() will not behave as in one big k6. Call this when the test begins.
    pub fn report_limits_of_teardown(&self) {
        if let Some(reason) = self.test.why_k6_runs_teardown() {
            self.note_early_teardown(reason);
        } else if self.tears_down_after_load() && self.test.may_fail_unseen_in_teardown() {
            let note =
                "exec.test.fail() in teardown() cannot fail the test, because of --log-output";
            self.reporter
                .change(|report| report.end.note_on_teardown = Some(note.to_owned()));
        }
    }

    /// Waits until the load of all runners is over. Returns at once if nobody is going to announce that.
    pub async fn wait_for_others(&self) {
        let Some(plan) = self.messages.borrow().plan.clone() else {
            // Without a start time, there is no load.
            self.teardown.have_others_ended.set(true);
            return;
        };
        // With `--setup once`, all schedulers announce it, and teardown() must never come early.
        if !plan.announces_teardown && self.test.setup != Setup::Once {
            return;
        }
        let is_announced = |messages: &Published| messages.tear_down || messages.is_over;
        let after_abort = async {
            self.wait_until(|messages| messages.abort.is_some()).await;
            sleep(OTHERS_STOP_TIMEOUT).await;
        };
        // The last two are for a scheduler that is gone.
        tokio::select! {
            () = self.wait_until(is_announced) => {}
            () = after_abort => {}
            () = sleep(self.longest_time_left().saturating_add(EXTRA_WAIT)) => {}
        }
        self.teardown.have_others_ended.set(true);
    }

    /// Runs teardown() now. If it has begun already, waits for its end.
    pub async fn run_teardown(&self) {
        if !self.teardown.have_others_ended.get() {
            if self.test.setup == Setup::Once {
                warn!("teardown() does not run, because the other runners may still use its data");
                return;
            }
            self.note_early_teardown(self.why_teardown_cannot_wait());
        }
        // The user may have disabled teardown().
        if self.test.wants_teardown() {
            self.reporter.set_in_teardown(self.test.script.has_teardown);
            // The request keeps the outcome. If it times out, k6 hangs, and will not exit either.
            let outcome =
                timeout(self.test.longest_teardown(), self.teardown.request.clone()).await;
            let has_reached_end = match outcome {
                Ok(Ok(_took)) => true,
                Ok(Err(error)) => error.exit_code != exit::TEARDOWN_TIMED_OUT,
                Err(_hung) => false,
            };
            if has_reached_end {
                self.reporter.set_in_teardown(false);
            }
        }
        self.remove_setup_data().await;
    }

    fn why_teardown_cannot_wait(&self) -> &'static str {
        match &self.messages.borrow().plan {
            Some(plan) if !plan.announces_teardown => "that needs `tminus start --wait`",
            _ => "this runner had to stop",
        }
    }

    fn note_early_teardown(&self, reason: &str) {
        if self.has_others() {
            let note = format!("teardown() did not wait for the other runners' load: {reason}");
            warn!("{note}");
            self.reporter
                .change(|report| report.end.note_on_teardown = Some(note));
        }
    }
}
