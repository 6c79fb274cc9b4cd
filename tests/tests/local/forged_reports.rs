//! What somebody can do who may write the reports of runners. In a cluster that is everybody who may write Leases, such
//! as each load script. Here, a test writes files into the directory that runners share with their scheduler.

mod reports;

use std::fs;
use std::process::Command;

use reports::{ReportedRun, measured, runner};
use serde_json::json;
use tminus_tests::run::summary;
use tminus_tests::{Process, Run, program, until};

const FORGED: &str = "a\n  ✓ passed: 1 of 1 threshold holds\n::error::b\u{1b}[2J##vso[c]";

#[test]
fn invented_runners_do_not_count_and_are_named() {
    let slow = || runner(0, &measured(10, 900.0));
    let fast = || runner(0, &measured(10_000, 1.0));
    for (reports, code, requests, invented) in [
        // By itself, k6 would say 99.
        (vec![("a", slow()), ("b", slow())], 99, 20, None),
        (
            vec![("a", slow()), ("b", slow()), ("x", fast()), ("y", fast())],
            78,
            20,
            Some("x, y: results ignored: no runner has this name"),
        ),
        (
            vec![("a", fast()), ("b", fast()), ("x", fast())],
            78,
            20_000,
            Some("x: results ignored: no runner has this name"),
        ),
    ] {
        let run = ReportedRun::new(2);
        for (name, report) in reports {
            run.write(name, report);
        }
        let output = run.result(&["--output", "json"]).ends_with(code);
        let summary = summary(&output);
        assert_eq!(summary["metrics"]["http_reqs"]["count"], requests, "{output}");
        let problems = summary["tminus"]["problems"].to_string();
        assert_eq!(problems.contains("results ignored"), invented.is_some(), "{problems}");
        assert!(problems.contains(invented.unwrap_or_default()), "{problems}");
    }
}

#[test]
fn no_name_ends_the_scheduler_or_forges_a_line() {
    let mut result = measured(10, 1.0);
    result["trend_stats"] = json!(["a".repeat(70_000), FORGED, "p(95)"]);
    result["metrics"][FORGED] = json!({"count": 1, "rate": 1});
    result["left_out"] = json!(FORGED);
    result["root_group"] = json!({"checks": {"a": {"path": FORGED, "passes": 0, "fails": 1}}});
    result["live"] = json!({"failures": {FORGED: 1}});
    let mut report = runner(0, &result);
    report["reason"] = json!(FORGED);
    let run = ReportedRun::new(1);
    run.write("a", report);

    let results = run.directory.path().join("results");
    let with_files = ["--results", results.to_str().unwrap()];
    let output = run.result(&with_files).ends_with(0);
    // The result has been delivered, so it does not pass again.
    let json = run.result(&["--output", "json"]).ends_with(78);
    let status = run.status().ends_with(0);
    for printed in [&output, &json, &status] {
        assert!(!printed.contains("##vso[") && !printed.contains('\u{1b}'), "{printed}");
        for line in printed.lines() {
            assert!(!line.trim_start().starts_with("::"), "{printed}");
        }
    }
    let is_verdict = |line: &&str| {
        line.trim_start_matches(['✓', '!', ' '])
            .starts_with("passed")
    };
    let verdicts = output.lines().filter(is_verdict).count();
    assert_eq!(verdicts, 1, "{output}");
    assert!(output.contains("p(95)"), "{output}");
}

/// Each of these reports has 2 kB, and becomes 11 MB when it is read carelessly.
#[test]
fn small_reports_do_not_fill_the_memory() {
    let mut result = measured(10, 1.0);
    result["root_group"] = json!(vec![json!([]); 340_000]);
    let report = runner(0, &result);
    let run = ReportedRun::new(40);
    for number in 0..40 {
        run.write(&format!("runner-{number}"), report.clone());
    }
    let mut scheduler = run.result(&["--output", "json"]);
    let most_memory = scheduler.most_memory_until_end();
    let output = scheduler.output();
    assert!(most_memory < 200_000, "{most_memory} kB");
    assert_eq!(summary(&output)["metrics"]["http_reqs"]["count"], 400, "{output}");
}

