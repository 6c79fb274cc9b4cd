//! The table of this run's numbers next to those of earlier runs.

use protocol::Protocol;
use results::{Difference, Meaning, Quantity, Summary, main_latency};

use crate::document::{Row, Table};
use crate::wording::comparison_lines::conclusion_text;
use crate::wording::marks::difference_mark;
use crate::wording::request_names::{shared_origin, without_origin};
use crate::wording::values::{compared_value_text, comparison_text};

const CHANGES_IN_LOG: usize = 8;

pub fn comparison(summary: &Summary) -> Table {
    let with_unit =
        |difference: &Difference, value| compared_value_text(summary, difference, value);
    Table {
        conclusion: summary.conclusion().map(conclusion_text),
        ..differences_table(&summary.differences, with_unit)
    }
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
    let reference = main_latency(all).or(unjudged_latency(all)).or(all.first());
    let origin = shared_origin(all.iter().filter_map(|value| value.request.as_deref()));

    let mut rows = Vec::new();
    for difference in differences {
        let text = |value: f64| {
            let has_held_none = difference.quantity == Quantity::Load && value == 0.0;
            if has_held_none {
                "none".to_owned()
            } else {
                with_unit(difference, value)
            }
        };
        let before = &difference.before;
        let (lowest, highest) = (text(before.lowest), text(before.highest));
        let range = if lowest == highest {
            String::new()
        } else {
            format!("{lowest} to {highest}")
        };
        let cells = vec![
            name(difference, origin.as_deref()),
            range,
            text(before.median),
            text(difference.now),
            comparison_text(difference),
        ];
        let is_reference = reference.is_some_and(|it| std::ptr::eq(it, difference));
        let is_minor =
            !is_news(difference) && !is_reference && difference.quantity != Quantity::Load;
        rows.push(Row { is_minor, ..Row::new(difference_mark(difference), cells) });
    }
    let columns = ["earlier range", "before", "now", "change"];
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

/// After an outage or an aborted ramp, no time is judged.
fn unjudged_latency(all: &[Difference]) -> Option<&Difference> {
    let is_of_requests = |value: &Difference| Protocol::of_duration_metric(&value.metric).is_some();
    all.iter()
        .find(|value| is_of_requests(value) && value.statistic == "p(95)")
}

fn is_news(difference: &Difference) -> bool {
    difference.is_within_noise || difference.meaning != Meaning::Usual
}

/// A request is not written as a submetric, because its name in tables is not the tag that a threshold would need.
fn name(difference: &Difference, origin: Option<&str>) -> String {
    if difference.quantity == Quantity::Load {
        return format!("highest load that held, {}", difference.statistic);
    }
    let what = match &difference.request {
        Some(request) => without_origin(request, origin),
        None => difference.metric.clone(),
    };
    format!("{what} {}", difference.statistic)
}
