//! Judges a threshold for a part of a test, from three numbers that add up exactly over runners and over time.

use serde::{Deserialize, Serialize};

use super::condition::Compare;
use crate::{Condition, Interval, LatencyHistogram};

/// 0.1% of 1,000 samples is 0.99999999999994 in floating point.
const ROUNDING: f64 = 1e-9;

/// A threshold's samples in one period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "(u64, f64, u64)", into = "(u64, f64, u64)")]
pub struct Tally {
    pub samples: u64,
    /// 0 for a percentile, which does not need it.
    pub sum: f64,
    /// The samples that would break the condition by themselves: 620 for `p(95)<500`, or a 1 for `rate<0.01`.
    pub misses: u64,
}

/// How a condition on a Trend or a Rate counts its samples, and judges their [`Tally`].
#[derive(Debug, Clone, Copy)]
pub struct TallyRule {
    compare: Compare,
    limit: f64,
    statistic: Statistic,
}

#[derive(Debug, Clone, Copy)]
enum Statistic {
    Rate,
    Average,
    /// `allowed_share`: of the samples that may miss, 0.05 for `p(95)<500`.
    Percentile {
        allowed_share: f64,
    },
}

impl Tally {
    pub fn add(&mut self, other: Self) {
        self.samples = self.samples.saturating_add(other.samples);
        self.sum += other.sum;
        self.misses = self.misses.saturating_add(other.misses);
    }
}

impl From<(u64, f64, u64)> for Tally {
    fn from((samples, sum, misses): (u64, f64, u64)) -> Self {
        Self { samples, sum, misses }
    }
}

impl From<Tally> for (u64, f64, u64) {
    fn from(tally: Tally) -> Self {
        (tally.samples, tally.sum, tally.misses)
    }
}

impl TallyRule {
    /// None for `count`, which says nothing about a part of the test, and for a percentile that must equal a number.
    pub fn for_condition(condition: &Condition) -> Option<Self> {
        let statistic = match condition.statistic {
            "rate" | "value" => Statistic::Rate,
            "avg" => Statistic::Average,
            "min" => percentile(condition, 0.0)?,
            "max" => percentile(condition, 100.0)?,
            _ => percentile(condition, condition.percent()?)?,
        };
        Some(Self { compare: condition.compare, limit: condition.limit, statistic })
    }

    /// Whether the threshold holds in the period of this tally. None without samples.
    pub fn holds(&self, tally: Tally) -> Option<bool> {
        if tally.samples == 0 {
            return None;
        }
        let samples = tally.samples as f64;
        Some(match self.statistic {
            Statistic::Rate | Statistic::Average => self.allows(tally.sum / samples),
            Statistic::Percentile { allowed_share } => {
                // Even `min<500` needs one sample that meets it.
                let has_good_sample = tally.misses < tally.samples;
                has_good_sample && tally.misses as f64 <= allowed_share * samples + ROUNDING
            }
        })
    }

    /// Whether the condition is true of this value.
    pub fn allows(&self, value: f64) -> bool {
        (self.compare)(&value, &self.limit)
    }

    /// The tally of this many samples with the same value.
    pub fn tally(&self, samples: u64, value: f64) -> Tally {
        let (judged, summed) = match self.statistic {
            // For a Rate, any value but 0 is true.
            Statistic::Rate if value != 0.0 => (1.0, 1.0),
            Statistic::Rate | Statistic::Average => (value, value),
            Statistic::Percentile { .. } => (value, 0.0),
        };
        let misses = if self.allows(judged) { 0 } else { samples };
        Tally { samples, sum: summed * samples as f64, misses }
    }

    /// The tally of `http_req_failed`, from the counts of requests.
    pub fn tally_of_failures(&self, requests: &Interval) -> Tally {
        let mut tally = self.tally(requests.successes(), 0.0);
        tally.add(self.tally(requests.failed, 1.0));
        tally
    }

    /// The tally of `http_req_duration`, as accurate as the histogram's buckets.
    ///
    /// `range`: no request took less or more than this, in µs.
    pub fn tally_of_latencies(
        &self,
        latencies: &LatencyHistogram,
        range: Option<(u64, u64)>,
    ) -> Tally {
        let (least, most) = range.unwrap_or((0, u64::MAX));
        let mut tally = Tally::default();
        for (bucket, count) in &latencies.0 {
            let middle = LatencyHistogram::middle_of(*bucket);
            tally.add(self.tally(*count, middle.clamp(least as f64 / 1e3, most as f64 / 1e3)));
        }
        tally
    }
}

