//! What a runner's last report says besides its totals, with `--start-only`.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::clean::{
    clean_count, clean_map, clean_metric_name, clean_names, clean_number, clean_text,
};
use super::exported_metric::{COMPARED_STATS, ExportedMetric};
use crate::measurements::{Scenario, Scenarios};
use crate::{Check, Condition, MAX_THRESHOLDS, built_in_kind};

/// Enough for [`MAX_THRESHOLDS`] of 400 characters each.
const MAX_THRESHOLD_BYTES: usize = 512 << 10;
/// Compressed, these take up about half of a Lease.
const MAX_METRIC_BYTES: usize = 456 << 10;
const MAX_CHECK_BYTES: usize = 24 << 10;
/// About what a threshold, a metric or a check takes up besides its texts and statistics.
const OVERHEAD: usize = 48;
/// A report has room for this many metrics, with `MAX_NUMBERS` and names of up to 80 bytes.
pub const MAX_EXPORTED_METRICS: usize = MAX_THRESHOLDS + 100;
/// The same for checks, with names of up to 70 bytes.
const MAX_CHECKS: usize = 200;
/// How many statistics all metrics together may have. Unlike names, numbers hardly compress.
const MAX_NUMBERS: usize = MAX_EXPORTED_METRICS * COMPARED_STATS.len() + MAX_THRESHOLDS;
/// The path of the sum of the checks that a report has no room for.
const OTHER_CHECKS: &str = "::(other checks)";
/// The plan of a script with more scenarios is unknown.
const MAX_SCENARIOS: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct LoadDetails {
    /// How many iterations threw an exception. None if the agent cannot see them in k6's log.
    pub exceptions: Option<u64>,
    /// For how long k6 has timed its test, to the nanosecond. None without k6's export.
    pub k6_seconds: Option<f64>,
    /// None unless k6's export has it.
    pub median_iteration_seconds: Option<f64>,
    /// This field and the next three are empty without k6's export.
    #[serde(with = "super::packed_list")]
    pub thresholds: Vec<ExportedThreshold>,
    /// By name. They include the submetrics that have thresholds.
    #[serde(with = "super::packed_list")]
    pub metrics: BTreeMap<String, ExportedMetric>,
    /// How many further metrics the report has no room for.
    pub omitted_metrics: usize,
    pub checks: Vec<Check>,
    /// This runner's part of each scenario, in which nothing is counted. Empty if it is unknown.
    pub plan: Scenarios,
}

/// A threshold as one k6 has judged it.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ExportedThreshold {
    /// With any tags.
    pub metric: String,
    pub expression: String,
    pub is_missed: bool,
}

impl LoadDetails {
    /// Makes them safe to show and to calculate with, and small enough for a report.
    pub fn clean(&mut self) {
        self.exceptions = self.exceptions.map(clean_count);
        self.median_iteration_seconds = self.median_iteration_seconds.map(clean_number);
        if self.plan.len() > MAX_SCENARIOS {
            self.plan.clear();
        }
        clean_map(&mut self.plan, Scenario::clean);
        self.clean_thresholds();
        self.clean_metrics();
        self.clean_checks();
    }

    /// Of too many, the missed ones stay.
    fn clean_thresholds(&mut self) {
        self.thresholds
            .sort_by_key(|threshold| !threshold.is_missed);
        let mut bytes = 0;
        self.thresholds.retain_mut(|threshold| {
            threshold.metric = clean_metric_name(&threshold.metric);
            threshold.expression = clean_text(&threshold.expression);
            bytes += threshold.bytes();
            bytes <= MAX_THRESHOLD_BYTES && Condition::parse(&threshold.expression).is_some()
        });
    }

