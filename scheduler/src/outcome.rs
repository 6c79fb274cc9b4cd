//! How a stage went, or how it is going. `stage/` collects this, and `result/` evaluates it.

use protocol::{Plan, StageName};

use crate::error::Error;
use crate::reported_figures::ReportedFigures;
use crate::runner::Runner;

pub struct Outcome {
    /// The display name of the load test: `Job checkout in load-test`, or a script's name.
    pub test_name: String,
    pub stage: StageName,
    /// Whether the main test is still to come.
    pub is_warm_up: bool,
    /// Whether messages name the stage. `local` omits the name, because it has only one stage.
    pub shows_stage: bool,
    /// The number of runners wanted.
    pub wanted: usize,
    /// The scripts of the load test. Empty if all runners have the same one.
    pub scripts: Vec<Script>,
    /// None until the start time is published.
    pub plan: Option<Plan>,
    /// Why the stage did not start, or was not followed to its end.
    pub error: Option<Error>,
    /// What happened to the runner that caused the others to be aborted.
    pub aborted_for: Option<String>,
    /// The runners at the last look.
    pub runners: Vec<Runner>,
    /// What the runners reported while they ran.
    pub reported: ReportedFigures,
    /// Whether all runners are on one machine.
    pub share_a_clock: bool,
    /// Whether the terminal shows all of k6's output.
    pub shows_k6: bool,
}

/// One of several scripts that a load test runs at the same time.
#[derive(Debug, Clone)]
pub struct Script {
    pub name: String,
    /// The number of runners wanted for this script.
    pub wanted: usize,
}

impl Outcome {
    /// How many runners started the test.
    pub fn count_started(&self) -> usize {
        let plan = self.plan.as_ref();
        let started = self
            .runners
            .iter()
            .filter(|runner| runner.has_started(plan));
        started.count()
    }

    /// The number of runners wanted for this script, or for the whole test if it has only one.
    pub fn wanted_for(&self, script: Option<&str>) -> usize {
        let mut scripts = self.scripts.iter();
        let found = scripts.find(|candidate| Some(candidate.name.as_str()) == script);
        found.map_or(self.wanted, |script| script.wanted)
    }

    /// `main: starts in 3 s`, or just `starts in 3 s` if messages do not name the stage.
    pub fn with_stage(&self, line: &str) -> String {
        if self.shows_stage {
            format!("{}: {line}", self.stage)
        } else {
            line.to_owned()
        }
    }
}
