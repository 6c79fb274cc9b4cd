//! Starts one stage of a run: a warm-up or the main test, for which each runner starts k6 once. Stages are unrelated to
//! k6's option `stages`.
//!
//! 1. `start` polls the runners until enough are ready, chooses the start time by their `clocks`, and publishes it in
//!    the start plan, once. Before that, `early_warnings` says what the user must know.
//! 2. `follow` follows the runners until they end, or until the `brake` of `--stop-if-missed` stops them.
//! 3. `after_test` tells the scripts around k6 the verdict, and waits for their end, or for their next test.
//!
//! A [`Backend`] hides where the runners are.

mod absences;
mod after_test;
mod announce_verdict;
mod backend;
mod brake;
mod clocks;
mod early_warnings;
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

use std::mem;
use std::time::Duration;

use chrono::TimeDelta;
use model::{AfterK6, Error, Outcome, ReportedMetrics, Results, RunnerState, Stage, Status};
use program::terminal::erase_block;
use program::{Signals, warn_once};
use protocol::{Message, Published, RunMessage, RunnerName};
#[cfg(not(test))]
use screen::Progress;
use tokio::time::{Instant, timeout};

use absences::Absences;
use clocks::runners_time::RunnersTime;
#[cfg(test)]
use simulation::SilentProgress as Progress;
use start::runner_slots::RunnerSlots;

pub use after_test::CONTAINER_EXIT_TIMEOUT;
pub use backend::{Backend, Messages, Publishing, Snapshot};
pub use clocks::machine_time::machine_now;
pub use early_warnings::unheard_settings::RunnerSettings;
pub use onlooker::{Onlooker, WatchEnd};
pub use run_settings::{Requirements, RunSettings, StageStart, Supervisor, WaitFor};
pub use stage_options::{Others, StageOptions};
pub use start::quorum::Quorum;

/// The reason that the runners get when a signal stops this program.
pub const STOPPED_BY_SIGNAL: &str = "tminus was stopped";

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long to wait for the API server to accept a message before checking the runners again.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(3);
/// How long runners may take to stop after teardown(): 20 s for k6 (the agent's --grace), and 6 s to report it.
pub const STOP_TIMEOUT: Duration = Duration::from_secs(26);

/// Called after each poll of the runners. It shows the running test, on the terminal and in the HTML report.
pub type ProgressHook = Box<dyn FnMut(&Outcome, Activity)>;

/// What a stage is doing.
#[derive(Debug, Clone, Copy)]
pub enum Activity<'a> {
    /// Its runners are getting ready, waiting for the start time, or stopping. The terminal already shows this line.
    Waiting(&'a str),
    Running {
        since_start: TimeDelta,
        /// See [`Snapshot::is_current`].
        are_reports_current: bool,
    },
}

/// A run whose stages are started one after another.
pub struct Run<P> {
    backend: P,
    settings: RunSettings,
    /// The current stage, or the last one.
    start: StageStart,
    signals: Signals,
    /// When this program received the first signal to stop, or since then last saw a runner in teardown().
    stopped_at: Option<Instant>,
    /// Whether a signal has arrived after the load, so that nothing may delay the result any longer.
    is_cancelled: bool,
    progress: Progress,
    outcome: Outcome,
    after_k6: Vec<(RunnerName, AfterK6)>,
    progress_hook: ProgressHook,
    /// The messages for the current stage's runners. Some may come from `tminus abort`, or from an earlier scheduler of
    /// the same run.
    published: Published,
    /// Whether a Job queue such as Kueue is holding the runners back, perhaps for hours.
    is_queued: bool,
    /// See [`Snapshot::is_current`].
    are_reports_current: bool,
    /// Whether an abort was already forwarded to the runners of all clusters, which is needed only once.
    has_forwarded_abort: bool,
    /// The time on the runners' clocks.
    time: RunnersTime,
    /// Limits how many runners are accepted on one machine.
    slots: RunnerSlots,
    absences: Absences,
}

