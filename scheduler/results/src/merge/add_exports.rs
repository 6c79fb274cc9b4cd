//! Adds up the metrics in the runners' exports, with `--start-only`.

use std::collections::BTreeMap;

use protocol::{ExportedMetric, Kind, without_tags};
use record::{RunnerMetric, RunnerMetrics, Unit, built_in_unit};

use crate::merge::add_totals::{add_up_totals, ranges_by_statistic, seconds};
use crate::merge::sender::Sender;

/// Only forged reports have more.
const MAX_METRICS: usize = 2000;

/// Of the runners that have totals.
pub(crate) fn add_up_exports(senders: &[&Sender]) -> RunnerMetrics {
    let totals: Vec<_> = senders.iter().flat_map(|sender| &sender.totals).collect();
    let test_seconds = add_up_totals(&totals).and_then(|totals| seconds(totals.counts));
    let exports: Vec<_> = senders
        .iter()
        .filter_map(|sender| sender.export())
        .collect();
    let mut by_name: BTreeMap<&String, Vec<&ExportedMetric>> = BTreeMap::new();
    for (name, metric) in exports.iter().flat_map(|export| &export.metrics) {
        by_name.entry(name).or_default().push(metric);
    }
    // A sum would be too low without a runner that had no room for the metric.
    for export in exports.iter().filter(|export| export.omitted_metrics > 0) {
        by_name.retain(|name, _| export.metrics.contains_key(*name));
    }
    let all = by_name
        .into_iter()
        .take(MAX_METRICS)
        .map(|(name, of_runners)| (name.clone(), add_up_metric(name, &of_runners, test_seconds)));
    RunnerMetrics(all.collect())
}

/// `of_runners` is not empty. `seconds`: how long the test took.
fn add_up_metric(name: &str, of_runners: &[&ExportedMetric], seconds: Option<f64>) -> RunnerMetric {
    let kind = of_runners[0].kind();
    // Two scripts can use one name for different types.
    let alike: Vec<_> = of_runners
        .iter()
        .copied()
        .filter(|own| own.kind() == kind)
        .collect();
    let own_unit = if alike.iter().any(|own| own.is_time) {
        Unit::Time
    } else {
        Unit::Plain
    };
    let with_samples: Vec<_> = alike
        .iter()
        .filter(|own| !own.has_no_samples())
        .map(|own| &own.statistics)
        .collect();
    RunnerMetric {
        kind,
        unit: built_in_unit(without_tags(name)).unwrap_or(own_unit),
        sums: sums(kind, &alike, seconds),
        ranges: ranges_by_statistic(&with_samples),
    }
}

fn sums(kind: Kind, of_runners: &[&ExportedMetric], seconds: Option<f64>) -> BTreeMap<String, f64> {
    let sum = |statistic: &str| -> f64 {
        of_runners
            .iter()
            .filter_map(|own| own.statistics.get(statistic))
            .sum()
    };
    let have_all_counted = of_runners
        .iter()
        .all(|own| own.statistics.contains_key("count"));
    let sums = match kind {
        Kind::Counter => {
            // Without requests and iterations, only k6's own rates tell the time.
            let rate = seconds.map_or(sum("rate"), |seconds| sum("count") / seconds);
            vec![("count", sum("count")), ("rate", rate)]
        }
        Kind::Rate => {
            let samples = sum("passes") + sum("fails");
            vec![
                ("passes", sum("passes")),
                ("fails", sum("fails")),
                ("value", sum("passes") / samples),
            ]
        }
        Kind::Trend if have_all_counted => vec![("count", sum("count"))],
        Kind::Gauge | Kind::Trend => Vec::new(),
    };
    sums.into_iter()
        // A Rate without samples has no value.
        .filter(|(_statistic, value)| value.is_finite())
        .map(|(statistic, value)| (statistic.to_owned(), value))
        .collect()
}
