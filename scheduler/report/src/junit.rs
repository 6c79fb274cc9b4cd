//! The result as JUnit, for build servers. It contains a test for each threshold, each check and each number that is
//! compared with earlier runs, and some for the runners and their load.
//!
//! The names must never change, because build servers track tests by name.

pub mod junit_file;

use std::time::Duration;

use protocol::checks;
use quick_junit::SerializeError;
use record::{EarlierRun, RunnerThreshold, Threshold, ThresholdVerdict};
use results::{
    CountedStage, Difference, Finding, MeasuredStage, RunnerFinding, StageNumbers, Summary,
};

use crate::document::errors;
use crate::document::facts::{Fact, facts};
use crate::document::key_metrics::{KeyMetric, key_metrics};
use crate::document::tables::threshold_text;
use crate::junit::junit_file::CaseStatus::{Failed, Passed, Warning};
use crate::junit::junit_file::{Case, Suite};
use crate::wording::common::values::{
    MeasuredText, compared_value_text, comparison_text, measured_text, missing_runners_text,
    quantity_text,
};
use crate::wording::comparing::earlier_runs_text;
use crate::wording::judging::finding_lists::{complete_problems, shortages};
use crate::wording::judging::obstacle_text::target_note_text;
use crate::wording::judging::verdict::verdict;
use crate::wording::judging::warnings::{exceptions_text, old_result_text, warning_text};
use crate::wording::load::counted_text::plan_sentence;
use crate::wording::load::totals_text::{runner_values_text, value_text};
use crate::wording::runners::runners_line::runners_line_with_stage;

pub fn render(summary: &Summary) -> Result<String, SerializeError> {
    junit_file::render(&summary.test_name, &suites(summary))
}

/// The test that fails if any runner, or the stage as a whole, had a problem that has no test of its own.
const ALL_RUNNERS_RAN: &str = "all runners ran";
const COMPARISON: &str = "compared with earlier runs";
const PLANNED_LOAD: &str = "the planned load was made";

pub(crate) fn suites(summary: &Summary) -> Vec<Suite> {
    let mut suites = suites_without_shortages(summary);
    let shortages = shortages(summary);
    // Jenkins shows the text of a failed test first, and a starved runner may be the reason for any of them.
    for case in suites.iter_mut().flat_map(|suite| &mut suite.cases) {
        if case.status == Failed || case.name == ALL_RUNNERS_RAN {
            for shortage in &shortages {
                case.text += &format!("; {shortage}");
            }
        }
    }
    suites
}

fn suites_without_shortages(summary: &Summary) -> Vec<Suite> {
    // The first suite also carries what applies to the whole load test: its duration, verdict and key metrics.
    let mut runners = build_suite(summary, "runners", runners_cases(summary));
    runners.add_property("verdict", verdict(summary));
    for KeyMetric { name, text, .. } in key_metrics(summary) {
        runners.add_property(name, text);
    }
    name_earlier_runs(&mut runners, &summary.earlier_runs);
    for finding in &summary.findings {
        if let Finding::OldResult(start_at) = finding {
            runners.add_property("old result", old_result_text(*start_at));
        }
    }
    let measured = match &summary.numbers {
        StageNumbers::Measured(measured) => measured,
        StageNumbers::Counted(counted) => {
            let thresholds =
                build_suite(summary, "thresholds", counted_threshold_cases(summary, counted));
            let mut suites = vec![Suite { time: None, ..runners }];
            let compared = by_name(&summary.differences).into_iter();
            let cases = compared.map(|row| difference_case(row, |value| quantity_text(row, value)));
            let comparison = build_suite(summary, COMPARISON, cases.collect());
            suites.extend(
                [thresholds, comparison]
                    .into_iter()
                    .filter(|it| !it.cases.is_empty()),
            );
            return suites;
        }
    };
    // A damaged result may have a time that is too long for a `Duration`.
    runners.time =
        Some(Duration::try_from_secs_f64(measured.merged.load_seconds).unwrap_or_default());
    vec![
        runners,
        build_suite(summary, "thresholds", threshold_cases(summary, measured)),
        build_suite(summary, "checks", check_cases(summary, measured)),
        build_suite(summary, COMPARISON, comparison_cases(summary, measured)),
    ]
}

