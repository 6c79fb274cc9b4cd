//! Starts one stage of a run: a warm-up or the main test, for which each runner starts k6 once. Stages are unrelated to
//! k6's option `stages`.
//!
//! 1. `start` polls the runners until enough are ready, chooses the start time by their `clocks`, and publishes it in
//!    the start plan, once. Before that, `early_warnings` says what the user must know.
//! 2. `follow` follows the runners until they end, or until the `brake` of `--stop-if-missed` stops them.
//! 3. `after_test` tells the runners the verdict, and waits for the end of their scripts, or for their next test.
//!
//! A [`Backend`] hides where the runners are. The coordinator prints nothing: it logs its warnings, and tells a
//! [`ProgressHook`] all else.

mod absences;
mod after_test;
mod announce_verdict;
mod backend;
mod brake;
mod clocks;
mod early_warnings;
mod fetch_files;
mod follow;
mod handle_summary;
mod onlooker;
mod poll_runners;
pub mod progress;
mod run_settings;
mod setup_turns;
#[cfg(test)]
mod simulation;
mod stage_options;
mod start;
mod whole_run;

use std::mem;
use std::time::Duration;

use chrono::TimeDelta;
use model::{AfterK6, Error, Results, StageOutcome};
use program::warn_once;
use protocol::{Message, Published, RunnerName};
use tokio::time::{Instant, timeout};

use absences::Absences;
use clocks::proven_offsets::ProvenOffsets;
use clocks::runners_time::RunnersTime;
use start::runner_slots::RunnerSlots;

pub use after_test::CONTAINER_EXIT_TIMEOUT;
pub use backend::{Backend, Messages, Publishing, Snapshot};
pub use clocks::machine_time::machine_now;
pub use onlooker::{Onlooker, WatchEnd, WatchedStage};
pub use run_settings::{
    CallerSettings, Requirements, RunSettings, StageStart, Supervisor, WaitFor,
};
pub use stage_options::{Others, StageOptions};
pub use start::quorum::Quorum;
pub use whole_run::{EndedStage, Run};

