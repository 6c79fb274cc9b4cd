//! Several scripts as one load test, on this machine.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, k6, program, script};

/// `tminus local search.js checkout.js`
fn run(directory: &Path, target: &Target, options: &[&str]) -> Process {
    let programs = directory.join("programs");
    if !programs.exists() {
        fs::create_dir(&programs).unwrap();
        symlink(k6(), programs.join("k6")).unwrap();
    }
    let path = format!("{}:/usr/bin:/bin", programs.display());
    let mut command = Command::new(program("tminus"));
    Process::start(
        command
            .arg("local")
            .args(["search.js", "checkout.js"].map(|name| script("mix").join(name)))
            .args(["--dir", "out", "-e", &format!("TARGET={}", target.url)])
            .args(options)
            .env("PATH", path)
            .current_dir(directory),
    )
}

#[test]
fn two_scripts_make_one_load_test_with_results_for_each() {
    let directory = TempDir::new().unwrap();
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
    let counts = ["--runners", "search=1,checkout=2"];
    let output = run(directory.path(), &target, &counts).ends_with(0);
    assert!(output.contains("20 searches") && output.contains("20 orders"), "{output}");
    assert!(output.contains("passed: 2 of 2 thresholds hold"), "{output}");

    let read = |name: &str| fs::read_to_string(directory.path().join("out").join(name)).unwrap();
    let json = summary(&read("summary.json").replace('\n', ""));
    let scripts = json["tminus"]["scripts"].as_array().unwrap();
    for (result, name, started) in [(&scripts[0], "checkout", 2), (&scripts[1], "search", 1)] {
        assert_eq!(result["script"], name);
        assert_eq!(result["started"], started);
        assert_eq!(result["requests"], 20);
        let thresholds = &result["metrics"]["http_reqs"]["thresholds"];
        assert_eq!(thresholds["count>=20"], false, "{result}");
        let requests = result["overTime"].as_array().unwrap();
        let requests = requests
            .iter()
            .filter_map(|interval| interval["requests"].as_u64());
        assert_eq!(requests.sum::<u64>(), 20);
        assert_eq!(read(&format!("handleSummary/{name}/report.txt")), name);
        for file in ["summary.md", "report.html", "junit.xml"] {
            assert!(read(file).contains(&format!("{name}: http_reqs count")), "{name} in {file}");
        }
    }
    assert_eq!(json["metrics"]["http_reqs"]["count"], 40);
    let mut runners: Vec<String> = target.loads().into_keys().collect();
    runners.sort();
    assert_eq!(runners, ["checkout-1", "checkout-2", "search-1"]);
}

#[test]
fn a_threshold_that_one_script_misses_fails_the_test_and_is_named_with_it() {
    let directory = TempDir::new().unwrap();
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
    for (options, code, last_line) in [
        // The requests of both scripts together would be enough.
        (
            vec!["-e", "ORDERS=21", "--runners", "search=1,checkout=2"],
            99,
            "✗ failed with exit code 99: checkout: count of http_reqs is 20, not >=21",
        ),
        // This one applies to all runners.
        (
            vec!["--threshold", "http_reqs: count>=30", "-e", "ORDERS=10"],
            0,
            "✓ passed: 3 of 3 thresholds hold",
        ),
        (vec!["--setup", "once"], 64, "--setup once works only with one script"),
        (vec!["--runners", "search=2"], 64, "one for each script: search, checkout"),
    ] {
        let output = run(directory.path(), &target, &options).ends_with(code);
        assert!(output.contains(last_line), "{options:?}: {output}");
    }
}