pub fn name_earlier_runs(suite: &mut Suite, runs: &[EarlierRun]) {
    if let Some(text) = earlier_runs_text(runs) {
        suite.add_property("compared with", text);
    }
}

/// Makes a suite of tests. `name`: what the tests are about, such as `thresholds`.
fn build_suite(summary: &Summary, name: &str, cases: Vec<Case>) -> Suite {
    // The full name starts with the stage, because a warm-up may have the same tests.
    let mut suite = Suite::new(format!("{}.{name}", summary.stage), cases);
    suite.time = Some(Duration::ZERO);
    // Each suite lists what was tested and with what, such as the hosts and the versions of k6.
    for Fact { name: fact_name, text, .. } in facts(&summary.run_metadata) {
        suite.add_property(fact_name, text);
    }
    suite
}

fn runners_cases(summary: &Summary) -> Vec<Case> {
    let mut cases = vec![problems_case(summary)];
    cases.extend(match &summary.numbers {
        StageNumbers::Measured(measured) => measured_load_case(summary, measured),
        StageNumbers::Counted(counted) => counted_load_case(summary, counted),
    });
    cases.extend(exceptions_case(summary));
    if let Some(target) = &summary.target
        && !target.workloads.is_empty()
    {
        let text = target.disruption.clone();
        cases.push(Case {
            name: "the target kept running".to_owned(),
            status: if text.is_none() && target.are_all_events_known {
                Passed
            } else {
                Warning
            },
            text: text.unwrap_or_else(|| {
                let notes: Vec<_> = target.notes.iter().map(target_note_text).collect();
                notes.join("; ")
            }),
        });
    }
    cases.extend(errors_case(summary));
    cases
}

/// None if the scripts plan no number of iterations.
fn measured_load_case(summary: &Summary, measured: &MeasuredStage) -> Option<Case> {
    let load = measured.completed_iterations?;
    let mut status = Passed;
    let mut text = format!("{} of {} planned iterations", load.made, load.planned);
    for finding in &summary.findings {
        let (Finding::LoadTooSmall(part) | Finding::LoadIncomplete(part)) = finding else {
            continue;
        };
        if finding.is_failure() {
            status = Failed;
        } else if status == Passed {
            status = Warning;
        }
        if let (Finding::LoadIncomplete(_), Some(name)) = (finding, &part.name) {
            text += &format!("; {name}: {} of {}", part.iterations.made, part.iterations.planned);
        }
    }
    Some(Case::new(PLANNED_LOAD, status, text))
}

/// None if it is unknown how much of the plan ran, and the verdict names no dropped iterations.
fn counted_load_case(summary: &Summary, counted: &CountedStage) -> Option<Case> {
    let mut findings = summary.findings.iter();
    let many_dropped = findings.find(|finding| matches!(finding, Finding::ManyDropped { .. }));
    let warning = many_dropped.and_then(|finding| warning_text(summary, finding));
    // k6's totals cannot tell iterations that were cut off from those that never began.
    let is_short = counted
        .completed_iterations
        .is_some_and(|load| !load.is_complete());
    let status = if warning.is_some() || is_short { Warning } else { Passed };
    Some(Case::new(PLANNED_LOAD, status, plan_sentence(counted).or(warning)?))
}

/// None if no runner has looked for exceptions.
fn exceptions_case(summary: &Summary) -> Option<Case> {
    let name = "no iteration threw an exception".to_owned();
    for finding in &summary.findings {
        if let Finding::Exceptions { .. } | Finding::UnreadableLogs { .. } = finding
            && let Some(text) = warning_text(summary, finding)
        {
            return Some(Case { name, status: Warning, text });
        }
        if let Finding::FewExceptions { count, are_all_counted } = finding {
            return Some(Case::new(
                name,
                Warning,
                exceptions_text(summary, *count, *are_all_counted),
            ));
        }
    }
    let count = summary.iterations_that_threw()?;
    Some(Case { name, status: Passed, text: format!("{count} threw an exception") })
}

