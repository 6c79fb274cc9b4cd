//! tminus-agent as the entrypoint of a runner.

use std::fs;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use nix::sys::signal::Signal;
use tminus_tests::{Process, Run, k6, program, script, until, write_program};

#[test]
fn it_takes_the_place_of_k6() {
    // A k6 of another name, as K6=./my-k6 may name one, can only run tests.
    let directory = tempfile::tempdir().unwrap();
    let link = directory.path().join("k6");
    symlink(k6(), &link).unwrap();
    let load = script("load.js");
    let (k6, load) = (&*link.to_string_lossy(), &*load.to_string_lossy());
    for (words, code, says) in [
        (&[k6, "version"][..], 0, " v"),
        (&[k6, "inspect", load], 0, "duration"),
        (&[k6, "archive", "--archive-out=/dev/null", load], 0, ""),
        (&["docker", "run", "grafana/k6", "run", "-"], 64, "install k6 on this machine"),
        (&["nobody-has-this", "run", load], 127, "nobody-has-this"),
        (&["nobody-has-this", "version"], 127, "nobody-has-this"),
        (&[], 64, "k6 run"),
    ] {
        let mut command = Command::new(program("tminus-agent"));
        let output = Process::start(command.arg("--").args(words)).ends_with(code);
        assert!(output.contains(says), "{words:?} says {output}");
    }

    // Nobody can create a directory below a file, not even root.
    let store = format!("{load}/store");
    for words in [&[k6, "run", load][..], &["sh", "-c", "k6 run a.js"]] {
        let mut command = Command::new(program("tminus-agent"));
        command.args([
            "--run=r",
            "--runner=a",
            "--ntp=none",
            &format!("--store=dir:{store}"),
            "--",
        ]);
        let output = Process::start(command.args(words)).ends_with(69);
        assert!(output.contains(&store), "{words:?} says {output}");
    }
}

#[test]
fn k6s_own_exit_code_is_kept() {
    for (name, code, says) in [
        ("fails-in-init.js", 107, "no such product"),
        ("fails-in-setup.js", 107, "no account"),
        ("crosses-a-threshold.js", 99, "thresholds"),
        ("is-missing.js", 255, "is-missing.js"),
    ] {
        let run = Run::default();
        let scheduler = run.start(&["--runners", "1", "--lead", "1s"]);
        let output = run.agent_with(&script(name), "a", &[]).ends_with(code);
        assert!(output.contains(says), "{name}: {output}");
        drop(scheduler);
    }
}

/// A runner can only join while the others' plan lasts, and on a busy machine it takes over 10 s to get ready.
const TIME_TO_JOIN: &str = "DURATION=40s";

#[test]
fn a_late_runner_does_as_it_is_told() {
    let run = Run::default();
    let mut scheduler =
        run.start(&["--runners", "1", "--lead", "1s", "--late-tolerance", "1s", "--wait"]);
    let mut first = run.agent("first", &[TIME_TO_JOIN]);
    run.wait_for("first", "running");
    // A start within a second is still on time. The one that joins misses a fifth of the load, or more.
    sleep(Duration::from_secs(8));
    let mut late =
        ["refuse", "join", "skip"].map(|late| run.agent(late, &["--late", late, TIME_TO_JOIN]));
    for (agent, code) in late.iter_mut().zip([74, 78, 78]) {
        agent.ends_with(code);
    }
    first.ends_with(78);
    let [refused, joined, skipped, whole] =
        ["refuse", "join", "skip", "first"].map(|runner| run.load_of(runner));
    assert_eq!([refused, skipped], [0, 0]);
    assert!(
        joined > 0 && 10 * joined < 9 * whole,
        "it ends with the first one: {joined} of {whole}"
    );
    // One of them started late.
    scheduler.ends_with(78);
    run.agent("last", &["--late", "join"]).ends_with(74);
}

