//! The script's thresholds with `--start-only`, where each k6 judges them alone.

use std::collections::BTreeMap;

use protocol::{Attempts, Condition, Emptiness, ExportedThreshold, Kind};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::runner_metrics::{RunnerMetric, RunnerMetrics};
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
    /// Whether it is an upper limit on a Counter that held in each runner, but not for their sum. Only with `--split`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub missed_by_sum: bool,
    /// Whether it is a lower limit on a Counter that runners missed, but their sum reached. Only with `--split`.
    #[serde(skip)]
    pub held_by_sum: bool,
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
    /// Whether its Trend has samples, but `summaryTrendStats` leaves out its statistic.
    #[serde(skip)]
    pub lacks_statistic: bool,
    /// Missing if k6's summary lacks the statistic, if no runner has samples, and before 0.21.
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
    /// Its Rate or Trend has no samples.
    NoSamples,
    /// Its Trend or Gauge has no samples, or only samples of 0. k6's summary does not say which.
    OnlyZeros,
}

impl RunnerThreshold {
    /// The missed ones come first.
    pub(crate) fn for_all_runners(senders: &[Sender]) -> Vec<Self> {
        let mut by_script: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for sender in senders {
            by_script
                .entry(&sender.runner.script)
                .or_default()
                .push(sender);
        }
        let mut all: Vec<_> = by_script
            .values()
            .flat_map(|senders| Self::for_one_script(senders))
            .collect();
        all.sort_by_key(|threshold| !threshold.is_missed());
        all.truncate(MAX_THRESHOLDS);
        all
    }

    fn for_one_script(senders: &[&Sender]) -> Vec<Self> {
        let metrics = RunnerMetrics::new(senders);
        let iterations = senders
            .iter()
            .filter_map(|sender| sender.exported().iterations)
            .map(|count| count as f64)
            .sum();
        let is_split = senders.iter().any(|sender| sender.is_split());
        let mut verdicts: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for threshold in senders.iter().flat_map(|sender| sender.thresholds()) {
            verdicts
                .entry((&threshold.metric, &threshold.expression))
                .or_default()
                .push(threshold);
        }
        let mut all = Vec::new();
        for ((name, expression), of_runners) in verdicts {
            let Some(condition) = Condition::parse(expression) else {
                continue;
            };
            let missed_in = of_runners.iter().filter(|own| own.is_missed).count();
            let metric = metrics.0.get(name);
            let emptiness = shared_emptiness(senders, name);
            // k6 exports 0 for a metric without samples. That is no measurement, but it can be why a threshold was missed.
            let shown = metric.filter(|_| emptiness.is_none() || missed_in > 0);
            let values = shown.and_then(|metric| RunnerValues::new(metric, condition.statistic));
            let is_trend_with_samples =
                shown.is_some_and(|metric| metric.kind == Kind::Trend && !metric.has_only_zeros());
            all.push(Self {
                script: senders[0].runner.script.clone(),
                metric: name.clone(),
                expression: expression.clone(),
                missed_in,
                missed_by_sum: is_split
                    && missed_in == 0
                    && shown.is_some_and(|metric| exceeds_upper_limit(metric, &condition)),
                held_by_sum: is_split
                    && missed_in > 0
                    && shown.is_some_and(|metric| reaches_lower_limit(metric, &condition)),
                judged_in: of_runners.len(),
                runners: senders.len(),
                doubt: emptiness
                    .filter(|_| missed_in == 0)
                    .and_then(|emptiness| doubt(of_runners[0], metric?.kind, emptiness)),
                emptiness,
                lacks_statistic: is_trend_with_samples && values.is_none(),
                values,
                failures: metric
                    .and_then(|metric| limited_failures(metric, &condition, iterations)),
            });
        }
        all
    }

    pub fn is_missed(&self) -> bool {
        self.missed_in > 0 || self.missed_by_sum
    }

    pub fn name(&self) -> String {
        threshold_name(self.script.as_deref(), &self.metric, &self.expression)
    }
}

/// Whether the runners' sum of a Counter is too high.
fn exceeds_upper_limit(metric: &RunnerMetric, condition: &Condition) -> bool {
    let is_upper_limit = condition.holds(0.0) && !condition.holds(f64::INFINITY);
    let sum = metric.sum(condition.statistic);
    metric.kind == Kind::Counter && is_upper_limit && sum.is_some_and(|sum| !condition.holds(sum))
}

/// Whether the runners' sum of a Counter is high enough.
fn reaches_lower_limit(metric: &RunnerMetric, condition: &Condition) -> bool {
    let is_lower_limit = !condition.holds(0.0);
    let sum = metric.sum(condition.statistic);
    metric.kind == Kind::Counter && is_lower_limit && sum.is_some_and(|sum| condition.holds(sum))
}

/// None unless the metric seems empty in all runners that have it: one runner with samples is enough.
fn shared_emptiness(senders: &[&Sender], metric: &str) -> Option<Emptiness> {
    let of_runners = senders
        .iter()
        .filter_map(|sender| sender.export()?.metrics.get(metric));
    let all: Vec<_> = of_runners
        .map(|own| own.emptiness())
        .collect::<Option<_>>()?;
    if all.contains(&Emptiness::OnlyZeros) {
        return Some(Emptiness::OnlyZeros);
    }
    all.first().copied()
}

fn doubt(
    threshold: &ExportedThreshold,
    kind: Kind,
    emptiness: Emptiness,
) -> Option<ThresholdDoubt> {
    if watches_for_errors(&threshold.metric, &threshold.expression) {
        return None;
    }
    let condition = Condition::parse(&threshold.expression)?;
    if kind == Kind::Rate && may_record_only_errors(&threshold.metric, &condition) {
        return None;
    }
    Some(match emptiness {
        Emptiness::NoSamples => ThresholdDoubt::NoSamples,
        Emptiness::OnlyZeros => ThresholdDoubt::OnlyZeros,
    })
}