/// The test that lists the errors in k6's log. None if there are none, because then the log may not have been read.
fn errors_case(summary: &Summary) -> Option<Case> {
    let lines = errors::lines(summary);
    let name = "no error was logged".to_owned();
    (!lines.is_empty()).then(|| Case { name, status: Warning, text: lines.join("\n") })
}

fn problems_case(summary: &Summary) -> Case {
    let problems =
        complete_problems(summary, |finding| !is_only_missed_threshold(summary, finding));
    let name = ALL_RUNNERS_RAN.to_owned();
    if !problems.is_empty() {
        Case { name, status: Failed, text: problems.join("; ") }
    } else if summary.finished_runners() == 0 {
        let text = format!("{}; their end was not awaited", runners_line_with_stage(summary));
        Case { name, status: Warning, text }
    } else {
        Case { name, status: Passed, text: runners_line_with_stage(summary) }
    }
}

fn is_only_missed_threshold(summary: &Summary, finding: &Finding) -> bool {
    summary.counted().is_some_and(|counted| match finding {
        Finding::Runner(runner, RunnerFinding::Failed(_)) => {
            counted.with_only_missed_thresholds.contains(runner)
        }
        Finding::MissedBySum { .. } => true,
        _ => false,
    })
}

/// Tests keep their order from run to run.
fn counted_threshold_cases(summary: &Summary, counted: &CountedStage) -> Vec<Case> {
    let is_ignored = |finding: &Finding| {
        matches!(
            finding,
            Finding::Runner(_, RunnerFinding::IgnoredThresholds(_))
                | Finding::MissedBySum { is_ignored: true, .. }
        )
    };
    let are_misses_excused =
        !summary.verdict().has_failed() || summary.findings.iter().any(is_ignored);
    let case = |threshold: &RunnerThreshold| {
        let is_in_doubt = threshold.doubt.is_some() || threshold.judged_in < threshold.runners;
        let status = if threshold.is_missed() && !are_misses_excused {
            Failed
        } else if threshold.is_missed() || is_in_doubt {
            Warning
        } else {
            Passed
        };
        let mut text = threshold_text(threshold);
        if let Some(values) = &threshold.values {
            text += &format!(" ({} in each", runner_values_text(values));
            text.extend(
                values
                    .total
                    .map(|total| format!(", {} in all", value_text(total, values.unit))),
            );
            text.push(')');
        }
        Case::new(threshold.name(), status, text)
    };
    let mut cases: Vec<_> = counted.thresholds.iter().map(case).collect();
    cases.sort_by(|one, other| one.name.cmp(&other.name));
    cases
}

fn threshold_cases(summary: &Summary, measured: &MeasuredStage) -> Vec<Case> {
    measured
        .thresholds
        .iter()
        .map(|threshold| threshold_case(summary, measured, threshold))
        .collect()
}

fn threshold_case(summary: &Summary, measured: &MeasuredStage, threshold: &Threshold) -> Case {
    let MeasuredText { value, bounds } = measured_text(measured, threshold);
    // If the merged value is not exact, `bounds` is the range that contains the exact one.
    let text = match bounds {
        Some(bounds) => format!("{value} ({bounds})"),
        None => value,
    };
    let is_excused = summary
        .findings
        .iter()
        .filter_map(Finding::excused_threshold)
        .any(|excused| excused.name() == threshold.name());
    let case = Case {
        name: threshold.name(),
        status: match threshold.verdict {
            ThresholdVerdict::Passed => Passed,
            ThresholdVerdict::Failed if is_excused => Warning,
            ThresholdVerdict::Failed | ThresholdVerdict::NotEvaluated => Failed,
            ThresholdVerdict::NoSamples => Warning,
        },
        text,
    };
    case.note_missing_runners(summary, measured, &threshold.metric)
}

