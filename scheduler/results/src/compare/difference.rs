//! How one number differs from earlier runs, and whether that is worse.

#[cfg(test)]
mod simulated_gate;

use protocol::Protocol;
use protocol::clean::clean_text;
use serde::Serialize;

use super::noise::{is_chance, median, noise};

/// To get a relative change, the difference is divided by the earlier value, but by no less than this. For example, if
/// 0% of the requests failed before and 0.2% fail now, the change is 0.002 / 0.01 = 20%, and not infinite.
const MIN_DIVISOR: f64 = 0.01;

/// A relative change below this is neither better nor worse, even if all earlier runs had exactly the same value.
const SMALLEST_CHANGE: f64 = 0.05;
/// The same after a single run, which shows nothing of the noise.
const SMALLEST_CHANGE_FROM_ONE_RUN: f64 = 0.1;

/// Compares one number, such as the p(95) of `http_req_duration`, between this run and earlier runs.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    pub metric: String,
    /// The name of the request, if the number is about only one.
    #[serde(skip)]
    pub request: Option<String>,
    /// Such as `p(95)`.
    #[serde(rename = "method")]
    pub statistic: String,
    #[serde(skip)]
    pub quantity: Quantity,
    /// Whether `--baseline-fail` applies to this number. The others are only shown.
    #[serde(skip)]
    pub is_judged: bool,
    pub now: f64,
    pub before: EarlierValues,
    /// How much the number changed from the earlier runs' median, as a share of that median: 0.1 for 10% more.
    pub change: f64,
    /// The change in percentage points, if the number is itself a share, such as of failed requests.
    pub points: Option<f64>,
    /// Whether the number is outside the range of several earlier runs. A single run has no range.
    pub is_outside: bool,
    #[serde(skip)]
    pub meaning: Meaning,
    /// Whether the number is so much worse that it fails the run.
    pub fails: bool,
    /// Whether it is over the limit of `--baseline-fail`, and passes only because the earlier runs vary as much.
    pub is_within_noise: bool,
}

/// A number's values in the earlier runs.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(into = "[f64; 3]")]
pub struct EarlierValues {
    pub lowest: f64,
    pub median: f64,
    pub highest: f64,
    /// How far from the median a value may be by noise alone.
    pub noise: f64,
    /// How many runs have this number.
    pub runs: usize,
}

impl From<EarlierValues> for [f64; 3] {
    fn from(values: EarlierValues) -> Self {
        [values.lowest, values.median, values.highest]
    }
}

/// A number to compare, such as the p(95) of `http_req_duration`.
pub struct ComparedValue<'a> {
    pub metric: &'a str,
    pub statistic: &'a str,
    pub quantity: Quantity,
    pub is_judged: bool,
    pub now: f64,
    /// Its value in each earlier run that has it.
    pub before: Vec<f64>,
}

/// What a number measures, which decides what is worse.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Quantity {
    /// In ms.
    Time,
    /// A count per second.
    Throughput,
    /// The same under another plan, which sends at another rate, however fast the target is.
    OtherThroughput,
    /// The highest load that holds.
    Load,
    /// The share of failures among this run's `attempts`.
    FailedShare { attempts: f64 },
    /// The share of successes. It is judged by the rest, because a fall from 100% to 92% is not small.
    PassedShare { attempts: f64 },
    /// Such as items sold. Neither direction is known to be worse.
    Other,
}

/// What the difference from earlier runs means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// As before, or too small a difference to act on.
    Usual,
    Better,
    Worse,
    /// It is unknown whether such a change is good.
    Different,
}

impl Quantity {
    fn direction(self, now: f64, before: f64) -> Meaning {
        let is_worse = match self {
            Self::Time | Self::FailedShare { .. } => now > before,
            Self::Throughput | Self::Load | Self::PassedShare { .. } => now < before,
            Self::OtherThroughput | Self::Other => return Meaning::Different,
        };
        if is_worse { Meaning::Worse } else { Meaning::Better }
    }

    /// How much a number has changed, as a share of the earlier value.
    fn size_of_change(self, now: f64, before: f64) -> f64 {
        let divisor = if matches!(self, Self::PassedShare { .. }) {
            1.0 - before
        } else {
            before
        };
        (now - before).abs() / divisor.max(MIN_DIVISOR)
    }

    fn is_share(self) -> bool {
        matches!(self, Self::FailedShare { .. } | Self::PassedShare { .. })
    }

