//! What a runner reports about a Trend: its usual statistics, and about 250 percentiles.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use super::Metric;

/// The Trend statistics that k6 shows by default.
pub const USUAL_STATS: &str = "avg,min,med,max,p(90),p(95)";

/// Up to this many samples of a Trend are reported as they are, so that percentiles over all runners are exact.
pub const FEW_SAMPLES: u64 = 200;

/// If a runner's result is too large with all [`percentiles`], it keeps only these.
pub(super) const COARSE_PERCENTILES: [f64; 8] = [10.0, 25.0, 50.0, 75.0, 90.0, 95.0, 99.0, 99.9];

/// The percentiles that a runner reports: 0.5, 1, 1.5, … up to 99.99. The steps get smaller towards the top, because
/// the latencies of the slowest requests differ most.
pub fn percentiles() -> impl Iterator<Item = f64> {
    // In hundredths of a percent, so that the steps are whole numbers: 50 means 0.5%.
    let up_to_90 = (50..9000).step_by(50);
    let up_to_99 = (9000..9900).step_by(20);
    let up_to_99_9 = (9900..9990).step_by(5);
    let up_to_99_99 = 9990..10_000;
    let hundredths = up_to_90
        .chain(up_to_99)
        .chain(up_to_99_9)
        .chain(up_to_99_99);
    hundredths.map(|count| f64::from(count) / 100.0)
}

/// A Trend's `distribution` is a sorted list: its minimum, its percentiles and its maximum. This returns the quantile
/// of each of these values: 0 for the minimum, 0.5 for the median, and 1 for the maximum.
///
/// A runner reports one of two fixed lists, each of a different length. So the number of values shows which list it
/// is. For any other number, this returns no quantiles.
pub fn quantiles(number_of_values: usize) -> &'static [f64] {
    static LISTS: LazyLock<[Vec<f64>; 2]> = LazyLock::new(|| {
        let all_percentiles: Vec<f64> = percentiles().collect();
        [
            quantiles_with_min_and_max(&all_percentiles),
            quantiles_with_min_and_max(&COARSE_PERCENTILES),
        ]
    });
    for list in LISTS.iter() {
        if list.len() == number_of_values {
            return list;
        }
    }
    &[]
}

fn quantiles_with_min_and_max(percentiles: &[f64]) -> Vec<f64> {
    let mut quantiles = vec![0.0];
    for percentile in percentiles {
        quantiles.push(percentile / 100.0);
    }
    quantiles.push(1.0);
    quantiles
}

impl Metric {
    /// A Trend as a runner reports it.
    ///
    /// - `percentile`: returns a percentile of all samples: the minimum for 0, and the maximum for 100.
    /// - `exact`: the percentiles to store as fields such as `p(95)`. Unlike the distribution, these are not rounded.
    pub fn trend(count: u64, average: f64, percentile: impl Fn(f64) -> f64, exact: &[f64]) -> Self {
        let min = percentile(0.0);
        let max = percentile(100.0);
        let mut fields = BTreeMap::from([
            ("avg".to_owned(), average),
            ("min".to_owned(), min),
            ("med".to_owned(), percentile(50.0)),
            ("max".to_owned(), max),
            ("count".to_owned(), count as f64),
        ]);
        for percent in exact {
            fields.insert(format!("p({percent})"), percentile(*percent));
        }

        let mut distribution = vec![min];
        let mut previous = min;
        for percent in percentiles() {
            // Rounding may move a value below the previous one or above the maximum, but the list must stay sorted.
            let rounded_value = rounded(percentile(percent));
            let value = rounded_value.max(previous).min(max);
            distribution.push(value);
            previous = value;
        }
        distribution.push(max);
        Self { distribution, fields, ..Self::default() }
    }
}

/// Rounds a percentile to four digits, as in 12.35 for 12.3456, which keeps the result small. Whole numbers stay exact,
/// so that a percentile of 12347 still passes the threshold `p(95)<=12347`.
fn rounded(value: f64) -> f64 {
    if value.fract() == 0.0 {
        return value;
    }
    // Scientific notation with three decimals has four significant digits, as in `1.235e1`.
    format!("{value:.3e}").parse().unwrap_or(value)
}

/// `95` for the statistic `p(95)`. None if it is not a percentile, or not one from 0 to 100.
pub fn percent_of(statistic: &str) -> Option<f64> {
    let number = statistic.strip_prefix("p(")?.strip_suffix(')')?;
    let percent = number.trim().parse().ok()?;
    (0.0..=100.0).contains(&percent).then_some(percent)
}
