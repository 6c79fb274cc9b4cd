//! Measured values and their changes as text.

use chrono::{DateTime, Utc};
use program::units::{counted, duration_text, number_text, percent_text};
use protocol::RunnerName;
use record::{Meaning, Threshold, ThresholdVerdict};
use results::{
    Difference, GateExcuse, MIN_DIVISOR, MeasuredStage, Quantity, Summary, is_about_target,
};

/// k6's metric with the durations of the requests that did not fail.
pub const GOOD_REQUESTS: &str = "http_req_duration{expected_response:true}";

/// The share of requests that failed, from 0 to 1.
pub fn failed_share(measured: &MeasuredStage) -> f64 {
    let share = measured.merged.value("http_req_failed", "rate");
    share.unwrap_or_default()
}

/// Names the runners whose samples a metric lacks, as in `without runner-2`. None if the metric is complete.
pub fn missing_runners_text(
    summary: &Summary,
    measured: &MeasuredStage,
    metric: &str,
) -> Option<String> {
    if is_about_target(metric) {
        return None;
    }
    let mut missing_entirely = Vec::new();
    let mut missing_last_samples = Vec::new();
    // An unfinished runner ended without a result, but it may have reported this metric while it ran.
    for runner in &measured.unfinished {
        let has_reported_metric = runner.metrics.iter().any(|name| name == metric);
        if has_reported_metric {
            missing_last_samples.push(&runner.name);
        } else {
            missing_entirely.push(&runner.name);
        }
    }
    // A runner's result can also lack a metric, for instance if some of its samples were infinite.
    for row in &summary.runners {
        let Some(own) = &row.measured else {
            continue;
        };
        if own.missing_metrics.iter().any(|name| name == metric) {
            missing_entirely.push(&row.runner);
        }
    }
    // Mention only the worse kind of gap.
    if !missing_entirely.is_empty() {
        Some(format!("without {}", name_or_number(&missing_entirely)))
    } else if !missing_last_samples.is_empty() {
        Some(format!("without the last samples of {}", name_or_number(&missing_last_samples)))
    } else {
        None
    }
}

/// The name of a single runner, or a text such as `3 runners`.
fn name_or_number(runners: &[&RunnerName]) -> String {
    match runners {
        [only] => only.to_string(),
        _ => counted(runners.len(), "runner"),
    }
}

/// What was measured for a threshold, as text.
pub struct MeasuredText {
    /// The value over all runners, such as `8.45ms`.
    pub value: String,
    /// The range in which the exact value lies, such as `8.42ms to 8.5ms`. None if `value` is exact.
    pub bounds: Option<String>,
}

pub fn measured_text(measured: &MeasuredStage, threshold: &Threshold) -> MeasuredText {
    let has_no_value = match threshold.verdict {
        ThresholdVerdict::NoSamples | ThresholdVerdict::NotEvaluated => true,
        ThresholdVerdict::Passed => threshold.lacks_samples,
        // It has failed because k6 took 0 for its value.
        ThresholdVerdict::Failed => false,
    };
    if has_no_value {
        return MeasuredText { value: "no samples".to_owned(), bounds: None };
    }
    // With several scripts, a threshold may apply only to the metrics of its own script.
    let merged = measured.merged_for(threshold);
    let with_unit = |value| merged.format(&threshold.metric, &threshold.statistic, value);
    let low = with_unit(threshold.measured.low);
    let high = with_unit(threshold.measured.high);
    // Compare the rounded texts, so that a range that is too narrow to show is left out.
    let bounds = if low == high { None } else { Some(format!("{low} to {high}")) };
    MeasuredText { value: with_unit(threshold.measured.value), bounds }
}

/// A value of a number that is compared with earlier runs.
pub fn quantity_text(difference: &Difference, value: f64) -> String {
    match difference.quantity {
        Quantity::Time => duration_text(value),
        Quantity::Throughput => format!("{}/s", number_text(value)),
        Quantity::FailedShare { .. } | Quantity::PassedShare { .. } => percent_text(value),
        Quantity::Amount | Quantity::Faults | Quantity::Other => number_text(value),
    }
}

/// The same in a run's own result, whose script may set the unit of times.
pub fn compared_value_text(
    measured: &MeasuredStage,
    difference: &Difference,
    value: f64,
) -> String {
    if difference.quantity == Quantity::Time {
        measured.merged.time_text(value)
    } else {
        quantity_text(difference, value)
    }
}

