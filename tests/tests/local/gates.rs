//! What cannot work is refused before the load, no earlier result passes for a new one, and k6's own rules hold.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::{Value, json};
use tminus_tests::{Local, Process, Run, Target, program, script, until};

/// `options`: those of k6.
fn project(options: &Value) -> Local {
    let local = Local::default();
    let code = fs::read_to_string(script("gates/orders.js")).unwrap();
    write(&local, "orders.js", code.replace("= OPTIONS", &format!("= {options}")));
    local
}

fn write(local: &Local, file: &str, content: impl AsRef<[u8]>) {
    fs::write(local.directory.path().join(file), content).unwrap();
}

/// The key `tminus` of the `summary.json`.
fn result(local: &Local) -> Value {
    let json = fs::read(local.directory.path().join("out/summary.json")).unwrap();
    serde_json::from_slice::<Value>(&json).unwrap()["tminus"].take()
}

#[test]
fn what_cannot_work_makes_no_load() {
    let timed = json!({"duration": "2s"});
    let own_mistake = json!({"thresholds": {"http_req_duration": ["p(999)<500"]}});
    let cases = [
        (&timed, "--threshold http_req_duration:p(999)<500", 64, "is not a percentile"),
        (&timed, "--threshold http_req_failed:p(95)<1", 64, "which has no `p(95)`"),
        (&timed, "--threshold orders:avg<1 --warm-up 50%", 104, "which has no `avg`"),
        (&timed, "--threshold target_restarts:count<1", 64, "needs --observe"),
        (&own_mistake, "--runners 2", 104, "p(999)<500"),
        (&timed, "--min-load 90%", 64, "no scenario plans its iterations"),
        (&timed, "--min-load 90% --warm-up 50%", 64, "no scenario plans its iterations"),
        (&timed, "--skip-first 2s", 64, "its script ends after 2s"),
        (&timed, "--history orders.js", 64, "choose another directory"),
        (&timed, "--baseline of-script.json --baseline-fail 10%", 64, "not the result"),
        (
            &timed,
            "--baseline of-warm-up.json --baseline-fail 10%",
            64,
            "from the stage warm-up",
        ),
        (
            &timed,
            "--baseline of-warm-up.json --baseline-fail 10% --find-limit",
            64,
            "has no maximum load",
        ),
    ];
    let of_script = json!({"requests": 6});
    let of_warm_up = json!({"metrics": {"http_reqs": {"rate": 3}}, "tminus": {"stage": "warm-up"}});
    let started = cases.map(|(options_of_k6, options, ..)| {
        let local = project(options_of_k6);
        write(&local, "of-script.json", of_script.to_string());
        write(&local, "of-warm-up.json", of_warm_up.to_string());
        (local.start(&[], &format!("orders.js {options}")), local)
    });
    for ((mut tminus, local), (_, options, code, reason)) in started.into_iter().zip(cases) {
        let output = tminus.ends_with(code);
        assert!(output.contains(reason), "{options}: {output}");
        assert!(local.target.is_idle(), "{options}: {output}");
    }
}

#[test]
fn a_test_is_new_only_if_tminus_wrote_every_baseline_and_the_newest_passed() {
    let local = project(&json!({}));
    let run = |options: &str, line: &str| {
        Process::start(local.command(&[], options).args(["--", "sh", "-c", line]))
    };
    let one = "k6 run orders.js";
    let two = format!("{one}; {one}");
    run("--results failed-after-one", &format!("{one}; exit 1")).ends_with(1);
    run("--results passed", &two).ends_with(0);
    write(
        &local,
        "cold.js",
        "export const options = {thresholds: {iterations: ['count>9']}}; export default () => {};",
    );
    run("--results tolerant", &format!("k6 run cold.js || true; {two}")).ends_with(0);
    run("--results failed-after-two", &format!("{two}; exit 1")).ends_with(1);
    let of_k6 = json!({"metrics": {"http_req_duration": {"p(95)": 1}}});
    write(&local, "of-k6.json", of_k6.to_string());
    for (baselines, code, says) in [
        ("passed failed-after-one", 0, "this test is new"),
        ("tolerant", 0, "this test is new"),
        ("failed-after-one", 99, "no baseline can be used"),
        ("failed-after-two passed", 99, "the newest run failed (failed-after-two"),
        ("passed of-k6.json", 99, "of-k6.json is not a result of tminus"),
    ] {
        // The tests take milliseconds, so their times vary a lot.
        let options = format!("--baseline {baselines} --baseline-fail 100000000%");
        let output = run(&options, &format!("{two}; {one}")).ends_with(code);
        assert!(output.contains(says), "{baselines}: {output}");
    }
    run("--results three", &format!("{two}; {one}")).ends_with(0);
    for (before, code) in
        [("passed failed-after-one", 0), ("tolerant", 0), ("failed-after-two", 99)]
    {
        let mut compare = Command::new(program("tminus"));
        compare.arg("compare").args(before.split(' '));
        compare.args(["three", "--baseline-fail", "100000000%"]);
        let output = Process::start(compare.current_dir(&local.directory)).ends_with(code);
        assert_eq!(output.contains("the newest run failed"), code == 99, "{output}");
    }
}

