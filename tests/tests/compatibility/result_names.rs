//! Today's result files have the keys and the test cases of the last release's, any of which a pipeline may read.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Run, Target, program, script};

use crate::released_program;

#[test]
fn a_measured_result_keeps_its_names() {
    assert_names_are_kept(&[]);
}

#[test]
fn a_result_of_start_only_keeps_its_names() {
    assert_names_are_kept(&["--start-only"]);
}

fn assert_names_are_kept(mode: &[&str]) {
    // Its address is in the name of each request.
    let target = Target::start("127.0.0.1:0", |_path| Duration::ZERO).unwrap();
    let released = ResultFiles::from_run(released_program, &target, mode);
    let today = ResultFiles::from_run(program, &target, mode);
    assert_has_keys_of(&released.summary, &today.summary, "");
    let lost: Vec<_> = released.test_cases.difference(&today.test_cases).collect();
    assert!(lost.is_empty(), "junit.xml lacks {lost:?}");
}

struct ResultFiles {
    summary: Value,
    /// The class and the name of each case in `junit.xml`, by which pipelines follow it from run to run.
    test_cases: BTreeSet<(String, String)>,
}

impl ResultFiles {
    fn from_run(find_program: fn(&str) -> PathBuf, target: &Target, mode: &[&str]) -> Self {
        let run = Run {
            scheduler: find_program("tminus"),
            agent: find_program("tminus-agent"),
            ..Run::default()
        };
        let results = run.directory.path().join("results");
        let options = ["--runners", "2", "--wait", "--results", results.to_str().unwrap()];
        let mut tminus = run.start(&[&options, mode].concat());
        let variable = format!("TARGET={}", target.url);
        let _agents =
            ["a", "b"].map(|name| run.agent_with(&script("stored/steady.js"), name, &[&variable]));
        tminus.ends_with(0);

        let summary = fs::read(results.join("main/summary.json")).unwrap();
        let junit = fs::read_to_string(results.join("main/junit.xml")).unwrap();
        let cases = junit.split("<testcase").skip(1);
        let test_cases: BTreeSet<_> = cases
            .map(|case| (xml_attribute(case, "classname"), xml_attribute(case, "name")))
            .collect();
        assert!(!test_cases.is_empty(), "{junit}");
        Self { summary: serde_json::from_slice(&summary).unwrap(), test_cases }
    }
}

/// Lists are left out, because their lengths differ from run to run. `path`: the keys that lead to both values.
fn assert_has_keys_of(released: &Value, today: &Value, path: &str) {
    for (key, released_value) in released.as_object().into_iter().flatten() {
        let path = format!("{path}/{key}");
        assert!(today.get(key).is_some(), "{path} is missing");
        assert_has_keys_of(released_value, &today[key], &path);
    }
}

/// The value of the first attribute with this name in a text.
fn xml_attribute(text: &str, name: &str) -> String {
    let (_, rest) = text.split_once(&format!(" {name}=\"")).unwrap();
    let (value, _) = rest.split_once('"').unwrap();
    value.to_owned()
}
