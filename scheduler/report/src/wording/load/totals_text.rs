//! The words and numbers for the totals of `--start-only`.

use program::units::{bytes_text, counted, number_text, percent_text, short_duration_text};
use protocol::{Attempts, MissingTotals, RunnerName, Work};
use record::{RangeOfRunners, RunnerValues, StageTotals, ValueUnit};

use crate::wording::common::phrases::shown_count;

/// What takes the place of `--min-load`.
pub const ADVICE_ON_DROPS: &str = "to fail a test that drops iterations, give the script the threshold dropped_iterations: ['count==0']";
const MAX_NAMES: usize = 3;

/// `k6 dropped 251 of 272 iterations, and load-1 was the weakest`
pub fn many_dropped_text(
    work: Work,
    planned: Option<u64>,
    is_exact: bool,
    weakest: Option<&RunnerName>,
) -> String {
    let dropped = count_text(work.dropped);
    let mut text = if is_exact && work.iterations > 0 {
        // Each k6 may start one iteration more than it plans, and counts none that it cuts off.
        let all = planned.unwrap_or(work.due_iterations());
        format!("k6 dropped {dropped} of {} iterations", count_text(all))
    } else {
        format!("k6 dropped at least {dropped} of its iterations")
    };
    if let Some(weakest) = weakest {
        text += &format!(", and {weakest} was the weakest");
    }
    text
}

pub fn no_totals_text(runners: &[RunnerName], cause: MissingTotals) -> String {
    let why = match cause {
        MissingTotals::SummaryOff => "k6's summary is off",
        MissingTotals::ExportOff => "an empty --summary-export= turns them off",
        MissingTotals::ChangedSummary => {
            "the script seems to change handleSummary()'s data, so an export could break its report"
        }
        MissingTotals::WrapperNamesExport => "a wrapper around k6 sets --summary-export",
        MissingTotals::NotWritten => "k6 exported no summary",
        MissingTotals::Unreadable => "k6's export is unreadable, in its new format, or over 64 MB",
        MissingTotals::NoLastReport => "no final status report arrived",
        MissingTotals::SharedExport => "they export to the same file",
    };
    format!("no totals from {}: {why}", names_text(runners))
}

/// `load-0, load-1, load-2, and 5 others`
pub fn names_text(runners: &[RunnerName]) -> String {
    let (named, others) = runners.split_at(shown_count(runners.len(), MAX_NAMES));
    let mut names: Vec<_> = named.iter().map(RunnerName::to_string).collect();
    if !others.is_empty() {
        names.push(format!("and {}", counted(others.len(), "other")));
    }
    names.join(", ")
}

/// `1,417,352`
pub fn count_text(count: u64) -> String {
    if count < 1000 {
        return count.to_string();
    }
    format!("{},{:03}", count_text(count / 1000), count % 1000)
}

/// `8.41` or `18,000`
pub fn per_second_text(rate: f64) -> String {
    if rate < 1000.0 {
        number_text(rate)
    } else {
        count_text(rate.round() as u64)
    }
}

/// `41.2–212ms`, or `950ms–1.2s`
pub fn duration_range_text(range: &RangeOfRunners) -> String {
    range_text(range, short_duration_text)
}

/// `103–105ms`, `0.00–1.25%` or `12/s–14/s`
pub fn runner_values_text(values: &RunnerValues) -> String {
    range_text(&values.range, |value| value_text(value, values.unit))
}

pub fn value_text(value: f64, unit: ValueUnit) -> String {
    match unit {
        ValueUnit::Milliseconds => short_duration_text(value),
        ValueUnit::Share => percent_text(value),
        ValueUnit::Bytes => bytes_text(value),
        ValueUnit::BytesPerSecond => format!("{}/s", bytes_text(value)),
        ValueUnit::PerSecond => format!("{}/s", number_text(value)),
        ValueUnit::Plain => number_text(value),
    }
}

fn range_text(range: &RangeOfRunners, with_unit: impl Fn(f64) -> String) -> String {
    let lowest = with_unit(range.lowest);
    let highest = with_unit(range.highest);
    if lowest == highest {
        return lowest;
    }
    let without_shared_unit = ["ms", "µs", "%"]
        .into_iter()
        .filter(|unit| highest.ends_with(unit))
        .find_map(|unit| lowest.strip_suffix(unit));
    format!("{}–{highest}", without_shared_unit.unwrap_or(&lowest))
}

/// Empty if k6's summary lacks that percentile.
pub fn p95_range_text(sum: &StageTotals) -> String {
    sum.request_duration
        .get("p(95)")
        .map_or_default(duration_range_text)
}

/// None unless both counts are known, and there was an attempt.
pub fn share_of_total_text(failed: Option<u64>, all: Option<u64>) -> Option<String> {
    Attempts { requests: all?, failed: failed? }
        .failed_share()
        .map(percent_text)
}
