//! The tables in a run's report. The HTML report shows all rows. The log and the Markdown summary show only as many as
//! `with_rows_in_log` sets, and none by default.

mod comparison_table;
mod failure_table;
mod health_table;
pub(crate) mod load_parts;

use std::cmp::Reverse;
use std::ops::Range;

use program::units::{duration_text, number_text, percent_text, short_duration_text};
use protocol::Kind;
use protocol::measurements::Check;
use record::{RunnerRow, Threshold, ThresholdVerdict};
use results::{Measured, Numbers, RequestRow, RunnerGroup, Summary};
use screen::LongNames;
use screen::Need::{Essential, Spare, Usual};

use crate::document::shown_metrics::ShownMetrics;
use crate::document::table_builder::TableBuilder;
use crate::document::{REMARK_COLUMN, Row, Table, start_only};
use crate::wording::common::marks::{FAILED, PASSED, threshold_mark};
use crate::wording::common::phrases::shown_count;
use crate::wording::common::request_names::{
    public_metric, public_name, shared_origin, without_origin,
};
use crate::wording::common::stretches::stretches_text;
use crate::wording::common::values::{measured_text, missing_runners_text};
use crate::wording::load::threshold_limits;
use load_parts::add_request_columns;

pub use comparison_table::{comparison, differences_table};
pub use failure_table::failures;
pub use health_table::health;

/// How many runners are shown. Those with a problem are always shown, even if there are more.
const SHOWN_RUNNERS: usize = 20;
const TREND_STATISTICS: [&str; 8] =
    ["avg", "min", "med", "p(90)", "p(95)", "p(99)", "p(99.9)", "max"];

// How many rows of these tables the log and the Markdown summary show.
const CHECKS_IN_LOG: usize = 8;
const REQUESTS_IN_LOG: usize = 10;

/// A table for each type of metric.
pub fn all_metrics(metrics: ShownMetrics) -> [Table; 4] {
    let trend_statistics = match metrics {
        ShownMetrics::Measured(_) => TREND_STATISTICS.to_vec(),
        ShownMetrics::Counted(_) => metrics.chosen_statistics(),
    };
    [
        metrics_table(metrics, "Trends", Kind::Trend, &trend_statistics),
        metrics_table(metrics, "Counters", Kind::Counter, &["count", "rate"]),
        metrics_table(metrics, "Rates", Kind::Rate, &["rate", "count"]),
        metrics_table(metrics, "Gauges", Kind::Gauge, &["value", "min", "max"]),
    ]
}

/// A row for each script or cluster. `groups` is empty if the test has only one.
pub fn runner_groups(title: &str, groups: &[RunnerGroup]) -> Table {
    let mut table = TableBuilder::new(title, groups, |group| {
        Row::for_requests(Some(&group.merged.all_requests), group.name.clone())
    });
    table.column("runners", Usual, |group| group.started.to_string());
    add_request_columns(&mut table, Usual, |group| Some(&group.merged.all_requests));
    table.column("iterations", Usual, |group| group.merged.text("iterations", "count"));
    table.build().with_rows_in_log(usize::MAX)
}

/// The host that all requests have in common, which their names can do without.
pub(crate) fn origin_of_requests(measured: &Measured) -> Option<String> {
    shared_origin(measured.merged.requests.iter().map(|row| row.name.as_str()))
}

/// The requests by name, such as `GET /orders`. Failing ones come first, and then those that are usually slowest.
pub fn requests(measured: &Measured) -> Table {
    let origin = origin_of_requests(measured);
    let mut requests: Vec<_> = measured.merged.requests.iter().collect();
    // Unlike the p(95), the median does not depend on which request happened to meet a short stall.
    let median = |row: &RequestRow| row.median().unwrap_or(0.0);
    requests.sort_by(|one, other| median(other).total_cmp(&median(one)));
    requests.sort_by_key(|row| (row.failed == 0, row.is_rare()));
    let mut table = TableBuilder::new("Requests", &requests, |row| {
        Row::for_requests(Some(row), without_origin(&row.name, origin.as_deref()))
    });
    let all = &measured.merged.all_requests;
    if requests.len() > 1 && all.requests > 0 {
        table.add_total("all".to_owned());
    }
    let mut column = |heading: &str, need, cell: fn(&RequestRow) -> Option<String>| {
        table.column_with_total(heading, need, |row| cell(row), cell(all));
    };
    column("count", Usual, |row| Some(row.requests.to_string()));
    column("failed", Essential, |row| Some(row.failed.to_string()));
    column("median", Usual, |row| row.median().map(short_duration_text));
    column("p(95)", Essential, |row| row.p95().map(short_duration_text));
    column("p(99)", Spare, |row| Some(short_duration_text(row.latency?.p99)));
    column("max", Usual, |row| Some(short_duration_text(row.latency?.max)));
    table.build().with_rows_in_log(REQUESTS_IN_LOG)
}

