//! Waits until enough runners are ready for a test stage, has them run setup(), and then has the plan published.

use std::collections::HashSet;
use std::sync::Once;
use std::time::Duration;

use model::{Error, Runner, StageKind, Status, Stuck, Waiting};
use program::warn_once;
use protocol::{Message, Plan, Published, RENEW_EVERY};
use tokio::time::sleep;
use tracing::info;

use crate::early_warnings::service_links::note_on_service_links;
use crate::early_warnings::{
    memory_notes, repeated_numbers, repeated_scripts, same_test, settings_check, split_warnings,
    unheard_settings,
};
use crate::start::interleave;
use crate::start::quorum::{QuorumDecision, count_awaiting_setup, count_ready};
use crate::{Backend, ConditionTimer, Others, Publishing, Run, machine_now, progress, setup_turns};

/// The progress line appears only after this time, because it is not needed if all runners are ready at once.
const SHOW_PROGRESS_AFTER: Duration = Duration::from_secs(1);
/// After this time, the progress line also shows how much longer the wait can take.
const SHOW_TIME_LEFT_AFTER: Duration = Duration::from_secs(10);
/// An agent cannot report before a scheduler is there, however long its pod has been running.
const FIRST_REPORT_WITHIN: Duration = Duration::from_secs(10);
/// How often the progress line is printed if the output is a log. On a terminal, it is redrawn in place.
const LOG_EVERY: Duration = Duration::from_secs(10);

// If too few runners can become ready, the scheduler gives up after one of these times.

/// Too many runners have ended, and nothing replaces them. They may have finished a test that an earlier scheduler
/// started, so this leaves time to read its plan.
const GIVE_UP_ENDED_AFTER: Duration = Duration::from_secs(2);
/// Too many runners have ended, but the Job may replace their pods. This covers the 30 s that an evicted pod has to
/// end, plus the Job's back-off of 20 s after a second failure.
const GIVE_UP_REPLACEABLE_AFTER: Duration = Duration::from_secs(55);
/// Too many runners are stuck, but Kubernetes retries. In this time, it tries three times to pull an image.
const GIVE_UP_STUCK_AFTER: Duration = Duration::from_secs(45);
/// A runner is stuck because something is missing, such as a ConfigMap that is created right after the Job.
const GIVE_UP_MISSING_OBJECT_AFTER: Duration = Duration::from_secs(10);

/// State that is kept between polls of the runners. Each timer measures how long a condition has been true without
/// interruption.
#[derive(Default)]
struct Gathering {
    /// Whether the stage's messages have arrived. Until then, an abort or an earlier scheduler's settings are unknown.
    has_read_messages: bool,
    /// How long the runners have had to become ready. Time in a Kueue queue does not count, nor the wait for `--at`.
    waiting_timer: ConditionTimer,
    /// The time measured by `waiting_timer` so far.
    waited: Duration,
    /// Whether enough runners are ready, but it is too early for setup().
    is_setup_held_back: bool,
    /// How long Kueue has kept the Job suspended in its queue.
    queue_timer: ConditionTimer,
    /// How long the minimum number of runners (`--min-runners`) has been ready.
    minimum_ready_timer: ConditionTimer,
    /// How long it has looked as if there will never be enough runners.
    hopeless_timer: ConditionTimer,
    /// The last decision on whether to start, wait or give up. It is kept so that only changes are logged.
    last_verdict: QuorumDecision,
    /// The reasons already shown to the user why runners cannot become ready.
    shown_obstacles: HashSet<String>,
}

