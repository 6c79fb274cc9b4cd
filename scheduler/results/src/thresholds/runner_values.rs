//! What the runners measured for one threshold with `--start-only`, according to each k6's export.

use protocol::{Attempts, Condition, ExportedThreshold, without_tags};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::merge::stage_totals::RangeOfRunners;
use crate::merge::unit::{Unit, built_in_unit};
use crate::thresholds::failure_statistic::{FailureStatistic, failures_among};

/// The lowest and the highest value of a threshold's statistic, of all runners that have samples or missed it.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RunnerValues {
    #[serde(flatten)]
    pub range: RangeOfRunners,
    pub unit: ValueUnit,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub enum ValueUnit {
    Milliseconds,
    /// From 0 to 1.
    Share,
    Bytes,
    BytesPerSecond,
    PerSecond,
    Plain,
}

impl RunnerValues {
    /// None if any runner's export lacks the statistic, or if none has samples.
    pub(super) fn new(of_runners: &[&ExportedThreshold]) -> Option<Self> {
        // k6 exports 0 for a metric without samples. That is no measurement, but it can be why a threshold was missed.
        let has_value = |own: &&&ExportedThreshold| own.emptiness.is_none() || own.is_missed;
        let values: Option<Vec<_>> = of_runners
            .iter()
            .filter(has_value)
            .map(|own| own.value)
            .collect();
        let range = RangeOfRunners::from_values(&values?)?;
        Some(Self { range, unit: unit(of_runners)? })
    }
}

fn unit(of_runners: &[&ExportedThreshold]) -> Option<ValueUnit> {
    let threshold = of_runners.iter().find(|own| own.value.is_some())?;
    let is_data = built_in_unit(without_tags(&threshold.metric)) == Some(Unit::Data);
    let is_time = of_runners.iter().any(|own| own.is_time);
    let is_rate = threshold.samples.is_some();
    let unit = match Condition::parse(&threshold.expression)?.statistic {
        "rate" if is_rate => ValueUnit::Share,
        "rate" if is_data => ValueUnit::BytesPerSecond,
        "rate" => ValueUnit::PerSecond,
        "count" if is_data => ValueUnit::Bytes,
        "count" | "value" => ValueUnit::Plain,
        _of_trend if is_time => ValueUnit::Milliseconds,
        _of_trend => ValueUnit::Plain,
    };
    Some(unit)
}

/// The failures that a threshold limits, in all runners together. None if it limits none, or a runner's count is unknown.
///
/// A Counter's failures are among the `iterations`. So are those of a Rate to which the script adds nothing but its errors.
pub(super) fn limited_failures(
    of_runners: &[&ExportedThreshold],
    iterations: f64,
) -> Option<Attempts> {
    let first = of_runners.first()?;
    let condition = Condition::parse(&first.expression)?;
    let sum = |read: fn(&ExportedThreshold) -> Option<f64>| -> Option<f64> {
        of_runners.iter().copied().map(read).sum()
    };
    let passes = sum(|own| Some(own.samples?.passes as f64));
    let fails = sum(|own| Some(own.samples?.fails as f64));
    let failures = match FailureStatistic::limited_by(&condition, first.samples.is_some())? {
        FailureStatistic::Count => failures_among(sum(|own| own.count)?, iterations),
        FailureStatistic::FalseSamples => failures_among(fails?, passes? + fails?),
        FailureStatistic::TrueSamples if fails? == 0.0 => {
            failures_among(passes?, iterations.max(passes?))
        }
        FailureStatistic::TrueSamples => failures_among(passes?, passes? + fails?),
    };
    Some(failures)
}
