//! Calculates what all runners measured together. Each value, such as a percentile, is calculated from the results of
//! all runners when it is needed.

use std::collections::BTreeSet;

use protocol::measurements::{SET_AT, in_one_group, is_in_one_group};
use protocol::{
    Kind, LiveMetrics, Metric, RunnerResult, Timeline, checks, keep_worst_checks, percent_of,
};
use record::Estimate;
use serde_json::{Value, json};

use crate::merge::percentile::{decided_by_counts, max, min, percentile};

/// How many checks are listed by name at most. The rest are added up into one. A test can have thousands of checks, for
/// instance if their names contain an order number.
pub(crate) const MAX_NAMED_CHECKS: usize = 2000;
/// The lower bound for a test's duration, in seconds. The bound is not 0, because counts are divided by the duration.
const MIN_TIME: f64 = 1e-6;

/// A statistic of a metric over all runners, such as `p(95)` of `http_req_duration`. None if no runner has the metric,
/// or if metrics of its type have no such statistic.
pub fn merged_value(runners: &[&RunnerResult], metric: &str, statistic: &str) -> Option<Estimate> {
    let by_runner = metrics_with_samples(runners, metric);
    match metric_kind(runners, metric)? {
        Kind::Counter => counter_value(&by_runner, statistic, seconds_of_counters(runners)),
        Kind::Rate => rate_value(&by_runner, statistic),
        Kind::Gauge if metric == "vus" => Some(Estimate::exact(vus_value(runners, statistic))),
        // Each runner has its own VUs, so they are added up.
        Kind::Gauge if metric == "vus_max" => Some(Estimate::exact(sum(&by_runner, statistic))),
        Kind::Gauge => gauge_value(&by_runner, statistic),
        Kind::Trend => trend_value(&by_runner, statistic),
    }
}

/// A metric as each runner measured it. Skips runners without samples, because k6 writes 0 as their minimum, which must
/// not become the overall minimum.
pub fn metrics_with_samples<'a>(runners: &[&'a RunnerResult], metric: &str) -> Vec<&'a Metric> {
    let by_runner = runners
        .iter()
        .filter_map(|runner| runner.metrics.get(metric));
    by_runner
        .filter(|measured| measured.has_samples())
        .collect()
}

/// `seconds`: the count is divided by this time to get the rate.
fn counter_value(by_runner: &[&Metric], statistic: &str, seconds: f64) -> Option<Estimate> {
    let count = sum(by_runner, "count");
    match statistic {
        "count" => Some(Estimate::exact(count)),
        "rate" => Some(Estimate::exact(count / seconds)),
        _ => None,
    }
}

fn rate_value(by_runner: &[&Metric], statistic: &str) -> Option<Estimate> {
    let passes = sum(by_runner, "passes");
    let fails = sum(by_runner, "fails");
    let count = passes + fails;
    match statistic {
        "count" => Some(Estimate::exact(count)),
        "passes" => Some(Estimate::exact(passes)),
        "fails" => Some(Estimate::exact(fails)),
        // k6 has both names for the share of samples that passed: `value` in its summary, and `rate` in thresholds.
        "rate" | "value" => Some(share(passes, count)),
        _ => None,
    }
}

/// The share of the samples that passed. Without samples, the share can be anything from 0 to 1, and is shown as 0, as
/// in k6.
fn share(passes: f64, count: f64) -> Estimate {
    if count == 0.0 {
        Estimate { low: 0.0, value: 0.0, high: 1.0 }
    } else {
        Estimate::exact(passes / count)
    }
}

