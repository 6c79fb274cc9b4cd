//! `--find-limit` finds the highest load that holds, whatever the target does above it, and says nothing that is not
//! known.

use std::fs;
use std::process::Command;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::run::summary;
use tminus_tests::{
    Limited, Local, Overload, Process, k6, k6_has, number, program, script, until, write_program,
};

/// A search with two runners, whose scripts ask for 400 requests per second together.
struct Search {
    process: Process,
    _directory: TempDir,
}

impl Search {
    /// `percent`: how far apart the load that holds and the one that fails may be.
    fn start(target: Limited, percent: u32) -> Self {
        Self::start_script("limit.js", &[], target, percent)
    }

    fn start_script(name: &str, variables: &[(&str, &str)], target: Limited, percent: u32) -> Self {
        let directory = TempDir::new().unwrap();
        let url = target.start("127.0.0.1:0").unwrap();
        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", "2", "--output", "json"])
            .arg(format!("--find-limit={percent}%"))
            .args(["--trials", "40"])
            .arg("--")
            .arg(k6())
            .arg("run")
            .arg(script(name))
            .env("TARGET", url)
            .env("DURATION", "4s")
            .envs(variables.iter().copied())
            .current_dir(&directory);
        Self { process: Process::start(&mut command), _directory: directory }
    }

    /// How many trials the table has so far.
    fn trials(&self) -> usize {
        let output = self.process.output();
        let is_trial = |line: &&str| line.contains("% ") && line.contains("/s");
        output.lines().filter(is_trial).count()
    }

    /// Waits for the end of the search, which may take some minutes.
    #[track_caller]
    fn ends_with(&mut self, code: i32) -> Value {
        let mut trials = 0;
        while !self.process.output().contains("\n{") {
            until("another trial, or the end", || {
                let is_over = self.process.output().contains("\n{");
                (self.trials() > trials || is_over).then_some(())
            });
            trials = self.trials();
        }
        summary(&self.process.ends_with(code))
    }
}

#[test]
#[ignore = "slow: make test-slow"]
fn a_load_of_which_much_is_refused_does_not_hold() {
    // It answers the first request, and refuses all others.
    let refuses_from_the_start = 0.001;
    let mut searches = Vec::new();
    for (noticed_by, limit, code, why) in [
        ("requests", 80.0, 0, "% of the requests failed"),
        ("checks", 80.0, 0, "% of the checks failed"),
        ("exceptions", 80.0, 0, "% of the iterations threw an exception"),
        ("test", 80.0, 0, "exit code 110: test run was marked as failed"),
        ("requests", refuses_from_the_start, 99, "does not hold even "),
    ] {
        if noticed_by == "test" && !k6_has("exec.test.fail()", [0, 59]) {
            continue;
        }
        let target = Limited::new(limit, Overload::Refuse);
        let variables = [("NOTICED_BY", noticed_by)];
        let search = Search::start_script("refused.js", &variables, target, 25);
        searches.push((search, limit, code, why));
    }
    for (mut search, limit, code, why) in searches {
        let summary = search.ends_with(code);
        let found = &summary["tminus"]["limit"];
        let answer = found["answer"].as_str().unwrap_or_default();
        assert!(answer.contains(why), "{answer}");
        assert!(found["holds"].is_null() == (code == 99), "{answer}");
        assert!(code == 99 || number(&found["holds"]) < 1.3 * limit, "{answer}");
        assert!(found["fails"].as_f64() > Some(0.7 * limit), "{answer}");
    }
}

#[test]
fn a_search_reports_the_loads_that_arrived_and_notices_requests_without_an_answer() {
    // The script has four VUs, so its load comes in quarters. It hangs from its 6th iteration on.
    let hangs = |path: &str| Duration::from_secs(if path == "/hangs" { 50 } else { 0 });
    let local = Local::with_latency(hangs);
    let mut search = local.start(&[&script("hangs-under-load.js")], "--find-limit --output json");
    search.wait_however_long_it_takes();
    let result = summary(&search.ends_with(0));
    let found = &result["tminus"]["limit"];
    assert!(found["answer"].to_string().contains("did not finish"), "{found}");
    let mut sent = 0.0;
    for trial in result["tminus"]["trials"].as_array().unwrap() {
        let seconds = 4.0;
        sent += seconds * number(&trial["load"]);
        assert_eq!(trial["holds"], number(&trial["part"]) <= 0.5, "{trial}");
    }
    // The light load that waits for a recovery is no trial.
    assert!(sent.round() <= local.target.all_requests().len() as f64, "{result}");
    assert!((1.0..=1.25).contains(&number(&found["holds"])), "{found}");
}

#[test]
fn a_scenario_without_a_vu_is_named_and_passes_no_threshold() {
    for (options, code, says) in [
        ("--find-limit CHECKS=checks{scenario:pay}", 78, "were not checked"),
        ("--find-limit CHECKS=checks{typo:1}", 78, "were not checked"),
        ("--find-limit CHECKS=checks", 0, "the load that holds lacks pay"),
        ("--warm-up 25% CHECKS=checks", 99, "too light or too short to run pay"),
    ] {
        let local = Local::default();
        let output = local
            .start(&[&script("small-scenario.js")], options)
            .ends_with(code);
        assert!(output.contains(says), "{options}: {output}");
    }
}

#[test]
#[ignore = "slow: make test-slow"]
fn new_vus_are_no_overload_and_the_full_load_must_reach_a_minimum() {
    for (options, code, says) in [
        ("", 0, "requests/s, the script's full load"),
        ("ORDERS=1", 99, "requests/s: orders count>=1"),
    ] {
        let local = Local::default();
        let mut command = local.command(&[&script("new-vus.js")], options);
        let output = Process::start(command.arg("--find-limit=50%")).ends_with(code);
        assert!(output.contains(says), "{options}: {output}");
    }
}

