//! The tables in a run's report. The HTML report shows all rows. The log and the Markdown summary show only as many as
//! `with_rows_in_log` sets, and none by default.

mod comparison_table;
mod failure_table;
mod health_table;
pub(crate) mod load_parts;
mod runner_table;
mod threshold_table;

use std::cmp::Reverse;

use program::units::{percent_text, short_duration_text};
use protocol::Kind;
use protocol::measurements::Check;
use results::{MeasuredStage, RequestRow, RunnerGroup};
use screen::LongNames;
use screen::Need::{Essential, Spare, Usual};

use crate::document::shown_metrics::ShownMetrics;
use crate::document::table_builder::TableBuilder;
use crate::document::{Row, Table};
use crate::wording::common::marks::{FAILED, PASSED};
use crate::wording::common::request_names::{public_name, shared_origin, without_origin};
use load_parts::add_request_columns;

pub use comparison_table::{comparison, differences_table};
pub use failure_table::failures;
pub use health_table::health;
pub use runner_table::runners;
pub use threshold_table::{threshold_text, thresholds};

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
pub(crate) fn origin_of_requests(measured: &MeasuredStage) -> Option<String> {
    shared_origin(measured.merged.requests.iter().map(|row| row.name.as_str()))
}

/// The requests by name, such as `GET /orders`. Failing ones come first, and then those that are usually slowest.
pub fn requests(measured: &MeasuredStage) -> Table {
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