/// Only the VUs that are active at the same time add up.
fn vus_value(runners: &[&RunnerResult], statistic: &str) -> f64 {
    let of_all = sum(&metrics_with_samples(runners, "vus"), statistic);
    let live_metrics = runners.iter().filter_map(|runner| runner.live.as_ref());
    let timelines: Vec<_> = live_metrics.map(|live| &live.timeline).collect();
    let timeline = Timeline::from_runners(&timelines);
    let vus_over_time = timeline.intervals.iter().map(|interval| interval.vus);
    // A result without a timeline has no VUs over time.
    let peak = vus_over_time.filter(|vus| *vus > 0).max();
    let up_to_peak = peak.map_or(of_all, |peak| of_all.min(peak as f64));
    if statistic == "max" {
        return up_to_peak;
    }
    // k6 counts its VUs once a second, so its last count includes the runners that end in the last second.
    let last_second = load_seconds(runners) - 1.0;
    let mut last_runners = runners.to_vec();
    last_runners.retain(|runner| runner.load_seconds() >= last_second);
    up_to_peak.min(sum(&metrics_with_samples(&last_runners, "vus"), "value"))
}

fn gauge_value(by_runner: &[&Metric], statistic: &str) -> Option<Estimate> {
    match statistic {
        "value" => Some(last_value(by_runner)),
        "min" => Some(Estimate::exact(min(by_runner, "min"))),
        "max" => Some(Estimate::exact(max(by_runner, "max"))),
        _ => None,
    }
}

/// As in k6, a Gauge has the value that was set last. Within a second, the order of the runners is chance, so the
/// highest of those values is shown, and the bounds cover all of them.
fn last_value(by_runner: &[&Metric]) -> Estimate {
    let last_second = max(by_runner, SET_AT) - 1.0;
    let mut latest = by_runner.to_vec();
    latest.retain(|gauge| gauge.get(SET_AT).is_none_or(|set_at| set_at >= last_second));
    let highest = max(&latest, "value");
    Estimate { low: min(&latest, "value"), value: highest, high: highest }
}

pub fn trend_value(by_runner: &[&Metric], statistic: &str) -> Option<Estimate> {
    match statistic {
        "count" => Some(Estimate::exact(sum(by_runner, "count"))),
        "min" => Some(Estimate::exact(min(by_runner, "min"))),
        "max" => Some(Estimate::exact(max(by_runner, "max"))),
        "avg" => Some(Estimate::exact(average(by_runner))),
        "med" => Some(trend_percentile(by_runner, 50.0)),
        _ => {
            // The only other statistics are percentiles, such as `p(95)`.
            let percent = percent_of(statistic)?;
            Some(trend_percentile(by_runner, percent))
        }
    }
}

fn trend_percentile(by_runner: &[&Metric], percent: f64) -> Estimate {
    // If only one runner has samples, its k6 may have calculated the exact percentile.
    let estimate = if let [only] = by_runner
        && let Some(exact) = only.exact_percentile(percent)
    {
        Estimate::exact(exact)
    } else {
        percentile(by_runner, percent)
    };
    decided_by_counts(estimate, by_runner, percent)
}

/// The average of all samples of a Trend. As in k6, it is 0 if there are none.
fn average(by_runner: &[&Metric]) -> f64 {
    let mut sum_of_samples = 0.0;
    for metric in by_runner {
        if let (Some(average), Some(count)) = (metric.get("avg"), metric.get("count")) {
            sum_of_samples += average * count;
        }
    }
    let total_count = sum(by_runner, "count");
    // Avoid dividing by 0.
    sum_of_samples / total_count.max(1.0)
}

fn sum(by_runner: &[&Metric], field: &str) -> f64 {
    let mut sum = 0.0;
    for metric in by_runner {
        sum += metric.get(field).unwrap_or(0.0);
    }
    sum
}

/// A metric's type. None if no runner has the metric, or if its type differs between the runners.
pub fn metric_kind(runners: &[&RunnerResult], metric: &str) -> Option<Kind> {
    // Runners with samples decide.
    let mut by_runner = metrics_with_samples(runners, metric);
    if by_runner.is_empty() {
        by_runner.extend(
            runners
                .iter()
                .filter_map(|runner| runner.metrics.get(metric)),
        );
    }
    let kind = by_runner.first()?.kind();
    let is_same_everywhere = by_runner.iter().all(|other| other.kind() == kind);
    is_same_everywhere.then_some(kind)
}

