//! A row of a comparison. The table, the conclusion, the gate, JSON and JUnit all read the same rows.

use protocol::Protocol;
use record::summary_file::OverallChange;
use record::{DifferenceFields, EarlierRange, Meaning, Origin};

use super::earlier_values::EarlierValues;
use super::value_kinds::{GateExcuse, MIN_DIVISOR, Quantity, Topic};

/// A row of a comparison that has just been made. Its first fields are those of [`DifferenceFields`], which is all
/// that a file keeps of it.
#[derive(Debug, Clone, Default)]
pub struct Difference {
    pub metric: String,
    pub statistic: String,
    pub now: f64,
    pub before: EarlierValues,
    pub latest: Option<f64>,
    pub change: f64,
    pub points: Option<f64>,
    pub is_outside: bool,
    pub fails: bool,
    pub is_within_noise: bool,
    pub meaning: Meaning,

    /// Why it passes `--baseline-fail` only in amber, after it lost more than the percentage.
    pub excuse: Option<GateExcuse>,
    /// The name of the request, if the number is about only one.
    pub request: Option<String>,
    pub topic: Topic,
    pub quantity: Quantity,
    /// Whether `--baseline-fail` warns of its loss even if it is not worse.
    pub is_watched: bool,
    pub is_about_failures: bool,
    pub origin: Origin,
    /// Whether it is the time of a tag, a request or a group, or a script's own.
    pub is_part: bool,
    /// Whether it is the part that moved most, in a run that fails the gate.
    pub is_leading_part: bool,
    /// Whether another row says the same of the same samples, as a scenario's does of its only request.
    pub is_repeated: bool,
    /// Whether `before` lacks the runs before a lasting gain.
    pub follows_gain: bool,
}

impl From<&Difference> for DifferenceFields {
    fn from(row: &Difference) -> Self {
        let EarlierValues { lowest, median, highest, .. } = row.before;
        Self {
            metric: row.metric.clone(),
            statistic: row.statistic.clone(),
            now: row.now,
            before: EarlierRange { lowest, median, highest },
            latest: row.latest,
            change: row.change,
            points: row.points,
            is_outside: row.is_outside,
            fails: row.fails,
            is_within_noise: row.is_within_noise,
            meaning: row.meaning,
        }
    }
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

    pub fn is_time_of_slowest_runner(&self) -> bool {
        self.quantity == Quantity::Time && self.origin == Origin::SlowestRunner
    }

    /// The conclusion of a search, which compares only this value.
    pub fn as_conclusion(&self) -> OverallChange {
        match self.meaning {
            Meaning::Worse => OverallChange::Worse,
            Meaning::Better => OverallChange::Better,
            Meaning::Usual | Meaning::Different => OverallChange::Same,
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
