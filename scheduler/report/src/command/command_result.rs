//! The result of a command such as `make load`, in which each `k6 run` is a test.
//!
//! Each test writes its own files: the first in the directory of the results, and the others in `test-2` and so on.
//! If that is not the whole story, the first test's files move to `test-1`, and the command's take their place.
//!
//! A suite in a cluster has the same result. There, the first test is known to have a successor when it is written.

use anyhow::Result;
use compare::history::{BuildRecord, RunId};
use program::Output;
use program::posing::{K6_IS_OUT_OF_REACH, UNSEEN_LOAD};
use program::terminal::{print_error_line, print_json};
use program::units::counted;
use results::command::{
    CommandEnd, CommandFinding, SuiteEnd, judge_command, judge_list_of_tests, judge_suite,
};
use results::summary_file::{FileKind, SummaryFile, TestFields, TminusFields, to_json};
use results::{OutputDirectory, ResultOptions, Severity, Verdict};
use screen::Stream;
use serde_json::Map;

use super::test_list::{Verdicts, date_and_build, link_back, list_of_tests};
use crate::command::test_of_command::TestOfCommand;
use crate::document::{Document, Part};
use crate::files::file_names::{HTML_REPORT_FILE, subdirectory};
use crate::files::result_files::{move_result, write_rendered};
use crate::junit::junit_file;
use crate::junit::junit_file::{Case, CaseStatus, Suite};
use crate::wording::judging::findings::ALREADY_DELIVERED;
use crate::wording::runners::runner_text::runner_lines;
use crate::{html, markdown, text, why_not_saved};

pub struct CommandResult {
    name: String,
    findings: Vec<CommandFinding>,
    /// In the order in which they began.
    tests: Vec<TestOfCommand>,
}

/// The directory in which a test writes its files. Tests are numbered from 1.
pub fn directory_of_test(directory: &OutputDirectory, number: usize) -> OutputDirectory {
    // When the first test begins, nobody knows whether others will follow.
    if number == 1 {
        directory.clone()
    } else {
        directory.join(subdirectory(number))
    }
}

/// Writes the files of a command that has ended, and prints the list of its tests.
pub fn show(command: &mut CommandResult, directory: &OutputDirectory, options: &ResultOptions) {
    let mut json_lines: Vec<_> = command
        .tests
        .iter()
        .flat_map(|test| &test.json)
        .map(to_json)
        .collect();
    if !command.is_told_by_only_test() {
        let written = move_first_test(command, directory).and_then(|()| write(command, directory));
        after_writing(written, command, directory, options);
    }
    keep_in_history(command, Some(directory), options);
    if !command.is_told_by_only_test() {
        if command.tests.len() == 1 {
            // The command's JSON contains that of its only test.
            json_lines.clear();
        }
        json_lines.push(to_json(&command.summary_file()));
    }
    if options.output == Output::Json {
        for json in &json_lines {
            print_json(json);
        }
    }

    print_verdicts(command, Stream::Error);
}

/// The same for a suite, whose tests are already in their directories, and have printed their own JSON.
pub fn show_suite(
    suite: &mut CommandResult,
    directory: Option<&OutputDirectory>,
    options: &ResultOptions,
) {
    if let Some(directory) = directory {
        after_writing(write(suite, directory), suite, directory, options);
    }
    keep_in_history(suite, directory, options);
    match options.output {
        Output::Json => print_json(&to_json(&suite.summary_file())),
        Output::Text => print_verdicts(suite, Stream::Output),
    }
}

/// Prints the page's path, or else fails the command.
fn after_writing(
    written: Result<()>,
    command: &mut CommandResult,
    directory: &OutputDirectory,
    options: &ResultOptions,
) {
    let Err(error) = written else {
        let page = directory.path().join(HTML_REPORT_FILE);
        return print_error_line(format_args!("report: {}", page.display()));
    };
    if let Some(why) = why_not_saved(&error, options) {
        command.findings.push(CommandFinding::NotSaved(why));
        // The files that can be written must not say that it has passed.
        let _ = write(command, directory);
    }
}

/// Gives the command its row in the history, and prints the page's path. Or else it fails the command.
fn keep_in_history(
    command: &mut CommandResult,
    directory: Option<&OutputDirectory>,
    options: &ResultOptions,
) {
    match crate::end_build(|| command.build_record(options), options) {
        Ok(history) => crate::Pages { report: None, history }.print(),
        Err(why) => {
            command.findings.push(CommandFinding::NotSaved(why));
            if let Some(directory) = directory {
                let _ = write(command, directory);
            }
        }
    }
}