/// The reason that the runners get when a signal stops this program.
pub const STOPPED_BY_SIGNAL: &str = "tminus was stopped";

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for the API server to accept a message before checking the runners again.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long runners may take to stop after teardown(): 20 s for k6 (the agent's --grace), and 6 s to report it.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(26);

/// Learns what happens in a stage, in order to show it.
pub type ProgressHook = Box<dyn FnMut(&StageOutcome, Event)>;

#[derive(Debug, Clone, Copy)]
pub enum Event<'a> {
    /// The runners are getting ready, waiting for the start time, or stopping.
    Waiting {
        line: &'a str,
        /// The same without what earlier lines have said, because a log keeps them all.
        line_for_log: &'a str,
        log_every: Duration,
    },
    Running {
        since_start: TimeDelta,
        /// See [`Snapshot::is_current`].
        are_reports_current: bool,
    },
    /// The load is over, and this line says what the result waits for.
    Finishing(&'a str),
    /// The last of the events above no longer holds.
    WaitOver,
    /// A line about something that has happened.
    News(&'a str),
    /// A line that any run of this test has, such as its start time.
    Routine(&'a str),
    /// A runner's k6 has `--quiet`.
    Quiet,
    /// A runner's k6 cannot write its samples in time.
    Overloaded,
    /// This many runners are told to stop, after a signal.
    Stopping(usize),
    /// They are killed, after another signal.
    Killing,
    Ended,
}

/// One stage of a [`Run`], while it is started and followed.
pub struct StageRun<'a, P> {
    run: &'a mut Run<P>,
    start: StageStart,
    outcome: StageOutcome,
    after_k6: Vec<(RunnerName, AfterK6)>,
    progress_hook: ProgressHook,
    /// The messages for this stage's runners. Some may come from `tminus abort`, or from an earlier scheduler of the
    /// same run.
    published: Published,
    /// Whether a Job queue such as Kueue is holding the runners back, perhaps for hours.
    is_queued: bool,
    /// See [`Snapshot::is_current`].
    are_reports_current: bool,
    /// The time on the runners' clocks.
    time: RunnersTime,
    proven_offsets: ProvenOffsets,
    /// Limits how many runners are accepted on one machine.
    slots: RunnerSlots,
    absences: Absences,
}

impl<'a, P: Backend> StageRun<'a, P> {
    pub fn new(run: &'a mut Run<P>, start: StageStart, progress_hook: ProgressHook) -> Self {
        let mut outcome = run.outcome_before_start(&start.stage);
        let number = start.stage.name.test_number();
        let wanted_tests = run.settings.options.tests;
        outcome.expects_further_test =
            outcome.is_main_test() && wanted_tests.is_some_and(|tests| number < tests);
        Self {
            run,
            start,
            outcome,
            after_k6: Vec::new(),
            progress_hook,
            published: Published::default(),
            is_queued: false,
            are_reports_current: true,
            time: RunnersTime::default(),
            proven_offsets: ProvenOffsets::default(),
            slots: RunnerSlots::default(),
            absences: Absences::default(),
        }
    }

    pub fn run(&self) -> &Run<P> {
        self.run
    }

    pub fn outcome(&self) -> &StageOutcome {
        &self.outcome
    }

    /// Moves the results out, because those of many runners may need a gigabyte.
    pub fn take_results(&mut self) -> Results {
        mem::take(&mut self.outcome.reported.results)
    }

    /// Records that this stage is part of this run, even if it had ended before this command began.
    pub fn mark_as_current(&mut self) {
        self.outcome.is_old = false;
    }

    /// Whether this program evaluates the thresholds over all runners. Only measured runners that have ended have a result.
    fn merges_results(&self) -> bool {
        self.start.wait_for == WaitFor::AllEnded && !self.run.settings.options.start_only
    }

    /// `--on-failure`, as it applies to this stage.
    fn on_failure(&self) -> Option<Others> {
        if self.start.stage.may_miss_thresholds {
            // Otherwise, a threshold with abortOnFail would abort the whole run.
            return Some(Others::Continue);
        }
        self.run.settings.options.on_failure
    }

    /// Whether the runners share the script's load.
    pub fn is_split(&self) -> bool {
        let mut reports = self
            .outcome
            .runners
            .iter()
            .flat_map(|runner| &runner.report);
        reports.any(|report| report.start.is_some() && report.script.is_split)
    }

    /// Starts the stage and follows its runners. `outcome` then contains the result.
    pub async fn start_and_follow(&mut self) {
        for condition in &self.run.settings.options.stop_if_missed {
            condition
                .warning_if_reversed()
                .into_iter()
                .for_each(warn_once);
        }

        // Wait until enough runners are ready and publish the start plan. Then send it to all other clusters.
        let plan_or_error = match self.wait_for_plan().await {
            Ok(plan) => self.share_plan(plan).await,
            Err(error) => Err(error),
        };
        let stage_result = match plan_or_error {
            Ok(plan) => {
                self.outcome.plan = Some(plan);
                self.time.keep_reference(&self.outcome.runners);
                self.follow(self.start.wait_for).await
            }
            Err(Error::Aborted(reason)) => {
                // Wait for the runners to stop. If some of them do not, report that instead of the abort.
                match self.follow(WaitFor::AllEnded).await {
                    Ok(()) => Err(Error::Aborted(reason)),
                    Err(not_stopped) => Err(not_stopped),
                }
            }
            Err(error) => Err(error),
        };
        self.outcome.error = match stage_result {
            Err(Error::Silent(_)) if self.outcome.is_login_rejected => Some(Error::LoginExpired),
            other => other.err(),
        };
        // A signal that came too late to abort anything still means that the user is waiting.
        self.run.is_cancelled |= self.run.stopped_at.is_some() && self.outcome.error.is_none();
        self.tell(Event::WaitOver);
    }

    /// The runners that were taken away, and that Kubernetes may replace.
    pub fn replaced_runners(&self) -> Vec<RunnerName> {
        let replaced = self
            .outcome
            .runners
            .iter()
            .filter(|runner| self.run.was_taken_away(runner));
        replaced.map(|runner| runner.name.clone()).collect()
    }

    pub fn end(mut self) -> EndedStage {
        self.tell(Event::Ended);
        EndedStage {
            was_stopped_after_test: self.was_stopped_after_test(),
            verdict: self.published.verdict,
            is_closed: self.published.is_closed,
            outcome: self.outcome,
            after_k6: self.after_k6,
        }
    }

    /// Awaits `waiting`, unless a signal such as Ctrl-C arrives. `line` says what it is.
    pub async fn wait_unless_stopped(&mut self, line: &str, waiting: impl Future<Output = ()>) {
        self.tell(Event::Finishing(line));
        self.run
            .unless_cancelled(&self.outcome, async |_backend| waiting.await)
            .await;
        self.tell(Event::WaitOver);
    }

    fn tell(&mut self, event: Event) {
        (self.progress_hook)(&self.outcome, event);
    }

    fn show_progress(&mut self, line: &str, log_every: Duration) {
        self.tell(Event::Waiting { line, line_for_log: line, log_every });
    }

    fn say(&mut self, line: &str) {
        self.tell(Event::News(line));
    }

    /// Publishes a message for this stage. A timeout is not an error: the caller sees at the next poll that the message
    /// is missing, and publishes it again.
    async fn publish(&mut self, message: Message) -> Result<(), Error> {
        let publishing = self.run.backend.publish(&self.outcome.stage, message);
        if let Ok(published) = timeout(ANSWER_TIMEOUT, publishing).await {
            self.published = published?;
        }
        Ok(())
    }
}

/// Measures how long a condition has been true without interruption.
#[derive(Debug, Default)]
struct ConditionTimer {
    true_since: Option<Instant>,
}

impl ConditionTimer {
    /// Records whether the condition is true now. Returns for how long it has been true, which is zero if it is false.
    fn update(&mut self, is_true: bool) -> Duration {
        if !is_true {
            self.true_since = None;
            return Duration::ZERO;
        }
        self.true_since.get_or_insert_with(Instant::now).elapsed()
    }
}
