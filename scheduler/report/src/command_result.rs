//! The result of a command such as `make load`, in which each `k6 run` is a test.
//!
//! Each test writes its own files: the first in the directory of the results, and the others in `test-2` and so on.
//! If that is not the whole story, the command's files replace those of the first test, and include what they said.

use std::fs;

use anyhow::Result;
use maud::PreEscaped;
use program::Output;
use program::terminal::{print_error_line, print_json};
use program::units::counted;
use quick_junit::{NonSuccessKind, Report, TestCase, TestCaseStatus, TestSuite};
use results::OutputDirectory;
use serde_json::{Value, json};
use tracing::warn;

use crate::document::{Document, Part, Row, Table, VerdictKind};
use crate::html::STYLES_FILE;
use crate::junit::valid_text;
use crate::marks::{FAILED, PASSED};
use crate::result_files::{HTML_REPORT_FILE, JSON, JUNIT, MARKDOWN, remove_old, write_rendered};
use crate::{html, markdown};

pub struct CommandResult {
    pub name: String,
    pub exit_code: u8,
    /// Why the command failed, if tminus knows more than its exit code.
    pub problem: Option<String>,
    /// In the order in which they began.
    pub tests: Vec<TestOfCommand>,
}

pub struct TestOfCommand {
    pub script: String,
    /// What its `k6 run` returned to the command.
    pub exit_code: u8,
    pub verdict: String,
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

fn subdirectory(number: usize) -> String {
    format!("test-{number}")
}

/// Writes the files of a command that has ended, and prints the list of its tests.
pub fn show(command: &CommandResult, directory: &OutputDirectory, output: Output) {
    let mut files_of_tests = Vec::new();
    for number in 1..=command.tests.len() {
        files_of_tests.push(Files::read(&directory_of_test(directory, number)));
    }
    remove_tests_of_earlier_run(directory, command.tests.len());
    let is_told_by_only_test = match (&command.tests[..], &files_of_tests[..]) {
        ([test], [files]) => test.exit_code == command.exit_code && files.json.is_object(),
        _ => false,
    };
    let mut json_lines = Vec::from_iter(files_of_tests.iter().map(|files| files.json.clone()));
    if !is_told_by_only_test {
        let json = command.json(&files_of_tests);
        match write(command, &files_of_tests, &json, directory) {
            Ok(()) => {
                let page = directory.path().join(HTML_REPORT_FILE);
                print_error_line(format_args!("report: {}", page.display()));
            }
            Err(error) => warn!("some files of the result could not be written: {error:#}"),
        }
        if !command.has_several_tests() {
            // The command's JSON contains that of its only test.
            json_lines.clear();
        }
        json_lines.push(json);
    }
    if output == Output::Json {
        json_lines
            .iter()
            .filter(|json| json.is_object())
            .for_each(print_json);
    }

    print_error_line("");
    for (index, test) in command.tests.iter().enumerate() {
        let (mark, number) = (test.mark(), index + 1);
        print_error_line(format_args!("  {mark} test {number}, {}: {}", test.script, test.verdict));
    }
    if !is_told_by_only_test {
        let mark = command.verdict_kind().symbol();
        print_error_line(format_args!("  {mark} {}: {}", command.name, command.verdict()));
    }
}

/// Removes the results in `test-N` that this command's tests will not replace.
fn remove_tests_of_earlier_run(directory: &OutputDirectory, tests: usize) {
    // A single test has no directory of its own.
    let first_unused = if tests > 1 { tests + 1 } else { 1 };
    for number in first_unused.. {
        let old = directory.join(subdirectory(number));
        if !old.path().exists() || remove_old(&old).is_err() {
            return;
        }
    }
}

fn write(
    command: &CommandResult,
    files_of_tests: &[Files],
    json: &Value,
    directory: &OutputDirectory,
) -> Result<()> {
    let mut document = command.document();
    let mut markdown = markdown::render(&document);
    for files in files_of_tests {
        markdown += &format!("\n{}", files.markdown);
    }
    match files_of_tests {
        [] => remove_old(directory)?,
        [only] => document
            .parts
            .push(Part::Charts(PreEscaped(only.body_of_page().to_owned()))),
        _ => move_first_test(directory)?,
    }
    let junit = command.junit(files_of_tests).to_string()?;
    write_rendered(directory, &html::render(&document), markdown, junit, json)
}

/// Moves the first test's result to `test-1`.
fn move_first_test(directory: &OutputDirectory) -> Result<()> {
    let own_directory = directory.join(subdirectory(1));
    remove_old(&own_directory)?;
    for entry in fs::read_dir(directory.path())? {
        let name = entry?.file_name().to_string_lossy().into_owned();
        let is_result = [HTML_REPORT_FILE, STYLES_FILE, JSON, JUNIT, MARKDOWN].contains(&&*name);
        // The report of `--find-limit` has links to its trials.
        let trial_number = name.strip_prefix("trial-").unwrap_or_default();
        let is_trial = trial_number.starts_with(|char: char| char.is_ascii_digit());
        if is_result || is_trial || name == protocol::WARM_UP {
            directory.move_to(&name, &own_directory)?;
        }
    }
    Ok(())
}

/// What a test has written. Missing files are empty.
struct Files {
    page: String,
    markdown: String,
    junit: String,
    json: Value,
}

impl Files {
    fn read(directory: &OutputDirectory) -> Self {
        let read = |name| fs::read_to_string(directory.path().join(name)).unwrap_or_default();
        let json: Value = serde_json::from_str(&read(JSON)).unwrap_or_default();
        if !json["tminus"].is_object() {
            // The test was killed, or could not start. Any files of these names are not its result.
            let empty = String::new;
            return Self { page: empty(), markdown: empty(), junit: empty(), json: Value::Null };
        }
        Self {
            page: read(HTML_REPORT_FILE),
            markdown: read(MARKDOWN),
            junit: read(JUNIT),
            json,
        }
    }

