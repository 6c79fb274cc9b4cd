//! With `--store`, the directory may be a network share.

use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::process::Command;

use nix::sys::signal::Signal;
use tempfile::TempDir;
use tminus_tests::{Local, Mode, Process, Run, program, script, test_in_both_modes, until};

test_in_both_modes!(k6_needs_no_temporary_file_of_the_agent);
test_in_both_modes!(the_end_of_a_command_counts, a_delivered_result_does_not_pass_again);
test_in_both_modes!(a_relative_store_works_in_a_directory_of_any_name);

fn k6_needs_no_temporary_file_of_the_agent(mode: Mode) {
    for words in [&["k6", "run"][..], &["sh", "-c", "k6 run \"$0\""]] {
        let run = Run::default();
        let machine = Local::default();
        let k6_directory = machine.directory.path().join("bin");
        let temporary = tempfile::tempdir().unwrap();
        let mut command = run.join(Command::new(&run.agent));
        command
            .args(["--runner=a", "--ntp=none", "--"])
            .args(words)
            .arg(script("load.js"))
            .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()))
            .env("TMPDIR", temporary.path())
            .env("TARGET", &run.target.url)
            .env("DURATION", "1s");
        let mut agent = Process::start(&mut command);
        let mut options = vec!["--runners", "1", "--lead", "1s", "--wait"];
        options.extend(mode.option());
        let mut scheduler = run.start(&options);

        run.wait_for("a", "ready");
        // A k6 in a snap or a sandbox would not see it.
        assert_eq!(fs::read_dir(&temporary).unwrap().count(), 0, "{words:?}");
        agent.ends_with(0);
        let output = scheduler.ends_with(0);
        assert!(!output.contains("Ctrl-C"), "{output}");
    }
}

#[test]
fn a_relative_store_works_if_k6_runs_in_another_directory() {
    for words in [&["env", "-C", "/", "k6", "run"][..], &["sh", "-c", "cd / && k6 run \"$0\""]] {
        let run = Run::default();
        let machine = Local::default();
        let k6_directory = machine.directory.path().join("bin");
        let mut command = run.join(Command::new(&run.agent));
        command
            .current_dir(&run.directory)
            .args(["--store=dir:.", "--runner=a", "--ntp=none", "--"])
            .args(words)
            .arg(script("load.js"))
            .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()))
            .env("TARGET", &run.target.url)
            .env("DURATION", "1s");
        let mut agent = Process::start(&mut command);
        let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);

        agent.ends_with(0);
        scheduler.ends_with(0);
        assert!(run.load_of("a") > 0, "{words:?}");
    }
}

fn a_relative_store_works_in_a_directory_of_any_name(mode: Mode) {
    let code = "export default function () {}
        export function handleSummary(data) { return { stdout: `${data.metrics.iterations.values.count} in all` }; }";
    let commands = [("a", &["k6", "run"][..]), ("b", &["sh", "-c", "k6 run \"$0\""])];
    for name in [&b"at 12:30"[..], b"Gr\xf6\xdfe"] {
        let directory = TempDir::with_prefix(OsStr::from_bytes(name)).unwrap();
        let machine = Local::default();
        let k6_directory = machine.directory.path().join("bin");
        let script = machine.directory.path().join("test.js");
        fs::write(&script, code).unwrap();
        let in_directory = |name_of_program| {
            let mut command = Command::new(program(name_of_program));
            command
                .current_dir(&directory)
                .envs([("TMINUS_STORE", "dir:."), ("TMINUS_RUN", "r")])
                .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()));
            command
        };
        let agents = commands.map(|(runner, words)| {
            let mut agent = in_directory("tminus-agent");
            agent
                .args(["--runner", runner, "--ntp=none", "--"])
                .args(words);
            Process::start(agent.arg(&script))
        });
        let mut start = in_directory("tminus");
        start.args(["start", "--runners", "2", "--lead", "1s", "--wait"]);
        let mut scheduler = Process::start(start.args(mode.option()));

        let logs = agents.map(|mut agent| agent.ends_with(0)).concat();
        let output = scheduler.ends_with(0);
        // In a measured run, one more k6 calls handleSummary() with the numbers of both runners.
        let has_summary = mode.choose(output.contains("2 in all"), logs.contains("1 in all"));
        assert!(has_summary, "{logs}{output}");
    }
}

