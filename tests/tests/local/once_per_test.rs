//! What k6 does once for a test also happens once with several runners, or the output says why not.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use chrono::{SecondsFormat, Utc};
use serde_json::Value;
use tminus_tests::{Local, Process, k6};

const TWO_RUNNERS: &str = "--runners 2";

fn with_script(code: &str) -> Local {
    let local = Local::default();
    write(&local, "a.js", code);
    local
}

fn write(local: &Local, file: &str, content: &str) {
    fs::write(local.directory.path().join(file), content).unwrap();
}

/// Empty if there is no such file.
fn read(local: &Local, file: &str) -> String {
    fs::read_to_string(local.directory.path().join(file)).unwrap_or_default()
}

/// `options` are for `tminus local`, in addition to [`TWO_RUNNERS`].
fn start(local: &Local, options: &str, shell_line: &str) -> Process {
    let mut command = local.command(&[], &format!("{TWO_RUNNERS} {options}"));
    Process::start(command.args(["--", "sh", "-c", shell_line]))
}

#[test]
fn an_abort_in_one_runner_stops_all_and_a_repeated_number_is_named() {
    let local = with_script(
        "import exec from 'k6/execution';
        import { sleep } from 'k6';
        export const options = { vus: 1, duration: '10m' };
        export default function () {
          if (__ENV.TMINUS_RUNNER === 'runner-2') exec.test.abort(`account ${[7, 8][__VU]} is locked`);
          sleep(1);
        }",
    );
    let output = start(&local, "", "k6 run a.js").ends_with(108);
    // The abort may reach the others before k6 has told its reason.
    assert!(output.contains("aborting the others: runner-2: "), "{output}");
    assert!(output.contains("runner-2: test aborted: account 8 is locked"), "{output}");
    assert!(
        output.contains("--on-failure continue") && !output.contains(" hung"),
        "{output}"
    );
    let (before_start, _rest) = output.split_once("starts at").unwrap();
    assert_eq!(before_start.matches("the script reads __VU").count(), 1, "{output}");
}

#[test]
fn a_setup_that_fails_in_one_runner_gets_advice_and_a_summary() {
    let local = with_script(
        "import exec from 'k6/execution';
        import http from 'k6/http';
        export function setup() {
          http.get(__ENV.TARGET);
          if (__ENV.TMINUS_INDEX === '1') exec.test.abort('the account exists');
        }
        export default function () { http.get(`${__ENV.TARGET}/load/a`); }
        export const handleSummary = (data) => ({ 'report.txt': `${data.metrics.http_reqs.values.count} request` });",
    );
    write(&local, "report.txt", "old");
    write(&local, "export.json", "old");
    let line = "k6 run --summary-export export.json a.js";
    let output = start(&local, "--min-runners 1", line).ends_with(108);
    assert!(output.contains("--setup once"), "{output}");
    assert!(local.target.is_idle(), "{output}");
    assert_eq!(read(&local, "report.txt"), "1 request", "{output}");
    let export: Value = serde_json::from_str(&read(&local, "export.json")).unwrap();
    assert_eq!(export["metrics"]["http_req_failed"]["fails"], 1, "{export}");
}

#[test]
fn setup_waits_for_a_fixed_start() {
    let local = with_script(
        "import http from 'k6/http';
        export const options = { setupTimeout: '7s' };
        export function setup() { http.get(`${__ENV.TARGET}/login`); }
        export default function () {}",
    );
    let began = Instant::now();
    let at = (Utc::now() + Duration::from_secs(20)).to_rfc3339_opts(SecondsFormat::Millis, true);
    let output = start(&local, &format!("--at {at}"), "k6 run a.js").ends_with(0);
    let logins = local.target.requests("/login");
    assert_eq!(logins.len(), 2, "{output}");
    // It is due 13 to 14 s before the start.
    assert!(logins[0] > began + Duration::from_secs(5), "{output}");
}

#[test]
fn a_command_gets_the_lines_of_the_script_and_the_metrics_in_the_form_of_k6() {
    let local = with_script(
        "import exec from 'k6/execution';
        import { Trend } from 'k6/metrics';
        const wait = new Trend('wait', true);
        export const options = { vus: 2, iterations: 2, thresholds: { iterations: ['count>1'] } };
        export default function () {
          wait.add(900);
          console.log(`${__ENV.ITEM} ${exec.scenario.iterationInTest} ordered`);
        }
        export function teardown() { console.error('test marked as failed: only a text'); }
        export function handleSummary(data) { console.log(`${data.metrics.iterations.values.count} in all`); }",
    );
    let mut command = local.command(&[], &format!("{TWO_RUNNERS} --split"));
    let line = "k6 run --include-system-env-vars=false a.js >out.txt 2>log.txt";
    Process::start(command.args(["-e", "ITEM=book", "--", "sh", "-c", line])).ends_with(0);

    let log = read(&local, "log.txt");
    for (text, count) in [
        ("book 0 ordered", 1),
        ("book 1 ordered", 1),
        ("only a text", 2),
        ("2 in all", 1),
        // These are true only of single runners.
        ("1 in all", 0),
        ("have been crossed", 0),
    ] {
        assert_eq!(log.matches(text).count(), count, "{text}: {log}");
    }
    let out = read(&local, "out.txt");
    let is_wait = |line: &str| line.trim().starts_with("wait...") && line.contains(" p(95)=900ms");
    assert!(out.lines().any(is_wait), "{out}");
}

#[test]
fn an_option_overrules_the_guess_of_how_often_a_command_runs() {
    for (options, line, runs) in [
        ("", "echo >>runs # TMINUS_INDEX", 1),
        ("", "echo $TMINUS_INDEX >>runs", 2),
        ("--command-runs once", "echo $TMINUS_INDEX >>runs", 1),
        ("--command-runs per-runner", "echo >>runs", 2),
    ] {
        let local = Local::default();
        // The command starts no test.
        let output = start(&local, options, line).ends_with(64);
        assert_eq!(read(&local, "runs").lines().count(), runs, "{options} {line}: {output}");
    }
}

#[test]
fn the_old_config_file_gives_outputs_only_to_a_k6_that_reads_it() {
    let local = with_script("export default function () {}");
    let config = local.directory.path().join("config");
    fs::create_dir_all(config.join("loadimpact/k6")).unwrap();
    write(&local, "config/loadimpact/k6/config.json", r#"{"out": ["json=samples.json"]}"#);
    let mut plain = Command::new(k6());
    plain.arg("run").current_dir(&local.directory);
    let has_output = |mut command: Command| {
        Process::start(command.arg("a.js").env("XDG_CONFIG_HOME", &config)).ends_with(0);
        fs::remove_file(local.directory.path().join("samples.json")).is_ok()
    };
    assert_eq!(has_output(local.command(&[], "")), has_output(plain));
}
