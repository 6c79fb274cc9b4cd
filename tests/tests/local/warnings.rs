//! What the result of a load is worth: whether a runner has measured itself, and whether anybody waits for it.

use std::fs;
use std::process::Command;
use std::thread::available_parallelism;
use std::time::Duration;

use tminus_tests::busy_machine::wait_for_idle_machine;
use tminus_tests::{Local, Mode, Process, Run, Target, k6, program, script, test_in_both_modes};

test_in_both_modes!(a_runner_without_cpu_time_left_says_so);
test_in_both_modes!(a_runner_without_files_for_its_connections_says_so);
test_in_both_modes!(a_threshold_without_samples_has_a_tick_only_if_zero_is_a_measurement);
test_in_both_modes!(a_threshold_against_one_status_needs_no_samples_and_excuses_no_other);

/// That a runner with enough CPU time says nothing is tested in `alone`, because other tests keep this machine busy.
fn a_runner_without_cpu_time_left_says_so(mode: Mode) {
    let directory = tempfile::tempdir().unwrap();
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
    let cpus = available_parallelism().unwrap().get();
    let mut scheduler = Command::new(program("tminus"));
    scheduler
        .args(["local", "--runners", "1", "--lead", "1s", "--dir"])
        .arg(directory.path())
        .args(mode.option())
        .arg("--")
        .arg(k6())
        .arg("run")
        .arg(script("calculates.js"))
        .env("TARGET", target.url)
        .env("VUS", (4 * cpus).to_string());
    let output = Process::start(&mut scheduler).ends_with(0);
    let has_said_so = output.contains("this machine had no CPU left")
        && output.contains("which may have slowed runner-1");
    assert!(has_said_so && output.contains("latencies may be too high"), "{output}");
    assert!(output.contains("this machine at its busiest: "), "{output}");
}

fn a_runner_without_files_for_its_connections_says_so(mode: Mode) {
    let machine = Local::default();
    let tminus = machine.command(&[&script("holds-connections.js")], "--runners 1");
    let mut limited = Command::new("sh");
    limited
        .args(["-c", r#"ulimit -n 60 && exec "$0" "$@""#])
        .arg(tminus.get_program())
        .args(tminus.get_args())
        .args(mode.option())
        .envs(
            tminus
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        )
        .current_dir(&machine.directory);
    let output = Process::start(&mut limited).ends_with(99);
    let verdict = output.lines().last().unwrap();
    assert!(verdict.contains("a runner reached its limit of open files"), "{output}");
    assert_eq!(output.matches("Raise it (ulimit -n)").count(), 1, "{output}");
}

fn a_threshold_without_samples_has_a_tick_only_if_zero_is_a_measurement(mode: Mode) {
    let machine = Local::default();
    let mut tminus = machine.command(&[&script("empty-thresholds.js")], "--runners 2");
    let output = Process::start(tminus.args(mode.option())).ends_with(0);
    for row in ["? checks ", "✓ dropped_iterations ", "✓ errors ", "? waiting "] {
        assert!(output.lines().any(|line| line.starts_with(row)), "{row}: {output}");
    }
    let verdict = output.lines().last().unwrap();
    assert!(verdict.starts_with("! passed") && verdict.contains("no samples"), "{output}");
}

/// Without `--wait`, the scheduler ends when the load begins, so it can neither judge nor save the result.
#[test]
fn a_result_that_nobody_waits_for_is_named_with_the_way_to_get_it() {
    let run = Run::default();
    let directory = run.directory.path().to_str().unwrap();
    let results = format!("{directory}/results");
    let earlier = format!("{directory}/earlier.json");
    let metrics = r#"{"metrics": {"iteration_duration": {"med": 0.001}}}"#;
    fs::write(&earlier, metrics).unwrap();
    let awaited =
        ["--wait", "--results", &results, "--baseline", &earlier, "--baseline-fail", "1%"];

    let mut agent = run.agent("a", &[]);
    for (options, missing) in [
        (&awaited[3..], Some("nothing is compared")),
        (&awaited[1..3], Some("the files in --results contain no metrics")),
        (&[], None),
    ] {
        let output = run
            .start(&[&["--runners", "1"], options].concat())
            .ends_with(0);
        let what = format!("{options:?}: {output}");
        assert_eq!(output.contains("--wait"), missing.is_some(), "{what}");
        assert!(output.contains(missing.unwrap_or_default()), "{what}");
    }
    agent.ends_with(0);
    // The result is still there for whoever asks as the warning says.
    let output = run
        .start(&[&["--runners", "1"], &awaited[..]].concat())
        .ends_with(99);
    assert!(!output.contains("warning"), "{output}");
}

fn a_threshold_against_one_status_needs_no_samples_and_excuses_no_other(mode: Mode) {
    // The target answers `/refused/` with 503.
    for (path, status, code, mark, words) in [
        ("/", "503", 0, "✓", "passed"),
        ("/", "5xx", 0, "!", "no samples"),
        ("/refused/", "500", 0, "!", "requests failed"),
        ("/refused/", "503", 99, "✗", "exit code 99"),
    ] {
        let local = Local::default();
        let script = format!(
            "import http from 'k6/http';
             export const options = {{iterations: 20, thresholds: {{
                 'http_req_failed{{status:{status}}}': ['rate==0'], 'http_req_duration{{status:429}}': ['max>=0'],
             }}}};
             export default () => {{ http.get(__ENV.TARGET + '{path}'); }}"
        );
        fs::write(local.directory.path().join("a.js"), script).unwrap();
        let output = local
            .start(&[], &mode.with("a.js --runners 2"))
            .ends_with(code);
        let verdict = output.trim_end().lines().last().unwrap();
        assert!(verdict.starts_with(mark) && verdict.contains(words), "{output}");
    }
}

/// The other tests read a verdict without its lack of CPU.
mod alone {
    use super::*;

    test_in_both_modes!(an_idle_run_is_green, a_starved_run_is_amber);

    fn an_idle_run_is_green(mode: Mode) {
        wait_for_idle_machine();
        let output = exact_output("arrivals.js", &mode.with("DURATION=5s"));
        let verdict = mode
            .choose("✓ passed: 1 of 1 threshold holds", "✓ passed: k6 succeeded in 1 of 1 runner");
        assert_eq!(output.lines().last(), Some(verdict), "{output}");
    }

    fn a_starved_run_is_amber(mode: Mode) {
        let vus = 4 * available_parallelism().unwrap().get();
        let output = exact_output("calculates.js", &mode.with(&format!("VUS={vus}")));
        let verdict = mode.choose(
            "! passed, but a runner was short of CPU",
            "! passed: k6 succeeded in 1 of 1 runner, but a runner was short of CPU",
        );
        assert_eq!(output.lines().last(), Some(verdict), "{output}");
    }

    fn exact_output(name: &str, options: &str) -> String {
        let machine = Local::default();
        let mut tminus = machine.start(&[&script(name)], &format!("--runners 1 {options}"));
        tminus.ends_with(0);
        tminus.exact_output()
    }
}
