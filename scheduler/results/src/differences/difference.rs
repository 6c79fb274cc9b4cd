//! A row of a comparison. The table, the conclusion, the gate, JSON and JUnit all read the same rows.

use protocol::Protocol;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::earlier_values::EarlierValues;
use super::value_kinds::{Excuse, MIN_DIVISOR, Meaning, Quantity, Topic};
use crate::summary_file::number_or_nan;

/// Compares one number, such as the p(95) of `http_req_duration`, between this run and earlier runs.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Difference {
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
    pub before: EarlierValues,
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
    /// Why it passes `--baseline-fail` only in amber, after it lost more than the percentage.
    #[serde(skip)]
    pub excuse: Option<Excuse>,
    /// The name of the request, if the number is about only one.
    #[serde(skip)]
    pub request: Option<String>,
    #[serde(skip)]
    pub topic: Topic,
    #[serde(skip)]
    pub quantity: Quantity,
    /// Whether `--baseline-fail` warns of its loss even if it is not worse.
    #[serde(skip)]
    pub is_watched: bool,
    #[serde(skip)]
    pub is_about_failures: bool,
    #[serde(skip)]
    pub is_of_slowest_runner: bool,
    /// Whether it is the time of a tag, a request or a group, or a script's own.
    #[serde(skip)]
    pub is_part: bool,
    /// Whether it is the part that moved most, in a run that fails the gate.
    #[serde(skip)]
    pub is_leading_part: bool,
    /// Whether another row says the same of the same samples, as a scenario's does of its only request.
    #[serde(skip)]
    pub is_repeated: bool,
    /// Whether `before` lacks the runs before a lasting gain.
    #[serde(skip)]
    pub follows_gain: bool,
}

impl Difference {
    /// The earlier number that its `meaning` is about.
    pub fn reference(&self) -> f64 {
        self.latest.unwrap_or(self.before.median)
    }

    /// How large the change is in either direction, as `--baseline-fail` measures it.
    pub fn size(&self) -> f64 {
        self.quantity.size_of_change(self.before.median, self.now)
    }

    /// How far apart the sides lie, whichever came first. 1 if they are equal.
    pub fn factor(&self) -> f64 {
        let [before, now] = [self.reference(), self.now].map(|it| self.quantity.judged_part(it));
        let distance = (now - before).abs();
        if self.topic == Topic::Threshold {
            // It has no size, and the value behind it says more.
            1.0
        } else if self.quantity.attempts().is_some() && !self.is_about_failures {
            // A share of the plan counts by the work that is left.
            1.0 + distance / (1.0 - before.max(now)).max(MIN_DIVISOR)
        } else {
            1.0 + distance / before.abs().min(now.abs()).max(MIN_DIVISOR)
        }
    }

    /// Whether it lost more than the percentage of `--baseline-fail`, but still passes.
    pub fn is_excused(&self) -> bool {
        self.excuse.is_some()
    }
}

/// The latency that people look for first: the main percentile of the requests, or else of any watched time.
pub fn main_latency(differences: &[Difference]) -> Option<&Difference> {
    let mut times: Vec<_> = differences.iter().collect();
    times.retain(|row| row.quantity == Quantity::Time);
    times.retain(|row| row.is_watched || row.statistic == "p(95)");
    let of = |protocol: &Protocol| {
        times
            .iter()
            .find(|row| row.metric == protocol.duration_metric())
    };
    Protocol::ALL.iter().find_map(of).or(times.first()).copied()
}
