//! The result of a command such as `make load`, in which each `k6 run` is a test.
//! A suite in a cluster has the same result.

use program::Output;
use program::posing::{K6_IS_OUT_OF_REACH, UNSEEN_LOAD};
use program::units::counted;
use record::RunId;
use record::summary_file::{FileKind, SummaryFile, TestFields, TminusFields};
use results::command::{
    CommandEnd, CommandFinding, SuiteEnd, judge_command, judge_list_of_tests, judge_suite,
    judge_unfinished,
};
use results::{Severity, Verdict};
use screen::{Line, Stream};
use serde_json::Map;

use super::test_list::{Verdicts, build_of, date_and_build, list_of_tests};
use crate::document::{Document, Part};
use crate::junit::junit_file::{Case, CaseStatus, Suite};
use crate::wording::common::last_line::{Clause, FittedLine, Joint, LastLine, Rank};
use crate::wording::judging::findings::ALREADY_DELIVERED;
use crate::wording::runners::runner_text::runner_lines;
use crate::{Deliverable, Pages, Printed, TestOfCommand, markdown, subdirectory, text};

pub struct CommandResult {
    name: String,
    findings: Vec<CommandFinding>,
    /// In the order in which they began.
    pub tests: Vec<TestOfCommand>,
    /// A suite's tests have printed their own JSON, and no command of the user's has its standard output.
    pub is_suite: bool,
}

impl CommandResult {
    /// `refusal`: why tminus kept a k6 in the command from running, if it did.
    pub fn new(
        name: String,
        end: CommandEnd,
        refusal: Option<String>,
        tests: Vec<TestOfCommand>,
        wanted_tests: Option<usize>,
    ) -> Self {
        let judged: Vec<_> = tests.iter().map(|test| test.judged).collect();
        let mut findings = judge_command(end, refusal, &judged);
        findings.extend(judge_list_of_tests(&judged, wanted_tests));
        Self { name, findings, tests, is_suite: false }
    }

    pub fn for_suite(name: String, end: &SuiteEnd, tests: Vec<TestOfCommand>) -> Self {
        let judged: Vec<_> = tests.iter().map(|test| test.judged).collect();
        Self { name, findings: judge_suite(end, &judged), tests, is_suite: true }
    }

    /// For a command or a suite that has not ended. It is never printed. `tests`: those that have ended.
    pub fn unfinished(name: String, tests: Vec<TestOfCommand>) -> Self {
        let judged: Vec<_> = tests.iter().map(|test| test.judged).collect();
        Self { name, findings: judge_unfinished(&judged), tests, is_suite: false }
    }

    fn is_unfinished(&self) -> bool {
        self.findings.contains(&CommandFinding::Unfinished)
    }

    /// What the history calls it. A command without a name goes by that of its first script.
    pub fn subject(&self) -> String {
        let first = self.tests.first();
        let of_first = first.and_then(|test| test.json.as_ref()?.tminus.subject.clone());
        of_first.unwrap_or_else(|| self.name.clone())
    }

    /// Its tests and their warm-ups, as far as they have started.
    pub fn runs(&self) -> Vec<RunId> {
        let mut runs = Vec::new();
        for test in &self.tests {
            runs.extend_from_slice(&test.earlier_runs);
            runs.extend(test.json.as_ref().and_then(|file| file.tminus.run_id()));
        }
        runs
    }

    fn json_lines(&self) -> Vec<Printed> {
        let mut files = Vec::new();
        // The command's JSON contains that of its only test.
        if !self.is_suite && (self.tests.len() > 1 || self.is_told_by_only_test()) {
            files.extend(self.tests.iter().filter_map(|test| test.json.clone()));
        }
        if !self.is_told_by_only_test() {
            files.push(self.json());
        }
        files.into_iter().map(Printed::json).collect()
    }