pub fn thresholds(summary: &Summary) -> Table {
    match &summary.numbers {
        Numbers::Measured(measured) => measured_thresholds(summary, measured),
        Numbers::Counted(counted) => start_only::thresholds_table(counted),
    }
}

/// Failed ones come first, in the order in which they were missed.
fn measured_thresholds(summary: &Summary, measured: &Measured) -> Table {
    let mut thresholds: Vec<_> = measured
        .thresholds
        .iter()
        .map(|threshold| (threshold, threshold_limits::misses(threshold, summary, measured)))
        .collect();
    thresholds.sort_by_key(|(threshold, missed)| {
        let missed_from = missed.first().map_or(i64::MAX, |time| time.start);
        // `false` sorts before `true`, so failed thresholds come first.
        (!threshold.has_failed(), missed_from)
    });

    let rows: Vec<_> = thresholds
        .iter()
        .map(|(threshold, missed)| threshold_row(summary, measured, threshold, missed))
        .collect();
    // If there are several scripts, each threshold is evaluated over the runners of one of them.
    let heading = if measured.scripts.is_empty() { "all runners" } else { "measured" };
    let table = Table::new("Thresholds", &[heading, REMARK_COLUMN], rows);
    Table { long_names: LongNames::KeepWords, ..table }.with_rows_in_log(usize::MAX)
}

fn threshold_row(
    summary: &Summary,
    measured: &Measured,
    threshold: &Threshold,
    missed: &[Range<i64>],
) -> Row {
    let text = measured_text(measured, threshold);
    let mut remarks = Vec::new();
    // A merged percentile is an estimate. Show its bounds if the exact value could change the verdict.
    if let Some(bounds) = text.bounds
        && threshold.is_close_to_limit()
    {
        remarks.push(format!("in the range {bounds}"));
    }
    remarks.extend(missing_runners_text(summary, measured, &threshold.metric));
    remarks.extend(missed_text(measured, threshold, missed));
    let cells = vec![threshold.name(), text.value, remarks.join("; ")];
    let public_name = Some(public_metric(&threshold.name()));
    Row { public_name, ..Row::new(threshold_mark(threshold.verdict), cells) }
}

/// When or where a threshold was missed, such as `missed from 0:20 to 0:34`. None if there is nothing to add.
fn missed_text(
    measured: &Measured,
    threshold: &Threshold,
    missed: &[Range<i64>],
) -> Option<String> {
    if !matches!(threshold.verdict, ThresholdVerdict::Passed | ThresholdVerdict::Failed) {
        // It has no samples, so it was never missed.
        return None;
    }
    // In these runners, k6 failed the threshold on that runner's samples alone.
    let failing = threshold.failing_runners;
    let merged = measured.merged_for(threshold);
    let runners = merged.runners;
    if let Some(when) = stretches_text(missed, &merged.live_metrics.timeline) {
        Some(format!("missed {when}"))
    } else if failing > 0 && failing < runners {
        Some(format!("missed in {failing} of {runners} runners"))
    } else {
        None
    }
}

/// The checks that failed most often come first.
pub fn checks_table(metrics: ShownMetrics) -> Table {
    let mut checks = metrics.checks();
    checks.sort_by_key(|check| Reverse(check.fails));
    // Failed checks are not marked as a problem if the script has a threshold on `checks`, and it passed.
    let are_failures_tolerated =
        metrics.has_threshold_on("checks") && !metrics.has_missed_threshold_on("checks");
    let mut table = TableBuilder::new(&metrics.title("Checks"), &checks, |check| {
        check_row(check, are_failures_tolerated)
    });
    table.column("succeeded", Usual, |check| {
        percent_text(check.passes as f64 / check.total().max(1) as f64)
    });
    table.column("failed", Essential, |check| check.fails.to_string());
    table.column("of", Usual, |check| check.total().to_string());
    let table = table.build().with_rows_in_log(CHECKS_IN_LOG);
    Table { minor_rows: "that passed", long_names: LongNames::Wrap, ..table }
}