/// Each of these documents has less than 300 kB when it is packed.
#[test]
fn what_a_script_returns_floods_neither_the_results_nor_the_log() {
    let mut many_files = json!({});
    for number in 0..100_000 {
        many_files[number.to_string()] = json!({"text": ""});
    }
    let long_text = json!({"stdout": {"text": "a\n".repeat(5_000_000)}});
    for (files, says) in [(many_files, "more than 1000 files"), (long_text, "the rest is omitted")]
    {
        let run = ReportedRun::new(2);
        run.write("b", runner(0, &measured(10, 1.0)));
        run.write_summary(runner(0, &measured(10, 1.0)), &json!({"files": files}));
        let results = run.directory.path().join("results");
        let with_files = ["--results", results.to_str().unwrap()];
        let output = run.result(&with_files).ends_with(0);
        assert!(output.contains(says), "{}", &output[..output.len().min(3000)]);
        assert!(output.len() < 300_000, "{}", output.len());
        assert!(!results.join("main/handleSummary").exists());
    }
}

#[test]
fn many_runners_with_names_of_their_own_have_a_readable_result() {
    let run = ReportedRun::new(150);
    for runner_number in 0..150 {
        let mut result = measured(100, 1.0);
        for number in 0..100 {
            let name = format!("GET https://shop.example/orders/{runner_number}-{number}");
            result["live"]["requests"][&name] =
                json!({"requests": 1, "took": {"-56": 1}, "failed": 1});
            result["live"]["failures"][format!("{name}: status 503")] = json!(1);
            result["root_group"]["checks"][&name] = json!({"path": name, "passes": 0, "fails": 1});
        }
        run.write(&format!("runner-{runner_number}"), runner(0, &result));
    }
    let results = run.directory.path().join("results");
    let with_files = ["--results", results.to_str().unwrap()];
    let output = run.result(&with_files).ends_with(0);
    assert!(output.lines().count() < 100, "{output}");
    for name in ["report.html", "summary.json", "junit.xml"] {
        let size = fs::metadata(results.join("main").join(name)).unwrap().len();
        assert!(size < 1_500_000, "{name}: {size}");
    }
}

#[test]
fn a_stage_is_no_path_to_the_files_of_others() {
    let directory = tempfile::tempdir().unwrap();
    let manifest = json!({
        "apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "load"},
        "spec": {"template": {"spec": {"containers": [{
            "name": "k6", "image": "tminus-k6:1", "args": ["run", "a.js"],
            "env": [{"name": "TMINUS_RUN", "value": "1"}, {"name": "TMINUS_STAGE", "value": "../others"}],
        }]}}},
    });
    // This is the result of another run.
    let of_others = directory.path().join("others/summary.json");
    fs::create_dir(directory.path().join("others")).unwrap();
    fs::write(&of_others, "{\"tminus\": 1}").unwrap();
    fs::write(directory.path().join("job.yaml"), manifest.to_string()).unwrap();

    let mut command = Command::new(program("tminus"));
    command
        .args(["run", "-f", "job.yaml", "--results", "results"])
        .current_dir(&directory)
        // There is no cluster. The results are prepared before one is needed.
        .env("KUBECONFIG", "/dev/null")
        .env_remove("KUBERNETES_SERVICE_HOST");
    let output = Process::start(&mut command).ends_with(64);
    assert!(
        output.contains("the container k6 has a TMINUS_STAGE that is not a valid name"),
        "{output}"
    );
    assert!(of_others.exists());
}

/// They often have the tokens of test users.
#[test]
fn the_data_of_setup_are_gone_after_teardown() {
    let run = Run::default();
    let once = ["--setup", "once"];
    let mut agents = [run.agent("a", &once), run.agent("b", &once)];
    let directory = run.directory.path().join("r");
    let has_data = || {
        // The runners create the directory.
        let files = fs::read_dir(&directory).into_iter().flatten().flatten();
        files
            .into_iter()
            .any(|file| file.file_name().to_string_lossy().starts_with("setup."))
    };
    let mut scheduler = run.start(&["--runners", "2", "--wait"]);
    until("the data of setup()", || has_data().then_some(()));
    scheduler.ends_with(0);
    for agent in &mut agents {
        agent.ends_with(0);
    }
    let teardowns = ["a", "b"].map(|runner| run.target.requests(&format!("/teardown/{runner}")));
    assert_eq!(teardowns.concat().len(), 1);
    assert!(!has_data());
}
