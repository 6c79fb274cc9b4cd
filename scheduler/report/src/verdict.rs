//! The verdict: how a test stage went, in one sentence. It is the last line of a log, and the headline of the HTML
//! report.

use program::units::{counted, number_text};
use protocol::{Attempts, Protocol, checks};
use results::{
    CompletedIterations, Difference, ExitReason, State, Summary, Threshold, ThresholdVerdict,
};

use crate::errors::exceptions_text;
use crate::stretches::outage_text;
use crate::target_lines::target_warning;
use crate::values::{change_text, failed_share};

/// The verdict cuts off a problem's text after this many characters. The list of problems shows the full text.
const MAX_PROBLEM_LENGTH: usize = 100;

/// The verdict mentions failed requests only if at least this share failed, because a few failures are normal.
const MANY_FAILED_REQUESTS: f64 = 0.01;

/// Returns a text such as `is running`, or `failed with exit code 99: p(95) of http_req_duration is 612ms, not <500ms`.
pub fn verdict(summary: &Summary) -> String {
    match summary.state {
        State::Gathering => "is waiting for its runners".to_owned(),
        State::Running => {
            let has_load_started = summary.started > 0;
            let verdict = if has_load_started { "is running" } else { "is about to start" };
            verdict.to_owned()
        }
        State::Ended => final_verdict(summary),
    }
}

/// Returns a text such as `passed: 3 of 3 thresholds hold, but completed 30% of the planned iterations`.
fn final_verdict(summary: &Summary) -> String {
    let mut verdict = outcome_text(summary);
    if let Some(explanation) = explanation(summary) {
        let separator = if is_incomplete_with_results(summary) {
            // For example:
            // `incomplete, exit code 78: 5 of 6 runners have a result; based on those, 3 of 3 thresholds hold`
            "; based on those, "
        } else {
            ": "
        };
        verdict += &format!("{separator}{explanation}");
    }
    let warnings = warnings(summary).join(", and ");
    if !warnings.is_empty() {
        let separator = if summary.reason == ExitReason::Passed { ", but " } else { "; " };
        verdict += &format!("{separator}{warnings}");
    }
    verdict
}

/// Returns a text such as `passed`, `failed with exit code 107`, or
/// `incomplete, exit code 78: 5 of 6 runners have a result`.
fn outcome_text(summary: &Summary) -> String {
    let code = summary.reason.exit_code();
    let results = summary.complete_results();
    if is_incomplete_with_results(summary) {
        let have = if results == 1 { "has" } else { "have" };
        let wanted = counted(summary.wanted, "runner");
        format!("incomplete, exit code {code}: {results} of {wanted} {have} a result")
    } else if summary.reason != ExitReason::Passed {
        format!("failed with exit code {code}")
    } else if results == 0 {
        // A run can only pass without any results if the user did not ask to wait for them.
        "started".to_owned()
    } else {
        "passed".to_owned()
    }
}

/// Whether some runners were missing, lost or late, but at least one reported its result.
fn is_incomplete_with_results(summary: &Summary) -> bool {
    summary.reason == ExitReason::Incomplete && summary.complete_results() > 0
}

/// For a failed run, why it failed, such as `p(95) of http_req_duration is 612ms, not <500ms`. For any other run, how
/// many thresholds passed. None if there is nothing to say.
fn explanation(summary: &Summary) -> Option<String> {
    match summary.reason {
        ExitReason::Passed => passed_thresholds_text(summary),
        // `outcome_text` already says what went wrong, so add how the thresholds did for the remaining runners.
        ExitReason::Incomplete => passed_thresholds_text(summary),
        ExitReason::ThresholdFailed => {
            failed_metric_text(summary).or_else(|| worst_problem_text(summary))
        }
        // The run was aborted, or ended with an error.
        _ => worst_problem_text(summary),
    }
}

/// Returns a text such as `2 of 3 thresholds hold`. None if no threshold holds.
fn passed_thresholds_text(summary: &Summary) -> Option<String> {
    let all = summary.thresholds.len();
    let passed = thresholds_with(summary, ThresholdVerdict::Passed).len();
    if passed == 0 {
        return None;
    }
    let hold = if passed == 1 { "holds" } else { "hold" };
    Some(format!("{passed} of {} {hold}", counted(all, "threshold")))
}

