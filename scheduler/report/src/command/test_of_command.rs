//! What a test contributes to the result of its command. Each test is a process of its own, and hands this over.

use model::{Error, UNNAMED_SCRIPT, test_label};
use program::units::{counted, number_text, short_duration_text};
use protocol::exit;
use protocol::measurements::{Corners, LoadShape, Scenario};
use record::summary_file::SummaryFile;
use record::{EarlierTest, RunId, RunMetadata, ScenarioRow};
use results::command::JudgedTest;
use results::{ExitReason, Finding, MeasuredStage, StageNumbers, Summary, Verdict};
use serde::{Deserialize, Serialize};

use crate::document::{Document, VerdictKind};
use crate::junit::junit_file::Suite;
use crate::wording::common::last_line::{Clause, LastLine, Rank};
use crate::wording::judging::verdict::{blame, explanation, failed_gates, whole_verdict};
use crate::wording::judging::warnings::warnings;
use crate::wording::load::step_text::held_load_text;
use crate::wording::load::totals_text::{count_text, p95_range_text};
use crate::{Deliverable, StageResult, markdown};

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
    pub number: usize,
    pub(crate) script: String,
    pub judged: JudgedTest,
    /// The verdict in words.
    pub(crate) sentence: String,
    /// The same before it was fitted into a line.
    pub(crate) whole_verdict: LastLine,
    /// The part of it that says why.
    explanation: Vec<Clause>,
    /// The part of that which a command cannot ignore.
    failed_gates: Vec<Clause>,
    pub warnings: Vec<Clause>,
    /// Whether `--accept` has let it pass.
    pub(crate) is_accepted: bool,
    pub(crate) numbers: ListedNumbers,
    /// None unless it has passed at its limit.
    pub(crate) held_load: Option<String>,
    /// Its part of `summary.md`.
    pub(crate) markdown: String,
    pub(crate) suites: Vec<Suite>,
    /// Its `summary.json`. None if it has no result.
    pub json: Option<SummaryFile>,
    /// The warm-ups that ran before it.
    pub earlier_runs: Vec<RunId>,
    /// Whether it is a command's first test, and its result was copied to `test-1` to make room for the command's.
    pub is_set_aside: bool,
}

/// Where the test with this number has its files.
pub fn subdirectory(number: usize) -> String {
    format!("test-{number}")
}

/// `has_gates`: whether the user gave `--threshold`, `--min-load` or `--baseline-fail`.
impl TestOfCommand {
    pub fn from_stage(number: usize, script: String, has_gates: bool, stage: &StageResult) -> Self {
        let summary = &stage.summary;
        let judged = JudgedTest {
            verdict: summary.verdict(),
            has_run: summary.runners.iter().any(|runner| runner.has_sent_load),
            call: None,
            has_gates,
            has_passed_gates: (!has_gates || summary.has_passed_gates())
                && summary.stop().is_none(),
            has_excuse_at_limit: summary.has_excuse_at_limit(),
            lacks_baseline: summary.findings.iter().any(Finding::is_gate_on_new_test),
        };
        Self {
            judged,
            whole_verdict: whole_verdict(summary),
            explanation: explanation(summary),
            failed_gates: failed_gates(summary),
            warnings: warnings(summary),
            is_accepted: summary.accepted_change().is_some(),
            numbers: numbers(summary),
            held_load: held_load_text(summary.steps()).filter(|_| judged.has_excuse_at_limit),
            ..Self::from_result(number, script, has_gates, stage)
        }
    }

    /// With only what each kind of result tells.
    pub fn from_result(
        number: usize,
        script: String,
        has_gates: bool,
        result: &impl Deliverable,
    ) -> Self {
        let test = Self::new(number, script, has_gates, result.verdict(), result.last_line());
        Self {
            markdown: markdown::render(&Document { name: test.heading(), ..result.document() }),
            suites: result.junit(),
            json: Some(result.json()),
            ..test
        }
    }

    pub fn from_error(number: usize, script: String, has_gates: bool, error: &Error) -> Self {
        let verdict = Verdict::Failed(ExitReason::from_error(error));
        let sentence = format!("failed with exit code {}: {error}", verdict.exit_code());
        Self {
            explanation: vec![Clause::failure(error.to_string())],
            ..Self::new(number, script, has_gates, verdict, sentence)
        }
    }

    /// For a test whose process was killed.
    pub fn killed(number: usize, script: String, has_gates: bool) -> Self {
        let verdict = Verdict::Failed(ExitReason::Runner(exit::SIGKILLED));
        Self::new(number, script, has_gates, verdict, "was killed, and has no result".to_owned())
    }

    fn new(
        number: usize,
        script: String,
        has_gates: bool,
        verdict: Verdict,
        sentence: String,
    ) -> Self {
        Self {
            number,
            script,
            judged: JudgedTest {
                has_gates,
                has_passed_gates: !has_gates || !verdict.has_failed(),
                ..JudgedTest::new(verdict)
            },
            whole_verdict: LastLine::new(&sentence),
            sentence,
            explanation: Vec::new(),
            failed_gates: Vec::new(),
            warnings: Vec::new(),
            is_accepted: false,
            numbers: ListedNumbers::default(),
            held_load: None,
            markdown: String::new(),
            suites: Vec::new(),
            json: None,
            earlier_runs: Vec::new(),
            is_set_aside: false,
        }
    }

    /// `test 2, load.js`
    pub(crate) fn heading(&self) -> String {
        test_label(self.number, &self.script)
    }

    /// Why it failed, and what casts doubt on that. The first clause begins with this text.
    pub(crate) fn blame(&self, beginning: String) -> Vec<Clause> {
        if self.explanation.is_empty() {
            return blame(beginning, vec![Clause::failure(&self.sentence)]);
        }
        blame(beginning, self.with_doubts(&self.explanation))
    }

    /// The same without the script's own thresholds, which a command may ignore.
    pub(crate) fn blame_gates(&self, beginning: String) -> Vec<Clause> {
        if self.failed_gates.is_empty() {
            return self.blame(beginning);
        }
        blame(beginning, self.with_doubts(&self.failed_gates))
    }

    fn with_doubts(&self, failures: &[Clause]) -> Vec<Clause> {
        let doubts = self
            .warnings
            .iter()
            .filter(|warning| warning.rank == Rank::High);
        failures.iter().chain(doubts).cloned().collect()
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

    pub(crate) fn mark(&self) -> &'static str {
        VerdictKind::from(self.judged.verdict).symbol()
    }
}

fn numbers(summary: &Summary) -> ListedNumbers {
    match &summary.numbers {
        StageNumbers::Counted(counted) if let Some(totals) = counted.whole_totals() => {
            ListedNumbers {
                load: None,
                requests: totals.counts.requests.map(count_text),
                p95: Some(p95_range_text(totals)),
            }
        }
        StageNumbers::Measured(measured) if measured.has_results() => {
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
fn highest_load_text(measured: &MeasuredStage) -> String {
    let shape = measured.load.as_ref().map(|load| &load.shape);
    let rate = shape.map_or_default(|shape| shape.rate.highest());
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
    let mut sum = shape.map_or_default(|shape| shape.vus.clone());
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
