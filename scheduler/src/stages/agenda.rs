//! What a command is to do with a run, and how long it waits.

use std::time::Duration;

use coordinator::{CONTAINER_EXIT_TIMEOUT, RunSettings, StageStart, WaitFor};
use model::{Stage, StageKind};
use results::ResultOptions;

use super::before_load::requirements;
use crate::cli::TestOptions;

/// How long to wait for a missing Job by default. A pipeline may create the Job and start `tminus` at the same time.
const MISSING_JOB_TIMEOUT: Duration = Duration::from_secs(30);
/// The search for a Job ends this long before `--max-wait` does, so that the error names the Job.
const TIME_TO_GIVE_UP: Duration = Duration::from_secs(1);

/// It is decided once, from the command's options and from what earlier commands have done.
pub struct Agenda {
    pub settings: RunSettings,
    /// How the stages are judged.
    pub options: ResultOptions,
    /// The stages that this command starts. There is at least one.
    pub starts: Vec<StageStart>,
    /// Whether to follow the main test's runners to their end. Those of earlier stages are always followed.
    pub wait: bool,
    /// The stages before `starts`.
    pub started_by_others: Vec<StartedStage>,
    /// Whether an earlier command has delivered the result.
    pub was_delivered: bool,
}

/// A stage that another command has started. It counts for the verdict as if this one had.
pub struct StartedStage {
    pub stage: Stage,
    /// Whether that command has followed it to its end, and shown its result.
    pub was_judged: bool,
    /// Whether the run was aborted before the next stage started.
    pub has_ended_run: bool,
}

impl Agenda {
    /// For a run that no other command has touched.
    pub fn new(
        settings: RunSettings,
        options: &ResultOptions,
        stages: Vec<Stage>,
        wait: bool,
    ) -> Self {
        let wanted_tests = options.wanted_tests.or(settings.options.tests);
        let options = ResultOptions { wanted_tests, ..options.clone() };
        let start_of = |stage| StageStart {
            requirements: requirements(&options, wait),
            ..StageStart::new(stage)
        };
        let mut starts: Vec<_> = stages.into_iter().map(start_of).collect();
        starts[0].at = settings.options.at;
        if let Some(last) = starts.last_mut()
            && last.stage.kind == StageKind::Main
            && !wait
        {
            last.wait_for = WaitFor::AllStarted;
        }
        Self {
            settings,
            options,
            starts,
            wait,
            started_by_others: Vec::new(),
            was_delivered: false,
        }
    }
}

/// The waits that `--max-wait` sets in a cluster. Its help names them all.
pub struct Waits {
    /// For the runners before each test, which includes reaching their Jobs, and for commands that may run another test.
    pub for_runners: Duration,
    pub for_missing_job: Duration,
    /// For the containers to end after the last test.
    pub after_last_test: Duration,
}

impl Waits {
    pub fn new(options: &TestOptions) -> Self {
        let for_runners = options.stage.max_wait;
        // With the default, a mistyped name or a container that never ends would cost too much time.
        let asked_for = if options.given.has("max-wait") {
            for_runners
        } else {
            Duration::ZERO
        };
        let for_missing_job = if asked_for > MISSING_JOB_TIMEOUT {
            asked_for - TIME_TO_GIVE_UP
        } else {
            MISSING_JOB_TIMEOUT
        };
        Self {
            for_runners,
            for_missing_job,
            after_last_test: CONTAINER_EXIT_TIMEOUT.max(asked_for),
        }
    }
}