    /// Of too many, k6's own stay, and then those with thresholds. Their values do not matter, so that all runners keep
    /// the same.
    fn clean_metrics(&mut self) {
        clean_names(&mut self.metrics, clean_metric_name);
        let judged = statistics_by_metric(&self.thresholds);
        let mut all: Vec<_> = std::mem::take(&mut self.metrics).into_iter().collect();
        all.sort_by_key(|(name, _metric)| {
            let is_of_k6 = built_in_kind(name).is_some() && !name.contains('{');
            (!is_of_k6, !judged.contains_key(name.as_str()))
        });
        let numbers: usize = all
            .iter()
            .take(MAX_EXPORTED_METRICS)
            .map(|(_name, metric)| metric.statistics.len())
            .sum();
        let mut bytes = 0;
        for (name, mut metric) in all {
            if numbers > MAX_NUMBERS {
                // k6 exports each statistic for all Trends, even if only one has a threshold on it.
                metric
                    .keep_compared_statistics(judged.get(name.as_str()).map_or(&[], Vec::as_slice));
            }
            metric.clean();
            bytes += OVERHEAD + name.len() + metric.bytes();
            if bytes <= MAX_METRIC_BYTES && self.metrics.len() < MAX_EXPORTED_METRICS {
                self.metrics.insert(name, metric);
            } else {
                self.omitted_metrics = self.omitted_metrics.saturating_add(1);
            }
        }
    }

    /// Of too many, those that failed most often stay, and the others are added up.
    fn clean_checks(&mut self) {
        let mut all = std::mem::take(&mut self.checks);
        all.sort_by_key(|check| Reverse(check.fails));
        let mut others = Check { path: OTHER_CHECKS.to_owned(), passes: 0, fails: 0 };
        let mut bytes = 0;
        for check in all {
            let path = clean_text(&check.path);
            let is_named = path != OTHER_CHECKS;
            if is_named {
                bytes += OVERHEAD + path.len();
            }
            if is_named && bytes <= MAX_CHECK_BYTES && self.checks.len() < MAX_CHECKS {
                self.checks.push(Check {
                    path,
                    passes: clean_count(check.passes),
                    fails: clean_count(check.fails),
                });
            } else {
                others.passes = clean_count(others.passes.saturating_add(check.passes));
                others.fails = clean_count(others.fails.saturating_add(check.fails));
            }
        }
        if others.total() > 0 {
            self.checks.push(others);
        }
    }

    /// In bytes.
    pub(crate) fn memory(&self) -> usize {
        let thresholds = self.thresholds.iter().map(ExportedThreshold::bytes);
        // Each statistic is an entry of a map, which takes up about three times as much as its JSON.
        let metrics = self
            .metrics
            .iter()
            .map(|(name, metric)| OVERHEAD + name.len() + 3 * metric.bytes());
        let checks = self.checks.iter().map(|check| OVERHEAD + check.path.len());
        let scenarios = self
            .plan
            .keys()
            .map(|name| name.len() + size_of::<Scenario>());
        thresholds
            .chain(metrics)
            .chain(checks)
            .chain(scenarios)
            .sum()
    }
}

impl ExportedThreshold {
    fn bytes(&self) -> usize {
        OVERHEAD + self.metric.len() + self.expression.len()
    }
}

