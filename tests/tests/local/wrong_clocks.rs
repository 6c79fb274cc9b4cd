//! Runners whose system clocks are really wrong, or are set during the test, judged by what the target saw.

use std::fs;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tminus_tests::ntp::Chronyd;
use tminus_tests::run::summary;
use tminus_tests::{Process, Run, SkewedClock, Target, number, program, script, until};

const HOUR: f64 = 3600.0;

fn words(line: &str) -> Vec<&str> {
    line.split_whitespace().collect()
}

fn wait_for_load(run: &Run, runner: &str, requests: usize) {
    until("the load", || (run.load_of(runner) >= requests).then_some(()));
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn the_agent_shows_how_far_off_its_machines_clock_is() {
    let chronyd = Chronyd::start("local stratum 1");
    for (seconds, text) in [(120.0, "2m0s ahead"), (-24.0 * HOUR, "24h0m0s behind")] {
        let clock = SkewedClock::ahead_by(seconds);
        let show = |format: &str| {
            let mut command = clock.command(&program("tminus-agent"));
            command.args(["clock", "--ntp", &chronyd.address, "--output", format]);
            Process::start(&mut command).ends_with(0)
        };
        let output = show("text");
        assert!(output.contains(text), "{output}");
        let json: Value = serde_json::from_str(&show("json")).unwrap();
        let miss = number(&json["machineAheadSeconds"]) - seconds;
        assert!(miss.abs() <= number(&json["errorSeconds"]), "{json}");
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn a_clock_that_was_never_set_is_not_fit() {
    let clock = SkewedClock::ahead_by(-50.0 * 365.0 * 24.0 * HOUR);
    let mut command = clock.command(&program("tminus-agent"));
    let output = Process::start(command.args(["clock", "--ntp", "none"])).ends_with(71);
    assert!(output.contains("this machine's clock says 19"), "{output}");
}

/// How many requests the target got later than `seconds` after the first.
fn requests_after(target: &Target, seconds: f64) -> f64 {
    let times: Vec<_> = target
        .all_requests()
        .into_iter()
        .map(|(_path, time)| time)
        .collect();
    let cut = *times.iter().min().unwrap() + Duration::from_secs_f64(seconds);
    times.iter().filter(|time| **time >= cut).count() as f64
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn clocks_that_are_wrong_or_step_during_the_test_move_no_sample() {
    let chronyd = Chronyd::start("local stratum 1");
    // A runner, how far its clock is ahead at first and after a step, and what the result says about it.
    let runners = [
        ("steady", 24.0 * HOUR, 24.0 * HOUR, None),
        ("back", 30.0, 0.0, Some("back: its clock was set back by 30s at 0:0")),
        ("little", 0.0, -2.0, Some("little: its clock was set back by 2s at 0:0")),
        ("forth", -HOUR, 0.0, Some("forth: its clock was set forward by 1h0m0s at 0:0")),
    ];
    for ntp in [chronyd.address.as_str(), "none"] {
        // With this latency, requests are under way at any moment.
        let target = Target::start("127.0.0.1:0", |_| Duration::from_millis(250));
        let run = Run { target: target.unwrap(), ..Run::default() };
        let mut scheduler =
            run.start(&words("--runners 4 --lead 2s --wait --skip-first 3s --output json"));
        let options = ["--ntp", ntp, "--skip-first", "3s"];
        // Without NTP, the clocks must agree at the start.
        let at_first = |ahead: f64| if ntp == "none" { 0.0 } else { ahead };
        let clocks = runners.map(|(_name, ahead, ..)| SkewedClock::ahead_by(at_first(ahead)));
        let mut agents = Vec::new();
        for ((name, ..), clock) in runners.iter().zip(&clocks) {
            agents.push(run.agent_with_clock(clock, &script("outage.js"), name, &options));
        }
        for ((name, before, after, _says), clock) in runners.iter().zip(&clocks) {
            wait_for_load(&run, name, 10);
            clock.set_ahead_by(at_first(*before) + after - before);
        }
        let output = scheduler.ends_with(0);

        let result = summary(&output);
        let (metrics, ours) = (&result["metrics"], &result["tminus"]);
        let judged = number(&metrics["http_reqs"]["count"]);
        let around_cut = requests_after(&run.target, 3.5)..=requests_after(&run.target, 2.0);
        assert!(around_cut.contains(&judged), "{around_cut:?}: {output}");
        assert_eq!(metrics["http_req_failed"]["passes"], 40, "{output}");
        assert!(number(&ours["spread"]["measured"]) < 1500.0, "{output}");
        assert_chart_shows_outage(ours, &run.target);
        for (name, _before, _after, says) in runners {
            let about_clock = says.map_or(format!("{name}: its clock"), str::to_owned);
            assert_eq!(output.contains(&about_clock), says.is_some(), "{name}: {output}");
        }
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn a_step_of_the_clock_shortens_no_request() {
    let target = Target::start("127.0.0.1:0", |_| Duration::from_millis(600));
    let run = Run { target: target.unwrap(), ..Run::default() };
    let mut scheduler = run.start(&words("--runners 1 --wait --output json"));
    let clock = SkewedClock::ahead_by(0.0);
    let _agent = run.agent_with_clock(&clock, &script("outage.js"), "a", &[]);
    for (requests, ahead) in [(15, 0.5), (30, 1.0), (45, 1.5)] {
        wait_for_load(&run, "a", requests);
        clock.set_ahead_by(ahead);
    }
    let output = scheduler.ends_with(0);
    let durations = &summary(&output)["metrics"]["http_req_duration{expected_response:true}"];
    assert!(number(&durations["min"]) >= 590.0, "{output}");
    assert!(output.contains("a: its clock was set forward"), "{output}");
}

/// The chart has all requests of `outage.js`, and no failure before the sixth second.
fn assert_chart_shows_outage(result: &Value, target: &Target) {
    let seconds = result["overTime"].as_array().unwrap();
    assert!((7..20).contains(&seconds.len()), "{result}");
    let sum = |seconds: &[Value], key: &str| -> f64 {
        seconds.iter().map(|second| number(&second[key])).sum()
    };
    assert_eq!(sum(seconds, "requests"), requests_after(target, 0.0), "{result}");
    assert_eq!([sum(&seconds[..5], "failed"), sum(seconds, "failed")], [0.0, 40.0], "{result}");
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn a_clock_that_is_set_while_its_runner_waits_does_not_move_the_start() {
    let run = Run::default();
    let mut scheduler = run.start(&words("--runners 3 --lead 8s --wait --output json"));
    let runners = [("steady", 0.0), ("back", -12.0), ("forth", HOUR)];
    let clocks = runners.map(|_| SkewedClock::ahead_by(0.0));
    let mut agents = Vec::new();
    for ((name, _step), clock) in runners.iter().zip(&clocks) {
        agents.push(run.agent_with_clock(clock, &script("load.js"), name, &[]));
    }
    for ((name, step), clock) in runners.iter().zip(&clocks) {
        run.wait_for(name, "armed");
        clock.set_ahead_by(*step);
    }
    let output = scheduler.ends_with(0);
    assert_eq!(run.target.loads().len(), 3, "{output}");
    assert!(run.target.spread() < Duration::from_secs(1), "{output}");
    assert!(
        output.contains("back: its clock was set back by 12s before the start"),
        "{output}"
    );
    // A shared directory does not prove that the clocks agree.
    let spread = &summary(&output)["tminus"]["spread"];
    assert!(spread["atMost"].is_null() && spread["answered"].is_null(), "{output}");
    assert!(!output.contains("corrected"), "{output}");
}

/// Runs a test in one mode on machines whose clocks are ahead by these seconds. Returns the log and the result.
fn run_with_clocks(mode: &str, ntp: &str, runners: [(&str, f64); 3]) -> (String, Value) {
    let run = Run::default();
    let results = run.directory.path().join("results");
    let options = format!("--runners 3 --lead 3s --wait --results {} {mode}", results.display());
    let mut scheduler = run.start(&words(&options));
    let clocks = runners.map(|(_name, ahead)| SkewedClock::ahead_by(ahead));
    let mut agents = Vec::new();
    for ((name, _ahead), clock) in runners.iter().zip(&clocks) {
        agents.push(run.agent_with_clock(clock, &script("load.js"), name, &["--ntp", ntp]));
    }
    let output = scheduler.ends_with(0);
    let json = fs::read_to_string(results.join("main/summary.json")).unwrap();
    let result: Value = serde_json::from_str(&json).unwrap();
    (output, result["tminus"].clone())
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn unchecked_clocks_that_are_far_apart_make_the_verdict_amber() {
    for mode in ["", "--start-only"] {
        let runners = [("behind", -0.9), ("right", 0.0), ("ahead", 0.9)];
        let (output, result) = run_with_clocks(mode, "none", runners);
        let last_line = output.trim_end().lines().last().unwrap();
        assert!(last_line.contains("passed"), "{output}");
        assert!(last_line.contains("the clock of ahead was at least "), "{output}");
        assert!(last_line.contains(" ahead of behind"), "{output}");
        assert!(output.contains("NTP servers in TMINUS_NTP"), "{output}");
        assert!(output.contains("of its start time by its own clock"), "{output}");
        assert!(!output.contains("had responses within"), "{output}");
        assert!(result["spread"]["atMost"].is_null(), "{result}");
        assert_eq!(result["runners"][0].get("clockReference"), Some(&Value::Null), "{result}");
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn the_result_names_the_clocks_that_ntp_has_corrected() {
    let chronyd = Chronyd::start("local stratum 1");
    for mode in ["", "--start-only"] {
        let runners = [("a", -120.0), ("b", 0.0), ("c", HOUR)];
        let (output, result) = run_with_clocks(mode, &chronyd.address, runners);
        let note = "corrected for 2 wrong clocks: c is 1h0m0s ahead, a is 2m0s behind";
        assert!(output.contains(note), "{output}");
        assert!(!output.contains("the clock of"), "{output}");
        assert!(result["spread"]["atMost"].is_number(), "{result}");
        for (row, (_name, ahead)) in result["runners"].as_array().unwrap().iter().zip(runners) {
            assert_eq!(row["clockReference"], "utc", "{row}");
            let miss = number(&row["clockCorrection"]) + 1e3 * ahead;
            assert!(miss.abs() < 100.0, "{row}");
        }
    }
}

#[test]
fn the_api_server_is_refused_as_a_clock_where_it_cannot_work() {
    let with_store = Run::default();
    let output = with_store
        .agent("a", &["--ntp", "api-server"])
        .ends_with(64);
    assert!(output.contains("api-server needs Kubernetes"), "{output}");

    for (arguments, says) in [
        ("--run a --require-ntp -- k6 run test.js", "never refuses a clock"),
        ("--run a --max-clock-error 100ms -- k6 run test.js", "never refuses a clock"),
        ("clock", "only compares the clocks"),
    ] {
        let mut command = Command::new(program("tminus-agent"));
        command
            .env("TMINUS_NTP", "api-server")
            .args(words(arguments));
        let output = Process::start(&mut command).ends_with(64);
        assert!(output.contains(says), "{output}");
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn a_clock_that_is_set_back_during_setup_does_not_delay_the_start() {
    let run = Run::default();
    let mut scheduler = run.start(&words("--runners 2 --lead 1s --wait"));
    let clock = SkewedClock::ahead_by(0.0);
    let _agents =
        [("quick", "SETUP_SECONDS=0"), ("slow", "SETUP_SECONDS=4")].map(|(name, setup)| {
            run.agent_with_clock(&clock, &script("slow-setup.js"), name, &[setup])
        });
    // One runner is ready by the old clock, and the other one by the new.
    run.wait_for("quick", "ready");
    clock.set_ahead_by(-HOUR);
    let output = scheduler.ends_with(0);
    let setup_ended = run.target.requests("/setup-done/slow")[0];
    for runner in ["quick", "slow"] {
        let waited = run.target.requests(&format!("/load/{runner}"))[0] - setup_ended;
        assert!(waited < Duration::from_secs(5), "{runner} waited {waited:?}: {output}");
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn a_runner_whose_clock_contradicts_the_others_does_not_start() {
    let run = Run::default();
    let mut scheduler =
        run.start(&words("--runners 3 --min-runners 2 --wait-for-others 3s --wait"));
    let clock = SkewedClock::ahead_by(420.0);
    let mut wrong = run.agent_with_clock(&clock, &script("load.js"), "wrong", &[]);
    run.wait_for("wrong", "starting");
    let mut agents = ["a", "b"].map(|runner| run.agent(runner, &[]));
    agents
        .iter_mut()
        .for_each(|agent| drop(agent.ends_with(78)));
    wrong.ends_with(71);
    let output = scheduler.ends_with(78);
    assert!(output.contains("wrong: did not start"), "{output}");
    assert_eq!(run.load_of("wrong"), 0);
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn the_wrong_clock_of_a_late_runner_is_named() {
    // How far its clock is ahead, `--late`, what the result says, and whether it can start before tminus notices.
    for (ahead, late, says, may_start) in [
        (-HOUR, "refuse", "its clock is 1h0m0s behind", false),
        (HOUR, "refuse", "its clock is 1h0m0s ahead", false),
        (HOUR, "join", "its clock is 1h0m0s ahead", true),
    ] {
        let run = Run::default();
        let options = format!(
            "--runners 2 --min-runners 1 --wait-for-others 0s --lead 1s --late {late} --wait --output json"
        );
        let mut scheduler = run.start(&words(&options));
        let _in_time = run.agent("a", &["DURATION=until-enough"]);
        wait_for_load(&run, "a", 1);
        let clock = SkewedClock::ahead_by(ahead);
        let mut late_agent =
            run.agent_with_clock(&clock, &script("three-requests.js"), "late", &[]);
        if may_start {
            run.wait_for("late", "finished");
        } else {
            // It may find that it is late before it learns that its clock is wrong.
            assert!([71, 74].contains(&late_agent.code()), "{}", late_agent.output());
        }
        run.target.end_load();
        if may_start {
            // It returns the verdict, which comes only after the other runner's load.
            let output = late_agent.ends_with(78);
            assert!(!output.contains("sent no verdict"), "{output}");
        }

        // A later `tminus start` cannot compare the clocks, but gives the same result.
        for output in [scheduler.ends_with(78), run.start(&words(&options)).ends_with(78)] {
            assert!(output.contains(says), "{ahead}, {late}: {output}");
            let result = &summary(&output)["tminus"];
            let seconds = result["overTime"].as_array().unwrap();
            assert!(
                seconds.len() < 100
                    && seconds
                        .last()
                        .is_some_and(|last| number(&last["second"]) < 100.0),
                "{output}"
            );
            assert!(number(&result["spread"]["measured"]) < 100e3, "{output}");
        }
        assert_eq!(!run.target.requests("/").is_empty(), may_start, "{ahead}, {late}");
    }
}
