//! tminus's model of a script's load is what the real k6 does, for every executor.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use load::{ScriptLoad, seconds};
use serde_json::{Value, json};
use tminus_tests::run::summary;
use tminus_tests::{Local, k6, number};

fn write_script(directory: &Path, options: &Value) -> PathBuf {
    let path = directory.join("load.js");
    let code = format!("export const options = {options}; export default function () {{}}");
    fs::write(&path, code).unwrap();
    path
}

/// A scenario for each executor that all k6 versions have.
fn scenarios() -> Value {
    let ramp = json!([{"duration": "1s", "target": 6}, {"duration": "500ms", "target": 3}]);
    json!({
        "shared": {"executor": "shared-iterations", "vus": 3, "iterations": 7, "maxDuration": "1m"},
        "each": {"executor": "per-vu-iterations", "vus": 2, "iterations": 5},
        "constant": {"executor": "constant-vus", "vus": 2, "duration": "1s", "gracefulStop": "9s"},
        "ramp": {"executor": "ramping-vus", "startVUs": 0, "stages": ramp},
        "rate": {
            "executor": "constant-arrival-rate", "rate": 150, "timeUnit": "1m", "duration": "1.5s",
            "preAllocatedVUs": 4, "maxVUs": 9, "startTime": "250ms",
        },
        "rates": {"executor": "ramping-arrival-rate", "startRate": 1, "stages": ramp, "preAllocatedVUs": 6},
    })
}

#[test]
fn the_duration_and_the_vus_are_those_that_k6_plans() {
    let mut all_options = vec![
        json!({}),
        json!({"vus": 3, "iterations": 9, "duration": "20s"}),
        json!({"vus": 3, "duration": "1h30m"}),
        json!({"vus": 2, "stages": [{"duration": "5s", "target": 7}]}),
    ];
    for scenario in scenarios().as_object().unwrap().values() {
        all_options.push(json!({"scenarios": {"only": scenario}}));
    }
    let directory = tempfile::tempdir().unwrap();
    for options in all_options {
        let script = write_script(directory.path(), &options);
        let inspect = |flags: &[&str]| -> Value {
            let output = Command::new(k6())
                .arg("inspect")
                .args(flags)
                .arg(&script)
                .output();
            serde_json::from_slice(&output.unwrap().stdout).unwrap()
        };
        let load = ScriptLoad::from_options(&inspect(&[]));
        let of_k6 = inspect(&["--execution-requirements"]);
        let longest = load
            .longest_duration()
            .map(|duration| duration.as_secs_f64());
        assert_eq!(longest, seconds(&of_k6["totalDuration"]), "{options}");
        assert_eq!(load.most_vus(), of_k6["maxVUs"].as_u64(), "{options}");
    }
}

/// On busy CPUs, k6 can be held up past the end of a rate, and then starts more or fewer iterations than it planned.
mod alone {
    use super::*;

    #[test]
    fn the_planned_iterations_are_those_that_k6_starts() {
        let mut scenarios = scenarios();
        // These would only keep the CPUs busy.
        for looping in ["constant", "ramp"] {
            scenarios.as_object_mut().unwrap().remove(looping);
        }
        for (options, copies) in [("--runners 2", 2.0), ("--runners 3 --split", 1.0)] {
            let local = Local::default();
            let script = write_script(local.directory.path(), &json!({"scenarios": scenarios}));
            let options = format!("{options} --output json");
            let summary = summary(&local.start(&[&script], &options).ends_with(0));
            let rows = summary["tminus"]["scenarios"].as_array().unwrap();
            assert_eq!(rows.len(), 4);
            // The rate has 3.75 iterations, and the ramp 5.75.
            for (row, (name, planned)) in
                rows.iter()
                    .zip([("each", 10.0), ("rate", 4.0), ("rates", 5.0), ("shared", 7.0)])
            {
                assert_eq!(row["name"], name);
                assert_eq!(number(&row["planned"]), copies * planned, "{row}");
                assert_eq!(
                    number(&row["completed"]) + number(&row["dropped"]),
                    copies * planned,
                    "{row}"
                );
            }
        }
    }
}