#[test]
fn a_runner_that_joined_late_fails_if_its_teardown_does() {
    let run = Run::default();
    let quorum = ["--runners", "2", "--min-runners", "1", "--wait-for-others", "1s"];
    let timing = ["--lead", "1s", "--late-tolerance", "1s", "--wait"];
    let mut scheduler = run.start(&[&quorum[..], &timing].concat());
    let _first = run.agent("first", &[TIME_TO_JOIN]);
    run.wait_for("first", "running");
    // A start within a second is still on time.
    sleep(Duration::from_secs(2));
    let mut late = run.agent("late", &["--late", "join", TIME_TO_JOIN, "TEARDOWN=throws"]);
    let output = late.ends_with(107);
    assert!(output.contains("stops with the other runners"), "{output}");
    let output = scheduler.ends_with(107);
    assert!(output.contains("an order is lost"), "{output}");
}

#[test]
fn a_runner_that_is_started_again_makes_no_second_load() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
    run.agent("a", &[]).ends_with(0);
    scheduler.ends_with(0);
    let load = run.load_of("a");
    assert!(load > 0);
    run.agent("a", &[]).ends_with(77);
    assert_eq!(run.load_of("a"), load);
}

#[test]
fn it_ends_though_its_result_cannot_be_written() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
    let mut agent = run.agent("a", &["DURATION=60s"]);
    run.wait_for("a", "running");
    // All at once, as the scheduler must not see an empty directory.
    let directory = run.directory.path();
    fs::rename(directory.join("r/reports"), directory.join("gone")).unwrap();
    // The scheduler cannot go on, and aborts the run.
    let output = agent.ends_with(76);
    assert!(output.contains("the last report could not be written"), "{output}");
    scheduler.ends_with(69);
}

#[test]
fn without_a_scheduler_it_gives_up() {
    let run = Run::default();
    let output = run.agent("a", &["--deadline", "1s"]).ends_with(75);
    assert!(output.contains("tminus start"), "{output}");
    assert_eq!(run.load_of("a"), 0);
}

#[test]
fn a_k6_that_is_asked_for_its_help_ends_with_a_killed_agent() {
    // The agent asks whether an unknown flag takes a value.
    let run = Run::default();
    let directory = run.directory.path();
    let hanging_k6 = directory.join("k6");
    write_program(
        &hanging_k6,
        "#!/bin/sh\n[ $2 = --help ] && echo $$ >pid && exec /bin/sleep 200\n",
    );
    let mut command = run.join(Command::new(program("tminus-agent")));
    command
        .args(["--runner", "a", "--ntp", "none", "--"])
        .args(["k6", "run", "--unknown", "load.js"]);
    let agent = Process::start(command.current_dir(directory).env("PATH", directory));
    let _scheduler = run.start(&["--runners", "1"]);
    let pid: u32 = until("the question", || {
        fs::read_to_string(directory.join("pid"))
            .ok()?
            .trim()
            .parse()
            .ok()
    });
    agent.signal(Signal::SIGKILL);
    until("the end of k6", || fs::read_link(format!("/proc/{pid}/exe")).err());
}

#[test]
fn what_k6_has_started_ends_with_a_killed_agent() {
    let run = Run::default();
    // As k6 v2 does for a script that needs extensions.
    let launcher = run.directory.path().join("shims/k6");
    fs::create_dir(launcher.parent().unwrap()).unwrap();
    write_program(&launcher, format!("#!/bin/sh\n{} \"$@\" &\nwait\n", k6().display()));
    let mut command = Command::new(program("tminus-agent"));
    command.args(["--run", "r", "--runner", "a", "--ntp", "none", "--setup", "k6", "--store"]);
    command
        .arg(format!("dir:{}", run.directory.path().display()))
        .arg("--")
        .arg(&launcher)
        .arg("run");
    let agent = Process::start(
        command
            .arg(script("load.js"))
            .env("TARGET", &run.target.url),
    );
    let _scheduler = run.start(&["--runners", "2"]);
    run.wait_for("a", "ready");
    // It writes its samples to a pipe there.
    let directory = run.directory.path().display().to_string();
    let is_there = || {
        let processes = fs::read_dir("/proc").unwrap().flatten();
        let lines =
            processes.map(|process| fs::read(process.path().join("cmdline")).unwrap_or_default());
        let mut lines = lines.map(|line| String::from_utf8_lossy(&line).into_owned());
        lines.any(|line| line.contains("--out=csv") && line.contains(&directory))
    };
    assert!(is_there());
    agent.signal(Signal::SIGKILL);
    until("the end of k6", || (!is_there()).then_some(()));
}
