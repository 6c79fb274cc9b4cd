//! The result as JUnit, for build servers. It contains a test for each threshold, each check and each number that is
//! compared with earlier runs, and some for the runners and their load.
//!
//! The names must never change, because build servers track tests by name.

use std::time::Duration;

use program::terminal::printable;
use protocol::checks;
use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use results::{Summary, ThresholdVerdict};

use crate::errors;
use crate::facts::{Fact, facts};
use crate::findings::complete_problems;
use crate::key_metrics::{KeyMetric, key_metrics};
use crate::runners_line::runners_line_with_stage;
use crate::target_lines::target_warning;
use crate::values::{compared_value_text, comparison_text, measured_text, missing_runners_text};
use crate::verdict::old_result_text;

/// One test in the file.
struct Case {
    name: String,
    status: TestCaseStatus,
    /// What was measured or what went wrong.
    text: String,
}

pub fn render(summary: &Summary) -> Result<String, SerializeError> {
    let mut report = Report::new(valid_text(&summary.test_name));
    // The first suite also carries what applies to the whole load test: its duration and its key metrics.
    let mut runners_suite = build_suite(summary, "runners", runners_cases(summary));
    add_time(&mut runners_suite, summary);
    for KeyMetric { name, text, .. } in key_metrics(summary) {
        runners_suite.add_property((name, valid_text(&text).as_str()));
    }
    if let Some(text) = old_result_text(summary) {
        runners_suite.add_property(("old result", text.as_str()));
    }
    report.add_test_suite(runners_suite);
    for (name, cases) in [
        ("thresholds", threshold_cases(summary)),
        ("checks", check_cases(summary)),
        ("compared with earlier runs", comparison_cases(summary)),
    ] {
        report.add_test_suite(build_suite(summary, name, cases));
    }
    report.to_string()
}

/// Gives the suite and its first test the duration of the load test. All other tests keep a duration of 0, because
/// build servers add up the durations.
fn add_time(suite: &mut TestSuite, summary: &Summary) {
    if !summary.has_results() {
        return;
    }
    // A damaged result may have a time that is too long for a `Duration`.
    let time = Duration::try_from_secs_f64(summary.merged.load_seconds).unwrap_or_default();
    suite.set_time(time);
    if let Some(first) = suite.test_cases.first_mut() {
        first.set_time(time);
    }
}

/// Makes a suite of tests. `name`: what the tests are about, such as `thresholds`.
fn build_suite(summary: &Summary, name: &str, cases: Vec<Case>) -> TestSuite {
    // The full name starts with the stage, because a warm-up may have the same tests.
    let full_name = valid_text(&format!("{}.{name}", summary.stage));
    let mut suite = TestSuite::new(&full_name);
    suite.set_time(Duration::ZERO);
    // Each suite lists what was tested and with what, such as the hosts and the versions of k6.
    for Fact { name: fact_name, text, .. } in facts(&summary.run_metadata) {
        suite.add_property((fact_name, valid_text(&text).as_str()));
    }
    for case in cases {
        let text = valid_text(&case.text);
        let mut status = case.status;
        // A passed test ignores this message, so the text also goes into `system-out` below.
        status.set_message(&text);
        let mut test = TestCase::new(valid_text(&case.name), status);
        test.set_classname(&full_name);
        test.set_time(Duration::ZERO);
        test.set_system_out(&text);
        suite.add_test_case(test);
    }
    suite
}

fn passed() -> TestCaseStatus {
    TestCaseStatus::success()
}

fn failed() -> TestCaseStatus {
    TestCaseStatus::non_success(NonSuccessKind::Failure)
}

/// The status of something that did not pass but does not fail the run, such as a failed check. It is "skipped",
/// because JUnit has no warnings.
fn warning() -> TestCaseStatus {
    TestCaseStatus::skipped()
}

/// Removes the characters that XML forbids.
pub(crate) fn valid_text(text: &str) -> String {
    let without_control_characters = printable(text);
    let noncharacters = ['\u{fffe}', '\u{ffff}'];
    without_control_characters.replace(noncharacters, "")
}

fn runners_cases(summary: &Summary) -> Vec<Case> {
    let mut cases = vec![problems_case(summary)];
    // `completed_iterations` compares the completed iterations with the planned ones, if the script plans a fixed number.
    if let Some(load) = summary.completed_iterations {
        let misses_min_load = load.is_too_small();
        let status = if misses_min_load {
            failed()
        } else if load.is_complete() {
            passed()
        } else {
            // Some iterations are missing, but `--min-load` does not require them.
            warning()
        };
        cases.push(Case {
            name: "the planned load was made".to_owned(),
            status,
            text: format!("{} of {} planned iterations", load.made, load.planned),
        });
    }
    cases.extend(exceptions_case(summary));
    if let Some(target) = &summary.target
        && !target.workloads.is_empty()
    {
        let text = target_warning(summary);
        cases.push(Case {
            name: "the target kept running".to_owned(),
            status: if text.is_none() && target.are_all_events_known {
                passed()
            } else {
                warning()
            },
            text: text.unwrap_or_else(|| target.notes.join("; ")),
        });
    }
    cases.extend(errors_case(summary));
    cases
}

