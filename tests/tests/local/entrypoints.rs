//! An entrypoint script behaves behind the agent as it does with plain k6.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::process::Command;

use tminus_tests::{Process, Run, k6, program, project};

use crate::entrypoint_shapes::{Container, SHAPES};

fn start_runner(
    run: &Run,
    index: &str,
    (command, code): (&str, &str),
    test: &str,
) -> (Container, Process) {
    let container = Container::new(code, &run.agent);
    let mut agent = run.join(Command::new(&run.agent));
    agent.args(["--ntp", "none", "--runner", index, "--index", &index[..1], "--"]);
    let process = container.start(agent.args(command.split(' ')), test, &run.target);
    (container, process)
}

fn start_test(run: &Run) -> Process {
    run.start(&Vec::from_iter(
        "--runners 2 --split --lead 1s --late-tolerance 1m --wait".split(' '),
    ))
}

fn files(container: &Container) -> BTreeSet<OsString> {
    let entries = fs::read_dir(&container.0).expect("it is there");
    entries
        .map(|entry| entry.expect("it is ours").file_name())
        .collect()
}

#[test]
fn each_script_has_the_steps_the_exit_code_and_the_files_that_it_has_with_plain_k6() {
    let tests = [["short passing", "long failing"], ["long passing", "short failing"]];
    for ((command, code), tests) in SHAPES.into_iter().zip(tests.into_iter().cycle()) {
        for (test, verdict) in tests.into_iter().zip([0, 99]) {
            let run = Run::default();
            let plain = Container::new(code, &k6());
            let expected = plain.run_with_plain_k6(command, test, &run.target);

            let runners = ["0", "1"].map(|index| start_runner(&run, index, (command, code), test));
            let output = start_test(&run).ends_with(verdict);
            assert_eq!(run.target.requests("/order").len(), 4, "{code}: {output}");
            for (container, mut process) in runners {
                let behaviour = container.behaviour(&mut process);
                assert_eq!(behaviour, expected, "{code}, {test}: {}", process.output());
                assert_eq!(files(&container), files(&plain), "{code}, {test}");
            }
        }
    }
}

#[test]
fn tminus_local_runs_a_script_once() {
    for (command, code) in [SHAPES[0], SHAPES[2]] {
        let target = Run::default().target;
        let test = "long failing";
        let expected = Container::new(code, &k6()).run_with_plain_k6(command, test, &target);
        let container = Container::new(code, &k6());
        let mut local = Command::new(program("tminus"));
        local
            .args(format!("local --runners 2 --split --late-tolerance 1m -- {command}").split(' '));
        let mut process = container.start(&mut local, test, &target);
        assert_eq!(container.behaviour(&mut process), expected, "{}", process.output());
        assert!(container.0.path().join("report.runner-2.txt").exists());
    }
}

#[test]
fn a_script_with_the_path_of_k6_passes_with_a_warning_or_gets_no_load() {
    for (code, verdict, orders, says) in [
        (
            "/bin/sh\nprintf hello; bin/k6 \"$@\" && echo bye",
            0,
            4,
            "./run.sh runs several times",
        ),
        ("/bin/sh\nexec bin/k6 \"$@\" --out json=samples.json", 64, 0, "without a path"),
    ] {
        let run = Run::default();
        let shape = ("./run.sh run test.js", code);
        let _runners = ["0", "1"].map(|index| start_runner(&run, index, shape, "long passing"));
        let output = start_test(&run).ends_with(verdict);
        assert!(output.contains(says), "{output}");
        assert!(!output.contains("k6 exited with"), "{output}");
        assert_eq!(run.target.requests("/order").len(), orders, "{output}");
    }
}

#[test]
fn trying_out_a_script_runs_nothing_that_follows_its_k6() {
    for (first_line, logins) in [("OUT=$PWD/results/k6", 1), ("PATH=$VENV/tools:$PATH", 2)] {
        let run = Run::default();
        let code =
            format!("/bin/sh\n{first_line}\necho login >>done\n\"$@\" && echo promote >>done");
        let runners = ["0", "1"]
            .map(|index| start_runner(&run, index, ("./run.sh k6 run test.js", &code), "failing"));
        let output = start_test(&run).ends_with(99);
        assert_eq!(output.contains("runs several times"), logins > 1, "{output}");
        for (container, mut process) in runners {
            process.ends_with(99);
            let done =
                fs::read_to_string(container.0.path().join("done")).expect("it has logged in");
            assert_eq!(done, "login\n".repeat(logins), "{first_line}");
        }
    }
}

#[test]
fn the_shell_before_a_script_loses_no_variable() {
    let programs = program("tminus-agent").with_file_name("");
    let mut shell = Command::new("/bin/sh");
    shell
        .arg(project().join("scheduler/kubernetes/src/job_objects/start_agent.sh"))
        .arg("/usr/bin/env");
    let output = Process::start(
        shell
            .env_clear()
            .env("PATH", programs)
            .env("api-key", "a=\nb"),
    )
    .ends_with(0);
    assert!(output.contains("api-key=a=\nb\n") && !output.contains("DROPPED"), "{output}");
}

#[test]
fn the_replacement_of_a_runner_that_failed_with_its_test_repeats_no_load() {
    let run = Run::default();
    let _runners = ["0", "1"].map(|index| start_runner(&run, index, SHAPES[0], "failing"));
    start_test(&run).ends_with(99);
    let (container, mut replacement) = start_runner(&run, "0-again", SHAPES[0], "failing");
    replacement.ends_with(74);
    assert!(!container.0.path().join("report.txt").exists());
    assert_eq!(run.target.requests("/order").len(), 4);
}
