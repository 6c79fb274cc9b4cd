//! The content of `summary.json`. The same types write today's file, and read that of any release after `migrate`,
//! or k6's own summaries. So no key may change, and each may be missing.

pub(crate) mod k6_files;
mod metric_fields;
mod migrate;
mod run_fields;
#[cfg(test)]
mod schema_tests;
mod search_fields;
mod target_fields;

use std::slice;

use chrono::{DateTime, Utc};
use protocol::Stop;
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::differences::compared_steps::ComparedSteps;
use crate::differences::difference_fields::{DifferenceFields, Differences};
use crate::differences::earlier_run::{EarlierRun, RunId};
use crate::rows::run_metadata::RunMetadata;
use crate::rows::runner_metrics::RunnerMetrics;
use crate::rows::runner_threshold::RunnerThreshold;

pub use metric_fields::{MetricFields, Metrics, SharedNames};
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
    pub change: Option<OverallChange>,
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
#[schemars(rename = "Change")]
pub enum OverallChange {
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

/// A file, or one of its parts, as JSON.
pub fn to_json(part: &impl Serialize) -> Value {
    // Only a map whose keys are no texts could fail, and there is none.
    serde_json::to_value(part).unwrap_or_default()
}

fn one_or_many<Item: JsonSchema>(generator: &mut SchemaGenerator) -> Schema {
    let item = generator.subschema_for::<Item>();
    json_schema!({"anyOf": [{"type": ["array", "null"], "items": item}, item]})
}
