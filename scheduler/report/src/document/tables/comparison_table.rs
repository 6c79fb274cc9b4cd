//! The table of this run's numbers next to those of earlier runs.

use results::{Difference, Meaning, Summary};

use super::origin_of_requests;
use crate::document::{Row, Table};
use crate::wording::marks::difference_mark;
use crate::wording::request_names::without_origin;
use crate::wording::values::{compared_value_text, comparison_text};

const REGRESSIONS_IN_LOG: usize = 8;
/// If the earlier runs have no range that would show what is usual, a smaller change is not listed.
const NOTICEABLE_CHANGE: f64 = 0.1;

/// Regressions come first, the worst at the top. The log shows only them, and the p(95) of all requests.
pub fn comparison(summary: &Summary) -> Table {
    let mut differences = Vec::from_iter(&summary.differences);
    let severity = |it: &Difference| if is_regression(it) { it.change.abs() } else { 0.0 };
    differences.sort_by(|one, other| severity(other).total_cmp(&severity(one)));
    differences.sort_by_key(|difference| !difference.fails);
    let reference = reference(&summary.differences);
    let origin = origin_of_requests(summary);

    let mut rows = Vec::new();
    for difference in differences {
        let text = |value| compared_value_text(summary, difference, value);
        let before = &difference.before;
        let (lowest, highest) = (text(before.lowest), text(before.highest));
        let range = if lowest == highest {
            String::new()
        } else {
            format!("{lowest} to {highest}")
        };
        let cells = vec![
            name(difference, origin.as_deref()),
            text(difference.now),
            text(before.median),
            range,
            comparison_text(difference),
        ];
        let is_reference = reference.is_some_and(|it| std::ptr::eq(it, difference));
        let is_minor = !is_regression(difference) && !is_reference;
        rows.push(Row { is_minor, ..Row::new(difference_mark(difference), cells) });
    }
    let columns = ["now", "before", "earlier range", "change"];
    let table = Table {
        minor_rows: "more values in the report",
        spare_columns: &["earlier range"],
        essential_columns: &["now", "change"],
        ..Table::new("Compared with earlier runs", &columns, rows)
    };
    table
        .without_idle_columns()
        .with_rows_in_log(REGRESSIONS_IN_LOG)
}

fn is_regression(difference: &Difference) -> bool {
    // A single request never fails the run, but its latency is worse if it is higher.
    let is_slower_request = difference.request.is_some() && difference.change > 0.0;
    let has_no_range = difference.before.lowest == difference.before.highest;
    let stands_out = difference.meaning != Meaning::Usual
        || (has_no_range && difference.change.abs() >= NOTICEABLE_CHANGE);
    let misses_gate = difference.fails || difference.is_excused;
    misses_gate || (stands_out && (difference.is_for_the_worse || is_slower_request))
}

/// The number that people look for first.
fn reference(differences: &[Difference]) -> Option<&Difference> {
    let mut percentiles = differences.iter().filter(|it| it.statistic == "p(95)");
    let of_requests = percentiles
        .clone()
        .find(|it| it.metric == "http_req_duration");
    of_requests.or(percentiles.next()).or(differences.first())
}

/// A request is not written as a submetric, because its name in tables is not the tag that a threshold would need.
fn name(difference: &Difference, origin: Option<&str>) -> String {
    let what = match &difference.request {
        Some(request) => without_origin(request, origin),
        None => difference.metric.clone(),
    };
    format!("{what} {}", difference.statistic)
}