    /// Whether this is a share whose count of failures differs from the earlier ones only by chance.
    fn has_stray_failures(self, now: f64, before: &[f64]) -> bool {
        let (attempts, flawless) = match self {
            Self::FailedShare { attempts } => (attempts, 0.0_f64),
            Self::PassedShare { attempts } => (attempts, 1.0),
            _ => return false,
        };
        let failures = |share: &f64| (share - flawless).abs() * attempts;
        is_chance(failures(&now), &Vec::from_iter(before.iter().map(failures)), attempts)
    }
}

impl EarlierValues {
    /// None without values.
    fn of(values: &[f64]) -> Option<Self> {
        Some(Self {
            lowest: values.iter().copied().reduce(f64::min)?,
            median: median(values),
            highest: values.iter().copied().reduce(f64::max)?,
            noise: noise(values),
            runs: values.len(),
        })
    }
}

impl Difference {
    /// None if no earlier run has the number.
    ///
    /// `allowed_change`: how much worse a number may be, as a share of the earlier value. None without `--baseline-fail`.
    pub(crate) fn new(value: ComparedValue, allowed_change: Option<f64>) -> Option<Self> {
        let ComparedValue { metric, statistic, quantity, is_judged, now, .. } = value;
        let before = EarlierValues::of(&value.before)?;
        let direction = quantity.direction(now, before.median);
        let size = quantity.size_of_change(now, before.median);

        let is_stray = quantity.has_stray_failures(now, &value.before);
        let is_beyond_noise = (now - before.median).abs() > before.noise && !is_stray;
        let is_too_large = allowed_change.is_some_and(|allowed| size > allowed);
        let is_over_limit = is_judged && direction == Meaning::Worse && is_too_large;
        let fails = is_over_limit && is_beyond_noise;

        let has_range = before.runs > 1;
        let smallest_change =
            if has_range { SMALLEST_CHANGE } else { SMALLEST_CHANGE_FROM_ONE_RUN };
        let stands_out = fails || (is_beyond_noise && size >= smallest_change);
        Some(Self {
            metric: clean_text(metric),
            request: None,
            statistic: clean_text(statistic),
            quantity,
            is_judged,
            now,
            before,
            change: (now - before.median) / before.median.max(MIN_DIVISOR),
            points: quantity.is_share().then_some(100.0 * (now - before.median)),
            is_outside: has_range && (now < before.lowest || before.highest < now),
            meaning: if stands_out { direction } else { Meaning::Usual },
            fails,
            // A few stray failures would make every other run amber.
            is_within_noise: is_over_limit && !is_beyond_noise && !is_stray,
        })
    }

    /// Whether the number rests on few samples, and so varies more than the others.
    pub fn is_detail(&self) -> bool {
        !self.is_judged && (self.request.is_some() || self.statistic == "p(99)")
    }

    /// How large the change is in either direction, as `--baseline-fail` measures it.
    pub fn size(&self) -> f64 {
        self.quantity.size_of_change(self.now, self.before.median)
    }
}

/// The latency that people look for first: that of the requests, or else any.
pub fn main_latency(differences: &[Difference]) -> Option<&Difference> {
    let is_judged_time = |value: &&Difference| value.is_judged && value.quantity == Quantity::Time;
    let mut times = differences.iter().filter(is_judged_time);
    for protocol in Protocol::ALL {
        if let Some(found) = times
            .clone()
            .find(|time| time.metric == protocol.duration_metric())
        {
            return Some(found);
        }
    }
    times.next()
}

#[cfg(test)]
mod tests {
    use super::Quantity::{FailedShare, Other, PassedShare, Throughput, Time};
    use super::*;

    pub fn difference(quantity: Quantity, now: f64, before: &[f64], limit: f64) -> Difference {
        let before = before.to_vec();
        let value =
            ComparedValue { metric: "a", statistic: "b", quantity, is_judged: true, now, before };
        Difference::new(value, Some(limit)).expect("there are earlier runs")
    }

