//! What the options and the rest of a run ask of a stage.

use std::rc::Rc;
use std::time::Duration;

use protocol::{AddedThreshold, RunnerName};
use record::{EarlierTest, RunMetadata};

use crate::summary::Summary;

/// What is needed besides the runners to evaluate a result.
#[derive(Default)]
pub struct Context<'a> {
    /// The thresholds that the user added to the script's own (`--threshold`).
    pub thresholds: &'a [AddedThreshold],
    /// The share of planned iterations that must complete (`--min-load`).
    pub min_load: Option<f64>,
    /// How much of the test's beginning the runners should have left out (`--skip-first`).
    pub skip_first: Option<Duration>,
    /// The options that the user gave, but that judge only the main test, which this stage is not.
    pub options_not_applied: Vec<&'static str>,
    /// The results of the stages before this one, if it is the run's last.
    pub earlier_stages: &'a [Rc<Summary>],
    /// How much worse a number may be than in earlier runs, as a share of the earlier value (`--baseline-fail`).
    pub allowed_change: Option<f64>,
    /// `--accept`
    pub accepts_regression: bool,
    /// Whether this is a `k6 run` in a command of `local`, which can ignore the script's thresholds, as with `|| true`.
    pub is_in_command: bool,
    /// What is known of the test without its runners, such as `--note` and the pipeline. The result adds what they report.
    pub metadata: RunMetadata,
    /// Whether the runners share the script's load (`--split`).
    pub is_split: bool,
    /// `--pass-at-limit`
    pub passes_at_limit: bool,
    /// The tests that the same container or command has run before this one.
    pub earlier_tests: &'a [EarlierTest],
    /// Shows the log of one runner.
    pub command_for_log: Option<String>,
    /// Without these, every failure counts.
    pub excuses: Option<Excuses>,
}

impl Context<'_> {
    /// The change that the gate allows in this stage. None if no gate judges it.
    pub fn gate_for(&self, summary: &Summary) -> Option<f64> {
        // Fewer runners send fewer requests, however fast the target is. Missing measurements fail the run anyway.
        let lacks_results = summary
            .measured()
            .is_some_and(|measured| measured.complete_results() < summary.wanted);
        self.allowed_change.filter(|_| !lacks_results)
    }
}

/// What can turn a failure of a stage into a warning or a note.
#[derive(Default)]
pub struct Excuses {
    /// Whether the stage's command ignores k6's exit code, as with `|| true`.
    pub may_miss_thresholds: bool,
    /// This command's `--min-runners`.
    pub min_runners: Option<usize>,
    /// The runners whose pods Kubernetes has taken away, and replaces.
    pub replaced_runners: Vec<RunnerName>,
}
