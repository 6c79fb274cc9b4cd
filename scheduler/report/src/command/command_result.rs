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
        for test in &self.tests {
            let line = format!("{}: {}", test.heading(), test.sentence);
            log.push(Printed::verdict(stream, test.judged.verdict, &line));
        }
        if !self.is_told_by_only_test() {
            let line = format!("{}: {}", self.name, self.sentence());
            log.push(Printed::verdict(stream, self.verdict(), &line));
        }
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
        if self.is_unfinished() {
            return self.unfinished_text();
        }
        let verdict = self.verdict();
        let about_runners = self.findings.iter().filter_map(|finding| match finding {
            CommandFinding::Runner(runner, finding) => Some((runner, finding)),
            _ => None,
        });
        let lines = runner_lines(about_runners, &[], Some(verdict.exit_code()));
        if verdict.has_failed() {
            let about_tests = [self.missing_tests_text(), self.failure_text()];
            let reasons: Vec<_> = about_tests.into_iter().flatten().chain(lines).collect();
            return format!(
                "failed with exit code {}: {}",
                verdict.exit_code(),
                reasons.join("; ")
            );
        }
        [vec![self.passed_text()], lines].concat().join("; ")
    }

    fn unfinished_text(&self) -> String {
        let mut sentence = "unfinished: tminus is still running, or was killed".to_owned();
        if !self.tests.is_empty() {
            sentence += &format!(" after {}", counted(self.tests.len(), "test"));
        }
        if let Some(failure) = self.first_failure_text() {
            sentence += &format!("; {failure}");
        }
        sentence
    }

    fn passed_text(&self) -> String {
        let mut sentence = match self.failed_tests_text() {
            Some(failed) => format!("passed, because the command ignored that {failed}"),
            None => format!("passed: {}", counted(self.tests.len(), "test")),
        };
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
            .min_by_key(|test| (!test.is_accepted, test.warnings.is_none()))
        {
            sentence += &match &first.warnings {
                Some(warnings) => format!(", but in {}, {warnings}", first.heading()),
                None => format!(", but {} has warnings", first.heading()),
            };
        }
        if doubtful.len() > 1 {
            sentence += &format!(" ({} with warnings)", counted(doubtful.len() - 1, "more test"));
        }
        if self.findings.contains(&CommandFinding::SeveralAtLimit) {
            sentence +=
                "; --pass-at-limit excused several tests, so check that each is a stress test";
        }
        for test in &self.tests {
            if let Some(held) = &test.held_load {
                sentence += &format!("; in {}, {held}", test.heading());
            }
        }
        sentence
    }

    /// Why the command failed. None if the findings about runners say that.
    fn failure_text(&self) -> Option<String> {
        let failure = Severity::Failure(self.verdict().reason());
        let deciding = self
            .findings
            .iter()
            .find(|finding| finding.severity() == failure)?;
        Some(match deciding {
            CommandFinding::CannotRun { error, .. } | CommandFinding::NotSaved(error) => {
                error.clone()
            }
            CommandFinding::Stopped(signal) => format!("stopped by {signal}"),
            CommandFinding::NoTest => format!(
                "the command ended without starting `k6`. If it did start one: {K6_IS_OUT_OF_REACH}. {UNSEEN_LOAD}"
            ),
            CommandFinding::RefusedK6 { reason, .. } => reason.clone(),
            CommandFinding::RefusedTest { test } => format!(
                "the command exited with 0, but tminus refused {}: {}",
                self.tests[*test].heading(),
                self.tests[*test].cause()
            ),
            CommandFinding::IgnoredMissingTest { test } => format!(
                "the command exited with 0, but {} did not run: {}",
                self.tests[*test].heading(),
                self.tests[*test].cause()
            ),
            CommandFinding::FailedBeforeTest(_) => {
                "the command failed before its first test".to_owned()
            }
            CommandFinding::OnlyNewTests => {
                "--baseline-fail compared nothing, because --baseline has none of these tests"
                    .to_owned()
            }
            CommandFinding::MissingTests { .. } => self.first_failure_text()?,
            CommandFinding::Failed(code) => self.exit_code_text(*code),
            CommandFinding::IgnoredGate { test, .. } => {
                let test = &self.tests[*test];
                let failure = match test.stop() {
                    Some(stop) => format!("was {stop}"),
                    None => format!(
                        "did not pass the checks that were given to tminus: {}",
                        test.cause()
                    ),
                };
                format!("the command exited with 0, but {} {failure}", test.heading())
            }
            CommandFinding::FailedTest { test, .. } => {
                self.failure_of_test_text(&self.tests[*test])?
            }
            CommandFinding::Unfinished => self.unfinished_text(),
            CommandFinding::AlreadyDelivered => ALREADY_DELIVERED.to_owned(),
            CommandFinding::CutOff => format!(
                "all pods were removed after test {}, so later tests may be missing",
                self.tests.len()
            ),
            CommandFinding::Runner(..)
            | CommandFinding::SeveralAtLimit
            | CommandFinding::IgnoredFailure { .. }
            | CommandFinding::DoubtfulTest { .. } => {
                return None;
            }
        })
    }

    /// Blames the last test with the command's exit code, because the command went on after any earlier one.
    fn exit_code_text(&self, code: u8) -> String {
        let blamed = self
            .tests
            .iter()
            .rfind(|test| test.judged.verdict.exit_code() == code);
        if let Some(text) = blamed.and_then(|test| self.failure_of_test_text(test)) {
            return text;
        }
        // The likes of make end with a code of their own right after a failed test.
        let last_failure = self
            .tests
            .last()
            .filter(|test| test.judged.verdict.has_failed())
            .and_then(|test| self.failure_of_test_text(test));
        match last_failure.or_else(|| self.failed_tests_text()) {
            Some(failed) => format!("the command failed with its own exit code, after {failed}"),
            None => "the command failed, but none of its tests did".to_owned(),
        }
    }

    /// None if no test has failed.
    fn first_failure_text(&self) -> Option<String> {
        self.failure_of_test_text(
            self.tests
                .iter()
                .find(|test| test.judged.verdict.has_failed())?,
        )
    }

    fn failure_of_test_text(&self, test: &TestOfCommand) -> Option<String> {
        Some(format!(
            "{}: see {}: {}",
            self.failed_tests_text()?,
            test.heading(),
            test.cause()
        ))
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

impl Deliverable for CommandResult {
    type Error = !;

    fn verdict(&self) -> Verdict {
        Verdict::for_command(&self.findings)
    }

    fn last_line(&self) -> String {
        match &self.tests[..] {
            [only] if self.is_told_by_only_test() => only.sentence.clone(),
            _ => self.sentence(),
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
        Document {
            name: self.name.clone(),
            verdict: self.sentence(),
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
                fields.notes.push(self.sentence());
            }
            Verdict::Failed(_) => fields.problems.push(self.sentence()),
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
        let case = Case::new("the command succeeded", status, self.sentence());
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
    fn a_failed_test_that_the_command_got_past_is_not_named() {
        let mut tests = vec![failed_test(1, 99), failed_test(2, 99)];
        tests[1].judged.verdict = Verdict::Passed;
        let sentence =
            CommandResult::new(String::new(), CommandEnd::Exited(3), None, tests, None).sentence();
        assert!(sentence.ends_with("its own exit code, after 1 of 2 tests failed"), "{sentence}");
    }
}
