//! The table of this run's numbers next to those of earlier runs.

use results::{Difference, EarlierRun, Meaning, Quantity, Summary, Topic, main_latency};
use screen::Need::{Essential, Spare, Usual};

use crate::document::table_builder::TableBuilder;
use crate::document::{Row, Table};
use crate::wording::common::marks::difference_mark;
use crate::wording::common::request_names::{public_metric, shared_origin, without_origin};
use crate::wording::common::values::{compared_value_text, comparison_text, quantity_text};
use crate::wording::comparing::comparison_lines::{
    conclusion_text, earlier_runs_text, load_unit, slowest_time_name,
};

/// Beyond this, the log only counts the values that changed.
const CHANGES_IN_LOG: usize = 50;

pub fn comparison(summary: &Summary) -> Table {
    let with_unit = |difference: &Difference, value| match summary.measured() {
        Some(measured) => compared_value_text(measured, difference, value),
        None => quantity_text(difference, value),
    };
    Table {
        conclusion: summary.conclusion().map(conclusion_text),
        ..differences_table(&summary.differences, &summary.earlier_runs, with_unit)
    }
}

/// What misses the gate comes first, then gains and losses in the order in which they decide, and then other changes. The
/// log shows only these, the limit, and the latency of all requests.
pub fn differences_table(
    all: &[Difference],
    earlier_runs: &[EarlierRun],
    with_unit: impl Fn(&Difference, f64) -> String,
) -> Table {
    let mut differences: Vec<_> = all.iter().collect();
    differences.sort_by_key(|row| {
        let groups = [
            row.fails,
            row.meaning.is_gain_or_loss(),
            row.is_excused(),
            is_key(row),
            is_news(row),
        ];
        groups.iter().take_while(|belongs| !**belongs).count()
    });
    let reference = main_latency(all).or(all.first());
    let origin = shared_origin(all.iter().filter_map(|row| row.value.request.as_deref()));

    let text = |difference: &Difference, value: f64| {
        let has_held_none = difference.value.quantity == Quantity::Amount && value == 0.0;
        if has_held_none {
            "none".to_owned()
        } else {
            with_unit(difference, value)
        }
    };
    let mut table = TableBuilder::new("Compared with earlier runs", &differences, |row| {
        difference_row(row, reference, origin.as_deref())
    });
    table.column("earlier range", Spare, |row| {
        let lowest = text(row, row.before.lowest);
        let highest = text(row, row.before.highest);
        (lowest != highest).then(|| format!("{lowest} to {highest}"))
    });
    table.column("before", Usual, |row| text(row, row.before.median));
    table.column("now", Essential, |row| text(row, row.now));
    table.column("change", Essential, |row| comparison_text(row));
    let caption = earlier_runs_text(earlier_runs).map(|runs| format!("before: {runs}"));
    Table {
        minor_rows: "more values in the report",
        caption: caption.filter(|_| !all.is_empty()),
        ..table.build()
    }
    .without_idle_columns()
    .with_rows_in_log(CHANGES_IN_LOG)
}

fn difference_row(
    difference: &Difference,
    reference: Option<&Difference>,
    origin: Option<&str>,
) -> Row {
    let is_reference = reference.is_some_and(|row| std::ptr::eq(row, difference));
    let is_minor = !is_news(difference) && !is_reference && !is_key(difference);
    Row {
        is_minor,
        ..Row::named(difference_mark(difference), name(difference, origin))
    }
}

fn is_key(difference: &Difference) -> bool {
    matches!(
        difference.value.topic,
        Topic::HeldLoad | Topic::HighestLoad | Topic::Outage | Topic::Counted
    )
}

fn is_news(difference: &Difference) -> bool {
    difference.is_excused() || difference.meaning != Meaning::Usual
}

/// A request is not written as a submetric, because its name in tables is not the tag that a threshold would need.
fn name(difference: &Difference, origin: Option<&str>) -> String {
    let Difference { metric, statistic, value, .. } = difference;
    let request = value
        .request
        .as_ref()
        .map(|request| without_origin(request, origin));
    match (value.topic, request) {
        (Topic::HeldLoad, _) => format!("highest load that held, {}", load_unit(difference)),
        (Topic::Threshold, _) => format!("runners that missed {}", public_metric(metric)),
        (Topic::HighestLoad, _) => "good/s at the highest load".to_owned(),
        (Topic::TimeAtHighestLoad, _) => format!("{statistic} at the highest load"),
        (Topic::LightLoad, Some(request)) => format!("{request} {statistic} at light load"),
        (Topic::LightLoad, None) if value.quantity == Quantity::Time => {
            "median at light load".to_owned()
        }
        (Topic::Counted, _) if value.quantity == Quantity::Time => slowest_time_name(statistic),
        (Topic::Counted | Topic::LightLoad | Topic::Hangs | Topic::Outage, _) => metric.clone(),
        (_, request) => format!("{} {statistic}", request.as_ref().unwrap_or(metric)),
    }
}