/// The names of the metrics that any runner has.
pub fn metric_names<'a>(runners: &[&'a RunnerResult]) -> BTreeSet<&'a String> {
    runners
        .iter()
        .flat_map(|runner| runner.metrics.keys())
        .collect()
}

pub fn metrics_of_mixed_types<'a>(runners: &[&'a RunnerResult]) -> BTreeSet<&'a String> {
    let mut names = metric_names(runners);
    names.retain(|name| metric_kind(runners, name).is_none());
    names
}

/// A setting such as `summaryTimeUnit`. None if no script sets it, or if the scripts disagree.
pub fn common_setting<T: Clone + PartialEq>(
    runners: &[&RunnerResult],
    setting: fn(&RunnerResult) -> &Option<T>,
) -> Option<T> {
    let mut values = runners.iter().flat_map(|runner| setting(runner));
    let first = values.next()?;
    values.all(|other| other == first).then(|| first.clone())
}

/// How long the test took, from the start of the first runner to the end of the last one.
pub fn load_seconds(runners: &[&RunnerResult]) -> f64 {
    let by_runner = runners.iter().map(|runner| runner.load_seconds());
    by_runner.fold(MIN_TIME, f64::max)
}

/// The time by which the sum of a Counter is divided to get its rate.
pub fn seconds_of_counters(runners: &[&RunnerResult]) -> f64 {
    let by_runner = runners.iter().map(|runner| runner.seconds_of_counters());
    by_runner.fold(MIN_TIME, f64::max)
}

/// Adds up the live metrics of all runners: the metrics over time and by request, which k6 streams during the test.
pub fn merged_live_metrics(runners: &[&RunnerResult]) -> LiveMetrics {
    // `live` is None if the runner's k6 could not stream its metrics.
    let metrics = runners.iter().filter_map(|runner| runner.live.as_ref());
    LiveMetrics::from_runners(metrics)
}

/// k6's tree of groups and checks, with the counts of all runners added up.
pub fn root_group(runners: &[&RunnerResult]) -> Value {
    // A runner whose result is too large flattens its tree: it puts all checks into one group. Trees can only be added
    // up if they have the same shape, so if one is flat, the others are flattened too.
    let is_any_tree_flat = runners
        .iter()
        .any(|runner| is_in_one_group(&runner.root_group));
    let mut sum = Value::Null;
    for runner in runners {
        if is_any_tree_flat {
            let all_checks = checks(&runner.root_group);
            let flat_tree = in_one_group(&all_checks);
            add_tree(&mut sum, &flat_tree);
        } else {
            add_tree(&mut sum, &runner.root_group);
        }
    }
    keep_worst_checks(&mut sum, MAX_NAMED_CHECKS);
    sum
}