    fn body_of_page(&self) -> &str {
        let (_head, rest) = self.page.split_once("<body>").unwrap_or_default();
        let (body, _end) = rest.rsplit_once("</body>").unwrap_or_default();
        body
    }
}

impl TestOfCommand {
    fn mark(&self) -> &'static str {
        if self.exit_code == 0 { PASSED } else { FAILED }
    }
}

impl CommandResult {
    fn has_several_tests(&self) -> bool {
        self.tests.len() > 1
    }

    /// Such as `1 of 2 tests failed`. None if none did.
    fn failed_tests(&self) -> Option<String> {
        let failed = self.tests.iter().filter(|test| test.exit_code != 0).count();
        (failed > 0).then(|| format!("{failed} of {} failed", counted(self.tests.len(), "test")))
    }

    fn verdict(&self) -> String {
        let code = self.exit_code;
        if code != 0 {
            let known_reason = self.problem.clone().or(self.failed_tests());
            let reason =
                known_reason.unwrap_or("the command failed, but none of its tests did".to_owned());
            return format!("failed with exit code {code}: {reason}");
        }
        match self.failed_tests() {
            Some(failed) => format!("passed, because the command ignored that {failed}"),
            None => format!("passed: {}", counted(self.tests.len(), "test")),
        }
    }

    fn verdict_kind(&self) -> VerdictKind {
        if self.exit_code != 0 {
            VerdictKind::Failed
        } else if self.failed_tests().is_some() {
            VerdictKind::Doubtful
        } else {
            VerdictKind::Passed
        }
    }

    fn document(&self) -> Document {
        let mut rows = Vec::new();
        if self.has_several_tests() {
            for (index, test) in self.tests.iter().enumerate() {
                let mut row =
                    Row::new(test.mark(), vec![test.script.clone(), test.verdict.clone()]);
                row.link = Some(format!("{}/{HTML_REPORT_FILE}", subdirectory(index + 1)));
                rows.push(row);
            }
        }
        Document {
            name: self.name.clone(),
            verdict: self.verdict(),
            verdict_kind: self.verdict_kind(),
            lines: Vec::new(),
            target: None,
            facts: Vec::new(),
            parts: vec![Part::Table(Table::new("Tests", &["verdict"], rows))],
        }
    }

    /// The JSON of the only test, or else one without metrics, with the command's exit code and its list of tests.
    fn json(&self, files_of_tests: &[Files]) -> Value {
        let mut json = match files_of_tests {
            [only] if only.json.is_object() => only.json.clone(),
            _ => json!({
                "root_group": {},
                "metrics": {},
                "tminus": {"subject": self.name, "problems": [], "notes": []},
            }),
        };
        let mut tests = Vec::new();
        for (index, test) in self.tests.iter().enumerate() {
            let directory = if self.has_several_tests() {
                subdirectory(index + 1)
            } else {
                ".".to_owned()
            };
            tests.push(json!({
                "script": test.script,
                "k6ExitCode": test.exit_code,
                "verdict": test.verdict,
                "directory": directory,
            }));
        }
        let fields = &mut json["tminus"];
        fields["exitCode"] = self.exit_code.into();
        fields["tests"] = tests.into();
        let list = if self.exit_code == 0 { "notes" } else { "problems" };
        if self.verdict_kind() != VerdictKind::Passed {
            let mut lines = fields[list].as_array().cloned().unwrap_or_default();
            lines.push(self.verdict().into());
            fields[list] = lines.into();
        }
        json
    }

    /// The suites of all tests, and one for the command.
    fn junit(&self, files_of_tests: &[Files]) -> Report {
        let mut report = Report::new(valid_text(&self.name));
        for (index, files) in files_of_tests.iter().enumerate() {
            let Ok(of_test) = Report::deserialize_from_str(&files.junit) else {
                continue;
            };
            for mut suite in of_test.test_suites {
                // The first test keeps its names, and those of the others must differ from them.
                if index > 0 {
                    let name = format!("{}.{}", subdirectory(index + 1), suite.name.as_str());
                    for case in &mut suite.test_cases {
                        case.set_classname(&name);
                    }
                    suite.name = name.into();
                }
                report.add_test_suite(suite);
            }
        }
        let mut status = match self.exit_code {
            0 => TestCaseStatus::success(),
            _ => TestCaseStatus::non_success(NonSuccessKind::Failure),
        };
        status.set_message(valid_text(&self.verdict()));
        let mut case = TestCase::new("the command succeeded", status);
        case.set_classname("command");
        let mut suite = TestSuite::new("command");
        suite.add_test_case(case);
        report.add_test_suite(suite);
        report
    }
}