impl<P: Backend> Run<P> {
    /// Waits until enough runners are ready, and publishes the plan. Returns the plan that applies, which may be
    /// another scheduler's.
    pub async fn wait_for_plan(&mut self) -> Result<Plan, Error> {
        // The start time depends on the runners' clocks, and only a fresh report shows what time it is there. Poll once
        // now, so that later polls can tell fresh reports from old ones.
        self.update_runners_and_messages().await?;
        let runners = &self.outcome.runners;
        let has_begun = runners
            .iter()
            .any(|runner| runner.reported_start().is_some());
        // The single runner of a `tminus local` does not wait for this program, so it may have ended already.
        self.outcome.was_under_way = has_begun && !self.backend.has_single_runner();
        self.outcome.is_old = self.outcome.was_under_way && !runners.iter().any(is_active);
        // The message `MaxWait` tells the runners how long this scheduler waits, and each answers with a fresh report.
        // The `select!` below sends it, and keeps resending it in case the ConfigMap that contains it is deleted.
        let mut sending_max_wait = self.send_max_wait_after(Duration::ZERO);
        let mut gathering = Gathering::default();
        loop {
            self.update_runners_and_messages().await?;
            // Another scheduler, or an earlier attempt of this loop, may have published a plan.
            if let Some(plan) = self.published.plan.clone() {
                return Ok(plan);
            }
            if let Some(reason) = self.published.abort.clone() {
                // An earlier scheduler aborts a single test before its start only if too few runners are left.
                let is_of_run = self.published.is_run_aborted;
                return Err(if is_of_run { Error::Aborted(reason) } else { Error::Impossible });
            }
            // Every scheduler sends `MaxWait`. Remember having seen it, because the ConfigMap may be deleted.
            gathering.has_read_messages |= self.published.max_wait.is_some();
            // `update` returns how long its condition has been true. `is_queued` means that Kueue holds the Job back.
            let is_waiting_for_runners = !self.is_queued && !gathering.is_setup_held_back;
            gathering.waited = gathering.waiting_timer.update(is_waiting_for_runners);
            let queued_for = gathering.queue_timer.update(self.is_queued);
            if gathering.waited < FIRST_REPORT_WITHIN {
                excuse_missing_reports(&mut self.outcome.runners);
            }
            if gathering.waited > SHOW_PROGRESS_AFTER || self.is_queued {
                self.show_waiting_progress(&mut gathering, queued_for);
            }
            if gathering.has_read_messages {
                same_test::check(&self.outcome)?;
            }
            let has_enough_runners = self.decide_on_start(&mut gathering)?;
            let warnings_of_settings = self.check_settings()?;
            if has_enough_runners {
                warnings_of_settings.into_iter().for_each(warn_once);
                if self.start.requirements.needs_planned_iterations {
                    settings_check::check_planned_iterations(
                        &self.outcome.runners,
                        self.outcome.kind,
                    )?;
                }
                let content = self.outcome.script_content();
                if !self
                    .start
                    .requirements
                    .contents_of_baselines
                    .iter()
                    .any(|known| Some(&**known) == content)
                {
                    settings_check::check_scripts(
                        &self.outcome,
                        &self.start.requirements.scripts_of_baselines,
                    )?;
                }
                repeated_numbers::warnings(&self.outcome)
                    .into_iter()
                    .chain(split_warnings::warnings(&self.outcome))
                    .chain(same_test::warning(&self.outcome))
                    .chain(repeated_scripts::check(&self.outcome, self.merges_results())?)
                    .for_each(warn_once);
            }
            let needs_setup = !self.have_run_setup(&gathering);
            gathering.is_setup_held_back =
                has_enough_runners && needs_setup && self.holds_setup_back();
            if has_enough_runners && !needs_setup {
                // `--find-limit` supervises the runs that it starts, and rejects runners that would generate another
                // load than it asked for.
                if let Some(supervisor) = &self.settings.supervisor {
                    supervisor.check_runners(&self.outcome)?;
                }
                if gathering.has_read_messages
                    && let Some(plan) = self.publish_plan().await?
                {
                    self.warn_of_runners();
                    self.warn_of_memory();
                    return Ok(plan);
                }
            } else if has_enough_runners && !gathering.is_setup_held_back {
                self.start_setup().await?;
            }
            // Check this last, so that the stage still starts if `--min-runners` are ready when the time is up.
            if gathering.waited > self.settings.options.max_wait && !gathering.is_setup_held_back {
                return Err(Error::TimedOut(self.settings.options.max_wait));
            }
            tokio::select! {
                sent = &mut sending_max_wait => {
                    sent?;
                    sending_max_wait = self.send_max_wait_after(RENEW_EVERY);
                }
                result = self.wait_for_next_poll() => result?,
            }
        }
    }

    /// Fails if a runner would not apply the settings. Returns warnings if one may not.
    fn check_settings(&self) -> Result<Vec<String>, Error> {
        let outcome = &self.outcome;
        let mut warnings = Vec::new();
        if let Some(settings) = &self.settings.for_runners {
            if let Some(handed) = self.published.settings.clone() {
                unheard_settings::check_earlier_settings(outcome.kind.settings(settings), handed)?;
            }
            let settings_of =
                |runner: &Runner| self.backend.settings_of(&runner.name, outcome, settings);
            warnings = unheard_settings::check_old_agents(&outcome.runners, settings_of)?;
        }
        if let Some(skipped) = self.start.requirements.skip_first {
            settings_check::check_cut(&outcome.runners, outcome.kind, skipped)?;
        }
        Ok(warnings)
    }

