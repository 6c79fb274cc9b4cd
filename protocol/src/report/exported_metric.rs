//! A metric as one k6 has exported it, with `--start-only`.

use std::collections::BTreeMap;
use std::ops::Not;

use serde::{Deserialize, Serialize};

use super::clean::{clean_number, is_statistic_of_trend};
use crate::{Kind, percent_of};

/// What a comparison needs of each Trend, besides the statistics of its thresholds. The last six are k6's defaults.
pub const COMPARED_STATS: [&str; 8] =
    ["count", "p(99)", "avg", "min", "med", "max", "p(90)", "p(95)"];
/// A report has room for this many statistics of one metric.
pub const MAX_STATISTICS: usize = 20;
/// The most that a number and its punctuation take up in a report.
const NUMBER_BYTES: usize = 28;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ExportedMetric {
    /// By k6's names, such as `p(95)` or `passes`.
    pub statistics: BTreeMap<String, f64>,
    /// Whether it is known to hold times in ms. The export does not say so.
    #[serde(skip_serializing_if = "Not::not")]
    pub is_time: bool,
}

/// Why a metric in k6's export seems to have no samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Emptiness {
    /// A Rate or a Trend has counted none.
    NoSamples,
    /// A Gauge, or a Trend without its `count`, looks the same without samples as with samples of 0.
    OnlyZeros,
}

impl ExportedMetric {
    /// The export does not name a metric's type, but each type has other statistics.
    pub fn kind(&self) -> Kind {
        let has = |statistic| self.statistics.contains_key(statistic);
        if has("passes") {
            Kind::Rate
        } else if has("rate") {
            Kind::Counter
        } else if has("value") {
            Kind::Gauge
        } else {
            Kind::Trend
        }
    }

    /// None if it has samples, or is a Counter.
    pub fn emptiness(&self) -> Option<Emptiness> {
        if self.statistics.values().any(|value| *value != 0.0) {
            return None;
        }
        match self.kind() {
            Kind::Counter => None,
            Kind::Rate => Some(Emptiness::NoSamples),
            Kind::Trend if self.statistics.contains_key("count") => Some(Emptiness::NoSamples),
            Kind::Gauge | Kind::Trend => Some(Emptiness::OnlyZeros),
        }
    }

    /// Whether its zeros are surely no measurements. k6 exports such a metric if it has a threshold.
    pub fn has_no_samples(&self) -> bool {
        self.emptiness() == Some(Emptiness::NoSamples)
    }

    pub(super) fn clean(&mut self) {
        let is_known = |statistic: &str| {
            matches!(statistic, "rate" | "value" | "passes" | "fails")
                || is_statistic_of_trend(statistic)
        };
        self.statistics = std::mem::take(&mut self.statistics)
            .into_iter()
            .filter(|(statistic, _)| is_known(statistic))
            .map(|(statistic, value)| (statistic, clean_number(value)))
            .take(MAX_STATISTICS)
            .collect();
    }

    /// `judged`: the statistics of its thresholds.
    pub(super) fn keep_compared_statistics(&mut self, judged: &[&str]) {
        if self.kind() != Kind::Trend {
            return;
        }
        self.statistics.retain(|statistic, _value| {
            let mut needed = COMPARED_STATS.iter().chain(judged);
            needed.any(|name| is_same_statistic(name, statistic))
        });
    }

    pub(super) fn bytes(&self) -> usize {
        let statistics = self.statistics.keys().map(|name| name.len() + NUMBER_BYTES);
        statistics.sum()
    }
}

/// Whether two names mean the same statistic, as `med` and `p(50)` do.
pub fn is_same_statistic(one: &str, other: &str) -> bool {
    let percent = |statistic| if statistic == "med" { Some(50.0) } else { percent_of(statistic) };
    one == other || (percent(one).is_some() && percent(one) == percent(other))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_rate_or_a_trends_count_shows_that_there_are_no_samples() {
        use Emptiness::{NoSamples, OnlyZeros};
        for (statistics, emptiness, is_sure) in [
            (json!({"passes": 0, "fails": 0, "value": 0}), Some(NoSamples), true),
            (json!({"passes": 0, "fails": 9, "value": 0}), None, false),
            (json!({"count": 0, "rate": 0}), None, false),
            (json!({"med": 0, "max": 0}), Some(OnlyZeros), false),
            (json!({"med": 0, "count": 0}), Some(NoSamples), true),
            (json!({"med": 0, "max": 0, "count": 3}), None, false),
            (json!({"value": 0, "min": 0, "max": 0}), Some(OnlyZeros), false),
            (json!({"value": 0, "min": -1, "max": 0}), None, false),
        ] {
            let metric = ExportedMetric::deserialize(json!({"statistics": statistics})).unwrap();
            assert_eq!(
                (metric.emptiness(), metric.has_no_samples()),
                (emptiness, is_sure),
                "{statistics}"
            );
        }
    }

    #[test]
    fn a_percentile_has_several_names() {
        assert!(is_same_statistic("med", "p(50)"));
        assert!(is_same_statistic("p(99.90)", "p(99.9)"));
        assert!(!is_same_statistic("p(99)", "p(99.9)"));
        assert!(!is_same_statistic("avg", "max"));
    }
}
