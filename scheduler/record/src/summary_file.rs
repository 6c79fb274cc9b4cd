//! The content of `summary.json`. The same types write today's file, and read that of any release after `migrate`,
//! or k6's own summaries. So no key may change, and each may be missing.

mod counted_files;
mod k6_files;
mod metric_fields;
mod migrate;
pub mod outage;
pub mod own_failures;
mod read_file;
mod run_fields;
#[cfg(test)]
mod schema_tests;
mod search_fields;
#[cfg(test)]
mod stored_tests;
mod target_fields;

use std::collections::BTreeSet;
use std::slice;
use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::Stop;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::differences::compared_steps::ComparedSteps;
use crate::differences::difference_fields::{DifferenceFields, Differences};
use crate::differences::earlier_run::{EarlierRun, RunId};
use crate::rows::pipeline::Pipeline;
use crate::rows::run_metadata::RunMetadata;
use crate::rows::runner_metrics::RunnerMetrics;
use crate::rows::runner_threshold::RunnerThreshold;
use crate::rows::scenario_row::ScenarioRow;
use crate::rows::unit::{Unit, built_in_unit};

pub use metric_fields::{MetricFields, Metrics, SharedNames};
pub use read_file::FoundRun;
pub use run_fields::{
    ClusterFields, EventFields, GroupFields, IntervalFields, LatencyFields, NamedRequests,
    PlanFields, RequestCounts, RequestFields, RunFields, RunnersFields, ScenarioFields,
    ScriptFields, SeriesFields, Shortfall,
};
pub use search_fields::{LimitFields, TrialFields};
pub use target_fields::{
    PodCountFields, PodEventFields, QueryFields, TargetFields, TimeAtLimit, UsageFields,
    WorkloadFields,
};

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct SummaryFile {
    /// k6's tree of groups and checks.
    pub root_group: Value,
    /// For all runners together, in the format of k6's `--summary-export`.
    pub metrics: Metrics,
    // Of k6's own files, it has only the units, and the exit code if a threshold failed.
    pub tminus: TminusFields,
}

/// What k6's format lacks. The file is about a run, a search, the tests of a command, or a comparison.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TminusFields {
    /// The version of tminus that wrote this file.
    pub version: Option<String>,
    /// What the file is about, which decides the keys that it has.
    pub kind: Option<FileKind>,
    /// What was tested, such as `Job checkout in load-test`.
    pub subject: Option<String>,
    /// `main`, or the name of a warm-up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stage: Option<String>,
    pub start_at: Option<DateTime<Utc>>,
    /// Whether offsets spread the runners' arrivals.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interleaved: Option<bool>,
    /// `--skip-first`
    #[serde(skip_serializing_if = "Option::is_none")]
    pub skipped_seconds: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tested: Option<RunMetadata>,

    pub exit_code: Option<u8>,
    /// The last line of the log. Its wording may change.
    pub verdict: String,
    /// Whether it passed with warnings.
    pub amber: bool,
    /// Whether it has no failure but those that `--pass-at-limit` excuses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_at_limit: Option<bool>,
    /// None unless `--stop-if-missed` has ended the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop: Option<Stop>,
    /// Only if `--accept` has let it pass `--baseline-fail`: the change that this option allowed, such as 0.1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_change: Option<f64>,
    /// Why it failed, as the log says it.
    pub problems: Vec<String>,
    /// The warnings and remarks of the log.
    pub notes: Vec<String>,
    /// The conclusion of the comparison with earlier runs. None if nothing was compared.
    pub change: Option<Change>,
    /// The compared values, with the largest change first. A search has a single one, or null.
    #[schemars(schema_with = "one_or_many::<DifferenceFields>")]
    pub baseline: Option<Differences>,
    /// The earlier runs that `baseline` is about. Missing if a run was compared with none, and in a search.
    #[schemars(with = "Vec<EarlierRun>")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline_runs: Option<Vec<EarlierRun>>,
    /// Only if both sides have steps, and the same plan.
    #[schemars(with = "ComparedSteps")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub baseline_steps: Option<Box<ComparedSteps>>,

    #[serde(flatten, skip_serializing_if = "RunFields::is_absent")]
    pub run: RunFields,
    // These two can be most of a file. In `run`, serde would read them twice, because it buffers what is flattened.
    /// Only with `totals`: each metric in the runners' exports. Missing before 0.22.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runner_metrics: Option<RunnerMetrics>,
    /// Only with `--start-only`, and if k6's export has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub runner_thresholds: Option<Vec<RunnerThreshold>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<LimitFields>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trials: Option<Vec<TrialFields>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tests: Option<Vec<TestFields>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compared: Option<ComparedPaths>,
}

