//! What a test contributes to the result of its command. Each test is a process of its own, and hands this over.

use compare::history::RunId;
use model::{Error, UNNAMED_SCRIPT, test_label};
use program::units::{counted, number_text, short_duration_text};
use protocol::measurements::{Corners, LoadShape, Scenario};
use protocol::{Stop, exit};
use results::command::JudgedTest;
use results::summary_file::SummaryFile;
use results::{
    EarlierTest, ExitReason, Finding, Measured, Numbers, RunMetadata, ScenarioRow, Summary, Verdict,
};
use serde::{Deserialize, Serialize};

use crate::document::start_only::p95_range_text;
use crate::document::{Document, VerdictKind, run_document};
use crate::junit::junit_file::Suite;
use crate::verdict;
use crate::wording::judging::verdict::explanation;
use crate::wording::judging::warnings::warnings_text;
use crate::wording::load::step_text::held_load_text;
use crate::wording::load::totals_text::count_text;
use crate::{json, junit, markdown};

/// What the list of a command's tests shows of one.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct ListedNumbers {
    pub load: Option<String>,
    pub requests: Option<String>,
    pub p95: Option<String>,
}

#[derive(Serialize, Deserialize)]
pub struct TestOfCommand {
    /// Starts at 1.
    pub(crate) number: usize,
    pub(crate) script: String,
    pub(crate) judged: JudgedTest,
    /// The verdict in words.
    pub(crate) sentence: String,
    /// The part of it that says why.
    pub(crate) explanation: Option<String>,
    pub(crate) warnings: Option<String>,
    pub(crate) numbers: ListedNumbers,
    /// None unless it has passed at its limit.
    pub(crate) held_load: Option<String>,
    /// Its part of `summary.md`.
    pub(crate) markdown: String,
    pub(crate) suites: Vec<Suite>,
    /// Its `summary.json`. None if it has no result.
    pub(crate) json: Option<SummaryFile>,
    /// The warm-ups that ran before it.
    pub earlier_runs: Vec<RunId>,
}

/// A result that is no single run, such as that of a search. Its own crate has judged it, and put it into words.
pub struct WordedResult {
    pub verdict: Verdict,
    pub sentence: String,
    pub has_run: bool,
    pub lacks_baseline: bool,
    pub warnings: Option<String>,
    pub document: Document,
    pub suite: Suite,
    pub json: SummaryFile,
}

/// How a test ended.
pub enum TestEnd<'a> {
    Run(&'a Summary),
    Worded(Box<WordedResult>),
    Error(&'a Error),
    /// Its process was killed.
    Killed,
}

impl TestOfCommand {
    /// `has_gates`: whether the user gave `--threshold`, `--min-load` or `--baseline-fail`.
    pub fn new(number: usize, script: String, has_gates: bool, end: TestEnd) -> Self {
        let verdict_of_end = match &end {
            TestEnd::Run(summary) => summary.verdict(),
            TestEnd::Worded(result) => result.verdict,
            TestEnd::Error(error) => Verdict::Failed(ExitReason::from_error(error)),
            TestEnd::Killed => Verdict::Failed(ExitReason::Runner(exit::SIGKILLED)),
        };
        let has_passed_gates = match end {
            TestEnd::Run(summary) => summary.has_passed_gates(),
            _ => !verdict_of_end.has_failed(),
        };
        let mut test = Self {
            number,
            script,
            judged: JudgedTest {
                has_passed_gates: !has_gates || has_passed_gates,
                ..JudgedTest::new(verdict_of_end)
            },
            sentence: String::new(),
            explanation: None,
            warnings: None,
            numbers: Default::default(),
            held_load: None,
            markdown: String::new(),
            suites: Vec::new(),
            json: None,
            earlier_runs: Vec::new(),
        };
        match end {
            TestEnd::Run(summary) => {
                test.sentence = verdict(summary);
                test.explanation = explanation(summary);
                test.judged.has_run = summary.runners.iter().any(|runner| runner.has_sent_load);
                test.judged.has_excuse_at_limit = summary.has_excuse_at_limit();
                test.judged.lacks_baseline =
                    summary.findings.iter().any(Finding::is_gate_on_new_test);
                test.numbers = numbers(summary);
                test.held_load =
                    held_load_text(summary.steps()).filter(|_| summary.has_excuse_at_limit());
                test.judged.has_passed_gates &= summary.stop().is_none();
                test.warnings = warnings_text(summary);
                test.markdown = test.section(run_document::document(summary));
                test.suites = junit::suites(summary);
                test.json = Some(json::summary_file(summary));
            }
            TestEnd::Worded(result) => {
                test.sentence = result.sentence;
                test.judged.has_run = result.has_run;
                test.judged.lacks_baseline = result.lacks_baseline;
                test.warnings = result.warnings;
                test.markdown = test.section(result.document);
                test.suites = vec![result.suite];
                test.json = Some(result.json);
            }
            TestEnd::Error(error) => {
                let code = verdict_of_end.exit_code();
                test.sentence = format!("failed with exit code {code}: {error}");
                test.explanation = Some(error.to_string());
            }
            TestEnd::Killed => test.sentence = "was killed, and has no result".to_owned(),
        }
        test
    }

    /// `test 2, load.js`
    pub(crate) fn heading(&self) -> String {
        test_label(self.number, &self.script)
    }

    /// Why it failed.
    pub(crate) fn cause(&self) -> &str {
        self.explanation.as_ref().unwrap_or(&self.sentence)
    }

    /// What a later test of the same command has to know about this one.
    pub fn earlier_test(&self) -> EarlierTest {
        let content = self.tested().and_then(|tested| tested.content.clone());
        // A command line shows its script less reliably than k6 does.
        let script = match self.tested().map(|tested| &tested.scripts) {
            Some(files) if files.len() <= 1 => files.first().map_or(UNNAMED_SCRIPT, String::as_str),
            _ => &self.script,
        };
        let start_at = self.json.as_ref().and_then(|file| file.tminus.start_at);
        EarlierTest { script: script.to_owned(), content, start_at }
    }

    pub(crate) fn tested(&self) -> Option<&RunMetadata> {
        self.json.as_ref()?.tminus.tested.as_ref()
    }

    pub(crate) fn stop(&self) -> Option<&Stop> {
        self.json.as_ref()?.tminus.stop.as_ref()
    }

    pub(crate) fn mark(&self) -> &'static str {
        VerdictKind::from(self.judged.verdict).symbol()
    }

    fn section(&self, document: Document) -> String {
        markdown::render(&Document { name: self.heading(), ..document })
    }
}