    fn verdicts(&self, stream: Stream) -> Vec<Printed> {
        let mut log = vec![Printed::Remark(String::new())];
        let table = list_of_tests(&self.tests, Verdicts::LeftOut);
        if self.tests.len() > 1 && !table.columns.is_empty() {
            log.push(Printed::Lines(stream, text::table_section(&table, stream.window())));
            log.push(Printed::Lines(stream, vec![Line::default()]));
        }
        if let Some(test) = self.test_with_last_word() {
            // Its own result, which is above, has all that may have no room here.
            let line = test.whole_verdict.fitted_after(&test.heading());
            log.push(Printed::verdict(stream, test.judged.verdict, &line.with_label));
            return log;
        }
        for test in &self.tests {
            let line = format!("{}: {}", test.heading(), test.sentence);
            log.push(Printed::verdict(stream, test.judged.verdict, &line));
        }
        let line = self.fitted_verdict();
        log.push(Printed::Lines(stream, text::marked_lines(&line.above, stream.window())));
        log.push(Printed::verdict(stream, self.verdict(), &line.with_label));
        log
    }

    /// Whether the files of the only test already have the command's verdict.
    pub fn is_told_by_only_test(&self) -> bool {
        let [test] = &self.tests[..] else {
            return false;
        };
        let has_refusal = matches!(self.findings[..], [CommandFinding::RefusedK6 { .. }]);
        let has_same_code = test.judged.verdict.exit_code() == self.verdict().exit_code();
        let may_lack_tests = self.is_unfinished() || self.missing_tests_text().is_some();
        has_same_code && test.json.is_some() && !has_refusal && !may_lack_tests
    }

    /// The only test, if its last line is the command's too. If the command ignored its failure, that line may name
    /// only thresholds, although a gate has failed the command.
    fn test_with_last_word(&self) -> Option<&TestOfCommand> {
        let mut findings = self.findings.iter();
        let is_ignored = findings.any(|it| matches!(it, CommandFinding::IgnoredGate { .. }));
        self.tests
            .first()
            .filter(|_| self.is_told_by_only_test() && !is_ignored)
    }

    /// Such as `2 of 3 tests ran`.
    fn missing_tests_text(&self) -> Option<String> {
        self.findings.iter().find_map(|finding| match finding {
            CommandFinding::MissingTests { ran, wanted } => {
                Some(format!("{ran} of {} ran", counted(*wanted, "test")))
            }
            _ => None,
        })
    }

    fn sentence(&self) -> String {
        self.fitted_verdict().text
    }

    fn fitted_verdict(&self) -> FittedLine {
        self.whole_verdict().fitted_after(&self.name)
    }

    fn whole_verdict(&self) -> LastLine {
        if self.is_unfinished() {
            return self.unfinished_verdict();
        }
        let verdict = self.verdict();
        let about_runners = self.findings.iter().filter_map(|finding| match finding {
            CommandFinding::Runner(runner, finding) => Some((runner, finding)),
            _ => None,
        });
        let of_runners = runner_lines(about_runners, &[], Some(verdict.exit_code())).into_iter();
        if !verdict.has_failed() {
            let mut line = self.passed_verdict();
            line.add_reasons(of_runners.map(|text| Clause::remark(Rank::High, text)));
            return line;
        }
        let mut line = LastLine::new(format!("failed with exit code {}", verdict.exit_code()));
        line.add_reasons(self.missing_tests_text().map(Clause::failure));
        line.add_reasons(
            self.failures()
                .into_iter()
                .chain(of_runners.map(Clause::failure)),
        );
        line
    }

    fn unfinished_verdict(&self) -> LastLine {
        let mut text = "tminus is still running, or was killed".to_owned();
        if !self.tests.is_empty() {
            text += &format!(" after {}", counted(self.tests.len(), "test"));
        }
        let mut line = LastLine::new("unfinished");
        line.add_reasons([Clause::failure(text)]);
        line.add_reasons(self.blame_first_failed_test());
        line
    }

