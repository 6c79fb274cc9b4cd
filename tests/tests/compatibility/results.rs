//! Today's programs read the results of released versions, and write their own in the same form.

use std::fs;
use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Run, Target};

use crate::Version::{Today, V0_2};
use crate::runs::EndedRun;
use crate::{RELEASED, tested_releases, words};

#[test]
fn today_writes_the_same_result_for_a_released_run() {
    for version in tested_releases() {
        let mut ended = EndedRun::new(Run::default(), version, [version, version], "early");
        ended.run.scheduler = Today.program("tminus-scheduler");
        let status = ended.run.status().ends_with(0);
        assert!(status.contains("a, b: finished"), "{version:?}: {status}");

        // If a run is over, `start` writes its result once more.
        let directory = ended.run.directory.path().join("results-of-today");
        let options = format!("--runners 2 --wait --results {}", directory.display());
        ended.run.start(&words(&options)).ends_with(0);
        let todays_results = directory.join("main");

        let released = read_summary(&ended.results);
        let today = read_summary(&todays_results);
        assert_has_keys_of(&released, &today, "");
        for pointer in ["/tminus/startAt", "/metrics/iterations/count"] {
            assert_eq!(today.pointer(pointer), released.pointer(pointer), "{version:?}");
        }
        // 0.2.0 gave its tests other names, which changed from run to run.
        if version != V0_2 {
            assert_eq!(junit_names(&todays_results), junit_names(&ended.results), "{version:?}");
        }
    }
}

fn read_summary(results: &Path) -> Value {
    let summary = fs::read(results.join("summary.json")).unwrap();
    serde_json::from_slice(&summary).unwrap()
}

/// Checks that today's JSON has all keys of the released one, any of which a pipeline may read.
///
/// `path`: the keys that lead to both values, for the message.
fn assert_has_keys_of(released: &Value, today: &Value, path: &str) {
    if let Some(fields) = released.as_object() {
        for (key, released_value) in fields {
            let path = format!("{path}/{key}");
            assert!(today.get(key).is_some(), "{path} is missing");
            assert_has_keys_of(released_value, &today[key], &path);
        }
    }
    if let Some(items) = released.as_array() {
        for (index, released_value) in items.iter().enumerate() {
            assert_has_keys_of(released_value, &today[index], &format!("{path}/{index}"));
        }
    }
}

/// The class and the name of each test in `junit.xml`, by which pipelines follow a test from run to run.
fn junit_names(results: &Path) -> Vec<(String, String)> {
    let junit = fs::read_to_string(results.join("junit.xml")).unwrap();
    let mut names = Vec::new();
    for test in junit.split("<testcase").skip(1) {
        names.push((xml_attribute(test, "classname"), xml_attribute(test, "name")));
    }
    names
}

/// The value of the first attribute with this name in a text.
fn xml_attribute(text: &str, name: &str) -> String {
    let (_, rest) = text.split_once(&format!(" {name}=\"")).unwrap();
    let (value, _) = rest.split_once('"').unwrap();
    value.to_owned()
}

#[test]
fn today_compares_a_run_with_released_results() {
    // In the released results, requests took about 30 ms at most, so this run is slower.
    let latency = |_: &str| Duration::from_millis(100);
    let target = Target::start("127.0.0.1:0", latency).unwrap();
    let run = Run { target, ..Run::default() };
    let ended = EndedRun::new(run, Today, [Today, Today], "early");
    for version in RELEASED {
        let baseline = version.files().join("summary.json");
        let options = format!("--runners 2 --wait --baseline {}", baseline.display());
        let output = ended.run.start(&words(&options)).ends_with(0);
        assert!(output.contains("COMPARED WITH EARLIER RUNS"), "{version:?}: {output}");

        let options = format!("{options} --baseline-fail 10%");
        // All requests in the recording of 0.2.0 failed, and no time is judged against an outage.
        let code = if version == V0_2 { 0 } else { 99 };
        let output = ended.run.start(&words(&options)).ends_with(code);
        assert!(output.contains("http_req_duration p(95)"), "{version:?}: {output}");
    }
}