fn statistics_by_metric(thresholds: &[ExportedThreshold]) -> BTreeMap<&str, Vec<&str>> {
    let mut by_metric: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for threshold in thresholds {
        if let Some(condition) = Condition::parse(&threshold.expression) {
            let statistics = by_metric.entry(threshold.metric.as_str()).or_default();
            statistics.push(condition.statistic);
        }
    }
    by_metric
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_too_many_thresholds_the_missed_ones_stay() {
        let threshold = |number| ExportedThreshold {
            metric: format!("✓ passed\n{{name:{number}}}"),
            expression: "p(95)<1".to_owned(),
            is_missed: number == 4000,
        };
        let mut details = LoadDetails {
            thresholds: (0..5000).map(threshold).collect(),
            ..LoadDetails::default()
        };
        details.clean();
        assert_eq!(details.thresholds[0].metric, "_ passed {name:4000}");
        let sent = serde_json::to_string(&details).unwrap();
        assert!(sent.len() < crate::store::LEASE_CAPACITY / 4);
        assert_eq!(serde_json::from_str::<LoadDetails>(&sent).unwrap(), details);
    }

    #[test]
    fn of_too_many_metrics_those_of_k6_and_those_with_thresholds_stay() {
        let trend = |number: u32| {
            let values = (6 * number..).map(|seed| f64::from(seed).sqrt());
            let names = ["avg", "min", "med", "max", "p(90)", "p(95)"].map(str::to_owned);
            ExportedMetric { statistics: names.into_iter().zip(values).collect(), is_time: true }
        };
        let mut names: Vec<_> = (0..1998).map(|number| format!("a{number:079}")).collect();
        names.extend(["wait", "ws_connecting"].map(str::to_owned));
        let threshold = ExportedThreshold {
            metric: "wait".to_owned(),
            expression: "max<1".to_owned(),
            is_missed: false,
        };
        let mut details = LoadDetails {
            metrics: names.into_iter().zip((0..).map(trend)).collect(),
            thresholds: vec![threshold],
            ..LoadDetails::default()
        };
        details.clean();
        assert!(
            details.metrics.contains_key("wait") && details.metrics.contains_key("ws_connecting")
        );
        assert_eq!((details.metrics.len(), details.omitted_metrics), (1100, 900));
        let sent = serde_json::to_string(&details).unwrap();
        assert!(sent.len() < crate::store::LEASE_CAPACITY / 2, "{}", sent.len());
        assert_eq!(
            serde_json::from_str::<LoadDetails>(&sent)
                .unwrap()
                .metrics
                .len(),
            1100
        );
    }

    #[test]
    fn each_of_the_most_thresholds_keeps_its_value_and_its_count() {
        let percentiles: Vec<_> = (1..=9).map(|digit| format!("p(99.{digit})")).collect();
        let mut names = COMPARED_STATS.map(str::to_owned).to_vec();
        names.extend(percentiles.clone());
        let mut values = (0..).map(|seed| f64::from(seed).sqrt());
        let mut details = LoadDetails::default();
        for number in 0..MAX_EXPORTED_METRICS {
            let metric = format!("a{number:079}");
            let statistics = names.iter().cloned().zip(&mut values).collect();
            let trend = ExportedMetric { statistics, is_time: true };
            details.metrics.insert(metric.clone(), trend);
            if number < MAX_THRESHOLDS {
                let expression = format!("{}<1", percentiles[number % 9]);
                let threshold = ExportedThreshold { metric, expression, is_missed: false };
                details.thresholds.push(threshold);
            }
        }
        details.clean();
        assert_eq!(details.omitted_metrics, 0);
        for threshold in &details.thresholds {
            let statistics = &details.metrics[&threshold.metric].statistics;
            assert!(statistics.contains_key(threshold.expression.trim_end_matches("<1")));
            assert!(statistics.contains_key("count"));
        }
        let sent = serde_json::to_string(&details).unwrap();
        assert!(sent.len() < crate::store::LEASE_CAPACITY * 2 / 3, "{}", sent.len());
    }

    #[test]
    fn of_too_many_checks_the_failed_ones_keep_their_names_and_no_count_is_lost() {
        let check = |number| Check {
            path: format!("::check {number}"),
            passes: 1,
            fails: u64::from(number == 900),
        };
        let mut details =
            LoadDetails { checks: (0..1000).map(check).collect(), ..LoadDetails::default() };
        details.clean();
        let sent = details.clone();
        details.clean();
        assert_eq!(details, sent, "tminus cleans what the agent has cleaned");
        assert_eq!(details.checks[0].name(), "check 900");
        assert_eq!(details.checks.len(), 201);
        assert_eq!(details.checks.iter().map(Check::total).sum::<u64>(), 1001);
    }
}
