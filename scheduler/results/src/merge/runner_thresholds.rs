//! The script's thresholds with `--start-only`, where each k6 judges them alone.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

use crate::summary::counted::Sender;
use crate::thresholds::threshold_name;

/// Only forged reports have more.
const MAX_THRESHOLDS: usize = 2000;

/// A threshold that each k6 has judged by its own samples.
#[derive(Debug, Clone, Serialize, JsonSchema)]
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
}

impl RunnerThreshold {
    /// The missed ones come first.
    pub(crate) fn for_all_runners(senders: &[Sender]) -> Vec<Self> {
        let mut runners_by_script: BTreeMap<_, usize> = BTreeMap::new();
        let mut verdicts: BTreeMap<_, Vec<bool>> = BTreeMap::new();
        for sender in senders {
            let script = &sender.runner.script;
            *runners_by_script.entry(script).or_default() += 1;
            for threshold in sender.thresholds() {
                let key = (script, &threshold.metric, &threshold.expression);
                verdicts.entry(key).or_default().push(threshold.is_missed);
            }
        }
        let mut all: Vec<_> = verdicts
            .into_iter()
            .map(|((script, metric, expression), misses)| Self {
                script: script.clone(),
                metric: metric.clone(),
                expression: expression.clone(),
                missed_in: misses.iter().filter(|is_missed| **is_missed).count(),
                judged_in: misses.len(),
                runners: runners_by_script[script],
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
