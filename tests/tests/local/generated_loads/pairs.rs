//! Pairs of runs that differ only in something that must not matter, and so must get the same verdict and counts.

use std::collections::BTreeMap;

use serde_json::Value;
use tminus_tests::as_with_enough_cpu;

use super::execution::Execution;
use super::load_plan::LoadPlan;
use super::stalls::MIN_WAITING;

/// How the second run of a pair differs from the first.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Variation {
    OrderOfScripts,
    /// With `--split`, and a single `setup()`.
    NumberOfRunners,
    /// Those of the scripts and of a tag.
    Names,
    Way(Way),
}

/// How a test is started.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Way {
    Local,
    InCommand,
    StartedTwice,
}

/// The other names sort in another order.
const OTHER_NAMES: [(&str, &str); 3] = [("shop", "store"), ("pay", "cash"), ("browse", "window")];

/// The plan of the second run. None if the test has only one.
pub fn twin_of(plan: &LoadPlan) -> Option<LoadPlan> {
    let mut twin = plan.clone();
    match plan.variation? {
        Variation::OrderOfScripts => twin.scripts.reverse(),
        Variation::NumberOfRunners => twin.runners = plan.runners % 3 + 1,
        Variation::Names => {
            twin.tag = "Größe 7, grün";
            for script in &mut twin.scripts {
                script.name = BTreeMap::from(OTHER_NAMES)[script.name];
            }
        }
        Variation::Way(way) => twin.way = way,
    }
    Some(twin)
}

pub fn check_pair(first: &Execution, second: &Execution) {
    assert_eq!(first.code, second.code);
    // What has room in a full line depends on the names, and on whether the result is old.
    let is_full =
        |run: &Execution| run.verdict().contains("more finding") || run.verdict().contains('…');
    if !is_full(first) && !is_full(second) {
        assert_eq!(statements(first), statements(second));
    }
    assert_eq!(counts(first), counts(second));
}

fn with_first_names(text: &str) -> String {
    let mut text = text.to_owned();
    for (first, other) in OTHER_NAMES {
        text = text.replace(other, first);
    }
    text
}

/// The parts of the verdict's sentence. Only a second `start` has to say that its result is old.
fn statements(run: &Execution) -> Vec<String> {
    let mut verdict = with_first_names(&as_with_enough_cpu(run.verdict()));
    for separator in [", but ", ", and ", "; "] {
        verdict = verdict.replace(separator, "\n");
    }
    // A long line leaves out how many thresholds hold. `counts` has their verdicts.
    let is_tally = |line: &str| line.starts_with("passed: ") && line.contains(" threshold");
    let mut statements: Vec<_> = verdict
        .lines()
        .map(|line| if is_tally(line) { "passed" } else { line }.to_owned())
        .collect();
    statements.retain(|statement| !statement.starts_with("this is an old result"));
    // Timing decides the seconds of a gap that hanging requests leave. `stalls.rs` holds such a stall against the target.
    let hanging = run
        .requests
        .iter()
        .filter(|(path, _time)| path.contains("/hangs/"));
    if hanging.count() >= MIN_WAITING {
        statements.retain(|statement| !statement.starts_with("there was "));
    }
    statements.sort();
    statements
}

/// All numbers that do not depend on timing, by name.
fn counts(run: &Execution) -> BTreeMap<String, Value> {
    let mut counts = BTreeMap::new();
    for path in [
        "/metrics/http_reqs/count",
        "/metrics/http_req_failed/passes",
        "/metrics/iterations/count",
        "/metrics/points/count",
        "/metrics/points/med",
        "/metrics/points/max",
        "/tminus/load",
    ] {
        let count = run.summary.pointer(path).unwrap();
        counts.insert(path.to_owned(), count.clone());
    }
    for (list, name_field, fields) in [
        (
            "scenarios",
            "name",
            &["planned", "completed", "dropped", "interrupted", "requests"][..],
        ),
        ("thresholds", "metric", &["verdict"]),
    ] {
        for row in run.summary["tminus"][list].as_array().unwrap() {
            for field in fields {
                let name = format!("{} {} {field}", row["script"], row[name_field]);
                counts.insert(with_first_names(&name), row[field].clone());
            }
        }
    }
    counts
}
