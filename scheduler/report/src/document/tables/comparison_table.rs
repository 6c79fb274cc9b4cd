//! The table of this run's numbers next to those of earlier runs.

use results::{Difference, Meaning, Summary, main_latency};

use crate::document::{Row, Table};
use crate::wording::marks::difference_mark;
use crate::wording::request_names::{shared_origin, without_origin};
use crate::wording::values::{compared_value_text, comparison_text};

const CHANGES_IN_LOG: usize = 8;
/// The log leaves out smaller changes of a p(99) or a single request.
const LARGE_CHANGE_OF_DETAIL: f64 = 0.25;

pub fn comparison(summary: &Summary) -> Table {
    let with_unit =
        |difference: &Difference, value| compared_value_text(summary, difference, value);
    differences_table(&summary.differences, with_unit)
}

/// What misses the gate comes first, then other changes in either direction, and the largest of each kind at the top.
/// The log shows only these, and the latency of all requests.
pub fn differences_table(
    all: &[Difference],
    with_unit: impl Fn(&Difference, f64) -> String,
) -> Table {
    let mut differences = Vec::from_iter(all);
    let size = |value: &Difference| if is_news(value) { value.change.abs() } else { 0.0 };
    differences.sort_by(|one, other| size(other).total_cmp(&size(one)));
    differences.sort_by_key(|value| {
        (
            !value.fails,
            !value.is_within_noise,
            !is_news(value),
            !value.is_judged,
            value.statistic == "p(99)",
        )
    });
    let reference = main_latency(all).or(all.first());
    let origin = shared_origin(all.iter().filter_map(|value| value.request.as_deref()));

    let mut rows = Vec::new();
    for difference in differences {
        let text = |value| with_unit(difference, value);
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
        let is_minor = !is_news(difference) && !is_reference;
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
        .with_rows_in_log(CHANGES_IN_LOG)
}

fn is_news(difference: &Difference) -> bool {
    let is_large_enough = !difference.is_detail() || difference.size() >= LARGE_CHANGE_OF_DETAIL;
    difference.is_within_noise || (difference.meaning != Meaning::Usual && is_large_enough)
}

/// A request is not written as a submetric, because its name in tables is not the tag that a threshold would need.
fn name(difference: &Difference, origin: Option<&str>) -> String {
    let what = match &difference.request {
        Some(request) => without_origin(request, origin),
        None => difference.metric.clone(),
    };
    format!("{what} {}", difference.statistic)
}