#[test]
fn a_runner_that_can_open_no_more_connections_says_nothing_about_the_target() {
    let directory = TempDir::new().unwrap();
    let target = Limited::new(10_000.0, Overload::Queue);
    // With the whole load, k6 has 100 users with a connection each.
    let mut command = Command::new("sh");
    command
        .args(["-c", r#"ulimit -n 60 && exec "$0" "$@""#])
        .arg(program("tminus"))
        .args(["local", "--runners", "1", "--find-limit=50%", "--output", "json", "--"])
        .arg(k6())
        .args(["run", "--quiet"])
        .arg(script("refused.js"))
        .env("TARGET", target.start("127.0.0.1:0").unwrap())
        .env("DURATION", "1s")
        .env("NOTICED_BY", "requests")
        .current_dir(&directory);
    let mut search = Search { process: Process::start(&mut command), _directory: directory };
    let answer = search.ends_with(78)["tminus"]["limit"]["answer"].to_string();
    let expected = "a runner reached its limit of open files";
    assert!(answer.contains("holds at least") && answer.contains(expected), "{answer}");
}

#[test]
fn what_was_found_is_told_after_a_signal() {
    let mut search = Search::start(Limited::new(1000.0, Overload::Queue), 10);
    until("two trials", || (search.trials() >= 2).then_some(()));
    search.process.signal(Signal::SIGINT);
    let summary = search.ends_with(76);
    let answer = summary["tminus"]["limit"]["answer"].to_string();
    assert!(
        answer.contains("holds at least") && answer.contains("it was stopped"),
        "{answer}"
    );
}

#[test]
fn a_gate_that_a_search_ignores_is_named() {
    let local = Local::default();
    let search = local.start(&[&script("new-vus.js")], "--find-limit --min-load 90%");
    until("the warning", || search.output().contains("ignores --min-load").then_some(()));
}

#[test]
fn a_search_that_cannot_find_anything_makes_no_load() {
    let target = Limited::new(1000.0, Overload::Queue);
    let mut search = Search::start_script("steady.js", &[], target, 10);
    let output = search.process.ends_with(64);
    assert!(output.contains("--threshold 'http_req_duration: p(95)<500'"), "{output}");
}

#[test]
fn a_search_names_the_error_of_a_script_that_cannot_be_loaded() {
    for runners in [1, 2] {
        let local = Local::default();
        let options = format!("--find-limit --runners {runners}");
        let mut search = local.start(&[&script("fails-in-init.js")], &options);
        let output = search.ends_with(107);
        assert!(!output.contains("no thresholds"), "{output}");
    }
}

#[test]
fn no_load_holds_just_because_the_thresholds_are_unknown() {
    let refuses_archive = format!(
        "#!/bin/sh\n[ \"$1\" = archive ] && echo not here >&2 && exit 1\nexec '{}' \"$@\"\n",
        k6().display()
    );
    for (runners, expected) in
        [(1, "does not hold even"), (2, "`k6 archive` failed: an error in k6's log")]
    {
        let local = Local::default();
        let wrapper = local.directory.path().join("bin/k6");
        fs::remove_file(&wrapper).unwrap();
        write_program(&wrapper, &refuses_archive);
        let options = format!("--find-limit --runners {runners}");
        let mut search = local.start(&[&script("crosses-a-threshold.js")], &options);
        let output = search.ends_with(99);
        assert!(output.contains(expected), "{output}");
    }
}

/// A machine that other tests stall sends requests in bursts, and their queue fails a threshold on latency.
mod alone {
    use super::*;

    #[test]
    #[ignore = "slow: make test-slow"]
    fn the_limit_is_found_whatever_the_target_does_above_it() {
        let steep = Limited::new(80.0, Overload::Queue);
        let soft = Limited::new(80.0, Overload::Slower);
        let refuses = Limited::new(80.0, Overload::Refuse);
        // It sustains 25, 50 and 100 requests per second, and becomes slower in the trial with 200.
        let tires = Limited { limit: 140.0, after_overload: Some(60.0), ..steep };
        let searches = [
            ("steep", steep, 10, 80.0, "http_req_duration p(95)<200"),
            ("soft", soft, 10, 80.0, "http_req_duration p(95)<200"),
            ("refuses", refuses, 10, 80.0, "http_req_failed rate<0.01"),
            // This one has to search twice.
            ("tires", tires, 45, 60.0, "http_req_duration p(95)<200"),
        ];
        let searches = searches.map(|(name, target, percent, limit, why)| {
            (name, Search::start(target, percent), percent, limit, why)
        });
        for (name, mut search, percent, limit, why) in searches {
            let summary = search.ends_with(0);
            let found = &summary["tminus"]["limit"];
            let holds = found["holds"].as_f64().expect("a light load holds");
            let fails = found["fails"].as_f64().expect("a high load fails");
            // On a busy machine, requests come in bursts, and 4 s are short. `make bench` tells how precise an answer is.
            let is_found = holds < 1.3 * limit
                && fails > 0.7 * limit
                && 100.0 * (fails - holds) < f64::from(percent + 1) * fails;
            assert!(is_found, "{name}: {found}");
            let answer = found["answer"].as_str().unwrap_or_default();
            assert!(answer.contains(why), "{name}: {answer}");
            // On a busy machine, a load at the limit of any target may hold only once.
            assert!(name != "tires" || answer.contains("held at first"), "{answer}");
            // The files have the figures of the best trial, so that the next search can be compared with this one.
            let rate = summary["metrics"]["http_reqs"]["rate"].as_f64();
            assert!(rate.is_some_and(|rate| rate > 0.8 * holds), "{name}: {summary}");
        }
    }
}