/// None unless the condition is an upper or a lower limit.
fn percentile(condition: &Condition, percent: f64) -> Option<Statistic> {
    let allows_lowest = condition.holds(f64::NEG_INFINITY);
    let allows_highest = condition.holds(f64::INFINITY);
    let allowed_percent = match (allows_lowest, allows_highest) {
        (true, false) => 100.0 - percent,
        (false, true) => percent,
        (true, true) | (false, false) => return None,
    };
    Some(Statistic::Percentile { allowed_share: allowed_percent / 100.0 })
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    use super::*;
    use crate::Tallies;

    fn rule(expression: &str) -> Option<TallyRule> {
        TallyRule::for_condition(&Condition::parse(expression).unwrap())
    }

    #[test]
    fn a_tally_tells_whether_a_threshold_holds() {
        // Each group of samples has its number and its value.
        for (expression, samples, expected) in [
            ("p(95)<500", [(95, 100.0), (5, 500.0)], Some(true)),
            ("p(95)<500", [(94, 100.0), (6, 500.0)], Some(false)),
            ("p(95)<=500", [(94, 100.0), (6, 500.0)], Some(true)),
            ("p(99.9)<500", [(999, 100.0), (1, 900.0)], Some(true)),
            ("max<500", [(999, 100.0), (1, 900.0)], Some(false)),
            ("min<500", [(1, 100.0), (9, 900.0)], Some(true)),
            ("min<50", [(1, 100.0), (9, 900.0)], Some(false)),
            ("p(5)>500", [(6, 100.0), (94, 900.0)], Some(false)),
            ("min>50", [(1, 100.0), (9, 900.0)], Some(true)),
            ("avg<200", [(9, 100.0), (1, 1100.0)], Some(false)),
            ("rate<0.1", [(91, 0.0), (9, 7.0)], Some(true)),
            ("rate==1", [(1, 0.0), (99, 1.0)], Some(false)),
            ("rate>0.9", [(0, 0.0), (0, 1.0)], None),
        ] {
            let rule = rule(expression).unwrap();
            let mut tally = Tally::default();
            for (count, value) in samples {
                tally.add(rule.tally(count, value));
            }
            assert_eq!(rule.holds(tally), expected, "{expression} {samples:?}");
        }
        for expression in ["count<5", "med==5", "max!=5", "p(101)<5"] {
            assert!(rule(expression).is_none(), "{expression}");
        }
    }

    /// The two values between which k6's statistic lies. It interpolates a percentile between two samples.
    fn exact_bounds(statistic: &str, sorted: &[f64]) -> [f64; 2] {
        let percent = match statistic {
            "avg" | "rate" => return [sorted.iter().sum::<f64>() / sorted.len() as f64; 2],
            "min" => 0.0,
            "med" => 50.0,
            "max" => 100.0,
            _ => crate::percent_of(statistic).unwrap(),
        };
        let position = percent / 100.0 * (sorted.len() - 1) as f64;
        [sorted[position.floor() as usize], sorted[position.ceil() as usize]]
    }

    #[test]
    fn the_tallies_of_random_runners_agree_with_the_exact_statistic() {
        let statistics = ["rate", "avg", "min", "p(5)", "med", "p(95)", "p(99.9)", "max"];
        let mut decided = [0, 0];
        for seed in 0..2000 {
            let mut random = StdRng::seed_from_u64(seed);
            let statistic = statistics[random.random_range(0..statistics.len())];
            let operator = ["<", "<=", ">", ">="][random.random_range(0..4)];
            let highest = if statistic == "rate" { 1 } else { 100 };
            let limit = f64::from(highest * random.random_range(0..=100)) / 100.0;
            let expression = format!("{statistic}{operator}{limit}");
            let rule = rule(&expression).unwrap();

            // The runners' intervals have other lengths, but all fit into this period.
            let period = 64..64 * random.random_range(2..6);
            let mut in_period = Vec::new();
            let mut all = Tallies::default();
            for seconds in [100, 400, 3000] {
                let mut own = Tallies::default();
                for _sample in 0..random.random_range(0..200) {
                    let second = random.random_range(0..seconds);
                    let value = f64::from(random.random_range(0..=highest));
                    own.add(second, rule.tally(1, value));
                    in_period.extend(period.contains(&second).then_some(value));
                }
                all.add_runner(&own);
            }

            let holds = rule.holds(all.sum(&period));
            assert_eq!(holds.is_none(), in_period.is_empty(), "seed {seed}");
            let Some(holds) = holds else {
                continue;
            };
            in_period.sort_by(f64::total_cmp);
            let [low, high] = exact_bounds(statistic, &in_period).map(|value| rule.allows(value));
            if low == high {
                assert_eq!(holds, low, "seed {seed}: {expression}");
                decided[usize::from(holds)] += 1;
            }
        }
        assert!(decided.iter().all(|count| *count > 900), "{decided:?}");
    }
}
