//! The files of k6's summary come back from the pods of a script, unless they are on a volume.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::job::kubectl;
use tminus_tests::{Process, program};

use super::NODE;

const SCRIPT: &str = "import crypto from 'k6/crypto';
    export const options = { iterations: 3 };
    export const setup = () => 'canarybird';
    export default function () {}
    export const handleSummary = () => !__ENV.REPORTS ? {} : {
        'reports/mine.html': '<p>report</p>',
        'large.bin': crypto.randomBytes(200000),
        [`/kept/${__ENV.TMINUS_RUNNER}.bin`]: crypto.randomBytes(200000),
    };";

/// Returns the working directory, and the output.
fn run(namespace: &str, options: &[&str]) -> (TempDir, String) {
    kubectl(&["create", "namespace", namespace]);
    let directory = TempDir::new().unwrap();
    for name in ["a.js", "b.js"] {
        fs::write(directory.path().join(name), SCRIPT).unwrap();
    }
    let mut command = Command::new(program("tminus"));
    command
        // A second Job must get the start time within half of the lead, also on a busy machine.
        .args(["run", "-n", namespace, "--ntp", NODE, "--lead", "10s", "--requests", "cpu=50m"])
        .args(["--results", "out"])
        .args(options)
        .args(["--", "--summary-export", "reports/k6.json"])
        .current_dir(&directory);
    let output = Process::start(&mut command).ends_with(0);
    assert!(!output.contains("deleted with the pod"), "{output}");
    kubectl(&["delete", "namespace", namespace, "--wait=false"]);
    (directory, output)
}

/// The contents of the files in `parts/` whose names begin like this.
fn parts(directory: &TempDir, stem: &str) -> Vec<String> {
    let entries = fs::read_dir(directory.path().join("out/main/parts"))
        .unwrap()
        .flatten();
    entries
        .filter(|entry| entry.file_name().to_string_lossy().starts_with(stem))
        .map(|entry| fs::read_to_string(entry.path()).unwrap())
        .collect()
}

fn assert_each_runner_has_its_export(directory: &TempDir) {
    let exports = parts(directory, "k6.");
    assert_eq!(exports.len(), 2);
    for text in exports {
        let export: Value = serde_json::from_str(&text).unwrap();
        assert_eq!(export["metrics"]["iterations"]["count"], 3, "{text}");
        assert!(!text.contains("canarybird"), "{text}");
    }
    assert!(!directory.path().join("reports").exists());
}

fn read_json(path: &Path) -> Value {
    serde_json::from_slice(&fs::read(path).unwrap()).unwrap()
}

#[test]
fn the_export_of_one_script_has_the_whole_test() {
    let (directory, _output) = run("whole-export", &["a.js", "--runners", "2"]);
    let mut summary = read_json(&directory.path().join("out/main/summary.json"));
    assert_eq!(summary["metrics"]["iterations"]["count"], 6);
    summary.as_object_mut().unwrap().remove("tminus");
    assert_eq!(read_json(&directory.path().join("reports/k6.json")), summary);
    assert!(!directory.path().join("out/main/parts").exists());
}

#[test]
fn the_exports_of_several_scripts_are_parts() {
    let (directory, _output) = run("two-exports", &["a.js", "b.js"]);
    assert_each_runner_has_its_export(&directory);
}

#[test]
fn with_start_only_each_file_comes_back_or_stays_on_its_volume_or_is_named() {
    let volume = TempDir::new().unwrap();
    fs::set_permissions(&volume, Permissions::from_mode(0o777)).unwrap();
    let pod = format!(
        "spec: {{volumes: [{{name: kept, hostPath: {{path: {}}}}}], \
         containers: [{{name: k6, volumeMounts: [{{name: kept, mountPath: /kept}}]}}]}}",
        volume.path().display()
    );
    let options = ["a.js", "--runners", "2", "--start-only", "--pod", &pod, "-e", "REPORTS=1"];
    let (directory, output) = run("own-summaries", &options);
    assert_each_runner_has_its_export(&directory);
    assert_eq!(parts(&directory, "mine."), ["<p>report</p>"; 2]);
    assert_eq!(fs::read_dir(&volume).unwrap().count(), 2);
    let verdict = output.lines().last().unwrap();
    assert!(verdict.starts_with("! passed"), "{output}");
    assert!(
        verdict.contains(" large.bin did not come back") && !output.contains("/kept/"),
        "{output}"
    );
}