#[test]
fn a_baseline_from_powershell_is_compared_even_in_the_directory_of_the_results() {
    let mut local = project(&json!({}));
    // A single request must be at least 5 ms slower.
    local.target = Target::start("127.0.0.1:0", |_path| Duration::from_millis(10)).unwrap();
    let earlier = json!({"metrics": {"http_req_duration": {"med": 0}}, "tminus": {}});
    let text = format!("\u{feff}{earlier}");
    fs::create_dir(local.directory.path().join("out")).unwrap();
    write(
        &local,
        "out/summary.json",
        text.encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect::<Vec<_>>(),
    );
    local
        .start(&[], "orders.js --baseline out/summary.json --baseline-fail 1%")
        .ends_with(99);
    assert_eq!(result(&local)["baseline"][0]["fails"], true);
}

#[test]
fn a_run_that_cannot_begin_leaves_no_earlier_result() {
    for line in [
        "run -f job.yaml --results out",
        "run missing.js --results out",
        "run orders.js --runers 2 --results out",
        "local orders.js --min-runners 2 --dir out",
    ] {
        let local = project(&json!({}));
        write(&local, "job.yaml", "kind: [");
        let files = ["out", "out/main", "out/test-2"].map(|directory| {
            fs::create_dir(local.directory.path().join(directory)).unwrap();
            let file = format!("{directory}/summary.json");
            write(&local, &file, r#"{"tminus": {"verdict": "passed"}}"#);
            write(
                &local,
                &format!("{directory}/.tminus-part"),
                directory.trim_start_matches("out/"),
            );
            local.directory.path().join(file)
        });
        let mut tminus = Command::new(program("tminus"));
        tminus
            .args(line.split(' '))
            .env("KUBECONFIG", "missing")
            .current_dir(&local.directory);
        Process::start(&mut tminus).ends_with(64);
        assert!(!files.iter().any(|file| file.exists()), "{line}");
    }
}

#[test]
fn a_refused_k6_fails_its_command_even_behind_a_pipe() {
    let cases = [
        ("bin/k6 run orders.js | cat", 104),
        ("PATH=$PWD/bin:$PATH k6 run orders.js 2>/dev/null || true", 104),
        ("bin/k6 version | cat", 0),
    ];
    let started = cases.map(|(line, _)| {
        let local = project(&json!({}));
        let mut command = local.command(&[], "-- sh -c");
        (Process::start(command.arg(format!("k6 run orders.js; {line}"))), local)
    });
    for ((mut tminus, local), (line, code)) in started.into_iter().zip(cases) {
        tminus.ends_with(code);
        assert_eq!(result(&local)["exitCode"], code, "{line}");
    }
}

#[test]
fn an_abort_reaches_the_others_before_handle_summary_ends() {
    let cases = [("script", 108), ("k6", 99), ("agent", 99)];
    let started = cases.map(|(aborter, _)| {
        let local = Local::default();
        let options = format!("ABORTER={aborter} --runners 2");
        // With this flag, k6 keeps its own summary on any machine.
        let options = format!("{options} -- --summary-export k6.json");
        (local.start(&[&script("gates/slow-summary.js")], &options), local)
    });
    for (_, local) in &started {
        until("the end of the other runner", || {
            local.target.requests("/summary/runner-2").pop()
        });
        local.target.end_load();
    }
    for ((mut tminus, local), (aborter, code)) in started.into_iter().zip(cases) {
        let output = tminus.ends_with(code);
        let summaries = local.target.requests("/summary/runner-1");
        assert_eq!(summaries.len(), 1, "{aborter}: {output}");
    }
}

#[test]
fn a_long_test_calls_handle_summary_even_if_nobody_waits() {
    let run = Run::default();
    let agents =
        ["a", "b"].map(|name| run.agent_with(&script("long.js"), name, &["MOST_ORDERS=1000"]));
    run.start(&["--runners", "2", "--lead", "1s"]).ends_with(0);
    for (mut agent, name) in agents.into_iter().zip(["a", "b"]) {
        let log = agent.ends_with(0);
        assert!(log.contains("k6 keeps no samples"), "{log}");
        assert_eq!(log.matches(&format!("orders of {name}: 40")).count(), 1, "{log}");
    }
}

#[test]
fn a_warm_up_is_not_judged_before_delay_abort_eval() {
    let threshold = json!({"threshold": "count<1", "abortOnFail": true, "delayAbortEval": "10m"});
    let local = project(&json!({"thresholds": {"orders{stage:warm-up}": [threshold]}}));
    local.start(&[], "orders.js --warm-up 50%").ends_with(0);
}

#[test]
fn an_exception_is_not_blamed_for_a_failed_threshold() {
    // Without a delay, the agent evaluates such a threshold instead of k6.
    let aborting = json!({"threshold": "count<99", "abortOnFail": true});
    let local = project(&json!({"thresholds": {"orders": [aborting, "count<1"]}}));
    local
        .start(&[], "THROWS=1 orders.js --runners 2")
        .ends_with(99);
    assert_eq!(result(&local)["runners"][0]["status"], "exit code 99: thresholds failed");
}

#[test]
fn the_users_execution_segment_plans_what_k6_runs() {
    let shared = json!({"executor": "shared-iterations", "vus": 4, "iterations": 10});
    let own = json!({"executor": "per-vu-iterations", "vus": 7, "iterations": 2});
    let local = project(&json!({"scenarios": {"shared": shared, "own": own}}));
    local
        .start(&[], "orders.js --min-load 100% -- --execution-segment 0:30%")
        .ends_with(0);
    assert_eq!(result(&local)["load"]["planned"], local.target.requests("/load/a").len() as f64);
}
