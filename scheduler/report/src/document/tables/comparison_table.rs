//! The table of this run's numbers next to those of earlier runs.

use std::ptr;

use record::{EarlierRun, Meaning};
use results::{Difference, Quantity, Summary, Topic, main_latency};
use screen::Need::{Essential, Spare, Usual};

use crate::document::table_builder::TableBuilder;
use crate::document::{Row, Table};
use crate::wording::common::marks::difference_mark;
use crate::wording::common::request_names::{public_metric, shared_origin, without_origin};
use crate::wording::common::test_names::TestNames;
use crate::wording::common::values::{
    compared_value_text, comparison_text, is_unmoved, quantity_text,
};
use crate::wording::comparing::{conclusion_line, earlier_runs_text, load_unit};

/// Beyond this, the log only counts the values that changed.
const CHANGES_IN_LOG: usize = 50;

pub fn comparison(summary: &Summary) -> Table {
    let with_unit = |difference: &Difference, value| match summary.measured() {
        Some(measured) => compared_value_text(measured, difference, value),
        None => quantity_text(difference, value),
    };
    let conclusion = summary.conclusion.as_ref();
    Table {
        conclusion: conclusion
            .map(|found| conclusion_line(found, &TestNames::for_stage(summary)).whole_text()),
        ..differences_table(&summary.differences, &summary.earlier_runs, with_unit)
    }
}

/// What misses the gate comes first, then the losses and the gains, each with the largest first, and then other changes.
/// The log shows only these, and the main values that differ at all.
pub fn differences_table(
    all: &[Difference],
    earlier_runs: &[EarlierRun],
    with_unit: impl Fn(&Difference, f64) -> String,
) -> Table {
    let mut differences: Vec<_> = all.iter().collect();
    differences.sort_by_key(|row| {
        let groups = [
            row.fails,
            row.meaning == Meaning::Worse,
            row.meaning == Meaning::Better,
            row.is_excused() || row.is_leading_part,
            is_main(row, all),
            is_news(row),
        ];
        (row.is_repeated, groups.iter().take_while(|belongs| !**belongs).count())
    });
    let is_shown = |row: &Difference| is_news(row) || (is_main(row, all) && !is_unmoved(row));
    // A table needs a row, even if nothing has moved.
    let only_row = main_latency(all)
        .or(all.first())
        .filter(|_| !all.iter().any(is_shown));
    let origin = shared_origin(all.iter().filter_map(|row| row.request.as_deref()));

    let text = |difference: &Difference, value: f64| {
        let has_held_none = difference.quantity == Quantity::Amount && value == 0.0;
        if has_held_none {
            "none".to_owned()
        } else if difference.topic == Topic::Threshold {
            if value > 0.0 { "missed" } else { "held" }.to_owned()
        } else {
            with_unit(difference, value)
        }
    };
    let mut table = TableBuilder::new("Compared with earlier runs", &differences, |row| {
        let is_minor = row.is_repeated
            || (!is_shown(row) && !only_row.is_some_and(|only| ptr::eq(only, *row)));
        Row {
            is_minor,
            ..Row::named(difference_mark(row), name(row, origin.as_deref()))
        }
    });
    table.column("earlier range", Spare, |row| {
        let lowest = text(row, row.before.lowest);
        let highest = text(row, row.before.highest);
        (lowest != highest).then(|| format!("{lowest} to {highest}"))
    });
    table.column("before", Usual, |row| text(row, row.reference()));
    table.column("now", Essential, |row| text(row, row.now));
    table.column("change", Essential, |row| comparison_text(row));
    let mut caption = earlier_runs_text(earlier_runs).map(|runs| format!("before: {runs}"));
    if all.iter().any(Difference::is_time_of_slowest_runner) {
        caption = caption.map(|runs| format!("{runs}. Each time is the slowest runner's"));
    }
    if all.iter().any(|row| row.follows_gain) {
        caption = caption.map(|runs| {
            format!("{runs}. After a lasting gain, a value has only the runs since then")
        });
    }
    Table {
        minor_rows: "more values in the report",
        caption: caption.filter(|_| !all.is_empty()),
        ..table.build()
    }
    .without_idle_columns()
    .with_rows_in_log(CHANGES_IN_LOG)
}

/// The limit of a stress test, or else the failures, the rate and the latency of all requests.
fn is_main(row: &Difference, all: &[Difference]) -> bool {
    let is_of_limit = |row: &Difference| matches!(row.topic, Topic::HeldLoad | Topic::HighestLoad);
    let is_latency = main_latency(all).is_some_and(|latency| ptr::eq(latency, row));
    let is_total =
        row.statistic == "rate" && matches!(&*row.metric, "http_req_failed" | "iterations");
    is_of_limit(row) || is_latency || (is_total && !all.iter().any(is_of_limit))
}

fn is_news(difference: &Difference) -> bool {
    difference.is_excused() || difference.is_leading_part || difference.meaning != Meaning::Usual
}

/// A request is not written as a submetric, because its name in tables is not the tag that a threshold would need.
fn name(difference: &Difference, origin: Option<&str>) -> String {
    let Difference { metric, statistic, topic, quantity, request, .. } = difference;
    let request = request
        .as_ref()
        .map(|request| without_origin(request, origin));
    match (topic, request) {
        (Topic::HeldLoad, _) => format!("highest load that held, {}", load_unit(difference)),
        (Topic::Threshold, _) => public_metric(metric),
        (Topic::HighestLoad, _) => "good/s at the highest load".to_owned(),
        (Topic::TimeAtHighestLoad, _) => format!("{statistic} at the highest load"),
        (Topic::LightLoad, Some(request)) => format!("{request} {statistic} at light load"),
        (Topic::LightLoad, None) if *quantity == Quantity::Time => {
            "median at light load".to_owned()
        }
        (Topic::LightLoad | Topic::Hangs | Topic::Outage, _) => metric.clone(),
        (_, request) => format!("{} {statistic}", request.as_ref().unwrap_or(metric)),
    }
}
