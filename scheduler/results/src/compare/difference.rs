//! How one number differs from earlier runs, and whether that is worse.

#[cfg(test)]
mod simulated_gate;

use protocol::clean::clean_text;
use protocol::{Protocol, percent_of};
use serde::Serialize;

use super::baseline::ENOUGH_RUNS;
use super::noise::{is_chance, median, noise};

/// To get a relative change, the difference is divided by the earlier value, but by no less than this. For example, if
/// 0% of the requests failed before and 0.2% fail now, the change is 0.002 / 0.01 = 20%, and not infinite.
const MIN_DIVISOR: f64 = 0.01;

/// After one or two earlier runs, a number has clearly changed if one side is over this many times the other.
const PERCENTILE_FACTOR: f64 = 1.3;
const MEDIAN_FACTOR: f64 = 1.15;
const THROUGHPUT_FACTOR: f64 = 1.2;
/// For loads and failures, and for any number whose noise is known.
const SMALLEST_FACTOR: f64 = 1.1;
/// In ms. Two runs against a nearby target differ by less than this, but easily by more than the factors.
const SMALLEST_TIME: f64 = 1.0;

/// A median has jumped if it doubled or halved, by at least this many ms, with this many samples on both sides.
const JUMP_FACTOR: f64 = 2.0;
const JUMP_MILLISECONDS: f64 = 100.0;
const SAMPLES_FOR_JUMP: f64 = 5.0;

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
    /// Whether the change comes from a single slow sample.
    #[serde(skip)]
    pub rests_on_one_sample: bool,
    /// Whether it is a median that changed so much that even a few samples show it.
    #[serde(skip)]
    pub has_jumped: bool,
    /// Whether it is a share of exceptions, or of failures in a metric of the script's own.
    #[serde(skip)]
    pub is_counted_by_script: bool,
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

    /// By what factor a number must differ to have clearly changed. None if it varies too much to tell.
    fn clear_factor(self, statistic: &str, is_judged: bool) -> Option<f64> {
        match self {
            Self::Throughput | Self::OtherThroughput => Some(THROUGHPUT_FACTOR),
            Self::Load | Self::FailedShare { .. } | Self::PassedShare { .. } => {
                Some(SMALLEST_FACTOR)
            }
            Self::Time | Self::Other => match statistic {
                "med" => Some(MEDIAN_FACTOR),
                "p(99)" if !is_judged => None,
                _ => Some(PERCENTILE_FACTOR),
            },
        }
    }

    /// Whether one number is over `factor` times the other.
    fn differ(self, one: f64, other: f64, factor: f64) -> bool {
        if self.is_share() {
            return self.size_of_change(one, other) > factor - 1.0;
        }
        let distance = (one - other).abs();
        let is_negligible = self == Self::Time && distance < SMALLEST_TIME;
        distance > (factor - 1.0) * one.abs().min(other.abs()) && !is_negligible
    }

    pub(super) fn is_share(self) -> bool {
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

    /// The value in their range that is closest to `now`.
    fn nearest(&self, now: f64) -> f64 {
        now.max(self.lowest).min(self.highest)
    }

    fn is_beyond_noise(&self, now: f64) -> bool {
        (now - self.median).abs() > self.noise
    }

    /// Whether `now` is clearly another value. Three runs often agree better than they should, so a change below the
    /// `factor` must also lie well outside their range.
    fn differ_from(&self, now: f64, quantity: Quantity, factor: f64) -> bool {
        let is_far_from_all = |factor| quantity.differ(now, self.nearest(now), factor);
        if is_far_from_all(factor) {
            return true;
        }
        let is_large =
            quantity.differ(now, self.median, factor) || is_far_from_all(SMALLEST_FACTOR);
        self.runs >= ENOUGH_RUNS && self.is_beyond_noise(now) && is_large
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

        let is_stray = quantity.has_stray_failures(now, &value.before);
        let exceeds_limit = |earlier| {
            allowed_change.is_some_and(|allowed| quantity.size_of_change(now, earlier) > allowed)
        };
        let is_over_limit =
            is_judged && direction == Meaning::Worse && exceeds_limit(before.median);
        // No noise excuses a value that the worst earlier run would fail by itself.
        let is_beyond_noise = before.is_beyond_noise(now) || exceeds_limit(before.nearest(now));

        let factor = quantity.clear_factor(statistic, is_judged);
        let is_clear = factor.is_some_and(|factor| before.differ_from(now, quantity, factor));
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
            is_outside: before.runs > 1 && (now < before.lowest || before.highest < now),
            meaning: if is_clear && !is_stray { direction } else { Meaning::Usual },
            fails: is_over_limit && is_beyond_noise && !is_stray,
            // A few stray failures would make every other run amber.
            is_within_noise: is_over_limit && !is_beyond_noise && !is_stray,
            rests_on_one_sample: false,
            has_jumped: false,
            is_counted_by_script: false,
        })
    }

    /// Makes it amber at most, and no clear change.
    pub(super) fn put_down_to_noise(&mut self) {
        self.is_within_noise |= self.fails;
        self.fails = false;
        self.meaning = Meaning::Usual;
    }

    /// Takes it out of the gate.
    pub(super) fn only_show(&mut self) {
        self.is_judged = false;
        self.fails = false;
        self.is_within_noise = false;
    }

    /// The p(95) of ten samples is mostly the slowest one. It counts only if the `median` has moved with it.
    ///
    /// `samples`: of the run that has the fewest. None if that is unknown.
    pub(super) fn doubt_one_sample(
        &mut self,
        samples: Option<f64>,
        median: &Self,
        allowed_change: Option<f64>,
    ) {
        let (Some(samples), Some(percent)) = (samples, percent_of(&self.statistic)) else {
            return;
        };
        let has_one_above = samples * (100.0 - percent) <= 100.0;
        let is_median_over_limit = allowed_change.is_some_and(|allowed| median.size() > allowed);
        let has_median_moved = (median.meaning != Meaning::Usual || is_median_over_limit)
            && median.change.signum() == self.change.signum();
        let stands_out = self.fails || self.meaning != Meaning::Usual;
        if stands_out && has_one_above && !has_median_moved {
            self.rests_on_one_sample = true;
            self.put_down_to_noise();
        }
    }

    /// For the median of a time. That of one endpoint counts as changed only if it has jumped.
    pub(super) fn look_for_jump(&mut self, samples: Option<f64>) {
        let shorter = self.now.min(self.before.median);
        let longer = self.now.max(self.before.median);
        self.has_jumped = self.meaning != Meaning::Usual
            && longer >= JUMP_FACTOR * shorter
            && longer - shorter >= JUMP_MILLISECONDS
            && samples.is_none_or(|samples| samples >= SAMPLES_FOR_JUMP);
        if self.is_of_part() && !self.has_jumped {
            self.meaning = Meaning::Usual;
        }
    }

    /// For a median with too few samples for its own factor.
    pub(super) fn has_changed_like_a_percentile(&self) -> bool {
        self.before
            .differ_from(self.now, self.quantity, PERCENTILE_FACTOR)
    }

    /// Whether it is a share of responses that arrived, but that the script found wrong.
    pub(super) fn is_of_wrong_answers(&self) -> bool {
        self.is_counted_by_script || matches!(self.quantity, Quantity::PassedShare { .. })
    }

    /// Whether it is about one endpoint, tag or script.
    pub(super) fn is_of_part(&self) -> bool {
        self.metric.contains('{')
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
            (Time, 131.0, &[120.0, 100.0, 90.0], 0.1, "amber"),
            // The worst earlier run would fail these by itself.
            (Time, 133.0, &[120.0, 100.0, 90.0], 0.1, "red"),
            (Throughput, 80.0, &[120.0, 100.0, 90.0], 0.1, "red"),
            (passed, 0.0, &[1.0, 0.55], 0.25, "red"),
            (passed, 0.5, &[1.0, 0.55], 0.25, "amber"),
            (Time, 141.0, &[140.0, 100.0, 90.0], 0.1, "red"),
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
            (failed, 0.085, &[0.01, 0.04, 0.08], 0.1, "amber"),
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
            (Time, 76.0, &[100.0], Meaning::Better),
            (Time, 78.0, &[100.0], Meaning::Usual),
            (Time, 131.0, &[100.0], Meaning::Worse),
            (Time, 1.4, &[0.7], Meaning::Usual),
            (Time, 140.0, &[100.0, 110.0], Meaning::Usual),
            (Time, 400.0, &[100.0, 300.0], Meaning::Worse),
            // Three runs show the noise.
            (Time, 107.0, &[100.0; 3], Meaning::Usual),
            (Time, 114.0, &[99.0, 100.0, 102.0], Meaning::Worse),
            (Time, 114.0, &[99.0, 100.0, 112.0], Meaning::Usual),
            (Time, 135.0, &[90.0, 100.0, 110.0], Meaning::Usual),
            (Time, 600.0, &[150.0, 800.0, 150.0], Meaning::Worse),
            (Other, 70.0, &[100.0], Meaning::Different),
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