fn check_row(check: &Check, are_failures_tolerated: bool) -> Row {
    let mark = if check.fails == 0 {
        PASSED
    } else if are_failures_tolerated {
        ""
    } else {
        FAILED
    };
    Row {
        is_minor: check.fails == 0,
        public_name: Some(public_name(&check.name())),
        ..Row::named(mark, check.name())
    }
}

pub fn runners(summary: &Summary) -> Table {
    match &summary.numbers {
        Numbers::Measured(_) => measured_runners(summary),
        Numbers::Counted(counted) => start_only::runners_table(summary, counted),
    }
}

/// Those with a problem come first, and all of them are shown. The rest are sorted by latency,
/// the highest first: if only one runner measured high latencies, the cause may be that runner, not the target.
fn measured_runners(summary: &Summary) -> Table {
    let mut runners: Vec<_> = summary.runners.iter().collect();
    runners.sort_by(|one, other| p95_latency(other).total_cmp(&p95_latency(one)));
    // Move those with a problem to the front. The sort is stable, so both groups stay sorted by latency.
    runners.sort_by_key(|runner| !runner.has_problem);

    let with_problem = runners.iter().filter(|runner| runner.has_problem).count();
    let all = runners.len();
    runners.truncate(with_problem.max(shown_count(all, SHOWN_RUNNERS)));
    let mut title = if with_problem > 0 {
        "Runners, those with problems first, then the slowest".to_owned()
    } else {
        "Runners, slowest first".to_owned()
    };
    if runners.len() < all {
        title += &format!(" ({} of {all})", runners.len());
    }

    let rows: Vec<_> = runners.into_iter().map(runner_row).collect();
    let columns = ["requests", "p(95)", "first request after", REMARK_COLUMN];
    Table::new(&title, &columns, rows)
}

fn runner_row(runner: &RunnerRow) -> Row {
    let measured = runner.measured.as_ref();
    let requests = measured.and_then(|measured| measured.requests);
    let p95 = measured.and_then(|measured| measured.p95);
    let cells = vec![
        runner.runner.to_string(),
        requests.map_or_default(number_text),
        p95.map_or_default(duration_text),
        runner.lateness.map_or_default(duration_text),
        runner.status.clone(),
    ];
    Row::new("", cells)
}

/// The 95th percentile of a runner's requests. 0 if it made none.
fn p95_latency(runner: &RunnerRow) -> f64 {
    let measured = runner.measured.as_ref();
    measured.and_then(|measured| measured.p95).unwrap_or(0.0)
}

/// All metrics of a type, with a column for each of these statistics.
fn metrics_table(metrics: ShownMetrics, title: &str, kind: Kind, statistics: &[&str]) -> Table {
    let row = |name: &str| {
        let mut cells = vec![name.to_owned()];
        cells.extend(
            statistics
                .iter()
                .map(|statistic| metrics.text(name, statistic)),
        );
        Row::new("", cells)
    };
    let rows: Vec<_> = metrics.names(kind).into_iter().map(row).collect();
    let has_ranges = matches!(kind, Kind::Trend | Kind::Gauge) && !rows.is_empty();
    Table {
        caption: metrics.caption().filter(|_| has_ranges),
        ..Table::new(&metrics.title(title), statistics, rows)
    }
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_runner_with_only_grpc_requests_shows_them() {
        let trend = |count: u64| json!({"count": count, "avg": 5, "min": 5, "max": 5, "distribution": vec![5; 10]});
        // A threshold names the HTTP request metric, so it exists without samples.
        let metrics = json!({"http_req_duration": trend(0), "grpc_req_duration": trend(9)});
        let summary =
            fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
        let table = runners(&summary);
        assert_eq!(table.rows[0].cells[1], "9");
    }
}
