//! Adds up what each k6 has counted by itself, with `--start-only`.

use std::collections::BTreeMap;

use protocol::{RunnerTotals, TotalCounts};
use record::{RangeOfRunners, StageTotals};

/// None if there are no runners.
pub fn add_up_totals(runners: &[&RunnerTotals]) -> Option<StageTotals> {
    (!runners.is_empty()).then(|| StageTotals {
        counts: add_counts(runners),
        request_duration: duration_ranges(runners),
        runners: runners.len(),
    })
}

/// A count is None only if no runner has it.
fn add_counts(runners: &[&RunnerTotals]) -> TotalCounts {
    let all = || runners.iter().map(|runner| runner.counts);
    let sum =
        |count: fn(TotalCounts) -> Option<u64>| all().filter_map(count).reduce(u64::saturating_add);
    // As in one big k6, the test lasts until the last runner ends.
    let longest = all().filter_map(seconds).reduce(f64::max);
    let rate =
        |count: Option<u64>| if count? == 0 { Some(0.0) } else { Some(count? as f64 / longest?) };
    let requests = sum(|own| own.requests);
    let iterations = sum(|own| own.iterations);
    TotalCounts {
        requests,
        requests_per_second: rate(requests),
        failed_requests: sum(|own| own.failed_requests),
        iterations,
        iterations_per_second: rate(iterations),
        dropped_iterations: sum(|own| own.dropped_iterations),
        checks: sum(|own| own.checks),
        failed_checks: sum(|own| own.failed_checks),
    }
}

/// The time over which these rates are taken. None if nothing was counted.
pub fn seconds(counts: TotalCounts) -> Option<f64> {
    let divide = |count: Option<u64>, rate: Option<f64>| {
        Some(count? as f64 / rate?).filter(|seconds| seconds.is_normal())
    };
    divide(counts.requests, counts.requests_per_second)
        .or(divide(counts.iterations, counts.iterations_per_second))
}

fn duration_ranges(runners: &[&RunnerTotals]) -> BTreeMap<String, RangeOfRunners> {
    let with_requests: Vec<_> = runners
        .iter()
        .map(|runner| &runner.request_duration)
        .filter(|statistics| !statistics.is_empty())
        .collect();
    ranges_by_statistic(&with_requests)
}

/// The range of each statistic that all of these runners have.
pub fn ranges_by_statistic(runners: &[&BTreeMap<String, f64>]) -> BTreeMap<String, RangeOfRunners> {
    let statistics = runners.first().into_iter().flat_map(|first| first.keys());
    statistics
        .filter_map(|statistic| Some((statistic.clone(), range(runners, statistic)?)))
        .collect()
}

/// The range of a statistic over the runners. None if a runner lacks the statistic.
fn range(runners: &[&BTreeMap<String, f64>], statistic: &str) -> Option<RangeOfRunners> {
    let values: Vec<_> = runners
        .iter()
        .map(|statistics| statistics.get(statistic).copied())
        .collect::<Option<_>>()?;
    let lowest = values.iter().copied().reduce(f64::min)?;
    let highest = values.iter().copied().reduce(f64::max)?;
    Some(RangeOfRunners { lowest, highest })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_rate_is_the_sum_of_the_counts_over_the_longest_duration() {
        let [near, far, without_requests]: [RunnerTotals; 3] = [
            json!({"requests": 20, "requestsPerSecond": 40}),
            json!({"requests": 20, "requestsPerSecond": 4}),
            json!({"iterations": 10, "iterationsPerSecond": 1}),
        ]
        .map(|totals| serde_json::from_value(totals).unwrap());
        let rate =
            |runners: &[&RunnerTotals]| add_up_totals(runners).unwrap().counts.requests_per_second;
        assert_eq!(rate(&[&near, &far]), Some(8.0));
        assert_eq!(rate(&[&near, &far, &without_requests]), Some(4.0));
        assert_eq!(rate(&[&without_requests]), None);
    }
}
