//! A run's metrics as the log and the HTML report list them, in both modes.

use std::collections::BTreeSet;

use program::units::number_text;
use protocol::{Check, Kind, checks, percent_of};
use record::{RunnerMetric, RunnerValues};
use results::{CountedStage, MeasuredStage, StageNumbers, Summary};

use crate::wording::common::values::failed_share;
use crate::wording::load::totals_text::{runner_values_text, value_text};

/// The statistics of a Trend that k6 shows before its percentiles, in its order.
const FIRST_STATISTICS: [&str; 4] = ["avg", "min", "med", "max"];

#[derive(Clone, Copy)]
pub enum ShownMetrics<'a> {
    Measured(&'a MeasuredStage),
    /// A Trend or a Gauge shows the lowest and the highest value of the runners, except for a count.
    Counted(&'a CountedStage),
}

impl<'a> ShownMetrics<'a> {
    pub fn new(summary: &'a Summary) -> Self {
        match &summary.numbers {
            StageNumbers::Measured(measured) => Self::Measured(measured),
            StageNumbers::Counted(counted) => Self::Counted(counted),
        }
    }

    /// All metrics with their types, sorted by name.
    pub fn all(self) -> Vec<(&'a str, Kind)> {
        match self {
            Self::Measured(measured) => measured.merged.metrics().collect(),
            Self::Counted(counted) => counted
                .metrics
                .0
                .iter()
                .map(|(name, metric)| (name.as_str(), metric.kind))
                .collect(),
        }
    }

    pub fn names(self, kind: Kind) -> Vec<&'a str> {
        let of_kind = self
            .all()
            .into_iter()
            .filter(|(_name, its_kind)| *its_kind == kind);
        of_kind.map(|(name, _kind)| name).collect()
    }

    /// Such as `8.41ms`, or `8.41–9.2ms`. Empty if it is unknown.
    pub fn text(self, metric: &str, statistic: &str) -> String {
        match self {
            Self::Measured(measured) => measured.merged.text(metric, statistic),
            Self::Counted(counted) => {
                let metric = counted.metrics.0.get(metric);
                metric
                    .and_then(|metric| counted_text(metric, statistic))
                    .unwrap_or_default()
            }
        }
    }

    /// The statistics of Trends that the user has chosen, or else k6's defaults.
    pub fn chosen_statistics(self) -> Vec<&'a str> {
        match self {
            Self::Measured(measured) => measured
                .merged
                .chosen_statistics
                .iter()
                .map(String::as_str)
                .collect(),
            Self::Counted(counted) => exported_statistics(counted),
        }
    }

    pub fn checks(self) -> Vec<Check> {
        match self {
            Self::Measured(measured) => checks(&measured.merged.root_group),
            Self::Counted(counted) => checks(&counted.root_group),
        }
    }

    pub fn has_threshold_on(self, metric: &str) -> bool {
        match self {
            Self::Measured(measured) => measured.has_threshold_on(metric),
            Self::Counted(counted) => counted
                .thresholds
                .iter()
                .any(|threshold| threshold.metric == metric),
        }
    }

    pub fn has_missed_threshold_on(self, metric: &str) -> bool {
        match self {
            Self::Measured(measured) => measured
                .thresholds
                .iter()
                .any(|threshold| threshold.metric == metric && threshold.has_failed()),
            Self::Counted(counted) => counted
                .thresholds
                .iter()
                .any(|threshold| threshold.metric == metric && threshold.is_missed()),
        }
    }

    pub fn has_failed_requests(self) -> bool {
        match self {
            Self::Measured(measured) => failed_share(measured) > 0.0,
            Self::Counted(counted) => counted
                .totals
                .as_ref()
                .is_some_and(|sum| sum.counts.failed_requests.unwrap_or(0) > 0),
        }
    }

    /// Which runners the metrics are of, such as `only 3 of 4 runners`. None if they are of all, or if they were measured.
    pub fn partial_text(self) -> Option<String> {
        let Self::Counted(counted) = self else {
            return None;
        };
        let with_totals = counted.totals.as_ref()?.runners;
        let lacking = counted.runners_without_totals();
        (lacking > 0).then(|| format!("only {with_totals} of {} runners", with_totals + lacking))
    }

    /// Adds a remark if the metrics are not of all runners.
    pub fn title(self, name: &str) -> String {
        match self.partial_text() {
            Some(runners) => format!("{name}, of {runners}"),
            None => name.to_owned(),
        }
    }

    /// What the numbers of Trends and Gauges mean. None if they were measured.
    pub fn caption(self) -> Option<String> {
        let Self::Counted(counted) = self else {
            return None;
        };
        let mut text =
            "Trends and Gauges show the lowest and the highest value of the runners.".to_owned();
        if exported_statistics(counted).contains(&"count") {
            text += " A count is their sum.";
        }
        if counted.omitted_metrics() > 0 {
            text += &format!(
                " A runner reports at most {} metrics, so {} are left out.",
                protocol::MAX_EXPORTED_METRICS,
                counted.omitted_metrics()
            );
        }
        Some(text)
    }
}

fn counted_text(metric: &RunnerMetric, statistic: &str) -> Option<String> {
    if metric.kind == Kind::Rate && statistic == "count" {
        return Some(number_text(metric.sum("passes")? + metric.sum("fails")?));
    }
    if metric.kind == Kind::Rate && statistic == "passes" {
        return metric.sum(statistic).map(number_text);
    }
    let values = RunnerValues::new(metric, statistic)?;
    Some(match values.total {
        Some(total) => value_text(total, values.unit),
        None => runner_values_text(&values),
    })
}

/// The export does not keep the order of `summaryTrendStats`.
fn exported_statistics(counted: &CountedStage) -> Vec<&str> {
    let trends = counted
        .metrics
        .0
        .values()
        .filter(|metric| metric.kind == Kind::Trend);
    let names: BTreeSet<_> = trends
        .flat_map(|trend| trend.ranges.keys())
        .map(String::as_str)
        .collect();
    let mut statistics: Vec<_> = FIRST_STATISTICS
        .into_iter()
        .filter(|name| names.contains(name))
        .collect();
    let mut others: Vec<_> = names
        .into_iter()
        .filter(|name| !FIRST_STATISTICS.contains(name))
        .collect();
    let rank = |name: &str| percent_of(name).unwrap_or(f64::MAX);
    others.sort_by(|one, other| rank(one).total_cmp(&rank(other)));
    statistics.extend(others);
    statistics
}