fn numbers(summary: &Summary) -> ListedNumbers {
    match &summary.numbers {
        Numbers::Counted(counted) if let Some(totals) = counted.whole_totals() => ListedNumbers {
            load: None,
            requests: totals.counts.requests.map(count_text),
            p95: Some(p95_range_text(totals)),
        },
        Numbers::Measured(measured) if measured.has_results() => {
            let all = &measured.merged.all_requests;
            ListedNumbers {
                load: Some(highest_load_text(measured)),
                requests: Some(all.requests.to_string()),
                p95: all.p95().map(short_duration_text),
            }
        }
        _ => ListedNumbers::default(),
    }
}

/// `40 VUs`, or `10 VUs + 50 iter./s`
fn highest_load_text(measured: &Measured) -> String {
    let shape = measured.load.as_ref().map(|load| &load.shape);
    let rate = shape.map_or(0.0, |shape| shape.rate.highest());
    let vus = most_vus(shape, &measured.scenarios);
    let mut parts = Vec::new();
    if vus > 0.0 {
        parts.push(counted(vus.round() as usize, "VU"));
    }
    if rate > 0.0 {
        parts.push(format!("{} iter./s", number_text(rate)));
    }
    parts.join(" + ")
}

/// The most VUs that ran at the same time.
fn most_vus(shape: Option<&LoadShape>, scenarios: &[ScenarioRow]) -> f64 {
    let mut sum = shape.map(|shape| shape.vus.clone()).unwrap_or_default();
    for Scenario { start, end, looping_vus, planned, .. } in scenarios.iter().map(|row| row.load) {
        // A scenario with a number of iterations is not part of the shape.
        if let Some(vus) = looping_vus
            && (planned.is_some() || shape.is_none())
        {
            sum = sum.plus(&Corners(vec![(start, vus), (end.max(start.next_up()), vus)]));
        }
    }
    sum.highest()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_vus_of_scenarios_add_up_only_while_they_overlap() {
        let ramp =
            LoadShape { vus: Corners(vec![(0.0, 0.0), (10.0, 10.0)]), ..LoadShape::default() };
        for (shape, times, expected) in [
            (None, [(0, 5), (0, 3)], 8.0),
            (None, [(0, 5), (5, 9)], 4.0),
            (None, [(0, 0), (0, 0)], 8.0),
            (Some(&ramp), [(0, 5), (0, 5)], 13.0),
            (Some(&ramp), [(0, 1), (10, 12)], 10.0),
        ] {
            let rows = times.map(|(start, end)| json!({"name": "a", "start": start, "end": end, "loopingVus": 4, "planned": 9}));
            let rows = rows.map(|row| serde_json::from_value(row).unwrap());
            assert_eq!(most_vus(shape, &rows), expected, "{times:?}");
        }
    }
}