    fn passed_verdict(&self) -> LastLine {
        let mut line = LastLine::new(match self.failed_tests_text() {
            Some(failed) => format!("passed, because the command ignored that {failed}"),
            None => format!("passed: {}", counted(self.tests.len(), "test")),
        });
        let doubtful: Vec<_> = self
            .findings
            .iter()
            .filter_map(|finding| match finding {
                CommandFinding::DoubtfulTest { test } => Some(&self.tests[*test]),
                CommandFinding::IgnoredFailure { test } => {
                    Some(&self.tests[*test]).filter(|test| test.is_accepted)
                }
                _ => None,
            })
            .collect();
        // Name an accepted test, or else one whose warnings can be put into the sentence, if there is one.
        if let Some(first) = doubtful
            .iter()
            .min_by_key(|test| (!test.is_accepted, test.warnings.is_empty()))
        {
            line.add_reasons(warnings_of_test(first));
        }
        if doubtful.len() > 1 {
            let others = format!("{} with warnings", counted(doubtful.len() - 1, "more test"));
            line.add([Clause::remark(Rank::High, others).listed()]);
        }
        if self.findings.contains(&CommandFinding::SeveralAtLimit) {
            let doubt =
                "--pass-at-limit excused several tests, so check that each is a stress test";
            line.add([Clause::remark(Rank::High, doubt)]);
        }
        for test in &self.tests {
            if let Some(held) = &test.held_load {
                let text = format!("in {}, {held}", test.heading());
                line.add([Clause::remark(Rank::Low, text).listed()]);
            }
        }
        line
    }

    /// Why the command failed. Empty if the findings about runners say that.
    fn failures(&self) -> Vec<Clause> {
        let failure = Severity::Failure(self.verdict().reason());
        let mut findings = self.findings.iter();
        let Some(deciding) = findings.find(|finding| finding.severity() == failure) else {
            return Vec::new();
        };
        let own = |text: &str| vec![Clause::failure(text)];
        let ignored = |test: usize, what: &str| {
            format!("the command exited with 0, but {} {what}", self.tests[test].heading())
        };
        match deciding {
            CommandFinding::CannotRun { error, .. } | CommandFinding::NotSaved(error) => own(error),
            CommandFinding::Stopped(signal) => own(&format!("stopped by {signal}")),
            CommandFinding::NoTest => own(&format!(
                "the command ended without starting `k6`. If it did start one: {K6_IS_OUT_OF_REACH}. {UNSEEN_LOAD}"
            )),
            CommandFinding::RefusedK6 { reason, .. } => own(reason),
            CommandFinding::RefusedTest { test } => {
                let test = &self.tests[*test];
                test.blame(format!(
                    "the command exited with 0, but tminus refused {}",
                    test.heading()
                ))
            }
            CommandFinding::IgnoredMissingTest { test } => {
                self.tests[*test].blame(ignored(*test, "did not run"))
            }
            CommandFinding::IgnoredGate { test, .. } => {
                self.tests[*test].blame_gates(ignored(*test, "did not pass tminus' checks"))
            }
            CommandFinding::FailedBeforeTest(_) => own("the command failed before its first test"),
            CommandFinding::OnlyNewTests => {
                own("--baseline-fail judged nothing, because --baseline has none of these tests")
            }
            CommandFinding::MissingTests { .. } => self.blame_first_failed_test(),
            CommandFinding::Failed(code) => self.blame_for_exit_code(*code),
            CommandFinding::FailedTest { test, .. } => self.blame_test("", &self.tests[*test]),
            CommandFinding::AlreadyDelivered => own(ALREADY_DELIVERED),
            CommandFinding::CutOff => own(&format!(
                "all pods were removed after test {}, so later tests may be missing",
                self.tests.len()
            )),
            CommandFinding::Unfinished
            | CommandFinding::Runner(..)
            | CommandFinding::SeveralAtLimit
            | CommandFinding::IgnoredFailure { .. }
            | CommandFinding::DoubtfulTest { .. } => Vec::new(),
        }
    }

    /// Blames the last test with the command's exit code, because the command went on after any earlier one.
    fn blame_for_exit_code(&self, code: u8) -> Vec<Clause> {
        const OWN_CODE: &str = "the command failed with its own exit code, after ";
        let Some(failed) = self.failed_tests_text() else {
            return vec![Clause::failure("the command failed, but none of its tests did")];
        };
        let mut tests = self.tests.iter();
        if let Some(test) = tests.rfind(|test| test.judged.verdict.exit_code() == code) {
            return self.blame_test("", test);
        }
        // The likes of make end with a code of their own right after a failed test.
        match self
            .tests
            .last()
            .filter(|test| test.judged.verdict.has_failed())
        {
            Some(last) => self.blame_test(OWN_CODE, last),
            None => vec![Clause::failure(format!("{OWN_CODE}{failed}"))],
        }
    }