fn print_verdicts(command: &CommandResult, stream: Stream) {
    let print = |verdict: Verdict, line: String| {
        stream.print(&text::verdict_lines(verdict.into(), &line, stream.window()))
    };
    print_error_line("");
    let table = list_of_tests(&command.tests, Verdicts::LeftOut);
    if command.tests.len() > 1 && !table.columns.is_empty() {
        stream.print(&text::table_section(&table, stream.window()));
        stream.print(&[screen::Line::default()]);
    }
    for test in &command.tests {
        print(test.judged.verdict, format!("{}: {}", test.heading(), test.sentence));
    }
    if !command.is_told_by_only_test() {
        print(command.verdict(), format!("{}: {}", command.name, command.sentence()));
    }
}

fn write(command: &CommandResult, directory: &OutputDirectory) -> Result<()> {
    let document = command.document();
    let mut markdown = markdown::render(&document);
    for test in &command.tests {
        markdown += &format!("\n{}", test.markdown);
    }
    let junit = junit_file::render(&command.name, &command.suites())?;
    let json = to_json(&command.summary_file());
    write_rendered(directory, &html::render(&document), markdown, junit, &json)?;
    link_back(&command.tests, directory)
}

/// Moves the first test's result to `test-1`.
fn move_first_test(command: &CommandResult, directory: &OutputDirectory) -> Result<()> {
    // Otherwise, a `summary.json` there is an earlier run's, which `--baseline` has needed.
    let has_result = command
        .tests
        .first()
        .is_some_and(|test| test.json.is_some());
    if !has_result {
        return Ok(());
    }
    // The report of `--find-limit` has links to its trials.
    let is_its_part = |name: &str| name.starts_with("trial-") || name == protocol::WARM_UP;
    move_result(directory, &directory.join(subdirectory(1)), is_its_part)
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
        Self { name, findings, tests }
    }

    pub fn for_suite(name: String, end: &SuiteEnd, tests: Vec<TestOfCommand>) -> Self {
        let judged: Vec<_> = tests.iter().map(|test| test.judged).collect();
        Self { name, findings: judge_suite(end, &judged), tests }
    }

    pub fn verdict(&self) -> Verdict {
        Verdict::for_command(&self.findings)
    }

    fn build_record(&self, options: &ResultOptions) -> BuildRecord {
        let mut runs = Vec::new();
        for test in &self.tests {
            runs.extend_from_slice(&test.earlier_runs);
            runs.extend(test.json.as_ref().and_then(RunId::from_file));
        }
        let last_line = match &self.tests[..] {
            [only] if self.is_told_by_only_test() => only.sentence.clone(),
            _ => self.sentence(),
        };
        // A command without a name goes by that of its first script.
        let first_subject = self
            .tests
            .first()
            .and_then(|test| test.json.as_ref()?.tminus.subject.clone());
        BuildRecord::new(
            first_subject.unwrap_or_else(|| self.name.clone()),
            self.verdict(),
            last_line,
            runs,
            options,
        )
    }

    /// Whether the files of the only test already have the command's verdict.
    fn is_told_by_only_test(&self) -> bool {
        let [test] = &self.tests[..] else {
            return false;
        };
        let has_refusal = matches!(self.findings[..], [CommandFinding::RefusedK6 { .. }]);
        let has_same_code = test.judged.verdict.exit_code() == self.verdict().exit_code();
        has_same_code && test.json.is_some() && !has_refusal && self.missing_tests_text().is_none()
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
                _ => None,
            })
            .collect();
        // Name a test whose warnings can be put into the sentence, if there is one.
        if let Some(first) = doubtful.iter().min_by_key(|test| test.warnings.is_none()) {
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

    /// An index with a link to each test's own page.
    fn document(&self) -> Document {
        Document {
            name: self.name.clone(),
            verdict: self.sentence(),
            verdict_kind: self.verdict().into(),
            events: Vec::new(),
            lines: Vec::new(),
            target: None,
            facts: date_and_build(&self.tests),
            parts: vec![Part::Table(list_of_tests(&self.tests, Verdicts::Shown))],
        }
    }

    /// The JSON of the only test, or else one without metrics, with the command's verdict and its list of tests.
    pub(crate) fn summary_file(&self) -> SummaryFile {
        let mut file = match &self.tests[..] {
            [TestOfCommand { json: Some(only), .. }] => only.clone(),
            _ => SummaryFile {
                root_group: Map::new().into(),
                tminus: TminusFields::new(FileKind::Suite),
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
    pub(crate) fn suites(&self) -> Vec<Suite> {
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
    use crate::test_of_command::TestEnd;

    fn failed_test(number: usize, code: u8) -> TestOfCommand {
        let mut test = TestOfCommand::new(number, "a.js".to_owned(), false, TestEnd::Killed);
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