    #[test]
    fn a_value_fails_if_it_is_over_the_limit_and_beyond_noise() {
        let failed = FailedShare { attempts: 2000.0 };
        let passed = PassedShare { attempts: 2000.0 };
        let noisy = [104.0, 121.0, 96.0, 108.0, 100.0, 120.0, 85.0, 103.0, 97.0, 94.0];
        for (quantity, now, before, limit, expected) in [
            (Time, 115.0, &[100.0][..], 0.1, "red"),
            (Time, 105.0, &[100.0], 0.1, "green"),
            (Time, 50.0, &[100.0], 0.1, "green"),
            (Time, 115.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            (Time, 140.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            (Time, 141.0, &[120.0, 100.0, 90.0], 0.1, "red"),
            (Time, 122.0, &noisy, 0.1, "amber"),
            (Time, 165.0, &noisy, 0.1, "red"),
            // One bad run excuses nothing, and one good run demands nothing.
            (Time, 650.0, &[150.0, 800.0, 150.0, 150.0], 0.5, "red"),
            (Time, 900.0, &[150.0, 800.0, 150.0], 0.5, "red"),
            (Time, 200.0, &[150.0, 800.0, 150.0], 0.5, "green"),
            (Time, 650.0, &[150.0, 640.0, 660.0], 0.5, "green"),
            (Other, 200.0, &[100.0], 0.1, "green"),
            (Throughput, 50.0, &[100.0], 0.1, "red"),
            (Throughput, 200.0, &[100.0], 0.1, "green"),
            (Throughput, 85.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            (failed, 0.0005, &[0.0], 0.1, "green"),
            (failed, 0.005, &[0.0], 0.1, "red"),
            // 4 and 5 failures after none in one run, and 3 and 4 after none in three.
            (failed, 0.002, &[0.0], 0.1, "green"),
            (failed, 0.0025, &[0.0], 0.1, "red"),
            (failed, 0.0015, &[0.0; 3], 0.1, "green"),
            (failed, 0.002, &[0.0; 3], 0.1, "red"),
            (failed, 0.002, &[0.0, 0.0, 0.001], 0.1, "green"),
            (failed, 0.005, &[0.0, 0.0, 0.04], 0.1, "red"),
            // 2 and 4 of only 50 after none, and 4 after 1.
            (PassedShare { attempts: 50.0 }, 0.96, &[1.0], 0.1, "green"),
            (PassedShare { attempts: 50.0 }, 0.92, &[1.0], 0.1, "red"),
            (PassedShare { attempts: 50.0 }, 0.92, &[0.98], 0.1, "green"),
            // 18, 30 and 80 failures after 14, 17 and 15.
            (passed, 0.991, &[0.993, 0.9915, 0.9925], 0.1, "green"),
            (passed, 0.985, &[0.993, 0.9915, 0.9925], 0.1, "green"),
            (passed, 0.96, &[0.993, 0.9915, 0.9925], 0.1, "red"),
            (failed, 0.1, &[0.01, 0.04, 0.08], 0.1, "amber"),
            (passed, 0.9995, &[1.0], 0.1, "green"),
            (passed, 0.995, &[1.0], 0.1, "red"),
            (passed, 0.79, &[0.8], 0.1, "green"),
            (PassedShare { attempts: 20_000.0 }, 0.77, &[0.8], 0.1, "red"),
            (passed, 1.0, &[0.8], 0.1, "green"),
        ] {
            let found = difference(quantity, now, before, limit);
            let expected = (expected == "red", expected == "amber");
            assert_eq!((found.fails, found.is_within_noise), expected, "{found:?}");
        }
    }

    #[test]
    fn a_large_change_stands_out_in_either_direction() {
        let failed = FailedShare { attempts: 1000.0 };
        for (quantity, now, before, meaning) in [
            (failed, 0.004, &[0.118][..], Meaning::Better),
            (failed, 0.0, &[0.002], Meaning::Usual),
            (Time, 80.0, &[100.0], Meaning::Better),
            (Time, 93.0, &[100.0], Meaning::Usual),
            (Time, 107.0, &[100.0; 3], Meaning::Worse),
            (Time, 80.0, &[90.0, 100.0, 110.0], Meaning::Usual),
            (Other, 80.0, &[100.0], Meaning::Different),
        ] {
            assert_eq!(difference(quantity, now, before, 0.1).meaning, meaning, "{now} {before:?}");
        }
    }

    #[test]
    fn a_share_changes_by_points_from_the_median_of_the_earlier_runs() {
        let found = difference(PassedShare { attempts: 4.0 }, 0.25, &[1.0, 0.5, 0.75], 0.1);
        assert_eq!(found.points, Some(-50.0));
        assert_eq!(<[f64; 3]>::from(found.before), [0.5, 0.75, 1.0]);
    }
}