    /// Empty if no test has failed.
    fn blame_first_failed_test(&self) -> Vec<Clause> {
        let first = self
            .tests
            .iter()
            .find(|test| test.judged.verdict.has_failed());
        first.map_or_default(|test| self.blame_test("", test))
    }

    fn blame_test(&self, beginning: &str, test: &TestOfCommand) -> Vec<Clause> {
        self.failed_tests_text().map_or_default(|failed| {
            test.blame(format!("{beginning}{failed}: see {}", test.heading()))
        })
    }

    /// Such as `1 of 2 tests failed`. None if none did.
    fn failed_tests_text(&self) -> Option<String> {
        let failed = self
            .tests
            .iter()
            .filter(|test| test.judged.verdict.has_failed())
            .count();
        (failed > 0).then(|| format!("{failed} of {} failed", counted(self.tests.len(), "test")))
    }
}

/// `in test 2, pay.js, 6 of 6 checks failed`. The test's own verdict has them too.
fn warnings_of_test(test: &TestOfCommand) -> Vec<Clause> {
    let mut warnings = test.warnings.clone();
    match warnings.first_mut() {
        Some(first) => first.text = format!("in {}, {}", test.heading(), first.text),
        None => {
            let text = format!("{} has warnings", test.heading());
            warnings.push(Clause::new(Joint::But, Rank::High, text));
        }
    }
    let after_pass = |warning| Clause { joint: Joint::But, is_listed: true, ..warning };
    warnings.into_iter().map(after_pass).collect()
}

impl Deliverable for CommandResult {
    type Error = !;

    fn verdict(&self) -> Verdict {
        Verdict::for_command(&self.findings)
    }

    fn last_line(&self) -> String {
        match self.test_with_last_word() {
            Some(test) => test.sentence.clone(),
            None => self.sentence(),
        }
    }

    fn markdown(&self, document: &Document) -> String {
        let mut markdown = markdown::render(document);
        for test in &self.tests {
            markdown += &format!("\n{}", test.markdown);
        }
        markdown
    }

    fn log(&self, pages: &Pages, output: Output) -> Vec<Printed> {
        let mut log = pages.paths();
        if output == Output::Json {
            log.extend(self.json_lines());
        }
        if !self.is_suite {
            log.extend(self.verdicts(Stream::Error));
        } else if output == Output::Text {
            log.extend(self.verdicts(Stream::Output));
        }
        log
    }

    fn fail_as_not_saved(&mut self, why: String) -> Result<(), !> {
        self.findings.push(CommandFinding::NotSaved(why));
        Ok(())
    }

    /// An index with a link to each test's own page.
    fn document(&self) -> Document {
        let verdict = self.fitted_verdict();
        Document {
            name: self.name.clone(),
            verdict: verdict.text,
            lines: verdict.above,
            verdict_kind: self.verdict().into(),
            facts: date_and_build(&self.tests),
            parts: vec![Part::Table(list_of_tests(&self.tests, Verdicts::Shown))],
            ..Document::default()
        }
    }