impl Case {
    /// If the metric lacks the samples of some runners, adds that to the text. A passed test then becomes a warning,
    /// because it might have failed with these samples.
    fn note_missing_runners(
        mut self,
        summary: &Summary,
        measured: &MeasuredStage,
        metric: &str,
    ) -> Self {
        if let Some(missing) = missing_runners_text(summary, measured, metric) {
            self.text += &format!(" ({missing})");
            if self.status == Passed {
                self.status = Warning;
            }
        }
        self
    }
}

fn check_cases(summary: &Summary, measured: &MeasuredStage) -> Vec<Case> {
    checks(&measured.merged.root_group)
        .into_iter()
        .map(|check| Case {
            name: check.name(),
            status: if check.fails == 0 { Passed } else { Warning },
            text: format!("{} of {} failed", check.fails, check.total()),
        })
        .map(|case| case.note_missing_runners(summary, measured, "checks"))
        .collect()
}

fn comparison_cases(summary: &Summary, measured: &MeasuredStage) -> Vec<Case> {
    by_name(&summary.differences)
        .into_iter()
        .map(|difference| {
            let case = difference_case(difference, |value| {
                compared_value_text(measured, difference, value)
            });
            case.note_missing_runners(summary, measured, &difference.metric)
        })
        .collect()
}

/// Tests keep their order from run to run, unlike the rows of a comparison.
pub fn by_name(differences: &[Difference]) -> Vec<&Difference> {
    let mut sorted: Vec<_> = differences.iter().collect();
    sorted.sort_by_key(|row| (&row.metric, &row.statistic));
    sorted
}

pub fn difference_case(difference: &Difference, with_unit: impl Fn(f64) -> String) -> Case {
    let now = with_unit(difference.now);
    // `before` describes one or more earlier runs.
    let before = with_unit(difference.reference());
    Case {
        name: format!("{} {}", difference.metric, difference.statistic),
        status: if difference.fails { Failed } else { Passed },
        text: format!("before {before}, now {now}: {}", comparison_text(difference)),
    }
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    #[test]
    fn tests_keep_their_names_and_the_file_stays_valid() {
        // XML forbids the characters \u{1b}, \u{ffff} and \u{7}.
        let metrics = json!({
            "orders{page:\u{1b}[1m\u{ffff}}": {"count": 9, "rate": 3, "thresholds": {"count>10": true}},
            "checks{page:typo}": {"passes": 0, "fails": 0, "value": 0, "thresholds": {"rate>0.9": false}},
        });
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        let mut summary = fixtures::summary(&outcome);
        let check = json!({"path": "::pay::is < \u{7}1 s", "passes": 1, "fails": 2});
        fixtures::measured_mut(&mut summary).merged.root_group = json!({"checks": {"it": check}});
        insta::assert_snapshot!(render(&summary).unwrap());
    }

    #[test]
    fn a_threshold_that_fails_the_run_is_a_failed_test() {
        let metrics = json!({"orders": {"count": 9, "rate": 3, "thresholds": {"count>1": false}}});
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]);
        let mut summary = fixtures::summary(&outcome);
        for (verdict, failures, skipped) in [
            (ThresholdVerdict::Passed, 0, 0),
            (ThresholdVerdict::Failed, 1, 0),
            (ThresholdVerdict::NotEvaluated, 1, 0),
            (ThresholdVerdict::NoSamples, 0, 1),
        ] {
            fixtures::measured_mut(&mut summary).thresholds[0].verdict = verdict;
            let file = render(&summary).unwrap();
            assert!(file.contains("orders count&gt;1"), "{verdict:?}: {file}");
            assert_eq!(file.matches("<failure").count(), failures, "{verdict:?}: {file}");
            assert_eq!(file.matches("<skipped").count(), skipped, "{verdict:?}: {file}");
        }
    }
}
