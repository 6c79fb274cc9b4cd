//! A runner's result: what its k6 process measured. The runner sends it to `tminus` in an annotation of a Kubernetes
//! Lease, so it must be small.
//!
//! Each result contains about 250 percentiles of each Trend, so that `tminus` can calculate the percentiles over all
//! runners.

mod arrivals;
mod breakdown;
mod checks;
mod load_shape;
mod made_with;
mod packing;
mod received;
mod scenario;
mod trend_stats;
mod uneven_split;
mod vu_ramps;

use std::collections::BTreeMap;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use arrivals::{Arrivals, MAX_OFFSET_BESIDE_OTHER_SCENARIOS};
pub use breakdown::{Breakdown, GroupPath, GroupSums, RequestSums};
pub use checks::{Check, checks, in_one_group, is_in_one_group, keep_worst_checks};
pub use load_shape::{Corners, LoadShape};
pub use made_with::MadeWith;
pub use packing::{deflate, inflate};
pub use scenario::{ALL_SCENARIOS, EARLY_END_SECONDS, Scenario, Scenarios, peak_rate};
pub use trend_stats::{FEW_SAMPLES, USUAL_STATS, percent_of, percentiles, quantiles};
pub use uneven_split::{ScenarioVus, UnevenSplit, VuShare};
pub use vu_ramps::VuRamps;

/// Stands for setup() among the names of scenarios.
pub const SETUP: &str = "setup()";

use crate::{LiveMetrics, RunnerName, Tallies, TalliesByThreshold};

/// A runner's result. `metrics` and `root_group` have the names and the structure of k6's `--summary-export`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RunnerResult {
    pub runner: RunnerName,
    pub metrics: BTreeMap<String, Metric>,
    /// The script's groups and checks, as k6 writes them: a group contains its checks and further groups.
    pub root_group: Value,
    /// Each metric's unit: `time` or `data`. Metrics of plain numbers are not in this map.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub units: BTreeMap<String, String>,
    /// The Trend statistics that the user chose to see, such as `p(99)`. None for k6's defaults.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trend_stats: Option<Vec<String>>,
    /// The unit that the user chose for times: `s`, `ms` or `us`. None to choose a suitable unit for each value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_unit: Option<String>,
    /// What each scenario planned and did.
    pub scenarios: Scenarios,
    /// The load that its scenarios plan over time. None if that is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_shape: Option<LoadShape>,
    /// What each scenario runs, unless that is the script's default function.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub functions: BTreeMap<String, String>,
    /// The thresholds on Trends and Rates over time.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub tallies: TalliesByThreshold,
    /// The durations of each kind of request in `live`, as Trends.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub request_durations: BTreeMap<String, Metric>,
    /// The requests by protocol, scenario and group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub breakdown: Option<Breakdown>,
    /// The thresholds from `--threshold` that the script has too, such as `checks: rate>0.9`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub repeated_thresholds: Vec<String>,
    /// The metrics that have thresholds, but no samples after the cut of `--skip-first`, except from teardown().
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub skipped_metrics: Vec<String>,
    /// With `--skip-first`: the metrics with thresholds whose judged samples all come from teardown().
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub teardown_metrics: Vec<String>,
    /// The thresholds that hold only because of `--skip-first`, such as `checks rate==1`. The key is the scenario whose
    /// samples fail them, or [`SETUP`].
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub skipped_failures: BTreeMap<String, Vec<String>>,
    /// How many iterations threw an exception. None if they were not counted.
    #[serde(rename = "threw", skip_serializing_if = "Option::is_none")]
    pub exceptions: Option<u64>,
    /// The runner's k6 version, variable names, and CPU and memory limits.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub made_with: Option<MadeWith>,
    /// The share of the available CPU time that k6 used, from 0 to 1. None if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpu_use: Option<f64>,
    /// How long setup() took before the start, and teardown() after the end. A Counter's `count` includes their
    /// samples, but its `rate` was calculated without this time.
    #[serde(skip_serializing_if = "is_zero")]
    pub setup_seconds: f64,
    /// How long the test took, until its last scenario ended. Read it with
    /// [`load_seconds`](Self::load_seconds).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_seconds: Option<f64>,
    /// The thresholds that stop the test as soon as they fail (`abortOnFail`): their expressions, by metric.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub aborting_thresholds: BTreeMap<String, Vec<String>>,
    /// The metrics whose thresholds cannot be evaluated because they are missing from `metrics`. That happens to a
    /// metric with infinite values, for example.
    #[serde(rename = "unjudged", skip_serializing_if = "Vec::is_empty")]
    pub missing_metrics: Vec<String>,
    /// The metrics that are missing from `metrics` because their types are unknown. None if there are none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown_types: Option<UnknownTypes>,
    /// Why the runner could not read the script's thresholds. They then cannot be evaluated over all runners, but only
    /// by each k6 process. None if there was no such problem.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub thresholds_unknown: Option<String>,
    /// The metrics that k6 sent while it ran. None if it could not send any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live: Option<LiveMetrics>,
    /// A sentence for the user about what is missing because the result was too large. None if it is complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub left_out: Option<String>,
}

/// Metrics and submetrics whose type, such as Counter or Rate, a runner could not learn from k6.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct UnknownTypes {
    pub metrics: Vec<String>,
    pub reason: String,
}

impl RunnerResult {
    /// How long this runner's test took.
    pub fn load_seconds(&self) -> f64 {
        if let Some(seconds) = self.load_seconds {
            return seconds;
        }
        let mut longest = 0.0_f64;
        for metric in self.metrics.values() {
            // Only a Counter has both fields. Its rate is its count divided by the time of the test.
            if let (Some(count), Some(rate)) = (metric.get("count"), metric.get("rate"))
                && (count / rate).is_finite()
            {
                longest = longest.max(count / rate);
            }
        }
        longest
    }

