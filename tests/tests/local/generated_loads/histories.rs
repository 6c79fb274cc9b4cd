//! Random histories: the same load passes `--baseline-fail`, a planted regression fails it, and another script or plan is
//! never compared.

use std::path::Path;
use std::time::Duration;
use std::{fs, thread};

use serde_json::{Value, json};
use tminus_tests::{Local, script};

use super::choices::Choices;
use super::load_plan::EXECUTORS;
use super::{check_seeds, seeds};

/// A busy machine would have to add 4 s to the target's 200 ms. Each planted regression is about five times as large.
const GATE: &str = "2000%";

/// What makes a run one of another test.
#[derive(Debug, Clone, Copy, PartialEq)]
enum OtherTest {
    Script,
    MoreLoad,
    RampDown,
    LaterScenario,
}

#[derive(Debug)]
struct HistoryPlan {
    executor: &'static str,
    runners: usize,
    is_split: bool,
    /// Whether a command starts k6, whose words do not name the script's file.
    is_in_command: bool,
    /// The metric that gets worse.
    regression: &'static str,
    change: OtherTest,
    earlier_runs: usize,
}

impl HistoryPlan {
    fn new(choices: &mut Choices) -> Self {
        let executor = choices.one_of("executor", &EXECUTORS);
        let mut changes = vec![OtherTest::Script, OtherTest::MoreLoad, OtherTest::LaterScenario];
        if executor.starts_with("ramping") {
            changes.push(OtherTest::RampDown);
        }
        let change = choices.one_of("change", &changes);
        Self {
            executor,
            runners: choices.one_of("--runners", &[1, 2]),
            is_split: choices.one_in("--split", 3),
            // Otherwise, the test would have another name anyway.
            is_in_command: change == OtherTest::Script || choices.one_in("command", 3),
            regression: choices.one_of("regression", &["http_req_failed", "checks", "queue_time"]),
            change,
            earlier_runs: choices.one_of("earlier runs", &[1, 3]),
        }
    }

    fn options_of_k6(&self, change: Option<OtherTest>) -> Value {
        let load = if change == Some(OtherTest::MoreLoad) { 8 } else { 4 };
        let mut stages = vec![
            json!({"duration": "0s", "target": load}),
            json!({"duration": "1s", "target": load}),
        ];
        if change == Some(OtherTest::RampDown) {
            stages.push(json!({"duration": "1s", "target": 0}));
        }
        // Each iteration of a rate has a VU of its own, so that k6 drops none.
        let mut shop = match self.executor {
            "constant-vus" => json!({"vus": load, "duration": "1s"}),
            "ramping-vus" => json!({"stages": stages}),
            "shared-iterations" | "per-vu-iterations" => json!({"vus": 2, "iterations": load}),
            "constant-arrival-rate" => {
                json!({"rate": load, "duration": "1s", "preAllocatedVUs": 12})
            }
            _ => json!({"stages": stages, "preAllocatedVUs": 12}),
        };
        shop["executor"] = self.executor.into();
        let mut options = json!({"scenarios": {"shop": shop}});
        if self.change == OtherTest::LaterScenario {
            let start = if change.is_some() { "3s" } else { "0s" };
            options["scenarios"]["report"] =
                json!({"executor": "per-vu-iterations", "startTime": start});
        }
        options
    }

    /// Runs the test with its own copy of a history, and returns its `summary.json`.
    fn run(&self, history: &[Value], regression: &str, change: Option<OtherTest>) -> Value {
        let local = Local::with_latency(|_path| Duration::from_millis(200));
        let write = |file: &str, content: &str| {
            fs::write(local.directory.path().join(file), content).unwrap();
        };
        fs::create_dir(local.directory.path().join("history")).unwrap();
        for (night, summary) in history.iter().enumerate() {
            write(&format!("history/{night}.json"), &summary.to_string());
        }
        let name = if change == Some(OtherTest::Script) { "cart" } else { "shop" };
        let code = fs::read_to_string(script("generated-history.js")).unwrap();
        let options_of_k6 = format!("= /* {name} */ {}", self.options_of_k6(change));
        write(&format!("{name}.js"), &code.replace("= OPTIONS", &options_of_k6));
        write("perf.sh", "k6 run $1.js");

        let split = if self.is_split { "--split" } else { "" };
        let test = if self.is_in_command {
            format!("-- sh perf.sh {name} staging")
        } else {
            format!("{name}.js")
        };
        let options = format!(
            "REGRESSION={regression} --runners {} {split} --history history --baseline-fail {GATE} {test}",
            self.runners
        );
        let mut tminus = local.start(&[], &options);
        let code = tminus.code();
        let summary = read_summary(local.directory.path());
        assert_eq!(summary["tminus"]["exitCode"], code, "{}", tminus.output());
        summary
    }
}

fn read_summary(directory: &Path) -> Value {
    let json = fs::read(directory.join("out/summary.json")).unwrap();
    serde_json::from_slice(&json).unwrap()
}

/// The exit code, and the metrics that have failed the gate. None of them if nothing was compared.
fn judgement(summary: &Value) -> (u64, Option<Vec<&str>>) {
    let result = &summary["tminus"];
    let compared = result["baseline"].as_array().unwrap();
    let failed = compared
        .iter()
        .filter(|difference| difference["fails"] == true);
    let mut metrics: Vec<_> = failed
        .filter_map(|difference| difference["metric"].as_str())
        .collect();
    // A time's median fails beside its p(95).
    metrics.dedup();
    let code = result["exitCode"].as_u64().unwrap();
    (code, (!compared.is_empty()).then_some(metrics))
}

fn check_history(seed: u64) {
    let plan = &HistoryPlan::new(&mut Choices::new(seed));
    let first = plan.run(&[], "none", None);
    assert_eq!(judgement(&first), (0, None), "{plan:?}");
    let history = &vec![first; plan.earlier_runs];
    thread::scope(|scope| {
        for (regression, change, expected) in [
            ("none", None, (0, Some(vec![]))),
            (plan.regression, None, (99, Some(vec![plan.regression]))),
            (plan.regression, Some(plan.change), (0, None)),
        ] {
            scope.spawn(move || {
                let summary = plan.run(history, regression, change);
                let result = &summary["tminus"];
                assert_eq!(judgement(&summary), expected, "{plan:?}\n{result}");
                let is_told = result["verdict"].to_string().contains("judged nothing");
                assert_eq!(is_told, change.is_some(), "{plan:?}\n{result}");
            });
        }
    });
}

#[test]
fn a_gate_compares_like_with_like() {
    let at_once = 2;
    check_seeds(seeds(|choices| _ = HistoryPlan::new(choices)), at_once, check_history);
}
