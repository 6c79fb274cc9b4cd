//! With several runners, the script's handleSummary() also gets the figures of all of them. What it returns then is
//! shown, and its files are in the directory of the results.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::busy_machine::tolerate_late_runners;
use tminus_tests::{Local, k6, program, script, until};

/// Runs `k6 run` with `report.js`. `runners`: 0 for plain k6.
fn run(directory: &Path, runners: usize, variables: &[(&str, &str)]) -> Output {
    // The script also writes to the directory above its own.
    let work = directory.join("work");
    fs::create_dir_all(&work).unwrap();
    let mut command = Command::new(k6());
    if runners > 0 {
        command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", &runners.to_string(), "--dir", "out", "--results", "out"])
            .arg("--")
            .arg(k6());
    }
    tolerate_late_runners(&mut command)
        .args(["run", "--user-agent=shopper"])
        .arg(script("handle_summary").join("report.js"))
        .current_dir(work)
        .env("K6_NO_USAGE_REPORT", "true")
        .envs(variables.iter().copied())
        .stdin(Stdio::null())
        .output()
        .unwrap()
}

fn data(path: &Path) -> Value {
    let json = fs::read(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    serde_json::from_slice(&json).unwrap()
}

/// What is the same in any number of runners: all but numbers, and whether a threshold holds.
fn shape(value: &Value) -> Value {
    match value {
        Value::Object(fields) => {
            let fields = fields
                .iter()
                .map(|(name, field)| (name.clone(), shape(field)));
            Value::Object(fields.collect())
        }
        Value::Array(items) => items.iter().map(shape).collect(),
        Value::Number(_) => "a number".into(),
        Value::Bool(_) => "true or false".into(),
        other => other.clone(),
    }
}

#[test]
fn handle_summary_gets_the_sum_of_all_runners_in_the_shape_of_k6() {
    let directory = TempDir::new().unwrap();
    run(directory.path(), 0, &[]);
    let of_k6 = data(&directory.path().join("work/data.json"));
    let options_in_k6 = data(&directory.path().join("work/options.json"));

    let output = run(directory.path(), 3, &[]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.starts_with("18 iterations of all\n"), "{stdout}");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(stderr.matches("36 orders of all").count(), 1, "{stderr}");
    let files = directory.path().join("work/out/handleSummary");
    let of_all = data(&files.join("data.json"));
    assert_eq!(data(&files.join("options.json")), options_in_k6);
    assert!(!stderr.contains("test aborted"), "{stderr}");
    let metrics_of_k6 = of_k6["metrics"].as_object().unwrap();
    for (name, metric) in metrics_of_k6 {
        assert_eq!(shape(&of_all["metrics"][name]), shape(metric), "{name}");
    }
    for part in ["root_group", "options", "state"] {
        assert_eq!(shape(&of_all[part]), shape(&of_k6[part]), "{part}");
    }
    let at_own_path = data(&directory.path().join("work/data.json"));
    assert_eq!(at_own_path["metrics"], of_all["metrics"]);
    assert_eq!(at_own_path["setup_data"], of_k6["setup_data"]);
    for (path, expected) in [
        ("/metrics/orders/values/count", 36),
        ("/metrics/basket{kind:large}/values/count", 18),
        ("/metrics/checks/values/passes", 36),
        ("/metrics/checks/values/fails", 18),
        ("/root_group/groups/0/checks/1/fails", 18),
    ] {
        assert_eq!(of_all.pointer(path), Some(&expected.into()), "{path}: {of_all}");
    }
    // The threshold holds in each runner, and not for all together.
    let of_orders = "/metrics/orders/thresholds/count<13/ok";
    assert_eq!(of_k6.pointer(of_orders), Some(&true.into()));
    assert_eq!(of_all.pointer(of_orders), Some(&false.into()));

    assert_eq!(fs::read(files.join("bytes.bin")).unwrap(), [255, 255, 0]);
    assert_eq!(fs::read(files.join("report.html")).unwrap(), b"<html>");
}

#[test]
fn a_path_of_handle_summary_does_not_lead_out_of_the_results() {
    let directory = TempDir::new().unwrap();
    let absolute = directory.path().join("absolute");
    fs::create_dir(&absolute).unwrap();
    let path = absolute.to_string_lossy();
    run(directory.path(), 2, &[("ABSOLUTE", &path)]);
    let files = directory.path().join("work/out/handleSummary");
    let inside = files.join(path.trim_start_matches('/')).join("report.html");
    assert!(inside.exists(), "{}", inside.display());
}

#[test]
fn links_below_the_results_are_not_followed() {
    for (link, leads_to) in [
        ("handleSummary/report.html", "outside/keep.txt"),
        ("handleSummary", "outside"),
        ("summary.json", "outside/keep.txt"),
        ("runner-1.log", "outside/keep.txt"),
    ] {
        let directory = TempDir::new().unwrap();
        let outside = directory.path().join("outside");
        fs::create_dir(&outside).unwrap();
        fs::write(outside.join("keep.txt"), "mine").unwrap();
        // The directory of the results may be a link itself.
        let results = directory.path().join("results");
        let link = results.join(link);
        fs::create_dir_all(link.parent().unwrap()).unwrap();
        symlink(directory.path().join(leads_to), &link).unwrap();
        fs::create_dir(directory.path().join("work")).unwrap();
        symlink(&results, directory.path().join("work/out")).unwrap();

        let output = run(directory.path(), 2, &[]);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(data(&results.join("summary.json")).is_object(), "{stderr}");
        let kept = fs::read(outside.join("keep.txt")).unwrap();
        assert_eq!(kept, b"mine", "{}: {stderr}", link.display());
        let files = fs::read_dir(&outside).unwrap();
        assert_eq!(files.count(), 1, "{}: {stderr}", link.display());
    }
}

#[test]
fn an_exception_in_handle_summary_costs_only_the_scripts_own_report() {
    let directory = TempDir::new().unwrap();
    let output = run(directory.path(), 2, &[("FAILS_FOR", "all")]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("handleSummary() failed: Error: no such template"), "{stderr}");
    let result = data(&directory.path().join("work/out/summary.json"));
    assert_eq!(result["metrics"]["orders"]["count"], 24);
    // The thresholds on `payment` and `basket` fail, with or without a report.
    assert_eq!(output.status.code(), Some(99), "{stderr}");

    // If it fails only for single runners, the whole test still has its report.
    let output = run(directory.path(), 2, &[("FAILS_FOR", "runner-1")]);
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(stdout.starts_with("12 iterations of all\n"), "{stdout}");
}

#[test]
fn a_signal_ends_the_wait_for_it_and_keeps_the_result() {
    let local = Local::default();
    let target = &local.target;
    let code = format!(
        "import http from 'k6/http'; import {{ sleep }} from 'k6'; export default () => {{}};
        export function handleSummary(data) {{
            if (data.metrics.iterations.values.count > 1) {{ http.get('{0}/began'); sleep(100); http.get('{0}/ended'); }}
            return {{}};
        }}",
        target.url
    );
    fs::write(local.directory.path().join("slow.js"), code).unwrap();
    let mut tminus = local.start(&[], "slow.js --runners 2");
    until("handleSummary()", || target.requests("/began").pop());
    tminus.signal(Signal::SIGTERM);
    let output = tminus.ends_with(0);
    assert!(target.requests("/ended").is_empty(), "{output}");
    assert!(local.directory.path().join("out/summary.json").exists(), "{output}");
}

#[test]
fn a_file_of_the_script_is_kept_if_the_result_has_one_of_its_name() {
    let local = Local::default();
    let names = ["summary.json", "summary.md", "junit.xml", "report.html"];
    let files = names
        .map(|name| format!("'results/{name}': 'mine'"))
        .join(", ");
    let path = local.directory.path().join("own.js");
    fs::write(
        &path,
        format!("export default () => {{}}; export const handleSummary = () => ({{{files}}});"),
    )
    .unwrap();
    let output = local.start(&[&path], "--results results").ends_with(0);
    for name in names {
        let kept = format!("results/handleSummary/{name}");
        assert_eq!(
            fs::read_to_string(local.directory.path().join(&kept))
                .ok()
                .as_deref(),
            Some("mine"),
            "{output}"
        );
        assert!(output.contains(&kept), "{output}");
    }
}

#[test]
fn code_that_is_too_deep_to_parse_may_still_change_the_summary() {
    let local = Local::default();
    let directory = local.directory.path();
    fs::write(directory.join("deep.js"), "(".repeat(1_000_000)).unwrap();
    let code = "open('deep.js'); export default () => {};
        export function handleSummary(data) { delete data.root_group; return {'own.json': '{}'}; }";
    fs::write(directory.join("a.js"), code).unwrap();

    let output = local.start(&[], "a.js --start-only").ends_with(0);
    assert!(directory.join("own.json").exists(), "{output}");
}