/// Adds each count of a tree to the count at the same place in `sum`, which is null at first.
fn add_tree(sum: &mut Value, tree: &Value) {
    match tree {
        // A killed runner's tree is null, because it never reported its checks.
        Value::Null => {}
        // The only numbers in the tree are a check's `passes` and `fails`.
        Value::Number(_) => {
            let count_so_far = sum.as_u64().unwrap_or(0);
            let count = tree.as_u64().unwrap_or(0);
            *sum = count_so_far.saturating_add(count).into();
        }
        Value::Object(fields) => {
            if !sum.is_object() {
                *sum = json!({});
            }
            for (name, field) in fields {
                // `sum[name]` is created if it is not there.
                add_tree(&mut sum[name], field);
            }
        }
        // The name or the path of a check, which is the same in all runners.
        Value::String(_) | Value::Bool(_) | Value::Array(_) => *sum = tree.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use protocol::Interval;

    use super::*;

    #[test]
    fn the_checks_of_all_runners_are_added_up() {
        let runner = |passes: u64| -> RunnerResult {
            let check = json!({"name": "paid", "path": "::paid", "passes": passes, "fails": 1});
            let root_group = json!({"name": "", "checks": {"paid": check}, "groups": {}});
            RunnerResult { root_group, ..RunnerResult::default() }
        };
        let killed = RunnerResult::default();
        let sum = root_group(&[&killed, &runner(2), &runner(5), &killed]);
        let check = json!({"name": "paid", "path": "::paid", "passes": 7, "fails": 2});
        assert_eq!(sum, json!({"name": "", "checks": {"paid": check}, "groups": {}}));
    }

    #[test]
    fn a_check_is_one_also_if_the_result_of_a_runner_was_too_large() {
        let check = json!({"name": "paid", "path": "::shop::paid", "passes": 2, "fails": 1});
        let shop =
            json!({"name": "shop", "path": "::shop", "groups": {}, "checks": {"paid": check}});
        let complete = RunnerResult {
            root_group: json!({"name": "", "path": "", "groups": {"shop": shop}, "checks": {}}),
            ..RunnerResult::default()
        };
        let mut too_large = complete.clone();
        for number in 0..300 {
            let path = format!("::order {number}");
            too_large.root_group["checks"][&path] = json!({"path": path, "passes": 1, "fails": 0});
        }
        keep_worst_checks(&mut too_large.root_group, 200);
        let mut counts = Vec::new();
        for check in checks(&root_group(&[&complete, &too_large])) {
            if check.path == "::shop::paid" {
                counts.push((check.passes, check.fails));
            }
        }
        assert_eq!(counts, [(4, 2)]);
    }

    /// A busy runner, one with few and slow samples, and one with none.
    fn unlike_runners() -> [RunnerResult; 3] {
        let busy = json!({
            "took": {"count": 99, "avg": 10, "min": 5, "med": 10, "max": 20},
            "sold": {"count": 90, "rate": 9},
            "good": {"passes": 90, "fails": 0, "value": 1},
            "stock": {"value": 7, "min": 3, "max": 50, SET_AT: 2},
            "vus_max": {"value": 30, "min": 30, "max": 30},
        });
        let slow = json!({
            "took": {"count": 1, "avg": 1000, "min": 1000, "med": 1000, "max": 1000},
            "sold": {"count": 10, "rate": 0.5},
            "good": {"passes": 2, "fails": 8, "value": 0.2},
            "stock": {"value": 4, "min": 4, "max": 60, SET_AT: 9},
            "vus_max": {"value": 2, "min": 2, "max": 2},
        });
        let idle = json!({
            "took": {"count": 0, "avg": 0, "min": 0, "med": 0, "max": 0},
            "sold": {"count": 0, "rate": 0},
            "good": {"passes": 0, "fails": 0, "value": 0},
            "stock": {"count": 0, "value": 0, "min": 0, "max": 0},
        });
        [(busy, 10.0), (slow, 20.0), (idle, 1.0)].map(|(metrics, seconds)| RunnerResult {
            metrics: serde_json::from_value(metrics).unwrap(),
            load_seconds: Some(seconds),
            ..RunnerResult::default()
        })
    }

    #[test]
    fn each_statistic_is_that_of_all_samples_however_unlike_the_runners_are() {
        let [busy, slow, idle] = &unlike_runners();
        for (metric, statistic, expected) in [
            ("took", "count", Some(100.0)),
            ("took", "avg", Some(19.9)),
            ("took", "min", Some(5.0)),
            ("took", "max", Some(1000.0)),
            ("took", "rate", None),
            ("sold", "count", Some(100.0)),
            ("sold", "rate", Some(5.0)),
            ("sold", "avg", None),
            ("good", "rate", Some(0.92)),
            ("good", "value", Some(0.92)),
            ("good", "passes", Some(92.0)),
            ("good", "fails", Some(8.0)),
            ("good", "count", Some(100.0)),
            ("good", "max", None),
            ("stock", "value", Some(4.0)),
            ("stock", "min", Some(3.0)),
            ("stock", "max", Some(60.0)),
            ("stock", "avg", None),
            ("vus_max", "max", Some(32.0)),
            ("unknown", "count", None),
        ] {
            for runners in [[busy, slow, idle], [idle, slow, busy]] {
                let merged = merged_value(&runners, metric, statistic);
                assert_eq!(merged.map(|merged| merged.value), expected, "{metric} {statistic}");
            }
        }
    }

    /// A runner with the given VU count for each second.
    fn runner_with_vus(vus: &[u64]) -> RunnerResult {
        let intervals: Vec<_> = vus
            .iter()
            .map(|vus| Interval { vus: *vus, ..Interval::default() })
            .collect();
        let timeline = Timeline { intervals, ..Timeline::default() };
        let gauge = json!({"value": vus.last(), "min": vus.iter().min(), "max": vus.iter().max()});
        RunnerResult {
            metrics: serde_json::from_value(json!({"vus": gauge})).unwrap(),
            load_seconds: Some(vus.len() as f64),
            live: Some(LiveMetrics { timeline, ..LiveMetrics::default() }),
            ..RunnerResult::default()
        }
    }

    #[test]
    fn only_vus_that_are_active_at_the_same_time_add_up() {
        let [early, late, last] = [&[9, 3][..], &[1, 1, 1, 5], &[1, 1, 2]].map(runner_with_vus);
        let value = |runners: &[&RunnerResult], statistic| {
            merged_value(runners, "vus", statistic).map(|it| it.value)
        };
        assert_eq!(value(&[&early, &late, &last], "max"), Some(11.0));
        assert_eq!(value(&[&early, &late, &last], "value"), Some(7.0));
        let one_after_the_other = [&[0, 2][..], &[0, 1, 2]].map(runner_with_vus);
        assert_eq!(value(&one_after_the_other.each_ref(), "value"), Some(3.0));
        let mut of_old_agent = early.clone();
        of_old_agent.live = runner_with_vus(&[0, 0]).live;
        assert_eq!(value(&[&of_old_agent], "max"), Some(9.0));
    }

    #[test]
    fn a_rate_counts_the_time_of_setup_but_not_the_skipped_beginning() {
        let mut runner = RunnerResult { setup_seconds: 3.0, ..runner_with_vus(&[1; 10]) };
        runner.live.as_mut().unwrap().timeline.skipped = Duration::from_secs(2);
        assert_eq!(seconds_of_counters(&[&runner]), 11.0);
        assert_eq!(merged_live_metrics(&[&runner]).timeline.skipped, Duration::from_secs(2));
    }

    #[test]
    fn what_differs_between_scripts_is_not_merged() {
        let runner = |unit: &str, stock: Value| RunnerResult {
            metrics: serde_json::from_value(json!({"stock": stock})).unwrap(),
            time_unit: Some(unit.to_owned()),
            ..RunnerResult::default()
        };
        let counts = runner("ms", json!({"count": 2, "rate": 1}));
        let sets = runner("s", json!({"value": 1, "min": 1, "max": 1}));
        for (runners, mixed, unit) in
            [([&counts, &counts], 0, Some("ms")), ([&counts, &sets], 1, None)]
        {
            assert_eq!(metrics_of_mixed_types(&runners).len(), mixed);
            assert_eq!(common_setting(&runners, |runner| &runner.time_unit).as_deref(), unit);
        }
    }

    #[test]
    fn a_gauge_has_the_highest_value_of_its_last_second() {
        let gauge = |value, set_at| Metric::with_fields(&[("value", value), (SET_AT, set_at)]);
        let last = last_value(&[&gauge(50.0, 7.0), &gauge(9.0, 9.5), &gauge(4.0, 10.0)]);
        assert_eq!(last, Estimate { low: 4.0, value: 9.0, high: 9.0 });
    }
}
