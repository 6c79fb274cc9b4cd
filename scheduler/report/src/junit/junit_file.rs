//! The content of a JUnit file, and its XML.

use std::time::Duration;

use program::terminal::printable;
use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use serde::{Deserialize, Serialize};

#[derive(Clone, Serialize, Deserialize)]
pub struct Suite {
    pub name: String,
    /// The suite and its first test get this duration. All other tests get 0, because build servers add them up.
    pub time: Option<Duration>,
    pub properties: Vec<(String, String)>,
    pub cases: Vec<Case>,
}

/// One test in the file.
#[derive(Clone, Serialize, Deserialize)]
pub struct Case {
    pub name: String,
    pub status: CaseStatus,
    /// What was measured or what went wrong.
    pub text: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum CaseStatus {
    Passed,
    /// It did not pass, but does not fail the run, such as a failed check. JUnit has no warnings, so it is "skipped".
    Warning,
    Failed,
}

impl Suite {
    pub fn new(name: impl Into<String>, cases: Vec<Case>) -> Self {
        Self { name: name.into(), time: None, properties: Vec::new(), cases }
    }

    pub fn turn_failures_into_warnings(&mut self) {
        for case in self
            .cases
            .iter_mut()
            .filter(|case| case.status == CaseStatus::Failed)
        {
            case.status = CaseStatus::Warning;
        }
    }

    pub fn add_property(&mut self, name: &str, text: String) {
        self.properties.push((name.to_owned(), text));
    }
}

impl Case {
    pub fn new(name: impl Into<String>, status: CaseStatus, text: String) -> Self {
        Self { name: name.into(), status, text }
    }
}

pub fn render(name: &str, suites: &[Suite]) -> Result<String, SerializeError> {
    let mut report = Report::new(valid_text(name));
    report.add_test_suites(suites.iter().map(test_suite));
    // The schema of Jenkins' xUnit plugin allows this attribute on each suite, but not on the root, which comes first.
    let skipped_of_root = format!(r#" skipped="{}""#, report.skipped);
    Ok(report.to_string()?.replacen(&skipped_of_root, "", 1))
}

fn test_suite(suite: &Suite) -> TestSuite {
    let suite_name = valid_text(&suite.name);
    let mut xml = TestSuite::new(&suite_name);
    xml.time = suite.time;
    for (name, text) in &suite.properties {
        xml.add_property((name.as_str(), valid_text(text).as_str()));
    }
    for (index, case) in suite.cases.iter().enumerate() {
        let text = valid_text(&case.text);
        let mut status = match case.status {
            CaseStatus::Passed => TestCaseStatus::success(),
            CaseStatus::Warning => TestCaseStatus::skipped(),
            CaseStatus::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
        };
        // A passed test ignores this message, so the text also goes into `system-out` below.
        status.set_message(&text);
        let mut test = TestCase::new(valid_text(&case.name), status);
        test.set_classname(&suite_name);
        test.time = suite
            .time
            .map(|time| if index == 0 { time } else { Duration::ZERO });
        test.set_system_out(&text);
        xml.add_test_case(test);
    }
    xml
}

/// Removes the characters that XML forbids.
fn valid_text(text: &str) -> String {
    let without_control_characters = printable(text);
    let noncharacters = ['\u{fffe}', '\u{ffff}'];
    without_control_characters.replace(noncharacters, "")
}
