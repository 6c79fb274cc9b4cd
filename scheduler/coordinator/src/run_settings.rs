//! What a command tells the coordinator: once for the whole run, and then for each stage.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::rc::Rc;
use std::time::Duration;

use chrono::{DateTime, Utc};
use model::{Error, RunnerState, Stage, StageOutcome};
use protocol::{Refusal, StageSettings};

use crate::{CONTAINER_EXIT_TIMEOUT, Quorum, STOPPED_BY_SIGNAL, StageOptions};

/// What applies to all stages of a run. It never changes.
#[derive(Clone)]
pub struct RunSettings {
    pub options: StageOptions,
    pub quorum: Quorum,
    pub caller: CallerSettings,
    /// What a later scheduler needs in order to give the same verdict. It is stored with each stage.
    pub stored_run: Option<String>,
    /// The main test's settings, to hand over to the runners. None if this program starts their agents itself.
    pub for_runners: Option<StageSettings>,
    /// The reason that the runners and any other scheduler get when a signal stops this program.
    pub reason_after_signal: String,
    /// How long the main test's containers may take to end after the last test that `--tests` demands.
    pub longest_pause: Duration,
}

impl RunSettings {
    pub fn new(options: StageOptions, quorum: Quorum) -> Self {
        Self {
            options,
            quorum,
            caller: CallerSettings::default(),
            stored_run: None,
            for_runners: None,
            reason_after_signal: STOPPED_BY_SIGNAL.to_owned(),
            longest_pause: CONTAINER_EXIT_TIMEOUT,
        }
    }
}

/// The settings of a caller that runs a test as one step of its own, as `--find-limit` does.
#[derive(Debug, Clone, Default)]
pub struct CallerSettings {
    /// What the run is called, if it is one of many.
    pub title: Option<String>,
    /// Whether the result goes to the caller alone: it is not shown, passed to handleSummary(), or marked as delivered.
    pub takes_result: bool,
    /// Whether a test that fails is to leave its Job successful.
    pub expects_failure: bool,
    /// Whether the runners' commands should skip what follows the main test's k6.
    pub ends_after_k6: bool,
    /// Why no further test may follow the main test.
    pub no_further_tests: Option<Refusal>,
    pub supervisor: Option<Rc<dyn Supervisor>>,
}

/// Can refuse the start of a stage, and end it early.
pub trait Supervisor: Debug {
    /// Called when the runners are ready. An error prevents the start.
    fn check_runners(&self, outcome: &StageOutcome) -> Result<(), Error>;

    /// Why the runners should stop early. `None` if they should go on. Call this after each poll of them.
    fn reason_to_stop(&self, runners: &[RunnerState]) -> Option<String>;
}

/// Which stage to start, and how.
#[derive(Debug, Clone)]
pub struct StageStart {
    pub stage: Stage,
    /// The time of `--at`, if that is meant for this stage.
    pub at: Option<DateTime<Utc>>,
    pub wait_for: WaitFor,
    pub requirements: Requirements,
}

impl StageStart {
    /// Starts as soon as the runners are ready, and follows them to their end.
    pub fn new(stage: Stage) -> Self {
        Self {
            stage,
            at: None,
            wait_for: WaitFor::AllEnded,
            requirements: Requirements::default(),
        }
    }
}

/// What the scheduler waits for after publishing a stage's start time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WaitFor {
    /// All runners have started their test. The scheduler then gets no results.
    AllStarted,
    /// All runners have ended. The scheduler then merges their results, and evaluates the thresholds over all runners.
    AllEnded,
}

/// What the main test needs in order to be judged. A stage is refused if its runners show that something is lacking.
#[derive(Debug, Clone, Default)]
pub struct Requirements {
    /// The cut that the main test's runners must make (`--skip-first`).
    pub skip_first: Option<Duration>,
    /// Whether the main test must plan a number of iterations (`--min-load`).
    pub needs_planned_iterations: bool,
    /// The scripts of each earlier run that may judge the main test (`--baseline-fail`). Empty if any script will do.
    pub scripts_of_baselines: Vec<BTreeSet<String>>,
    /// The checksums of these scripts. A script with one of them will do under any name.
    pub contents_of_baselines: Vec<String>,
}
