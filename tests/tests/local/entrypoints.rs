//! An entrypoint script behaves behind the agent as it does with plain k6.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::process::Command;

use tminus_tests::random::sample;
use tminus_tests::{Mode, Process, Run, k6, program, project, test_in_both_modes};

use crate::entrypoint_shapes::{Container, SHAPES};

test_in_both_modes!(
    some_scripts_behave_as_with_plain_k6,
    #[ignore = "slow: make test-slow"]
    all_scripts_behave_as_with_plain_k6,
    tminus_local_runs_a_script_once,
    a_script_with_the_path_of_k6_passes_with_a_warning_or_gets_no_load,
    trying_out_a_script_runs_nothing_that_follows_its_k6,
    the_replacement_of_a_runner_that_failed_with_its_test_repeats_no_load,
);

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

/// Two runners that reach the verdict of one plain k6: together if they are measured, and otherwise each alone.
fn options_for_two(mode: Mode) -> String {
    format!("--runners 2 {}", mode.choose("--split", "--start-only"))
}

/// What these two send.
fn orders_of_two(mode: Mode) -> usize {
    mode.choose(4, 8)
}

fn start_test(run: &Run, mode: Mode) -> Process {
    let options = options_for_two(mode) + " --lead 1s --wait";
    run.start(&options.split(' ').collect::<Vec<_>>())
}

fn files(container: &Container) -> BTreeSet<OsString> {
    let entries = fs::read_dir(&container.0).unwrap();
    entries.map(|entry| entry.unwrap().file_name()).collect()
}

fn some_scripts_behave_as_with_plain_k6(mode: Mode) {
    compare_with_plain_k6(&sample(&SHAPES, 6), mode);
}

fn all_scripts_behave_as_with_plain_k6(mode: Mode) {
    compare_with_plain_k6(&SHAPES, mode);
}

/// Compares the steps, the exit code and the files.
fn compare_with_plain_k6(shapes: &[(&str, &str)], mode: Mode) {
    let tests = [["short passing", "long failing"], ["long passing", "short failing"]];
    for ((command, code), tests) in shapes.iter().copied().zip(tests.into_iter().cycle()) {
        for (test, verdict) in tests.into_iter().zip([0, 99]) {
            let run = Run::default();
            let plain = Container::new(code, &k6());
            let expected = plain.run_with_plain_k6(command, test, &run.target);

            let runners = ["0", "1"].map(|index| start_runner(&run, index, (command, code), test));
            let output = start_test(&run, mode).ends_with(verdict);
            assert_eq!(
                run.target.requests("/order").len(),
                orders_of_two(mode),
                "{code}: {output}"
            );
            for (container, mut process) in runners {
                let behaviour = container.behaviour(&mut process);
                assert_eq!(behaviour, expected, "{code}, {test}: {}", process.output());
                assert_eq!(files(&container), files(&plain), "{code}, {test}");
            }
        }
    }
}

fn tminus_local_runs_a_script_once(mode: Mode) {
    for (command, code) in [SHAPES[0], SHAPES[2]] {
        let target = Run::default().target;
        let test = "long failing";
        let expected = Container::new(code, &k6()).run_with_plain_k6(command, test, &target);
        let container = Container::new(code, &k6());
        let mut local = Command::new(program("tminus"));
        local.args(format!("local {} -- {command}", options_for_two(mode)).split(' '));
        let mut process = container.start(&mut local, test, &target);
        assert_eq!(container.behaviour(&mut process), expected, "{}", process.output());
        assert!(container.0.path().join("report.runner-2.txt").exists());
    }
}

fn a_script_with_the_path_of_k6_passes_with_a_warning_or_gets_no_load(mode: Mode) {
    for (code, verdict, orders, says) in [
        (
            "/bin/sh\nprintf hello; bin/k6 \"$@\" && echo bye",
            0,
            orders_of_two(mode),
            "./run.sh runs several times",
        ),
        (
            "/bin/sh\nexec bin/k6 \"$@\" --out json=samples.json",
            mode.choose(64, 0),
            mode.choose(0, 8),
            "without a path",
        ),
    ] {
        let run = Run::default();
        let shape = ("./run.sh run test.js", code);
        let _runners = ["0", "1"].map(|index| start_runner(&run, index, shape, "long passing"));
        let output = start_test(&run, mode).ends_with(verdict);
        assert!(output.contains(says), "{output}");
        assert!(!output.contains("k6 exited with"), "{output}");
        assert_eq!(run.target.requests("/order").len(), orders, "{output}");
    }
}

fn trying_out_a_script_runs_nothing_that_follows_its_k6(mode: Mode) {
    for (first_line, logins) in [("OUT=$PWD/results/k6", 1), ("PATH=$VENV/tools:$PATH", 2)] {
        let run = Run::default();
        let code =
            format!("/bin/sh\n{first_line}\necho login >>done\n\"$@\" && echo promote >>done");
        let runners = ["0", "1"]
            .map(|index| start_runner(&run, index, ("./run.sh k6 run test.js", &code), "failing"));
        let output = start_test(&run, mode).ends_with(99);
        assert_eq!(output.contains("runs several times"), logins > 1, "{output}");
        for (container, mut process) in runners {
            process.ends_with(99);
            let done = fs::read_to_string(container.0.path().join("done")).unwrap();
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

fn the_replacement_of_a_runner_that_failed_with_its_test_repeats_no_load(mode: Mode) {
    let run = Run::default();
    let _runners = ["0", "1"].map(|index| start_runner(&run, index, SHAPES[0], "failing"));
    start_test(&run, mode).ends_with(99);
    let (container, mut replacement) = start_runner(&run, "0-again", SHAPES[0], "failing");
    replacement.ends_with(74);
    assert!(!container.0.path().join("report.txt").exists());
    assert_eq!(run.target.requests("/order").len(), orders_of_two(mode));
}
