//! Finds the thresholds that `--skip-first` could turn from failed to passed for the wrong reason. `tminus` decides
//! about them, because only it knows what the other runners measured.

use measure::metrics::{JudgedPart, MetricTotals, Metrics, SampleSource};
use protocol::measurements::SETUP;
use protocol::{Kind, Metric, RunnerResult, has_failed};

use super::reported_metric;

/// - `result`: covers the judged part.
/// - `whole`, `metrics`: cover the whole test.
pub fn add_what_cut_hides(result: &mut RunnerResult, whole: &RunnerResult, metrics: &Metrics) {
    let Some(judged) = &metrics.judged else {
        return;
    };
    for totals in metrics.totals() {
        add_if_skipped(result, totals, judged);
    }
    for (part, totals) in &judged.totals_by_part {
        let name = match part {
            SampleSource::Setup | SampleSource::SetupOrTeardown => SETUP,
            SampleSource::Scenario(position) => metrics.scenarios.name_at(*position),
            SampleSource::UnnamedScenario | SampleSource::Teardown => continue,
        };
        for threshold in failures_before_cut(totals, result, whole) {
            result
                .skipped_failures
                .entry(name.to_owned())
                .or_default()
                .push(threshold);
        }
    }
}

/// Records a metric if the load has no samples of it after the cut.
fn add_if_skipped(result: &mut RunnerResult, whole: &MetricTotals, judged: &JudgedPart) {
    let count = |totals: &MetricTotals| {
        if totals.selection == whole.selection {
            totals.distribution.count
        } else {
            0
        }
    };
    let count_in = |wanted: SampleSource| -> u64 {
        let in_part = judged
            .totals_by_part
            .iter()
            .filter(|(part, _)| *part == wanted);
        in_part.map(|(_, totals)| count(totals)).sum()
    };
    let after_cut: u64 = judged.metrics.totals().iter().map(count).sum();
    let has_only_teardown = after_cut > 0 && after_cut == count_in(SampleSource::Teardown);
    let has_load = count(whole) > count_in(SampleSource::Setup) + count_in(SampleSource::Teardown);
    let name = &whole.selection.name;
    if has_only_teardown {
        result.teardown_metrics.push(name.clone());
    }
    if (after_cut == 0 && count(whole) > 0) || (has_only_teardown && has_load) {
        result.skipped_metrics.push(name.clone());
    }
}

/// The thresholds that fail for one part's samples and for the whole test, but hold after the cut.
fn failures_before_cut(
    part: &MetricTotals,
    judged: &RunnerResult,
    whole: &RunnerResult,
) -> Vec<String> {
    let name = &part.selection.name;
    let (Some(of_judged), Some(of_whole)) = (judged.metrics.get(name), whole.metrics.get(name))
    else {
        return Vec::new();
    };
    let seconds = whole.load_seconds();
    let of_part = reported_metric(part, of_whole.kind(), seconds, &[]);
    let mut failures = Vec::new();
    for (expression, fails_whole) in &of_whole.thresholds {
        let counts_failures = match of_whole.kind() {
            Kind::Rate => true,
            // Unlike `count<5`, `rate>100` fails for any small part of a test.
            Kind::Counter => !has_failed(expression, &Metric::counter(0.0, seconds)),
            // Slow responses at first are what the option is for.
            Kind::Trend | Kind::Gauge => false,
        };
        let holds_after_cut = of_judged.thresholds.get(expression) == Some(&false);
        if counts_failures && *fails_whole && holds_after_cut && has_failed(expression, &of_part) {
            failures.push(format!("{name} {expression}"));
        }
    }
    failures
}
