//! Holds the conclusion and the gate against the real runs in `tests/pairs`.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use record::RunRecord;
use record::summary_file::to_json;
use serde_json::{Value, json};

use crate::{Baseline, FinishedRuns};

fn read(name: &str) -> String {
    let pairs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/pairs");
    fs::read_to_string(pairs.join(name)).unwrap()
}

/// A loss beside a gain is right for a target that has changed.
fn is_right(said: &Value, truth: &str) -> bool {
    said == truth || (said == "mixed" && truth != "same")
}

fn score(set: &str) -> String {
    let runs: Value = serde_json::from_str(&read(&format!("{set}.json"))).unwrap();
    let run = |name: &str| {
        let file = RunRecord::parse(runs[name].to_string().into(), Path::new(name));
        Baseline::chosen(name, file.unwrap())
    };
    let mut mistakes = String::new();
    let mut gates_by_truth: BTreeMap<&str, Vec<bool>> = BTreeMap::new();
    let pairs = read(&format!("{set}.txt"));
    for pair in pairs.lines() {
        let [before, now, truth] = pair.split(' ').collect::<Vec<_>>()[..] else {
            panic!("expected two runs and the truth: {pair}");
        };
        let compare = |gate| FinishedRuns::compare(vec![run(before)], run(now), gate);
        let said = to_json(&compare(None).comparison.conclusion.map(|it| it.change));
        if !is_right(&said, truth) {
            mistakes += &format!("  {pair}, not {said}\n");
        }
        let has_failed = compare(Some(0.1)).verdict().has_failed();
        gates_by_truth.entry(truth).or_default().push(has_failed);
    }
    let all = pairs.lines().count();
    let mut text = format!("{set}: {} of {all} right\n{mistakes}", all - mistakes.lines().count());
    for (truth, gates) in gates_by_truth {
        let failed = gates.iter().filter(|has_failed| **has_failed).count();
        text += &format!("  the gate fails {failed} of {} that are {truth}\n", gates.len());
    }
    text
}

#[test]
fn real_runs() {
    insta::assert_snapshot!(
        ["given", "damage", "services", "apps"]
            .map(score)
            .join("\n")
    );
}

/// What `--start-only` would know of a measured run: k6's export. The run's times are used as the slowest runner's.
fn as_start_only(name: &str, measured: &Value) -> Baseline {
    let mut file = RunRecord::parse(measured.to_string().into(), Path::new(name)).unwrap();
    let run = file.tminus.run;
    let fields =
        json!({"startOnly": true, "started": 1, "totals": {}, "plan": [], "units": run.units});
    file.tminus.run = serde_json::from_value(fields).unwrap();
    file.tminus.run.scenarios = run.scenarios;
    file.tminus.run.load = run.load;
    Baseline::chosen(name, file)
}

fn score_with_start_only(set: &str) -> String {
    let runs: Value = serde_json::from_str(&read(&format!("{set}.json"))).unwrap();
    let run = |name: &str| as_start_only(name, &runs[name]);
    let pairs = read(&format!("{set}.txt"));
    let mut right = 0;
    let mut opposite = 0;
    let mut false_changes = 0;
    for pair in pairs.lines() {
        let [before, now, truth] = pair.split(' ').collect::<Vec<_>>()[..] else {
            panic!("expected two runs and the truth: {pair}");
        };
        let compared = FinishedRuns::compare(vec![run(before)], run(now), None);
        let said = to_json(&compared.comparison.conclusion.unwrap().change);
        if is_right(&said, truth) {
            right += 1;
        } else if truth == "same" {
            false_changes += 1;
        } else if said != "same" {
            opposite += 1;
        }
    }
    let all = pairs.lines().count();
    format!("{set}: {right} of {all} right, {false_changes} false changes, {opposite} opposite")
}

#[test]
fn real_runs_with_start_only() {
    let scores = ["given", "damage", "services", "apps"].map(score_with_start_only);
    insta::assert_snapshot!(scores.join("\n"));
}
