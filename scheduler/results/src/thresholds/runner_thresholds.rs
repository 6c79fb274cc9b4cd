//! The script's thresholds with `--start-only`, where each k6 judges them alone.

use std::collections::BTreeMap;

use protocol::{Attempts, Condition, Emptiness, ExportedThreshold};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::sender::Sender;
use crate::thresholds::runner_values::{RunnerValues, limited_failures};
use crate::thresholds::{may_record_only_errors, threshold_name, watches_for_errors};

/// Only forged reports have more.
const MAX_THRESHOLDS: usize = 2000;

/// A threshold that each k6 has judged by its own samples.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunnerThreshold {
    /// None if all runners have the same script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    pub metric: String,
    pub expression: String,
    /// How many runners missed it.
    pub missed_in: usize,
    /// How many runners have reported whether it held.
    pub judged_in: usize,
    /// How many runners of its script may have sent load.
    pub runners: usize,
    /// Set if it held in all runners, but may have judged nothing in any of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub doubt: Option<ThresholdDoubt>,
    /// Set if its metric seems to have no samples in any runner. A threshold on errors needs none, and has no `doubt`.
    #[serde(skip)]
    pub emptiness: Option<Emptiness>,
    /// Missing if k6's summary lacks the statistic, or if no runner has samples.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub values: Option<RunnerValues>,
    /// Only if it limits the failures in a Rate or a Counter: how many of all runners' samples or iterations (`requests`)
    /// failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<Attempts>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ThresholdDoubt {
    /// Its Rate has no samples.
    NoSamples,
    /// Its Trend or Gauge has no samples, or only samples of 0.
    OnlyZeros,
}

impl RunnerThreshold {
    /// The missed ones come first.
    pub(crate) fn for_all_runners(senders: &[Sender]) -> Vec<Self> {
        let mut runners_by_script: BTreeMap<_, usize> = BTreeMap::new();
        let mut iterations_by_script: BTreeMap<_, f64> = BTreeMap::new();
        let mut verdicts: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for sender in senders {
            let script = &sender.runner.script;
            *runners_by_script.entry(script).or_default() += 1;
            *iterations_by_script.entry(script).or_default() +=
                sender.exported().iterations.unwrap_or(0) as f64;
            for threshold in sender.thresholds() {
                let key = (script, &threshold.metric, &threshold.expression);
                verdicts.entry(key).or_default().push(threshold);
            }
        }
        let mut all: Vec<_> = verdicts
            .into_iter()
            .map(|((script, metric, expression), of_runners)| Self {
                script: script.clone(),
                metric: metric.clone(),
                expression: expression.clone(),
                missed_in: of_runners.iter().filter(|own| own.is_missed).count(),
                judged_in: of_runners.len(),
                runners: runners_by_script[script],
                doubt: shared(&of_runners, doubt),
                emptiness: shared(&of_runners, |own| own.emptiness),
                values: RunnerValues::new(&of_runners),
                failures: limited_failures(&of_runners, iterations_by_script[script]),
            })
            .collect();
        all.sort_by_key(|threshold| threshold.missed_in == 0);
        all.truncate(MAX_THRESHOLDS);
        all
    }

    pub fn name(&self) -> String {
        threshold_name(self.script.as_deref(), &self.metric, &self.expression)
    }
}

/// None unless all runners have it: one runner with samples is enough.
fn shared<T>(
    of_runners: &[&ExportedThreshold],
    read: fn(&ExportedThreshold) -> Option<T>,
) -> Option<T> {
    let all: Option<Vec<_>> = of_runners.iter().copied().map(read).collect();
    all?.into_iter().next()
}

fn doubt(threshold: &ExportedThreshold) -> Option<ThresholdDoubt> {
    if threshold.is_missed || watches_for_errors(&threshold.metric, &threshold.expression) {
        return None;
    }
    let condition = Condition::parse(&threshold.expression)?;
    match threshold.emptiness? {
        Emptiness::RateWithoutSamples if may_record_only_errors(&threshold.metric, &condition) => {
            None
        }
        Emptiness::RateWithoutSamples => Some(ThresholdDoubt::NoSamples),
        Emptiness::OnlyZeros => Some(ThresholdDoubt::OnlyZeros),
    }
}