    /// Shows how many runners are ready, and what the others are waiting for.
    fn show_waiting_progress(&mut self, gathering: &mut Gathering, queued_for: Duration) {
        let runners = &self.outcome.runners;
        // A terminal shows only the newest line, but a log keeps them all.
        let said = if screen::can_draw_block() {
            &HashSet::new()
        } else {
            &gathering.shown_obstacles
        };
        let mut line = progress::line_before_plan(runners, self.settings.quorum.wanted, said);
        // Ask as if the wait for the last runners had just begun, so that `Wait` means that more may become ready.
        let minimum_ready_for = Duration::ZERO;
        let verdict = self.settings.quorum.verdict(runners, minimum_ready_for);
        // The result then says why.
        let gives_up_soon = verdict == QuorumDecision::Impossible
            && self.give_up_ended_after() <= GIVE_UP_ENDED_AFTER;
        if gives_up_soon {
            return;
        }
        let may_become_ready = verdict == QuorumDecision::Wait;
        // A log gets a new line only if the text has changed, so add a time that changes every minute. Some build
        // servers end a job that prints nothing for ten minutes.
        if gathering.waited > SHOW_TIME_LEFT_AFTER && may_become_ready {
            let left = self
                .settings
                .options
                .max_wait
                .saturating_sub(gathering.waited);
            line += &format!("; waiting {}", progress::time_left(left));
        }
        if self.is_queued {
            line += &format!("; {} min so far", queued_for.as_secs() / 60);
        }
        // Log a new obstacle at once, because the user may have to fix it.
        let has_new_obstacle = gathering.note_obstacles(runners);
        let log_every = if has_new_obstacle { Duration::ZERO } else { LOG_EVERY };
        self.show_progress(&line, log_every);
    }

    fn warn_of_runners(&mut self) {
        if let Some(note) = note_on_service_links(&self.outcome.runners) {
            // All stages have the same pods.
            static SAID: Once = Once::new();
            SAID.call_once(|| self.say(note));
        }
        for note in setup_turns::notes_on_old_agents(&self.outcome.runners, &self.published) {
            self.say(&note);
        }
        if let Some(run) = self.outcome.kind.added_run(self.is_trial())
            && self
                .outcome
                .runners
                .iter()
                .any(|runner| self.backend.has_hidden_script(runner))
        {
            warn_once(run.warning_of_later_steps());
        }
        if self.outcome.kind == StageKind::AddedWarmUp {
            for note in settings_check::warnings_of_warm_up(&self.outcome.runners) {
                warn_once(note);
            }
        }
        if !self.settings.options.no_interleave {
            let runners = &self.outcome.runners;
            let mut notes = interleave::notes_on_old_agents(runners);
            notes.extend(interleave::note_on_bursts(runners));
            for note in notes {
                // Only once, because this is the same in each trial of `--find-limit`.
                warn_once(note);
            }
        }
    }

    fn warn_of_memory(&mut self) {
        if self.settings.options.start_only {
            memory_notes::warnings_of_measuring(&self.outcome.runners)
                .into_iter()
                .for_each(warn_once);
            return;
        }
        for warning in memory_notes::warnings_of_kept_samples(&self.outcome.runners) {
            warn_once(warning);
        }
        if let Some(note) =
            memory_notes::note_on_missing_summaries(&self.outcome.runners, self.start.wait_for)
            && !self.is_trial()
            && self.outcome.is_main_test()
        {
            self.say(&note);
        }
    }