/// Starts the agent of the runner `a` before a shell line, in which `$0` is a short test.
fn agent_before_line(run: &Run, machine: &Local, line: &str) -> Process {
    let k6_directory = machine.directory.path().join("bin");
    let mut command = run.join(Command::new(&run.agent));
    command
        .args(["--runner=a", "--ntp=none", "--", "sh", "-c", line])
        .arg(script("load.js"))
        .env("PATH", format!("{}:/usr/bin:/bin", k6_directory.display()))
        .env("TARGET", &run.target.url)
        .env("DURATION", "1s")
        .current_dir(&machine.directory);
    Process::start(&mut command)
}

fn start_one_runner(run: &Run, options: &str) -> Process {
    let options = format!("--runners 1 --lead 1s --wait {options}");
    run.start(&options.split_whitespace().collect::<Vec<_>>())
}

fn the_end_of_a_command_counts(mode: Mode) {
    for (line, code_of_agent, code, says) in [
        ("k6 run $0; sleep 1; exit 3", 3, 3, "the command failed after k6"),
        ("k6 run $0; k6 run $0; true", 0, 78, "starts k6 more than once"),
    ] {
        let (run, machine) = (Run::default(), Local::default());
        let mut agent = agent_before_line(&run, &machine, line);
        let output = start_one_runner(&run, &mode.with("")).ends_with(code);
        assert!(output.contains(says), "{line}: {output}");
        agent.ends_with(code_of_agent);
    }
}

#[test]
fn a_command_may_outlast_a_short_max_wait_and_gets_signals() {
    let (run, machine) = (Run::default(), Local::default());
    let line = "trap 'exit 5' TERM; k6 run $0; sleep 8; touch late; while :; do sleep 0.2; done";
    let mut agent = agent_before_line(&run, &machine, line);
    // The second command takes over, so that its short limit does not apply to the start.
    let first = start_one_runner(&run, "");
    run.wait_for("a", "armed");
    first.signal(Signal::SIGKILL);
    let mut second = start_one_runner(&run, "--max-wait 3s");
    until("the last step", || machine.directory.path().join("late").exists().then_some(()));
    agent.signal(Signal::SIGTERM);
    agent.ends_with(5);
    second.ends_with(5);
}

#[test]
#[ignore = "slow: the command has two minutes"]
fn a_command_that_never_ends_fails_the_run() {
    let (run, machine) = (Run::default(), Local::default());
    let line = "trap 'exit 5' TERM; k6 run $0; while :; do sleep 0.2; done";
    let mut agent = agent_before_line(&run, &machine, line);
    // The second command takes over, so that its short limit does not apply to the start.
    let first = start_one_runner(&run, "");
    run.wait_for("a", "armed");
    first.signal(Signal::SIGKILL);
    let mut second = start_one_runner(&run, "--max-wait 10s");
    second.wait_however_long_it_takes();
    let output = second.ends_with(78);
    assert!(
        output.contains("a test may be missing") && output.contains("--tests N"),
        "{output}"
    );
    agent.signal(Signal::SIGTERM);
    agent.ends_with(5);
}

#[test]
fn a_runner_exits_with_the_verdict() {
    for (threshold, code) in [("http_reqs:count>0", 0), ("http_reqs:count<1", 99)] {
        let run = Run::default();
        let mut agent = run.agent("a", &[]);
        start_one_runner(&run, &format!("--threshold {threshold}")).ends_with(code);
        agent.ends_with(code);
    }
}

#[test]
#[ignore = "slow: k6 waits a minute for the verdict"]
fn without_a_verdict_no_later_step_runs_and_the_run_cannot_pass() {
    let (run, machine) = (Run::default(), Local::default());
    let mut agent = agent_before_line(&run, &machine, "k6 run $0 && touch promoted");
    let first = start_one_runner(&run, "");
    run.wait_for("a", "armed");
    first.signal(Signal::SIGKILL);
    agent.ends_with(78);
    assert!(!machine.directory.path().join("promoted").exists());
    start_one_runner(&run, "").ends_with(78);
}

fn a_delivered_result_does_not_pass_again(mode: Mode) {
    let run = Run::default();
    let mut agent = run.agent("a", &[]);
    let killed = start_one_runner(&run, &mode.with(""));
    run.wait_for("a", "armed");
    killed.signal(Signal::SIGKILL);
    run.wait_for("a", "finished");
    start_one_runner(&run, "").ends_with(0);
    agent.ends_with(0);

    let results = run.directory.path().join("results");
    let output = start_one_runner(&run, &format!("--results {}", results.display())).ends_with(78);
    assert!(output.contains("1 of 1 runner") && output.contains("a new --run"), "{output}");
    let junit = fs::read_to_string(results.join("main/junit.xml")).unwrap();
    assert!(junit.contains("<failure"), "{junit}");
}
