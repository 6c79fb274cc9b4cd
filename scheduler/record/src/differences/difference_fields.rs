//! The rows of a comparison in `summary.json`.

use std::fmt;

use schemars::JsonSchema;
use serde::de::value::{MapAccessDeserializer, SeqAccessDeserializer};
use serde::de::{MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use crate::json_numbers::number_or_nan;

/// Compares one number, such as the p(95) of `http_req_duration`, between this run and earlier runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
#[schemars(rename = "Difference")]
pub struct DifferenceFields {
    /// Stress tests add `held_load` (in `iterations/s` or `users`), `good requests at the highest load`, `duration at
    /// the highest load`, `downtime`, and `failed requests`, `failed checks` and `duration` followed by `at light
    /// load`. Hangs add `hung iterations`, two outages `failed requests or checks`, and a plan `planned iterations
    /// run`. A threshold that only one side missed has a name such as `errors rate<0.01`. `--start-only` adds
    /// `successful requests` and `requests at the peak`, and has the slowest runner's times.
    pub metric: String,
    #[serde(rename = "method")]
    pub statistic: String,
    #[serde(deserialize_with = "number_or_nan")]
    pub now: f64,
    /// The lowest, the median and the highest earlier value.
    pub before: EarlierRange,
    /// Only if it is worse than in the latest earlier run, but not than in the others: its number in that run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest: Option<f64>,
    /// How much the number changed from the earlier runs' median, as a share of that median: 0.1 for 10% more.
    #[serde(deserialize_with = "number_or_nan")]
    pub change: f64,
    /// The change in percentage points, if the number is itself a share, such as of failed requests.
    pub points: Option<f64>,
    /// Whether the number is outside the range of several earlier runs. A single run has no range.
    pub is_outside: bool,
    /// Whether the number is so much worse that it fails the run.
    pub fails: bool,
    /// Whether it lost more than `--baseline-fail` allows, but passes because chance or one slow sample may be the cause.
    pub is_within_noise: bool,
    // `Usual` in a file from before 0.22, which lacks it.
    pub meaning: Meaning,
}

/// A number's values in the earlier runs.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(from = "[Option<f64>; 3]", into = "[f64; 3]")]
#[schemars(rename = "EarlierValues")]
pub struct EarlierRange {
    pub lowest: f64,
    pub median: f64,
    pub highest: f64,
}

impl From<[Option<f64>; 3]> for EarlierRange {
    fn from(stored: [Option<f64>; 3]) -> Self {
        let [lowest, median, highest] = stored.map(|number| number.unwrap_or(f64::NAN));
        Self { lowest, median, highest }
    }
}

impl From<EarlierRange> for [f64; 3] {
    fn from(values: EarlierRange) -> Self {
        [values.lowest, values.median, values.highest]
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Meaning {
    /// It is within its margin.
    #[default]
    Usual,
    Better,
    Worse,
    /// It has changed, but that is neither a gain nor a loss.
    Different,
}

impl Meaning {
    pub fn is_gain_or_loss(self) -> bool {
        matches!(self, Self::Better | Self::Worse)
    }
}

#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum Differences {
    OfRun(Vec<DifferenceFields>),
    OfSearch(Box<DifferenceFields>),
}

// The derived code would buffer all rows, of which a history can have a million.
impl<'de> Deserialize<'de> for Differences {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(RowsVisitor)
    }
}

struct RowsVisitor;

impl<'de> Visitor<'de> for RowsVisitor {
    type Value = Differences;

    fn expecting(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        formatter.write_str("a row, or a list of rows")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, rows: A) -> Result<Differences, A::Error> {
        Vec::deserialize(SeqAccessDeserializer::new(rows)).map(Differences::OfRun)
    }

    fn visit_map<A: MapAccess<'de>>(self, row: A) -> Result<Differences, A::Error> {
        Box::deserialize(MapAccessDeserializer::new(row)).map(Differences::OfSearch)
    }
}