    /// Returns a future that first waits for `delay`. Then it tells the runners how long this scheduler waits for them,
    /// and that it will announce when to run setup(). Before that, it stores the run's rules and the runners' settings.
    fn send_max_wait_after(&self, delay: Duration) -> Publishing<Published> {
        let stage = &self.outcome.stage;
        let send_further_tests = self
            .backend
            .publish(stage, Message::FurtherTests(self.rule_for_further_tests()));
        let rules = self.settings.rules.clone();
        let send_rules = rules.map(|rules| self.backend.publish(stage, Message::Rules(rules)));
        let settings = self
            .settings
            .for_runners
            .as_ref()
            .map(|settings| self.outcome.kind.settings(settings));
        let send_settings =
            settings.map(|settings| self.backend.publish(stage, Message::Settings(settings)));
        let send_setup_follows = self.backend.publish(stage, Message::SetupFollows);
        // The runners may also have to wait until it is time for setup().
        let until_fixed_start = self
            .start
            .at
            .and_then(|at| (at - machine_now()).to_std().ok());
        let max_wait = self
            .settings
            .options
            .max_wait
            .saturating_add(until_fixed_start.unwrap_or_default());
        let send_max_wait = self.backend.publish(stage, Message::MaxWait(max_wait));
        Box::pin(async move {
            sleep(delay).await;
            if let Some(send_rules) = send_rules {
                send_rules.await?;
            }
            send_further_tests.await?;
            // The order matters: a runner that sees only `MaxWait` assumes that it gets no settings, and that setup()
            // will not be announced.
            if let Some(send_settings) = send_settings {
                send_settings.await?;
            }
            send_setup_follows.await?;
            send_max_wait.await
        })
    }

    /// Whether the runners have finished setup(). Once `--max-wait` is over, `--min-runners` of them are enough.
    fn have_run_setup(&self, gathering: &Gathering) -> bool {
        let runners = &self.outcome.runners;
        let is_time_up = gathering.waited > self.settings.options.max_wait;
        let is_minimum_ready = count_ready(runners) >= self.settings.quorum.minimum;
        count_awaiting_setup(runners) == 0 || (is_time_up && is_minimum_ready)
    }

    /// Makes the runners run setup(), now that enough of them are ready. It does not run earlier because its data, such
    /// as a token, may soon expire.
    async fn start_setup(&mut self) -> Result<(), Error> {
        let is_announced = self.published.set_up_now;
        if !is_announced {
            self.publish(Message::SetUpNow).await?;
        }
        let runners = &self.outcome.runners;
        // With `--setup once`, announce which runner runs setup(), and later where the others find its data.
        if let Some(message) = setup_turns::next_message_for_setup_once(runners, &self.published) {
            info!(?message);
            self.publish(message).await?;
        }
        Ok(())
    }

    /// Decides after each poll whether the stage starts now. Fails if it clearly never can.
    fn decide_on_start(&self, gathering: &mut Gathering) -> Result<bool, Error> {
        let runners = &self.outcome.runners;
        let ready = count_ready(runners) + count_awaiting_setup(runners);
        let mut minimum_ready_for = gathering
            .minimum_ready_timer
            .update(ready >= self.settings.quorum.minimum);
        let is_time_up = gathering.waited > self.settings.options.max_wait;
        if is_time_up || self.have_all_others_ended(ready) {
            // Start with the runners that are ready, as if the wait for the others were over.
            minimum_ready_for = Duration::MAX;
        }
        // exec.test.abort() in setup() stops the test even if the other runners would be enough.
        let is_aborted = runners.iter().any(Runner::ended_by_script_abort)
            && self.on_failure() != Some(Others::Continue);
        let verdict = if is_aborted {
            QuorumDecision::Impossible
        } else {
            self.settings.quorum.verdict(runners, minimum_ready_for)
        };
        if verdict != gathering.last_verdict {
            info!(?verdict, ready, wanted = self.settings.quorum.wanted, "quorum");
            gathering.last_verdict = verdict;
        }

        // There is still hope while the Job is queued: Kueue may remove its pods, and admit it again later.
        let is_hopeless = matches!(verdict, QuorumDecision::Impossible | QuorumDecision::Stuck)
            && !self.is_queued;
        let hopeless_for = gathering.hopeless_timer.update(is_hopeless);
        let (gives_up_after, error) = match verdict {
            QuorumDecision::Start => return Ok(true),
            QuorumDecision::Wait => return Ok(false),
            // Too many runners have ended for the minimum to be reached.
            QuorumDecision::Impossible => (self.give_up_ended_after(), Error::Impossible),
            QuorumDecision::Stuck => (give_up_stuck_after(runners), Error::Stuck),
        };
        if hopeless_for <= gives_up_after {
            return Ok(false);
        }
        // The real cause may be a cluster with a wrong clock, which makes its runners seem stuck or lost.
        match self.time.contradiction_of_clusters(runners, machine_now()) {
            Some(times) => Err(Error::DifferentClocks(times)),
            None => Err(error),
        }
    }