    /// The JSON of the only test, or else one without metrics, with the command's verdict and its list of tests.
    fn json(&self) -> SummaryFile {
        let mut file = match &self.tests[..] {
            [TestOfCommand { json: Some(only), .. }] => only.clone(),
            _ => SummaryFile {
                root_group: Map::new().into(),
                tminus: TminusFields {
                    tested: build_of(&self.tests),
                    ..TminusFields::new(FileKind::Suite)
                },
                ..SummaryFile::default()
            },
        };
        let tests: Vec<_> = self
            .tests
            .iter()
            .map(|test| TestFields {
                script: test.script.clone(),
                k6_exit_code: test.judged.verdict.exit_code(),
                verdict: test.sentence.clone(),
                directory: subdirectory(test.number),
            })
            .collect();
        let verdict = self.verdict();
        let fields = &mut file.tminus;
        fields.subject.get_or_insert_with(|| self.name.clone());
        fields.exit_code = Some(verdict.exit_code());
        fields.verdict = self.sentence();
        fields.amber = verdict == Verdict::Doubtful;
        fields.tests = Some(tests);
        if self.is_unfinished() {
            // Whoever searches the text for an exit code must find no 0.
            for runner in &mut fields.run.runners {
                runner.exit_code = None;
            }
        }
        let has_own_failure = verdict.has_failed() && self.failed_tests_text().is_none();
        if has_own_failure || self.missing_tests_text().is_some() {
            fields.failed_at_limit = fields.failed_at_limit.and(Some(false));
        }
        match verdict {
            Verdict::Passed => {}
            Verdict::Doubtful => {
                // The command has ignored any problems of its test.
                fields.notes.append(&mut fields.problems);
                fields.notes.push(self.whole_verdict().whole_text());
            }
            Verdict::Failed(_) => fields.problems.push(self.whole_verdict().whole_text()),
        }
        file
    }

    /// The JUnit suites of all tests, and one for the command.
    fn junit(&self) -> Vec<Suite> {
        let mut suites = Vec::new();
        for test in &self.tests {
            for mut suite in test.suites.iter().cloned() {
                // The first test keeps its names, and those of the others must differ from them.
                if test.number > 1 {
                    suite.name = format!("{}.{}", subdirectory(test.number), suite.name);
                }
                if !self.verdict().has_failed() {
                    suite.turn_failures_into_warnings();
                }
                suites.push(suite);
            }
        }
        let status = if self.verdict().has_failed() {
            CaseStatus::Failed
        } else {
            CaseStatus::Passed
        };
        let case = Case::new("the command succeeded", status, self.whole_verdict().whole_text());
        suites.push(Suite::new("command", vec![case]));
        suites
    }
}

#[cfg(test)]
mod tests {
    use results::ExitReason;

    use super::*;

    fn failed_test(number: usize, code: u8) -> TestOfCommand {
        let mut test = TestOfCommand::killed(number, "a.js".to_owned(), false);
        test.judged.verdict = Verdict::Failed(ExitReason::Runner(code));
        test
    }

    #[test]
    fn the_last_test_with_the_commands_exit_code_is_blamed() {
        for (first, second, code, expected) in [
            (99, 107, 107, "see test 2"),
            (99, 107, 99, "see test 1"),
            (99, 99, 99, "see test 2"),
            (99, 107, 3, "its own exit code, after 2 of 2 tests failed: see test 2"),
        ] {
            for wanted_tests in [None, Some(3)] {
                let tests = vec![failed_test(1, first), failed_test(2, second)];
                let end = CommandEnd::Exited(code);
                let sentence =
                    CommandResult::new(String::new(), end, None, tests, wanted_tests).sentence();
                assert!(sentence.contains(expected), "{first} {second} {code}: {sentence}");
            }
        }
    }

    #[test]
    fn the_last_line_fits_with_the_commands_name_and_the_rest_is_above() {
        let name = "nightly-load-test-of-the-shop.sh".to_owned();
        let result = CommandResult::new(name, CommandEnd::Exited(0), None, Vec::new(), None);
        let FittedLine { with_label, above, .. } = result.fitted_verdict();
        assert!(format!("✗ {with_label}").chars().count() <= 200, "{with_label}");
        assert!(with_label.contains("the command ended without starting `k6`"), "{with_label}");
        assert!(above[0].text.ends_with(UNSEEN_LOAD));
        assert!(result.json().tminus.problems[0].ends_with(UNSEEN_LOAD));
        assert_eq!(result.document().lines.len(), 1);
    }

    #[test]
    fn a_failed_test_that_the_command_got_past_is_not_named() {
        let mut tests = vec![failed_test(1, 99), failed_test(2, 99)];
        tests[1].judged.verdict = Verdict::Passed;
        let sentence =
            CommandResult::new(String::new(), CommandEnd::Exited(3), None, tests, None).sentence();
        assert!(sentence.ends_with("its own exit code, after 1 of 2 tests failed"), "{sentence}");
    }
}
