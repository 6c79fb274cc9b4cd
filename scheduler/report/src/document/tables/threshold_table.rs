//! The table of thresholds.

use std::collections::BTreeSet;
use std::ops::Range;

use program::units;
use protocol::{Condition, Emptiness};
use record::{RunnerThreshold, Threshold, ThresholdVerdict};
use results::{CountedStage, MeasuredStage, StageNumbers, Summary};
use screen::LongNames;

use crate::document::{REMARK_COLUMN, Row, Table};
use crate::wording::common::marks::{FAILED, PASSED, UNDECIDED, threshold_mark};
use crate::wording::common::request_names::public_metric;
use crate::wording::common::stretches::stretches_text;
use crate::wording::common::values::{measured_text, missing_runners_text};
use crate::wording::load::threshold_limits;
use crate::wording::load::totals_text::{runner_values_text, value_text};

const TITLE: &str = "Thresholds";

pub fn thresholds(summary: &Summary) -> Table {
    let mut table = match &summary.numbers {
        StageNumbers::Measured(measured) => measured_thresholds(summary, measured),
        StageNumbers::Counted(counted) => counted_thresholds(counted),
    };
    for row in &mut table.rows {
        row.public_name = Some(public_metric(&row.cells[0]));
    }
    Table { long_names: LongNames::KeepWords, ..table }.with_rows_in_log(usize::MAX)
}

/// Failed ones come first, in the order in which they were missed.
fn measured_thresholds(summary: &Summary, measured: &MeasuredStage) -> Table {
    let mut thresholds: Vec<_> = measured
        .thresholds
        .iter()
        .map(|threshold| (threshold, threshold_limits::misses(threshold, summary, measured)))
        .collect();
    thresholds.sort_by_key(|(threshold, missed)| {
        let missed_from = missed.first().map_or(i64::MAX, |time| time.start);
        // `false` sorts before `true`, so failed thresholds come first.
        (!threshold.has_failed(), missed_from)
    });

    let rows: Vec<_> = thresholds
        .iter()
        .map(|(threshold, missed)| measured_row(summary, measured, threshold, missed))
        .collect();
    // If there are several scripts, each threshold is evaluated over the runners of one of them.
    let heading = if measured.scripts.is_empty() { "all runners" } else { "measured" };
    Table::new(TITLE, &[heading, REMARK_COLUMN], rows)
}

fn measured_row(
    summary: &Summary,
    measured: &MeasuredStage,
    threshold: &Threshold,
    missed: &[Range<i64>],
) -> Row {
    let text = measured_text(measured, threshold);
    let mut remarks = Vec::new();
    // A merged percentile is an estimate. Show its bounds if the exact value could change the verdict.
    if let Some(bounds) = text.bounds
        && threshold.is_close_to_limit()
    {
        remarks.push(format!("in the range {bounds}"));
    }
    remarks.extend(missing_runners_text(summary, measured, &threshold.metric));
    remarks.extend(missed_text(measured, threshold, missed));
    let cells = vec![threshold.name(), text.value, remarks.join("; ")];
    Row::new(threshold_mark(threshold.verdict), cells)
}

/// When or where a threshold was missed, such as `missed from 0:20 to 0:34`. None if there is nothing to add.
fn missed_text(
    measured: &MeasuredStage,
    threshold: &Threshold,
    missed: &[Range<i64>],
) -> Option<String> {
    if !matches!(threshold.verdict, ThresholdVerdict::Passed | ThresholdVerdict::Failed) {
        // It has no samples, so it was never missed.
        return None;
    }
    // In these runners, k6 failed the threshold on that runner's samples alone.
    let failing = threshold.failing_runners;
    let merged = measured.merged_for(threshold);
    let runners = merged.runners;
    if let Some(when) = stretches_text(missed, &merged.live_metrics.timeline) {
        Some(format!("missed {when}"))
    } else if failing > 0 && failing < runners {
        Some(format!("missed in {failing} of {runners} runners"))
    } else {
        None
    }
}

/// With `--start-only`, each k6 has judged them alone.
fn counted_thresholds(counted: &CountedStage) -> Table {
    let rows = counted.thresholds.iter().map(counted_row).collect();
    let table = Table::new(TITLE, &["each runner", "all runners", REMARK_COLUMN], rows);
    Table {
        caption: held_text(&counted.thresholds),
        conclusion: missing_statistics_text(&counted.thresholds),
        ..table
    }
    .without_columns_of(&[""])
}

fn counted_row(threshold: &RunnerThreshold) -> Row {
    let mark = if threshold.is_missed() {
        FAILED
    } else if threshold.doubt.is_some() {
        UNDECIDED
    } else {
        PASSED
    };
    let values = threshold.values.as_ref();
    let total = values.and_then(|values| Some(value_text(values.total?, values.unit)));
    let remark = (!has_simply_held(threshold)).then(|| threshold_text(threshold));
    let cells = [Some(threshold.name()), values.map(runner_values_text), total, remark];
    Row::new(mark, cells.map(Option::unwrap_or_default).into())
}

/// Whether it had samples, and held in all runners of its script.
fn has_simply_held(threshold: &RunnerThreshold) -> bool {
    !threshold.is_missed()
        && threshold.emptiness.is_none()
        && threshold.judged_in == threshold.runners
}

/// Says once what the rows without a remark have in common. None if there are no thresholds.
fn held_text(thresholds: &[RunnerThreshold]) -> Option<String> {
    let first = thresholds.first()?;
    let judging = "Each k6 judges its own value";
    let runners = if first.script.is_some() {
        "all runners of their scripts".to_owned()
    } else {
        format!("{} of {}", first.runners, units::counted(first.runners, "runner"))
    };
    let held = thresholds
        .iter()
        .filter(|threshold| has_simply_held(threshold))
        .count();
    Some(if held == 0 {
        format!("{judging}.")
    } else if held == thresholds.len() {
        format!("{judging}. All held in {runners}.")
    } else {
        format!("{judging}. Those without a remark held in {runners}.")
    })
}

/// None if k6 has exported the statistic of each threshold.
fn missing_statistics_text(thresholds: &[RunnerThreshold]) -> Option<String> {
    let statistics: BTreeSet<_> = thresholds
        .iter()
        .filter(|threshold| threshold.lacks_statistic)
        .filter_map(|threshold| Some(Condition::parse(&threshold.expression)?.statistic))
        .collect();
    let names: Vec<_> = statistics.into_iter().collect();
    (!names.is_empty()).then(|| {
        format!(
            "To see the missing values, add {} to the script's summaryTrendStats.",
            names.join(", ")
        )
    })
}

/// `missed in 1 of 4 runners`, or `held in 3 of 3 runners, 1 unknown`
pub fn threshold_text(threshold: &RunnerThreshold) -> String {
    let RunnerThreshold { missed_in, judged_in, .. } = *threshold;
    let runners = units::counted(judged_in, "runner");
    let known = if missed_in > 0 {
        format!("missed in {missed_in} of {runners}")
    } else if threshold.missed_by_sum {
        format!("missed by the sum of {runners}")
    } else {
        match (threshold.emptiness, threshold.doubt) {
            (Some(Emptiness::NoSamples), _) => format!("no samples in {runners}"),
            (Some(Emptiness::OnlyZeros), Some(_)) => format!("only zeros in {runners}"),
            (Some(Emptiness::OnlyZeros), None) => format!("no samples above 0 in {runners}"),
            (None, _) => format!("held in {judged_in} of {runners}"),
        }
    };
    match threshold.runners.saturating_sub(threshold.judged_in) {
        0 => known,
        unknown => format!("{known}, {unknown} unknown"),
    }
}