/// Describes the measurement that failed the run. It looks at thresholds first, then at `--baseline-fail`, then at
/// `--min-load`. None if they all passed, for instance if a threshold failed for one runner but not for all together.
fn failed_metric_text(summary: &Summary) -> Option<String> {
    let failed = thresholds_with(summary, ThresholdVerdict::Failed);
    if let [only] = failed[..] {
        return Some(failed_threshold_text(summary, only));
    }
    if failed.len() > 1 {
        return Some(failed_thresholds_text(summary, &failed));
    }
    // These are the changes from earlier runs. One fails the run if it exceeds `--baseline-fail`.
    for difference in &summary.differences {
        if difference.fails {
            let Difference { statistic, metric, .. } = difference;
            let change = change_text(difference);
            return Some(format!("{statistic} of {metric} is worse than before: {change}"));
        }
    }
    if let Some(load) = summary.completed_iterations
        && load.is_too_small()
    {
        return Some(load_text(load));
    }
    None
}

/// Returns a text such as `2 of 3 thresholds failed`. `failed` must not be empty.
///
/// If the test has several scripts and only one of them failed, the text names that script and counts only its
/// thresholds: `checkout: 2 of 3 thresholds failed`.
fn failed_thresholds_text(summary: &Summary, failed: &[&Threshold]) -> String {
    let first = failed[0];
    let are_of_same_script = failed.iter().all(|other| other.script == first.script);
    let total = if are_of_same_script {
        summary.thresholds_of(first.script.as_deref()).len()
    } else {
        summary.thresholds.len()
    };
    let text = format!("{} of {} failed", failed.len(), counted(total, "threshold"));
    if are_of_same_script { first.with_script(&text) } else { text }
}

fn thresholds_with(summary: &Summary, verdict: ThresholdVerdict) -> Vec<&Threshold> {
    let mut thresholds: Vec<&Threshold> = summary.thresholds.iter().collect();
    thresholds.retain(|threshold| threshold.verdict == verdict);
    thresholds
}

/// The beginning of the problem that failed the run, such as `runner-1: no such file`. None if there is none, or if it
/// is only the exit code, which is already in the verdict.
fn worst_problem_text(summary: &Summary) -> Option<String> {
    let finding = summary.worst_finding()?;
    let exit_code = format!("exit code {}", summary.reason.exit_code());
    if finding.text == exit_code {
        return None;
    }
    // The verdict already names the exit code, so remove it from a line like `runner-1: exit code 107: no such file`.
    let line = summary.line_of(finding);
    let problem = line.replacen(&format!("{exit_code}: "), "", 1);
    if problem.chars().count() <= MAX_PROBLEM_LENGTH {
        return Some(problem);
    }
    let beginning: String = problem.chars().take(MAX_PROBLEM_LENGTH).collect();
    Some(format!("{beginning}…"))
}

/// None unless the test had ended before this command.
pub(crate) fn old_result_text(summary: &Summary) -> Option<String> {
    let start_at = summary.start_at.filter(|_| summary.is_old)?;
    let time = start_at.format("%Y-%m-%d %H:%M:%S UTC");
    Some(format!("this is an old result, from {time}: the test was not run again"))
}

/// Problems that do not fail the run, but may make its result worthless, such as `6 of 6 checks failed`.
pub fn warnings(summary: &Summary) -> Vec<String> {
    let mut warnings = Vec::from_iter(old_result_text(summary));
    warnings.extend(target_warning(summary));
    warnings.extend(outage_text(&summary.merged.live_metrics.timeline));
    // Warn if planned iterations are missing. If there are fewer than `--min-load` requires (`is_too_small`), the run
    // fails instead.
    if let Some(load) = summary.completed_iterations
        && !load.is_complete()
        && !load.is_too_small()
    {
        warnings.push(load_text(load));
    }
    // A run that was stopped always interrupts iterations.
    let stuck = summary
        .scenarios
        .iter()
        .map(|row| row.load.stuck_iterations());
    let stuck = stuck.fold(0, u64::saturating_add) as usize;
    if stuck > 0 && summary.reason == ExitReason::Passed {
        warnings.push(format!("{} did not finish", counted(stuck, "iteration")));
    }
    warnings.extend(exceptions_text(summary));
    // If checks have a threshold, it decides how many of them may fail.
    if !summary.has_threshold_on("checks")
        && let Some(text) = failed_checks_text(summary)
    {
        warnings.push(text);
    }
    warnings.extend(failed_requests_text(summary));
    for protocol in Protocol::ALL {
        let attempts = summary.merged.live_metrics.protocols.of(protocol);
        if attempts.failed_share().unwrap_or_default() >= MANY_FAILED_REQUESTS {
            let Attempts { requests, failed } = attempts;
            warnings.push(format!("{failed} of {requests} {} failed", protocol.requests_noun()));
        }
    }
    let without_samples = thresholds_with(summary, ThresholdVerdict::NoSamples);
    if let [only] = without_samples[..] {
        warnings.push(only.with_script(&format!("{} has no samples", only.metric)));
    } else if !without_samples.is_empty() {
        warnings.push(format!("{} thresholds have no samples", without_samples.len()));
    }
    warnings
}