impl<P: Backend> Run<P> {
    pub fn new(backend: P, settings: RunSettings, signals: Signals) -> Self {
        // `start_and_follow` replaces these two with those of a real stage.
        let start = StageStart::new(Stage::main());
        let outcome = outcome_before_start(&backend, &start.stage, &settings);
        Self {
            backend,
            settings,
            start,
            signals,
            stopped_at: None,
            is_cancelled: false,
            progress: Progress::default(),
            outcome,
            after_k6: Vec::new(),
            progress_hook: Box::new(|_outcome, _activity| {}),
            published: Published::default(),
            is_queued: false,
            are_reports_current: true,
            has_forwarded_abort: false,
            time: RunnersTime::default(),
            slots: RunnerSlots::default(),
            absences: Absences::default(),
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

    /// How the current stage is going, or how the last one went.
    pub fn outcome(&self) -> &Outcome {
        &self.outcome
    }

    /// The runners of the last stage whose commands did not end as their k6 did.
    pub fn after_k6(&self) -> &[(RunnerName, AfterK6)] {
        &self.after_k6
    }

    /// Moves the last stage's results out, because those of many runners may need a gigabyte.
    pub fn take_results(&mut self) -> Results {
        mem::take(&mut self.outcome.reported.results)
    }

    /// Records that the last stage is part of this run, even if it had ended before this command began.
    pub fn mark_as_current(&mut self) {
        self.outcome.is_old = false;
    }

    /// Whether this run is one of the trials of `--find-limit`.
    pub fn is_trial(&self) -> bool {
        self.settings.supervisor.is_some()
    }

    /// Whether this program evaluates the thresholds over all runners. Only measured runners that have ended have a result.
    fn merges_results(&self) -> bool {
        self.start.wait_for == WaitFor::AllEnded && !self.settings.options.start_only
    }

    /// `--on-failure`, as it applies to the current stage.
    fn on_failure(&self) -> Option<Others> {
        if self.start.stage.may_miss_thresholds {
            // Otherwise, a threshold with abortOnFail would abort the whole run.
            return Some(Others::Continue);
        }
        self.settings.options.on_failure
    }

    /// Whether the runners of the last stage share the script's load.
    pub fn is_split(&self) -> bool {
        let handed = self.settings.for_runners.clone().unwrap_or_default();
        let mut runners = self.outcome.runners.iter();
        let started = runners.find(|runner| runner.reported_start().is_some());
        started.is_some_and(|runner| {
            let says_so = runner
                .report
                .as_ref()
                .is_some_and(|report| report.script.is_split);
            let of_stages = self
                .backend
                .settings_of(&runner.name, &self.outcome, &handed);
            let own = of_stages.first().and_then(|settings| settings.own.as_ref());
            says_so || handed.split || own.is_some_and(|own| own.split)
        })
    }

    /// Starts a stage and follows its runners. `outcome` then contains the result.
    pub async fn start_and_follow(&mut self, start: &StageStart, progress_hook: ProgressHook) {
        self.begin_stage(start.clone(), progress_hook);
        for condition in &self.settings.options.stop_if_missed {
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
                self.follow(start.wait_for).await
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
        self.is_cancelled |= self.stopped_at.is_some() && self.outcome.error.is_none();
        erase_block();
    }

    /// Forgets the stage before.
    fn begin_stage(&mut self, start: StageStart, progress_hook: ProgressHook) {
        self.outcome = outcome_before_start(&self.backend, &start.stage, &self.settings);
        let number = start.stage.name.test_number();
        let wanted_tests = self.settings.options.tests;
        self.outcome.expects_further_test =
            self.outcome.is_main_test() && wanted_tests.is_some_and(|tests| number < tests);
        self.start = start;
        self.after_k6.clear();
        self.progress_hook = progress_hook;
        self.published = Published::default();
        self.time = RunnersTime::default();
        self.slots = RunnerSlots::default();
        self.absences = Absences::default();
    }

    /// Whether more runners have failed or were lost in the last stage than `--min-runners` can spare. Those that
    /// Kubernetes may replace do not count: the next stage finds out whether it does.
    pub fn have_too_many_failed(&self) -> bool {
        let mut failed = 0;
        for runner in &self.outcome.runners {
            let has_failed =
                runner.has_failed() || runner.status.is_lost() || self.has_failed_after_k6(runner);
            if has_failed && !self.was_taken_away(runner) && !self.backend.may_replace(&runner.name)
            {
                failed += 1;
            }
        }
        failed > self.settings.quorum.wanted - self.settings.quorum.minimum
    }

    /// The runners of the last stage that were taken away, and that Kubernetes may replace.
    pub fn replaced_runners(&self) -> Vec<RunnerName> {
        let replaced = self
            .outcome
            .runners
            .iter()
            .filter(|runner| self.was_taken_away(runner));
        replaced.map(|runner| runner.name.clone()).collect()
    }

    fn was_taken_away(&self, runner: &RunnerState) -> bool {
        // The pod of a node that is gone seems to run for some minutes more.
        let has_lost_node =
            matches!(runner.status, Status::Lost(_)) && self.backend.may_replace(&runner.name);
        has_lost_node || (runner.was_removed && runner.status.is_lost())
    }

    fn has_failed_after_k6(&self, runner: &RunnerState) -> bool {
        self.after_k6
            .iter()
            .any(|(name, after)| *name == runner.name && matches!(after, AfterK6::Failed(_)))
    }

    /// Whether a scheduler has followed the main test's containers to the end.
    pub fn is_closed(&self) -> bool {
        self.published.is_closed
    }

    pub fn is_cancelled(&self) -> bool {
        self.is_cancelled
    }

    /// Awaits what follows a stage's load. Returns None after a signal, which ends all later waits too.
    pub async fn unless_cancelled<T>(
        &mut self,
        waiting: impl AsyncFnOnce(&mut P, &Outcome) -> T,
    ) -> Option<T> {
        if self.is_cancelled {
            return None;
        }
        tokio::select! {
            done = waiting(&mut self.backend, &self.outcome) => return Some(done),
            _signal = self.signals.next() => self.is_cancelled = true,
        }
        if !self.outcome.is_main_test() {
            // The next stage must not start.
            self.stopped_at.get_or_insert_with(Instant::now);
            let abort = RunMessage::Abort(self.settings.reason_after_signal.clone());
            self.notify_in_background(abort);
        }
        None
    }

    /// Awaits `waiting`, unless a signal such as Ctrl-C arrives.
    ///
    /// `line`: what the terminal shows in the meantime.
    pub async fn wait_unless_stopped(&mut self, line: &str, waiting: impl Future<Output = ()>) {
        if !self.hides_progress() {
            let line_of_stage = self.outcome.with_stage(line);
            let log_every = Duration::ZERO;
            self.progress.show(&line_of_stage, log_every);
        }
        self.unless_cancelled(async |_backend, _outcome| waiting.await)
            .await;
        erase_block();
    }

    /// Shows what the stage waits for, on the terminal and through the progress hook. On a terminal, each line replaces the
    /// previous one. In a log, the lines are at least `log_every` apart.
    fn show_progress(&mut self, line: &str, log_every: Duration) {
        let line_of_stage = self.outcome.with_stage(line);
        if !self.hides_progress() {
            self.progress.show(&line_of_stage, log_every);
        }
        (self.progress_hook)(&self.outcome, Activity::Waiting(line));
    }

    fn hides_progress(&self) -> bool {
        hides_progress(&self.outcome, self.is_trial())
    }

    /// Prints a line that stays on the terminal, unless the terminal shows the output of a single local runner's k6.
    fn say(&mut self, line: &str) {
        if self.outcome.shows_k6 {
            return;
        }
        self.progress.say(&self.outcome.with_stage(line));
    }

    /// Publishes a message for this stage. A timeout is not an error: the caller sees at the next poll that the message
    /// is missing, and publishes it again.
    async fn publish(&mut self, message: Message) -> Result<(), Error> {
        let publishing = self.backend.publish(&self.outcome.stage, message);
        if let Ok(published) = timeout(ANSWER_TIMEOUT, publishing).await {
            self.published = published?;
        }
        Ok(())
    }

    /// Publishes a message for the runners of all stages, without waiting, because the API server may be unreachable.
    fn notify_in_background(&self, message: RunMessage) {
        stop_in_background(self.backend.publish_to_run(message));
    }
}

fn stop_in_background<T: 'static>(publishing: Publishing<T>) {
    tokio::spawn(async move {
        if let Err(error) = publishing.await {
            warn_once(format!("the runners cannot be told to stop: {error}"));
        }
    });
}

/// Whether standard error gets no progress of this stage.
pub fn hides_progress(outcome: &Outcome, is_trial: bool) -> bool {
    // The many trials of a search would fill a log with progress lines.
    let is_trial_in_log = is_trial && !screen::can_draw_block();
    // With a single local runner, the terminal shows k6's own progress.
    is_trial_in_log || outcome.shows_k6
}

/// What is known about a stage before it begins.
pub fn outcome_before_start<P: Backend>(
    backend: &P,
    stage: &Stage,
    settings: &RunSettings,
) -> Outcome {
    Outcome {
        test_name: backend.test_name(),
        stage: stage.name.clone(),
        kind: stage.kind,
        is_old: false,
        expects_further_test: false,
        was_under_way: false,
        shows_stage: backend.names(stage),
        wanted: settings.quorum.wanted,
        scripts: backend.scripts(),
        wants_start_only: settings.options.start_only,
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
        shows_k6: backend.has_single_runner(),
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