    /// Whether no runner but the `ready` ones can come to a further test.
    fn have_all_others_ended(&self, ready: usize) -> bool {
        let runners = &self.outcome.runners;
        let is_gone = |runner: &&Runner| {
            matches!(runner.status, Status::Ended(_)) && !self.backend.may_replace(&runner.name)
        };
        self.outcome.stage.is_further_test()
            && ready + runners.iter().filter(is_gone).count() == runners.len()
    }

    /// How long to wait for replacements of the runners that have ended.
    fn give_up_ended_after(&self) -> Duration {
        for runner in &self.outcome.runners {
            let has_ended = matches!(runner.status, Status::Ended(_) | Status::Lost(_));
            if !has_ended {
                continue;
            }
            // If the runner reported its own end, k6 failed, and would fail again in another pod.
            let has_reported_end = runner.report.is_some() && !runner.status.is_lost();
            let may_be_replaced =
                runner.reason_comes_within.is_some() || self.backend.may_replace(&runner.name);
            if !has_reported_end && may_be_replaced {
                return GIVE_UP_REPLACEABLE_AFTER;
            }
        }
        let mut runners = self.outcome.runners.iter();
        if runners.all(has_ended_without_report) {
            // No earlier scheduler can have started these runners, so there is no plan to wait for.
            Duration::ZERO
        } else {
            GIVE_UP_ENDED_AFTER
        }
    }
}

fn excuse_missing_reports(runners: &mut [Runner]) {
    for runner in runners {
        if let Status::Waiting(Waiting::RunningWithoutReport(_)) = runner.status {
            runner.status = Status::Waiting(Waiting::Starting);
        }
    }
}

/// Whether a runner ended before its first report, for example because of an error in the script.
fn has_ended_without_report(runner: &Runner) -> bool {
    matches!(runner.status, Status::Ended(_)) && runner.report.is_none()
}

impl Gathering {
    /// Records why runners have ended, are stuck, or do not report. Returns whether any of these reasons is new.
    fn note_obstacles(&mut self, runners: &[Runner]) -> bool {
        let mut has_new_obstacle = false;
        for runner in runners {
            if let Status::Ended(_)
            | Status::Stuck(_)
            | Status::Waiting(Waiting::RunningWithoutReport(_)) = runner.status
            {
                let is_new = self.shown_obstacles.insert(runner.status.to_string());
                has_new_obstacle |= is_new;
            }
        }
        has_new_obstacle
    }
}

/// Whether a runner is generating load, or is about to.
fn is_active(runner: &Runner) -> bool {
    matches!(runner.status, Status::Armed | Status::Running)
}

/// How long to wait for stuck runners.
fn give_up_stuck_after(runners: &[Runner]) -> Duration {
    for runner in runners {
        if let Status::Stuck(Stuck::NeedsChange(_)) = runner.status {
            return GIVE_UP_MISSING_OBJECT_AFTER;
        }
    }
    GIVE_UP_STUCK_AFTER
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use clap::Parser;
    use model::samples;
    use program::Signals;
    use protocol::{RunMessage, RunnerName, StageName, Store, exit, store};
    use tokio::time::Instant;

    use super::*;
    use crate::start::quorum::Quorum;
    use crate::{Messages, RunSettings, Snapshot};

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
            let store = store::directory::Store::open(directory, "a").expect("there is room");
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
            let removed = samples::not_started("a", exit::INTERRUPTED, "stopped by SIGTERM");
            Ok(Snapshot {
                runners: vec![removed],
                published: Published::default(),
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
        let directory = tempfile::tempdir().expect("there is room");
        let in_queue = Duration::from_secs(3600);
        let job = QueuedJob::new(directory.path(), in_queue);
        let options = Options::parse_from(["tminus", "--max-wait", "5m"]);
        let quorum = Quorum::new(&options.stage, 1).expect("it is valid");
        let mut run = Run::new(job, RunSettings::new(options.stage, quorum), Signals::listen());
        let began = Instant::now();
        let error = run.wait_for_plan().await.expect_err("no runner comes");
        assert!(matches!(error, Error::Impossible), "{error}");
        assert!(began.elapsed() > in_queue);
    }
}