/// How a number differs from the earlier one that it is held against, such as `+12%`. If it is itself a share, such as the
/// share of failed requests, the change is in percentage points: from 1% to 3% is `+2 points`.
pub fn change_text(difference: &Difference) -> String {
    let step = difference.now - difference.reference();
    if difference.points.is_some() {
        return points_text(100.0 * step);
    }
    if difference.now > 0.0 && difference.reference() == 0.0 {
        return "from none".to_owned();
    }
    let percent = (100.0 * step / difference.reference().max(MIN_DIVISOR)).round();
    // A tiny decrease is rounded to -0.0, which equals 0.0, but would be shown as `-0%`.
    let shown_percent = if percent == 0.0 { 0.0 } else { percent };
    format!("{shown_percent:+.0}%")
}

fn points_text(points: f64) -> String {
    let text = format!("{points:+.1}");
    let number = text.strip_suffix(".0").unwrap_or(&text);
    let unit = if matches!(number, "+1" | "-1") { "point" } else { "points" };
    format!("{number} {unit}")
}

/// Whether its change is too small to write.
pub fn is_unmoved(difference: &Difference) -> bool {
    let digits = change_text(difference);
    !difference.is_excused() && matches!(&digits[1..], "0%" | "0 points")
}

/// The change of a number, and what it means if it is larger than usual: `+12%, worse`.
pub fn comparison_text(difference: &Difference) -> String {
    let change = change_text(difference);
    match difference.meaning {
        Meaning::Usual if is_unmoved(difference) => "as before".to_owned(),
        Meaning::Worse if difference.latest.is_some() => format!("{change}, worse than the latest"),
        Meaning::Better => format!("{change}, better"),
        Meaning::Worse => format!("{change}, worse"),
        _ if !difference.is_within_noise => change,
        _ if difference.excuse == Some(GateExcuse::OneSample) => format!("{change}, one sample"),
        _ => format!("{change}, may be chance"),
    }
}

/// As in a manifest: `100m`, or `1.5` for more than one core.
pub fn cpu_text(cores: f64) -> String {
    if 0.0 < cores && cores < 1.0 {
        format!("{}m", rounded_text(1e3 * cores))
    } else {
        number_text(cores)
    }
}

pub const MEBIBYTE: f64 = 1024.0 * 1024.0;
pub const GIBIBYTE: f64 = 1024.0 * MEBIBYTE;

/// As in a manifest: `64Mi` or `2Gi`.
pub fn memory_text(bytes: f64) -> String {
    if bytes < GIBIBYTE {
        format!("{}Mi", rounded_text(bytes / MEBIBYTE))
    } else {
        format!("{}Gi", number_text(bytes / GIBIBYTE))
    }
}

/// `0.25`, `2.5` or `43`
pub fn rounded_text(value: f64) -> String {
    number_text(program::units::rounded(value))
}

/// `98`, `1200` or `30.38M`
pub fn short_number_text(value: f64) -> String {
    for (size, suffix) in [(1e12, "T"), (1e9, "G"), (1e6, "M")] {
        if value.abs() >= size {
            return format!("{}{suffix}", number_text(value / size));
        }
    }
    number_text(value)
}

/// For an axis of things that can only be counted. Empty for a fraction.
pub fn whole_number_text(value: f64) -> String {
    if value.fract() == 0.0 {
        short_number_text(value)
    } else {
        String::new()
    }
}

/// `2026-03-01 14:03:20 UTC`
pub fn date_text(time: DateTime<Utc>) -> String {
    time.format("%Y-%m-%d %H:%M:%S UTC").to_string()
}

#[cfg(test)]
mod tests {
    use record::{MeasuredByRunner, RunnerRow};
    use results::fixtures;
    use serde_json::json;

    use super::*;

    #[test]
    fn only_one_point_is_singular() {
        let texts = [1.0, -1.04, 1.5, 11.0, 0.0].map(points_text);
        assert_eq!(texts, ["+1 point", "-1 point", "+1.5 points", "+11 points", "+0 points"]);
    }

    #[test]
    fn a_runner_with_infinite_samples_is_missing_in_a_threshold() {
        let metrics = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count>5": false}}});
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        let mut summary = fixtures::summary(&outcome);
        assert_eq!(missing_runners_text(&summary, fixtures::measured(&summary), "orders"), None);
        let measured = MeasuredByRunner {
            missing_metrics: vec!["orders".to_owned()],
            ..MeasuredByRunner::default()
        };
        let runner =
            RunnerRow { runner: "b".into(), measured: Some(measured), ..RunnerRow::default() };
        summary.runners.push(runner);
        assert_eq!(
            missing_runners_text(&summary, fixtures::measured(&summary), "orders").as_deref(),
            Some("without b")
        );
        assert_eq!(missing_runners_text(&summary, fixtures::measured(&summary), "http_reqs"), None);
    }
}