impl TminusFields {
    /// For a file that this program writes.
    pub fn new(kind: FileKind) -> Self {
        Self {
            version: Some(protocol::VERSION.to_owned()),
            kind: Some(kind),
            ..Self::default()
        }
    }

    /// None if the run never started, and in k6's own files.
    pub fn run_id(&self) -> Option<RunId> {
        Some(RunId { start_at: self.start_at?, subject: self.subject.clone()? })
    }

    /// The rows of its comparison with earlier runs.
    pub fn differences(&self) -> &[DifferenceFields] {
        match &self.baseline {
            Some(Differences::OfRun(rows)) => rows,
            Some(Differences::OfSearch(row)) => slice::from_ref(row),
            None => &[],
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum FileKind {
    /// One test or warm-up, with its metrics and runners.
    Run,
    /// The result of `--find-limit`, with `limit`, `trials`, and the metrics of its best trial.
    Search,
    /// Only the list `tests`, of a container or a command.
    Suite,
    /// The result of `tminus compare`, with `compared` and no metrics.
    Comparison,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Change {
    Better,
    Worse,
    /// There are both losses and gains.
    Mixed,
    /// No clear change, or no conclusion.
    Same,
}

/// One of the tests that a command has started.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct TestFields {
    pub script: String,
    pub k6_exit_code: u8,
    pub verdict: String,
    pub directory: String,
}

/// The arguments of `tminus compare`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct ComparedPaths {
    pub before: Vec<String>,
    pub after: String,
}

impl SummaryFile {
    /// Whether k6 has written it. It then names neither its test nor its start.
    pub fn is_of_k6(&self) -> bool {
        self.tminus.stage.is_none()
    }

    /// Whether both files are about one run, whatever their paths.
    pub fn is_same_run(&self, other: &Self) -> bool {
        if let (Some(own), Some(others)) = (self.tminus.run_id(), other.tminus.run_id()) {
            // `--at` can start one script against two targets.
            let hosts = |run: &Self| {
                run.tminus
                    .tested
                    .as_ref()
                    .map(|tested| tested.hosts.clone())
            };
            return own == others && hosts(self) == hosts(other);
        }
        // No two runs agree in all decimals of these.
        let has = |metric| self.metrics.has_samples(metric);
        (has("iteration_duration") || has("data_sent")) && self.metrics == other.metrics
    }

    /// Whether a runner did not start, or ended without its result or its totals.
    pub fn lacks_runners(&self) -> bool {
        !self.has_all_runners() || self.lacks_totals()
    }

    fn has_all_runners(&self) -> bool {
        let run = &self.tminus.run;
        run.wanted.is_none_or(|wanted| run.started >= wanted) && run.unfinished.is_empty()
    }

    /// Whether all runners ran until the test or a threshold ended it. With `--start-only`, their totals may be missing.
    pub fn has_run_to_end(&self) -> bool {
        matches!(self.tminus.exit_code, None | Some(0 | protocol::exit::THRESHOLDS))
            && self.has_all_runners()
    }

    /// Whether it has run to its end and has all numbers, so that these are about the target.
    pub fn has_finished(&self) -> bool {
        self.has_run_to_end() && !self.lacks_totals()
    }

    pub fn was_short_of_cpu(&self) -> bool {
        self.tminus.run.short_of_cpu == Some(true)
    }

    pub fn was_out_of_ports(&self) -> bool {
        self.tminus.run.out_of_ports == Some(true)
    }

    pub fn was_out_of_open_files(&self) -> bool {
        self.tminus.run.out_of_open_files == Some(true)
    }

    /// The share of requests that failed, in the protocol with the highest one.
    pub fn failed_request_share(&self) -> Option<f64> {
        let http_share = self.metrics.value("http_req_failed", "rate");
        self.tminus.run.protocols().highest_failed_share(http_share)
    }

    /// Empty if the file has only totals, as k6's own do.
    pub fn scenarios(&self) -> Vec<ScenarioRow> {
        let scenarios = self.tminus.run.scenarios.iter();
        scenarios.map(|scenario| scenario.row.clone()).collect()
    }

    /// The names of the scripts' files. Empty if they are unknown.
    pub fn scripts(&self) -> BTreeSet<String> {
        let tested = self.tminus.tested.as_ref();
        tested.map_or_default(|tested| tested.scripts.clone())
    }

    /// A checksum of the script's code. None if that is unknown.
    pub fn script_content(&self) -> Option<&str> {
        self.tminus.tested.as_ref()?.content.as_deref()
    }

    /// When the last scenario was to stop starting iterations, in seconds. None unless each has a duration.
    pub fn planned_end(&self) -> Option<f64> {
        let mut latest: f64 = 0.0;
        for scenario in &self.tminus.run.scenarios {
            latest = latest.max(scenario.row.load.planned_end()?);
        }
        (latest > 0.0).then_some(latest)
    }

    /// Whether its load was cut short, and the other's later or not at all.
    pub fn ended_sooner_than(&self, other: &Self) -> bool {
        let other_end = other.cut_short_at().unwrap_or(u32::MAX);
        self.cut_short_at().is_some_and(|end| end < other_end)
    }

    /// The second in which a threshold aborted the load, or with `--start-only` also that in which a hang began.
    pub fn cut_short_at(&self) -> Option<u32> {
        if let Some(second) = self.tminus.run.cut_short_at {
            return Some(second);
        }
        let ends = self
            .tminus
            .run
            .scenarios
            .iter()
            .map(|scenario| scenario.row.load.end);
        let end = ends.reduce(f64::max)?;
        let has_missed_threshold = self.tminus.exit_code == Some(protocol::exit::THRESHOLDS);
        // k6 also ends early if its last stage plans no load.
        let was_aborted = has_missed_threshold && self.tminus.run.aborted == Some(true);
        let is_early = end + 1.0 < self.planned_end()?;
        (was_aborted && is_early).then_some(end as u32)
    }

    /// The build that the run was part of. Empty outside a known build server.
    pub fn pipeline(&self) -> Pipeline {
        let tested = self.tminus.tested.as_ref();
        tested.map_or_default(|tested| tested.pipeline.clone())
    }

    /// `--note`
    pub fn note(&self) -> Option<&str> {
        self.tminus.tested.as_ref()?.note.as_deref()
    }

    /// `--history-name`
    pub fn history_name(&self) -> Option<&str> {
        self.tminus.tested.as_ref()?.history_name.as_deref()
    }

    /// `--skip-first`
    pub fn skipped(&self) -> Duration {
        Duration::try_from_secs_f64(self.tminus.skipped_seconds.unwrap_or(0.0)).unwrap_or_default()
    }

    /// Whether offsets spread the runners' arrivals, which lowers latencies.
    pub fn is_interleaved(&self) -> bool {
        self.tminus.interleaved == Some(true)
    }

    /// None if the file does not say it, as for a script's own metric in k6's `--summary-export`.
    pub fn unit(&self, metric: &str) -> Option<Unit> {
        built_in_unit(metric).or(self.tminus.run.units.get(metric).copied())
    }

    /// The share of iterations that ended with an exception. None if they were not counted.
    pub fn exception_share(&self) -> Option<f64> {
        let exceptions = self.tminus.run.iterations_that_threw?;
        Some(exceptions as f64 / self.metrics.value("iterations", "count")?)
    }

    /// The highest load that held, if this is the result of `--find-limit`.
    pub fn highest_load(&self) -> Option<f64> {
        self.tminus.limit.as_ref()?.holds
    }

    /// Whether this is a complete search in which even the lightest load was too much.
    pub fn has_held_no_load(&self) -> bool {
        let limit = self.tminus.limit.as_ref();
        limit.is_some_and(|limit| limit.holds.is_none())
            && self.tminus.exit_code == Some(protocol::exit::THRESHOLDS)
    }

    /// The highest load that held in a search, or 0 if none did.
    pub fn load_to_compare(&self) -> Option<f64> {
        self.highest_load()
            .or(self.has_held_no_load().then_some(0.0))
    }
}

/// A file, or one of its parts, as JSON.
pub fn to_json(part: &impl Serialize) -> Value {
    // Only a map whose keys are no texts could fail, and there is none.
    serde_json::to_value(part).unwrap_or_default()
}

fn one_or_many<Item: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let item = generator.subschema_for::<Item>();
    json_schema!({"anyOf": [{"type": ["array", "null"], "items": item}, item]})
}
