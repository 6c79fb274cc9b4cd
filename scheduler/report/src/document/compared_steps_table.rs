//! The table with each load's result before and now.

use program::units::{percent_text, short_duration_text};
use record::{ComparedSteps, Step, StepPair};
use screen::LongNames;
use screen::Need::{Essential, Usual};

use crate::document::Table;
use crate::document::steps_table::step_row;
use crate::document::table_builder::TableBuilder;
use crate::wording::load::step_text::{step_load_text, step_time_text};

const TITLE: &str = "Steps, before → now";
const STEPS_IN_LOG: usize = 12;

/// Has no rows without `compared`.
pub fn compared_steps_table(compared: Option<&ComparedSteps>) -> Table {
    let pairs = compared.map_or(&[][..], |compared| &compared.steps);
    // Of too many steps, the log skips the first ones, as long as the next one is not missed on either side.
    let first_miss = pairs.iter().position(is_missed).unwrap_or(pairs.len());
    let surplus = pairs.len().saturating_sub(STEPS_IN_LOG);
    let skipped = surplus.min(first_miss.saturating_sub(1));
    let steps: Vec<_> = pairs
        .iter()
        .filter_map(|pair| Some((pair.either()?, pair)))
        .collect();
    let mut columns = TableBuilder::new(TITLE, &steps, |(step, _)| step_row(step));
    columns.column("time", Usual, |(step, _)| step_time_text(step));
    columns.column("good/s", Usual, |(_, pair)| {
        both_text(pair, |step| Some(format!("{:.1}", step.good_per_second)))
    });
    columns.column("failed", Essential, |(_, pair)| failed_text(pair));
    columns.column("p(95)", Essential, |(_, pair)| {
        both_text(pair, |step| step.p95.map(short_duration_text))
    });
    let mut table = columns.build().without_idle_columns();
    for row in table.rows.iter_mut().take(skipped) {
        row.is_minor = true;
    }
    Table {
        rows_in_log: STEPS_IN_LOG,
        minor_rows: "before these",
        long_names: LongNames::Wrap,
        conclusion: compared.and_then(last_held_sentence),
        ..table
    }
}

fn is_missed(pair: &StepPair) -> bool {
    pair.before
        .iter()
        .chain(&pair.now)
        .any(|step| step.holds == Some(false))
}

fn failed_text(pair: &StepPair) -> Option<String> {
    let has_failures = pair
        .before
        .iter()
        .chain(&pair.now)
        .any(|step| step.failed > 0);
    has_failures.then(|| both_text(pair, |step| step.failed_share().map(percent_text)))
}

/// `2.18s → 215ms`
fn both_text(pair: &StepPair, text: fn(&Step) -> Option<String>) -> String {
    let side = |step: Option<&Step>| step.and_then(text).unwrap_or_else(|| "–".to_owned());
    format!("{} → {}", side(pair.before.as_ref()), side(pair.now.as_ref()))
}

/// It only names both loads. Whether they clearly differ is for the comparison's conclusion to say.
fn last_held_sentence(compared: &ComparedSteps) -> Option<String> {
    let held = compared.last_held.as_ref()?;
    let load = |step: &Option<Step>| step.as_ref().map_or("none".to_owned(), step_load_text);
    let text =
        format!("Highest load that held: {} before, {} now", load(&held.before), load(&held.now));
    let remark = if compared.has_other_thresholds {
        " The runs had different thresholds."
    } else {
        ""
    };
    Some(format!("{text}.{remark}"))
}
