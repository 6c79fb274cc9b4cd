//! A `--find-limit` search as text: a table that gets a new line after each trial, and the answer in the last line.

use program::units::duration_text;
use results::search::{LoadUnit, Search, Trial, Verdict};

use super::answer_text::{
    amount_text, answer_mark, answer_text, note, share_text, target_text, trial_text,
};

/// The table row for the latest trial. For the first trial, this includes the table's header.
pub fn trial_line(search: &Search) -> String {
    let Some((trial, earlier)) = search.trials.split_last() else {
        return String::new();
    };
    let mut text = String::new();
    if earlier.is_empty() {
        text += &format!("\n  {:>8}  {:>14}  {:>9}\n", "load", search.unit.name(), "p(95)");
    }
    let unit_suffix = if search.unit == LoadUnit::Users { "" } else { "/s" };
    let load = format!("{}{unit_suffix}", amount_text(search.load(trial)));
    let p95 = trial.measured.p95.map(duration_text).unwrap_or_default();
    let verdict = trial_text(trial);
    // A load that does not hold is tried a second time, to confirm the result.
    let is_repeated = trial.verdict != Verdict::Holds && repeats_earlier_result(trial, earlier);
    let twice = if is_repeated { "  (twice)" } else { "" };
    let target_shortages = target_text(search, trial);
    // `part` is the fraction of the script's load that the trial ran with.
    let share = share_text(trial.part.share());
    text += &format!("  {share:>8}  {load:>14}  {p95:>9}   {verdict}{target_shortages}{twice}\n");
    text
}

/// Whether an earlier trial had the same load and the same result.
fn repeats_earlier_result(trial: &Trial, earlier: &[Trial]) -> bool {
    let verdict = trial_text(trial);
    earlier
        .iter()
        .any(|other| other.part == trial.part && trial_text(other) == verdict)
}

/// The end of the table: the answer, and whether it is good.
pub fn last_lines(search: &Search) -> String {
    let mark = answer_mark(search).symbol();
    let note = match note(search) {
        Some(caveat) => format!("    {caveat}\n"),
        None => String::new(),
    };
    format!("\n{note}  {mark} {}\n", answer_text(search))
}