    /// The time by which a Counter's count is divided to get its rate. As in k6, it includes setup() and teardown().
    pub fn seconds_of_counters(&self) -> f64 {
        (self.load_seconds() - self.skipped().as_secs_f64()).max(0.0) + self.setup_seconds
    }

    /// How much of the test's beginning is in no total (`--skip-first`).
    pub fn skipped(&self) -> Duration {
        self.live
            .as_ref()
            .map_or_default(|live| live.timeline.skipped)
    }

    /// Moves all times of the result, for a runner that started this much later than the others.
    pub fn delay_by(&mut self, seconds: f64) {
        self.load_seconds = Some(self.load_seconds() + seconds);
        for scenario in self.scenarios.values_mut() {
            scenario.start += seconds;
            scenario.end += seconds;
        }
    }

    pub fn tallies_of(&self, metric: &str, expression: &str) -> Option<&Tallies> {
        self.tallies.get(metric)?.get(expression)
    }

    pub fn all_tallies(&mut self) -> impl Iterator<Item = &mut Tallies> {
        self.tallies.values_mut().flat_map(BTreeMap::values_mut)
    }

    pub fn is_type_unknown(&self, metric: &str) -> bool {
        self.unknown_types
            .as_ref()
            .is_some_and(|unknown| unknown.metrics.iter().any(|name| name == metric))
    }
}

fn is_zero(value: &f64) -> bool {
    *value == 0.0
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Metric {
    /// The thresholds by their expressions, such as `p(95)<500`. As in k6's summary, `true` means that it failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub thresholds: BTreeMap<String, bool>,
    /// For each threshold on a percentile: exactly how many samples would miss it by themselves.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub misses: BTreeMap<String, u64>,
    /// A Trend's minimum, its percentiles, and its maximum. [`quantiles`] returns which percentiles these are. Empty
    /// for any other metric type.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub distribution: Vec<f64>,
    /// All samples of a Trend, if there are at most [`FEW_SAMPLES`]. Otherwise empty.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub samples: Vec<f64>,
    /// The values in k6's summary, by their names there:
    /// - a Counter has `count` and `rate`,
    /// - a Gauge has `value`, `min` and `max`, and [`SET_AT`],
    /// - a Rate has `passes`, `fails` and `value`,
    /// - a Trend has `avg`, `min`, `med`, `max`, `count` and some percentiles, such as `p(95)`.
    #[serde(flatten)]
    pub fields: BTreeMap<String, f64>,
}

/// The field of a Gauge that says when it got its `value`, in seconds after the runner's start.
pub const SET_AT: &str = "set_at";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Counter,
    Gauge,
    Rate,
    Trend,
}

impl Metric {
    /// A metric with these values, such as `("count", 12.0)`.
    pub fn with_fields(fields: &[(&str, f64)]) -> Self {
        let fields = fields
            .iter()
            .map(|(name, value)| ((*name).to_owned(), *value));
        Self { fields: fields.collect(), ..Self::default() }
    }

    pub fn counter(count: f64, seconds: f64) -> Self {
        Self::with_fields(&[("count", count), ("rate", count / seconds)])
    }

    /// A Rate of which `passes` samples are true. In `http_req_failed`, these are the failed requests.
    pub fn rate(passes: u64, all: u64) -> Self {
        let fails = all.saturating_sub(passes);
        let share = passes as f64 / all.max(1) as f64;
        Self::with_fields(&[("passes", passes as f64), ("fails", fails as f64), ("value", share)])
    }

    pub fn get(&self, field: &str) -> Option<f64> {
        self.fields.get(field).copied()
    }

    /// Whether anything was measured. Otherwise, k6 writes zeros, which must not count as values.
    pub fn has_samples(&self) -> bool {
        match self.kind() {
            Kind::Rate => self.get("passes") != Some(0.0) || self.get("fails") != Some(0.0),
            // A Gauge has a count only if the script never set it.
            Kind::Counter | Kind::Gauge | Kind::Trend => self.get("count") != Some(0.0),
        }
    }

    /// A Trend's percentile from `fields`. This never falls back to `distribution`, whose values are rounded.
    pub fn exact_percentile(&self, percent: f64) -> Option<f64> {
        let is_median = percent == 50.0;
        if is_median {
            self.get("med")
        } else {
            self.get(&format!("p({percent})"))
        }
    }

    /// A statistic as thresholds name it, such as `rate` or `p(95)`. None if there are no samples for it.
    pub fn statistic(&self, name: &str) -> Option<f64> {
        match self.kind() {
            Kind::Trend => match percent_of(name) {
                Some(percent) => self.exact_percentile(percent),
                None => self.get(name),
            },
            // A Rate has only one statistic. Thresholds call it `rate`, but k6's summary calls it `value`.
            Kind::Rate if self.has_samples() && name == "rate" => self.get("value"),
            Kind::Rate => None,
            // Gauges and Counters need no check for samples, because k6 uses 0 if there are none.
            Kind::Gauge | Kind::Counter => self.get(name),
        }
    }

    /// The metric's type. k6's summary does not name it, so it is inferred from the fields.
    pub fn kind(&self) -> Kind {
        // Gauge comes last, because it has no field of its own: Rates have `value` too, and Trends `min` and `max`.
        if self.fields.contains_key("avg") {
            Kind::Trend
        } else if self.fields.contains_key("passes") {
            Kind::Rate
        } else if self.fields.contains_key("rate") {
            Kind::Counter
        } else {
            Kind::Gauge
        }
    }
}
