//! What a result keeps of a time's samples, and how far chance moves a percentile of that many samples.
//!
//! Times are taken to be log-normal, so each variance is that of a logarithm.

use protocol::percent_of;
use record::summary_file::{LatencyFields, Metrics};
use statrs::distribution::{Continuous, ContinuousCDF, Normal};

/// The standard deviation of a time whose file lacks the median or the p(95).
const ASSUMED_SPREAD: f64 = 0.5;
/// In standard deviations: how far a normal distribution's p(95) lies above its median.
const MEDIAN_TO_P95: f64 = 1.645;
/// Turns the distance from the p(90) to the p(99) into a standard deviation, with a reserve for a steep tail.
const SPREAD_PER_TAIL: f64 = 1.7;
/// This many samples double the variance, because so few do not even tell their spread.
const FEW_SAMPLES: f64 = 20.0;
/// For a part that no run has counted.
const ASSUMED_SAMPLES: f64 = 20.0;
/// In ms. A time of 0 has no logarithm.
const MIN_TIME: f64 = 0.01;

/// In ms. Each is None if the file lacks it.
#[derive(Debug, Clone, Copy, Default)]
pub struct Percentiles {
    pub average: Option<f64>,
    pub median: Option<f64>,
    pub p90: Option<f64>,
    pub p95: Option<f64>,
    pub p99: Option<f64>,
    pub max: Option<f64>,
}

/// Whether the spread takes account of a steep tail, such as that of cache misses.
#[derive(Clone, Copy, PartialEq)]
pub enum Tail {
    Ignored,
    Included,
}

impl From<&LatencyFields> for Percentiles {
    fn from(&LatencyFields { avg, med, p90, p95, p99, max }: &LatencyFields) -> Self {
        Self { average: avg, median: med, p90, p95, p99, max }
    }
}

impl Percentiles {
    pub fn from_trend(metrics: &Metrics, trend: &str) -> Self {
        let fields = metrics.0.get(trend);
        let [average, median, p90, p95, p99, max] =
            ["avg", "med", "p(90)", "p(95)", "p(99)", "max"]
                .map(|statistic| fields?.value(statistic));
        Self { average, median, p90, p95, p99, max }
    }

    /// The standard deviation of one sample.
    fn spread(&self, tail: Tail) -> f64 {
        let distance = |low: Option<f64>, high: Option<f64>| Some(log(high?) - log(low?));
        let of_body = distance(self.median, self.p95)
            .map_or(ASSUMED_SPREAD, |distance| distance / MEDIAN_TO_P95);
        match distance(self.p90, self.p99) {
            Some(of_tail) if tail == Tail::Included => of_body.max(SPREAD_PER_TAIL * of_tail),
            _ => of_body,
        }
    }
}

/// `samples`: infinite if they were not counted.
pub fn counted_or_assumed(samples: f64) -> f64 {
    if samples.is_finite() { samples } else { ASSUMED_SAMPLES }
}

pub fn log(time: f64) -> f64 {
    time.max(MIN_TIME).ln()
}

/// The share of the samples below a statistic: 0.5 for `med`. None unless it is a percentile between the extremes.
pub fn share_below(statistic: &str) -> Option<f64> {
    let percent = if statistic == "med" { 50.0 } else { percent_of(statistic)? };
    (0.0 < percent && percent < 100.0).then_some(percent / 100.0)
}

/// How much a percentile varies only because its samples are finite. `runs`: the same time in at least one run.
pub fn sampling_variance(runs: &[Percentiles], share_below: f64, samples: f64, tail: Tail) -> f64 {
    let normal = Normal::standard();
    let density = normal.pdf(normal.inverse_cdf(share_below));
    let of_one_sample = share_below * (1.0 - share_below) / density.powi(2);
    let of_time = runs.iter().map(|run| run.spread(tail).powi(2)).sum::<f64>() / runs.len() as f64;
    of_one_sample * of_time / samples * (1.0 + FEW_SAMPLES / samples)
}