/// None if no runner has looked for exceptions.
fn exceptions_case(summary: &Summary) -> Option<Case> {
    let name = "no iteration threw an exception".to_owned();
    if let Some(text) = errors::exceptions_text(summary) {
        return Some(Case { name, status: warning(), text });
    }
    let count = summary.iterations_that_threw?;
    Some(Case { name, status: passed(), text: format!("{count} threw an exception") })
}

/// The test that lists the errors in k6's log. None if there are none, because then the log may not have been read.
fn errors_case(summary: &Summary) -> Option<Case> {
    let lines = errors::lines(summary);
    let name = "no error was logged".to_owned();
    (!lines.is_empty()).then(|| Case { name, status: warning(), text: lines.join("\n") })
}

/// The test that fails if any runner, or the stage as a whole, had a problem.
fn problems_case(summary: &Summary) -> Case {
    let problems = complete_problems(summary);
    let name = "all runners ran".to_owned();
    if problems.is_empty() {
        Case { name, status: passed(), text: runners_line_with_stage(summary) }
    } else {
        Case { name, status: failed(), text: problems.join("; ") }
    }
}

fn threshold_cases(summary: &Summary) -> Vec<Case> {
    let mut cases = Vec::new();
    for threshold in &summary.thresholds {
        let measured = measured_text(summary, threshold);
        // If the merged value is not exact, `bounds` is the range that contains the exact one.
        let text = match measured.bounds {
            Some(bounds) => format!("{} ({bounds})", measured.value),
            None => measured.value,
        };
        let case = Case {
            name: threshold.name(),
            status: match threshold.verdict {
                ThresholdVerdict::Passed => passed(),
                ThresholdVerdict::Failed | ThresholdVerdict::NotEvaluated => failed(),
                ThresholdVerdict::NoSamples => warning(),
            },
            text,
        };
        cases.push(case.note_missing_runners(summary, &threshold.metric));
    }
    cases
}

impl Case {
    /// If the metric lacks the samples of some runners, adds that to the text. A passed test then becomes a warning,
    /// because it might have failed with these samples.
    fn note_missing_runners(mut self, summary: &Summary, metric: &str) -> Self {
        if let Some(missing) = missing_runners_text(summary, metric) {
            self.text += &format!(" ({missing})");
            if let TestCaseStatus::Success { .. } = self.status {
                self.status = warning();
            }
        }
        self
    }
}

fn check_cases(summary: &Summary) -> Vec<Case> {
    let mut cases = Vec::new();
    for check in checks(&summary.merged.root_group) {
        let case = Case {
            name: check.name(),
            status: if check.fails == 0 { passed() } else { warning() },
            text: format!("{} of {} failed", check.fails, check.total()),
        };
        cases.push(case.note_missing_runners(summary, "checks"));
    }
    cases
}

fn comparison_cases(summary: &Summary) -> Vec<Case> {
    let mut cases = Vec::new();
    for difference in &summary.differences {
        let metric = &difference.metric;
        let statistic = &difference.statistic;
        let with_unit = |value| compared_value_text(summary, difference, value);
        let now = with_unit(difference.now);
        // `before` describes one or more earlier runs.
        let before = with_unit(difference.before.median);
        let change = comparison_text(difference);
        let case = Case {
            name: format!("{metric} {statistic}"),
            status: if difference.fails { failed() } else { passed() },
            text: format!("{now}, before {before}: {change}"),
        };
        cases.push(case.note_missing_runners(summary, metric));
    }
    cases
}

#[cfg(test)]
mod tests {
    use results::samples;
    use serde_json::json;

    use super::*;

    #[test]
    fn tests_keep_their_names_and_the_file_stays_valid() {
        // XML forbids the characters \u{1b}, \u{ffff} and \u{7}.
        let metrics = json!({
            "orders{page:\u{1b}[1m\u{ffff}}": {"count": 9, "rate": 3, "thresholds": {"count>10": true}},
            "checks{page:typo}": {"passes": 0, "fails": 0, "value": 0, "thresholds": {"rate>0.9": false}},
        });
        let outcome = samples::outcome(vec![samples::finished("a", 0, metrics)]);
        let mut summary = samples::summary(&outcome);
        let check = json!({"path": "::pay::is < \u{7}1 s", "passes": 1, "fails": 2});
        summary.merged.root_group = json!({"checks": {"it": check}});
        insta::assert_snapshot!(render(&summary).expect("it can be written"));
    }
}