/// Returns a text such as `completed 29.7% of the planned iterations`. If `--min-load 95%` requires more,
/// `, not 95%` follows.
fn load_text(load: CompletedIterations) -> String {
    // Round down to one decimal, because 94.99% must not look like 95%.
    let percent = (1000.0 * load.made_share()).floor() / 10.0;
    let text = format!("completed {}% of the planned iterations", number_text(percent));
    match load.required_share {
        Some(required_share) if load.is_too_small() => {
            format!("{text}, not {}%", number_text(100.0 * required_share))
        }
        _ => text,
    }
}

pub fn has_many_failed_requests(summary: &Summary) -> bool {
    failed_share(summary) >= MANY_FAILED_REQUESTS
}

/// Returns a text such as `62 of 62 requests failed`. None if few failed, or if a threshold sets how many may.
fn failed_requests_text(summary: &Summary) -> Option<String> {
    if summary.has_threshold_on("http_req_failed") || !has_many_failed_requests(summary) {
        return None;
    }
    // In a Rate, `passes` counts the samples that are true. For `http_req_failed`, these are the failed requests.
    let failed = summary.merged.text("http_req_failed", "passes");
    let all = summary.merged.text("http_req_failed", "count");
    Some(format!("{failed} of {all} requests failed"))
}

/// Returns a text such as `6 of 6 checks failed`. None if no check failed.
fn failed_checks_text(summary: &Summary) -> Option<String> {
    let mut fails: u64 = 0;
    let mut total: u64 = 0;
    for check in checks(&summary.merged.root_group) {
        fails = fails.saturating_add(check.fails);
        total = total.saturating_add(check.total());
    }
    if fails == 0 {
        None
    } else {
        Some(format!("{fails} of {total} checks failed"))
    }
}

/// Returns a text such as `p(95) of http_req_duration is 612ms, not <500ms`. With several scripts, it starts with the
/// script's name.
fn failed_threshold_text(summary: &Summary, threshold: &Threshold) -> String {
    let Threshold { metric, statistic, condition, limit, .. } = threshold;
    // With several scripts, these are the metrics of the threshold's own script.
    let merged = summary.merged_for(threshold);
    let value_text = merged.format(metric, statistic, threshold.judged_value);
    let limit_text = merged.format(metric, statistic, *limit);
    let text = if value_text == limit_text {
        // Rounding hides the difference: 1503 and 1500 are both `1.5s`. Show the exact numbers instead.
        format!("{statistic} of {metric} is {}, not {condition}", threshold.judged_value)
    } else {
        // Keep only the `<` of a condition such as `<500`, so that the number can be shown with its unit.
        let is_operator_char = |char: char| "<>=!".contains(char);
        let operator = condition.trim_end_matches(|char: char| !is_operator_char(char));
        format!("{statistic} of {metric} is {value_text}, not {operator}{limit_text}")
    };
    threshold.with_script(&text)
}

#[cfg(test)]
mod tests {
    use results::samples;
    use serde_json::{Value, json};

    use super::*;

    /// The metrics of a runner: a Trend whose only sample is 1000, with these thresholds.
    fn metrics(thresholds: Value) -> Value {
        json!({"steps": {
            "count": 1, "avg": 1000, "min": 1000, "max": 1000, "distribution": [1000, 1000, 1000, 1000, 1000],
            "thresholds": thresholds,
        }})
    }

    #[test]
    fn the_verdict_is_a_sentence() {
        let holds = json!({"p(50)>9": false});
        let fails = json!({"p(50)>1000": true});
        let two_of_three_fail = json!({"p(50)>1000": true, "max < 3": true, "min>1": false});
        for (exit_code, metrics, wanted_runners, expected) in [
            (0, json!({}), 1, "passed"),
            (0, metrics(holds.clone()), 1, "passed: 1 of 1 threshold holds"),
            (107, metrics(holds.clone()), 1, "failed with exit code 107"),
            (
                99,
                metrics(fails),
                1,
                "failed with exit code 99: p(50) of steps is 1000, not >1000",
            ),
            (
                99,
                metrics(two_of_three_fail),
                1,
                "failed with exit code 99: 2 of 3 thresholds failed",
            ),
            (
                0,
                metrics(holds),
                2,
                "incomplete, exit code 78: 1 of 2 runners has a result; based on those, 1 of 1 threshold holds",
            ),
        ] {
            let mut outcome = samples::outcome(vec![samples::finished("a", exit_code, metrics)]);
            outcome.wanted = wanted_runners;
            assert_eq!(verdict(&samples::summary(&outcome)), expected);
        }
    }
}
