//! If k6's samples may not fit into memory, it keeps none: it writes no summary, and its agent judges the thresholds.

use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use tempfile::TempDir;
use tminus_tests::{Process, Run, Target, k6, k6_has, program, script, until};

/// Two runners that write their logs into the directory `out`.
fn two_runners(script_name: &str, directory: &TempDir) -> Command {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners=2", "--dir=out", "--"])
        .arg(k6())
        .arg("run")
        .arg(script(script_name))
        .current_dir(directory);
    command
}

#[test]
fn a_threshold_on_infinite_samples_fails_a_long_load() {
    let directory = TempDir::new().unwrap();
    Process::start(&mut two_runners("infinite.js", &directory)).ends_with(99);
}

#[test]
fn a_long_load_ends_by_its_thresholds_and_has_its_summaries() {
    for (most_orders, code, expected) in
        [("1000", 0, "orders of all: 80\n"), ("10", 99, "ended early after")]
    {
        let directory = TempDir::new().unwrap();
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
        let mut command = two_runners("long.js", &directory);
        command
            .env("TARGET", &target.url)
            .env("MOST_ORDERS", most_orders);
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(expected), "{output}");

        let log = fs::read_to_string(directory.path().join("out/runner-1.log")).unwrap();
        assert!(log.contains("k6 keeps no samples"), "{log}");
        assert_eq!(log.matches("orders of runner-1").count(), 1, "{log}");
    }
}

#[test]
fn tminus_says_before_the_start_what_becomes_of_the_runners_own_summaries() {
    let keeps_none = "keep no samples and do not print k6's own summary";
    let may_not_fit = "may run out of memory";
    for (name, flags, says) in [
        ("three-requests.js", &[][..], None),
        ("long.js", &[], Some(keeps_none)),
        ("long.js", &["--summary-export=k6.json"], Some(may_not_fit)),
    ] {
        let directory = TempDir::new().unwrap();
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
        let mut command = two_runners(name, &directory);
        command
            .args(flags)
            .envs([("TARGET", target.url.as_str()), ("MOST_ORDERS", "1000")]);
        let output = Process::start(&mut command).ends_with(0);
        let (before_start, _) = output.split_once("starts at").unwrap();
        for text in [keeps_none, may_not_fit] {
            assert_eq!(before_start.contains(text), says == Some(text), "{name}: {output}");
        }
        let log = fs::read_to_string(directory.path().join("out/runner-1.log"));
        let log = log.unwrap();
        let has_summary = log.contains("http_reqs") || log.contains("orders of runner-1");
        assert!(has_summary, "{name}: {log}");
    }
}

#[test]
fn in_a_pod_an_output_that_goes_to_a_file_has_the_summary_of_k6() {
    let run = Run::default();
    let path = run.directory.path().join("long.js");
    let code = "export const options = { scenarios: { a: { executor: 'shared-iterations', maxDuration: '240h' } } };
        export default function () {}";
    fs::write(&path, code).unwrap();
    let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
    // The output of each process of a test goes to a file.
    let mut agent = run.agent_with(&path, "a", &["KUBERNETES_SERVICE_HOST=127.0.0.1"]);
    let output = agent.ends_with(0);
    assert!(output.contains("iteration_duration"), "{output}");
    let log = scheduler.ends_with(0);
    assert!(log.contains("may run out of memory"), "{log}");
}

#[test]
fn a_kept_output_says_why_it_has_no_summary() {
    let throws = "export function handleSummary() { throw 'no template'; }";
    let prints = "export const handleSummary = () => ({ stdout: 'my report' });";
    let is_v2 = k6_has("--summary-mode=disabled in place of --no-summary", [2, 0]);
    let summary_off = if is_v2 { "--summary-mode=disabled" } else { "--no-summary" };
    for (summary, flag, expected) in [
        ("", "", Some("k6's summary is off")),
        (throws, "", Some("k6's summary is off")),
        (prints, "", Some("my report")),
        ("", "--summary-mode=compact", Some("iteration_duration")),
        ("", summary_off, None),
    ] {
        let run = Run::default();
        let code = format!(
            "export const options = {{ scenarios: {{ a: {{ executor: 'shared-iterations', maxDuration: '240h' }} }} }};
            export default function () {{}} {summary}"
        );
        fs::write(run.directory.path().join("long.js"), code).unwrap();
        let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
        let line =
            format!(r#""$0" --ntp none --runner a -- "$1" run {flag} long.js | tee kept.txt"#);
        let mut shell = run.join(Command::new("sh"));
        shell.args(["-c", &line]).arg(&run.agent).arg(k6());
        Process::start(shell.current_dir(&run.directory)).ends_with(0);
        scheduler.ends_with(0);
        let kept = fs::read_to_string(run.directory.path().join("kept.txt")).unwrap();
        for text in ["k6's summary is off", "my report", "iteration_duration"] {
            let count = usize::from(expected == Some(text));
            assert_eq!(kept.matches(text).count(), count, "{summary}{flag}: {kept}");
        }
    }
}

/// On busy CPUs, k6 makes too few samples to fill the pipe.
mod alone {
    use super::*;

    #[test]
    fn a_runner_whose_samples_are_late_says_so() {
        let run = Run::default();
        let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
        // Without a pause, the samples soon fill the pipe.
        let agent = run.agent_with(&script("busy.js"), "a", &["K6_VUS=1", "K6_DURATION=12s"]);
        until("the load", || run.target.requests("/orders").first().copied());
        agent.signal(Signal::SIGSTOP);
        sleep(Duration::from_secs(4));
        // A single pause is no overload, so the agent now gets too little time to catch up.
        for _ in 0..24 {
            agent.signal(Signal::SIGCONT);
            sleep(Duration::from_millis(10));
            agent.signal(Signal::SIGSTOP);
            sleep(Duration::from_millis(400));
        }
        agent.signal(Signal::SIGCONT);
        let output = scheduler.ends_with(0);
        assert!(output.contains("a was overloaded"), "{output}");
        let requests = run.target.requests("/orders").len();
        assert!(output.contains(&format!(": {requests} ")), "{requests}: {output}");
    }
}
