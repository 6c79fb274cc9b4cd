//! A `--find-limit` search as text: a table that gets a new line after each trial, and the answer in the last line.

use program::units::short_duration_text;
use report::marks::mark_prefix;
use report::share_text;
use report::text::{marked_lines, verdict_lines};
use screen::{Line, Tone, Window, sentence};

use super::answer_text::{
    amount_text, answer_text, lines_above_answer, target_text, trial_mark, trial_text,
};
use super::search_document::verdict_kind;
use crate::{LoadUnit, Search, Trial, TrialVerdict};

/// The table row for the latest trial. For the first trial, this includes the table's header.
pub fn trial_lines(search: &Search, window: Window) -> Vec<Line> {
    let Some((trial, earlier)) = search.trials.split_last() else {
        return Vec::new();
    };
    let unit = search.unit.name();
    let cells = |share: &str, load: &str, p95: &str| format!("{share:>6}  {load:>12}  {p95:>7}  ");
    let mut lines = Vec::new();
    if earlier.is_empty() {
        lines.push(Line::default());
        lines.push(mark_prefix("").and(Tone::Faint, cells("load", unit, "p(95)")));
    }
    let unit_suffix = if search.unit == LoadUnit::Users { "" } else { "/s" };
    let load = format!("{}{unit_suffix}", amount_text(search.load(trial)));
    let p95 = trial.measured.p95.map_or_default(short_duration_text);
    // `part` is the fraction of the script's load that the trial ran with.
    let share = share_text(trial.part.share());
    let numbers =
        mark_prefix(trial_mark(trial).symbol()).and(Tone::Plain, cells(&share, &load, &p95));

    let mut text = trial_text(trial) + &target_text(search, trial);
    // A load that does not hold is tried a second time, to confirm the result.
    if trial.verdict != TrialVerdict::Holds && repeats_earlier_result(trial, earlier) {
        text += " (twice)";
    }
    lines.extend(sentence(&numbers, Tone::Plain, &text, window.columns));
    lines
}

/// Whether an earlier trial had the same load and the same result.
fn repeats_earlier_result(trial: &Trial, earlier: &[Trial]) -> bool {
    let verdict = trial_text(trial);
    earlier
        .iter()
        .any(|other| other.part == trial.part && trial_text(other) == verdict)
}

/// The end of the table: the answer, and whether it is good.
pub fn last_lines(search: &Search, window: Window) -> Vec<Line> {
    let mut lines = marked_lines(&lines_above_answer(search), window);
    lines.extend(verdict_lines(verdict_kind(search), &answer_text(search), window));
    lines
}
