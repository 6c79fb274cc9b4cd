//! How a test stage (a warm-up or the main test) went, or is going. `coordinator` collects this, and `results`
//! evaluates it.

use std::time::Duration;

use chrono::TimeDelta;
use protocol::{Refusal, RunnerName, StageName, StartPlan, Stop};

use crate::{Error, ReportedMetrics, RunnerState, StageKind};

pub struct StageOutcome {
    /// The display name of the load test: `Job checkout in load-test`, or a script's name.
    pub test_name: String,
    pub stage: StageName,
    pub kind: StageKind,
    /// Whether `--tests` demands another test after this one.
    pub expects_further_test: bool,
    /// Whether the stage had already ended when this command first saw it.
    pub is_old: bool,
    /// Whether the test had begun before this program followed it.
    pub was_under_way: bool,
    /// Whether messages name the stage. `tminus local` omits the name of the main test.
    pub shows_stage: bool,
    /// How many runners the user asked for.
    pub wanted: usize,
    /// The scripts of the load test. Empty if all runners have the same one.
    pub scripts: Vec<ScriptRunners>,
    /// Whether this command has `--start-only`. See [`StageOutcome::is_start_only`].
    pub start_only: bool,
    /// The start plan, which tells the runners when to start. `None` until tminus has published it.
    pub plan: Option<StartPlan>,
    /// Why the stage did not start, or why tminus stopped waiting for its end.
    pub error: Option<Error>,
    /// If one runner's failure aborted the others: its name, and what happened to it. If `stop` did, its text.
    pub aborted_for: Option<String>,
    /// None unless `--stop-if-missed` has aborted the runners.
    pub stop: Option<Stop>,
    /// The runners, each with its latest known status.
    pub runners: Vec<RunnerState>,
    /// The metrics that the runners sent in their status reports during the test.
    pub reported: ReportedMetrics,
    pub is_in_cluster: bool,
    /// Whether no reports can arrive at the moment, because an API server rejects this program's login.
    pub is_login_rejected: bool,
    /// Whether all runners are known to have one clock. If so, clock errors do not affect the gap between their starts.
    pub share_a_clock: bool,
    /// None unless the reports prove that the runners started by clocks that were far apart.
    pub clocks_apart: Option<ClocksApart>,
    /// Whether the terminal shows all of k6's output, as it does for `tminus local` with a single runner.
    pub shows_k6: bool,
}

/// The two runners whose clocks were furthest apart at the start.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClocksApart {
    pub ahead: RunnerName,
    pub behind: RunnerName,
    pub at_least: TimeDelta,
}

/// One of several scripts that a load test runs at the same time.
#[derive(Debug, Clone)]
pub struct ScriptRunners {
    pub name: String,
    /// How many runners should run this script.
    pub wanted: usize,
}

impl StageOutcome {
    pub fn is_main_test(&self) -> bool {
        self.kind == StageKind::Main
    }

    /// Whether the stage was started with `--start-only`, by this command or an earlier one, or was going to be.
    pub fn is_start_only(&self) -> bool {
        self.plan
            .as_ref()
            .map_or(self.start_only, |plan| plan.is_start_only)
    }

    /// How many runners started the test.
    pub fn count_started(&self) -> usize {
        let plan = self.plan.as_ref();
        let started = self
            .runners
            .iter()
            .filter(|runner| runner.has_started(plan));
        started.count()
    }

    /// False for a runner that came too late. Its `k6` has failed for that alone, so what its script does next says
    /// nothing about the run.
    pub fn has_taken_part(&self, runner: &RunnerState) -> bool {
        self.plan.is_none() || runner.has_started(self.plan.as_ref())
    }

    /// The runners in whose containers a further `k6 run` was refused.
    pub fn refusals(&self) -> Vec<(RunnerName, Refusal)> {
        let runners = self
            .runners
            .iter()
            .filter(|runner| self.has_taken_part(runner));
        runners
            .filter_map(|runner| Some((runner.name.clone(), runner.refusal()?)))
            .collect()
    }

    /// Whether no runner starts iterations any more, this long after the start time.
    pub fn is_load_over(&self, since_start: Duration) -> bool {
        let active = self
            .runners
            .iter()
            .filter(|runner| runner.status.is_ready_or_running());
        active.flat_map(|runner| &runner.report).all(|report| {
            let is_past_plan = report
                .script
                .script_duration
                .is_some_and(|planned| planned <= since_start);
            report.end.is_past_load || report.has_ended_load() || is_past_plan
        })
    }

    /// Whether offsets spread the runners' arrivals. Latencies are then lower than with bursts.
    pub fn is_interleaved(&self) -> bool {
        self.runners.iter().any(|runner| !runner.offset().is_zero())
    }

    /// The names of the scripts, or a single `None` if all runners have the same one.
    pub fn script_names(&self) -> Vec<Option<&str>> {
        if self.scripts.is_empty() {
            return vec![None];
        }
        let names = self.scripts.iter().map(|script| Some(script.name.as_str()));
        names.collect()
    }

    /// How many runners should run this script. `script_name` is `None` if all runners have the same one.
    pub fn wanted_for(&self, script_name: Option<&str>) -> usize {
        for script in &self.scripts {
            if script_name == Some(script.name.as_str()) {
                return script.wanted;
            }
        }
        self.wanted
    }

    /// Puts the stage's name before a line, as in `main: starts in 3 s`, unless messages omit that name.
    pub fn with_stage(&self, line: &str) -> String {
        if self.shows_stage {
            format!("{}: {line}", self.stage.label())
        } else {
            line.to_owned()
        }
    }
}
