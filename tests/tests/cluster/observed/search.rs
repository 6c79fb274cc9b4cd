//! `run --find-limit` on a real cluster finds the same limit as `local --find-limit`.

use std::env;
use std::fs;
use std::process::Command;
use std::time::Instant;

use tempfile::TempDir;
use tminus_tests::job::kubectl;
use tminus_tests::run::summary;
use tminus_tests::{Limited, Overload, Process, k6, program, script, until};

/// Where pods reach this machine.
const NODE: &str = "10.89.0.1";
/// How many requests per second the target can answer in time.
const LIMIT: f64 = 80.0;

/// Searches with three runners, and returns both bounds.
fn search(command: &mut Command, url: &str) -> (f64, f64) {
    let directory = TempDir::new().unwrap();
    command
        .env("TMINUS_FIND_LIMIT", "10%")
        .env("TMINUS_RUNNERS", "3")
        .env("TMINUS_OUTPUT", "json")
        .env("TMINUS_RESULTS", directory.path().join("results"))
        .env("TARGET", url)
        .env("DURATION", "6s")
        .current_dir(&directory);
    let began = Instant::now();
    let mut process = Process::start(command);
    // A search takes longer than anything else that tests wait for.
    let mut trials = 0;
    while !process.output().contains("\n{") {
        until("another trial, or the end", || {
            let output = process.output();
            let lines = output.lines().count();
            (lines > trials || output.contains("\n{")).then_some(())
        });
        trials = process.output().lines().count();
    }
    let output = process.ends_with(0);
    eprintln!("{output}after {:.0?}", began.elapsed());
    let page = fs::read_to_string(directory.path().join("results/report.html"));
    let page = page.unwrap();
    // Each point leads to the page of its trial.
    let link = page.split("href=\"trial-01").nth(1).unwrap();
    let (link, _) = link.split_once('"').unwrap();
    let trial = directory.path().join(format!("results/trial-01{link}"));
    assert!(trial.is_file(), "{}", trial.display());

    let limit = &summary(&output)["tminus"]["limit"];
    let bound = |name: &str| limit[name].as_f64().unwrap_or_else(|| panic!("{limit}"));
    (bound("holds"), bound("fails"))
}

#[test]
fn a_cluster_finds_the_same_limit_as_one_machine() {
    let target = Limited::new(LIMIT, Overload::Queue);
    let url = target.start(&format!("{NODE}:0")).unwrap();
    let script = script("limit.js");
    let script = script.to_string_lossy();

    let mut on_machine = Command::new(program("tminus"));
    on_machine
        .args(["local", "--"])
        .arg(k6())
        .args(["run", &script]);
    let on_machine = search(&mut on_machine, &url);

    let namespace = "limit";
    kubectl(&["create", "namespace", namespace]);
    let mut in_cluster = Command::new(program("tminus"));
    in_cluster.args(["run", &script, "-n", namespace, "--ntp", NODE, "--lead", "2s"]);
    if let Some(agent) = env::var_os("TMINUS_AGENT") {
        in_cluster.arg("--agent").arg(agent);
    }
    in_cluster.args(["-e", &format!("TARGET={url}"), "-e", "DURATION=6s"]);
    let in_cluster = search(&mut in_cluster, &url);
    kubectl(&["delete", "namespace", namespace, "--wait=false"]);

    for (holds, fails) in [on_machine, in_cluster] {
        let is_found = holds < 1.1 * LIMIT && fails > 0.9 * LIMIT && fails - holds < 0.11 * fails;
        assert!(is_found, "{on_machine:?} {in_cluster:?}");
    }
}
