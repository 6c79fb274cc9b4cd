//! The table with each load's result before and now.

use program::units::{percent_text, short_duration_text};
use results::{ComparedSteps, Step, StepPair};
use screen::LongNames;

use crate::document::{Row, Table};
use crate::wording::common::marks::{FAILED, PASSED};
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
    let mut rows: Vec<_> = pairs.iter().filter_map(row).collect();
    for row in rows.iter_mut().take(skipped) {
        row.is_minor = true;
    }
    Table {
        rows_in_log: STEPS_IN_LOG,
        minor_rows: "before these",
        long_names: LongNames::Wrap,
        conclusion: compared.and_then(last_held_sentence),
        ..Table::new(TITLE, &["time", "good/s", "failed", "p(95)"], rows).without_idle_columns()
    }
}

fn is_missed(pair: &StepPair) -> bool {
    pair.before
        .iter()
        .chain(&pair.now)
        .any(|step| step.holds == Some(false))
}

fn row(pair: &StepPair) -> Option<Row> {
    let mark = match pair.either()?.holds {
        Some(true) => PASSED,
        Some(false) => FAILED,
        None => "",
    };
    let has_failures = pair
        .before
        .iter()
        .chain(&pair.now)
        .any(|step| step.failed > 0);
    let failed = both_text(pair, |step| step.failed_share().map(percent_text));
    let cells = vec![
        step_load_text(pair.either()?),
        step_time_text(pair.either()?),
        both_text(pair, |step| Some(format!("{:.1}", step.good_per_second))),
        if has_failures { failed } else { String::new() },
        both_text(pair, |step| step.p95.map(short_duration_text)),
    ];
    Some(Row::new(mark, cells))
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
