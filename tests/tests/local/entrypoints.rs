//! An entrypoint script behaves behind the agent as it does with plain k6.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs;
use std::process::Command;

use tminus_tests::random::sample;
use tminus_tests::{
    Local, Mode, Process, Run, k6, program, project, script, test_in_both_modes, write_program,
};

use crate::entrypoint_shapes::{Container, SHAPES};

test_in_both_modes!(
    some_scripts_behave_as_with_plain_k6,
    #[ignore = "slow: make test-slow"]
    all_scripts_behave_as_with_plain_k6,
    tminus_local_runs_a_script_once,
    a_script_that_goes_around_the_path_runs_once_and_fails,
    any_program_before_k6_runs_once,
    a_script_named_k6_that_goes_on_after_k6_is_the_users,
    a_shim_is_k6,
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
        let mut expected = Container::new(code, &k6()).run_with_plain_k6(command, test, &target);
        if mode == Mode::StartOnly {
            // There is no report of the whole test.
            expected.steps = expected.steps.replace("the report", "");
        }
        let container = Container::new(code, &k6());
        let mut local = Command::new(program("tminus"));
        local.args(format!("local {} -- {command}", options_for_two(mode)).split(' '));
        let mut process = container.start(&mut local, test, &target);
        assert_eq!(container.behaviour(&mut process), expected, "{}", process.output());
        assert_eq!(container.0.path().join("report.txt").exists(), mode == Mode::Measuring);
    }
}

fn a_script_that_goes_around_the_path_runs_once_and_fails(mode: Mode) {
    for (k6, code, orders, steps, says) in [
        ("bin/k6", 104, 0, "seed\n", "without a path"),
        ("PATH=$PWD/bin:$PATH k6", 104, 0, "seed\n", "at the end of the PATH"),
        (
            "env -i TARGET=$TARGET TEST=passing K6_NO_USAGE_REPORT=true bin/k6",
            64,
            4,
            "seed\npromote\n",
            "its load without tminus",
        ),
    ] {
        let target = Run::default().target;
        let script = format!("/bin/sh\necho seed >>done\n{k6} \"$@\" && echo promote >>done");
        let container = Container::new(&script, &program("tminus-agent"));
        let mut local = Command::new(program("tminus"));
        local.args(format!("local {} -- ./run.sh run test.js", options_for_two(mode)).split(' '));
        let output = container
            .start(&mut local, "passing", &target)
            .ends_with(code);
        let words: Vec<_> = output.split_whitespace().collect();
        assert!(words.join(" ").contains(says), "{k6}: {output}");
        assert_eq!(target.requests("/order").len(), orders, "{k6}: {output}");
        assert_eq!(fs::read_to_string(container.0.path().join("done")).unwrap(), steps, "{k6}");
    }

    let run = Run::default();
    let shape = (
        "./run.sh run test.js",
        "/bin/sh\necho seed >>done\nbin/k6 \"$@\" && echo promote >>done",
    );
    let (container, mut agent) = start_runner(&run, "0", shape, "passing");
    assert!(agent.ends_with(104).contains("without a path"));
    assert_eq!(fs::read_to_string(container.0.path().join("done")).unwrap(), "seed\n");
    assert!(run.target.is_idle());
}

fn any_program_before_k6_runs_once(mode: Mode) {
    let shell = "/bin/sh\nPATH=$VENV/tools:$PATH\necho login >>done\n\"$@\" && echo promote >>done";
    let python = "\nimport subprocess, sys\nprint('login', file=open('done', 'a'))\n\
        sys.exit(subprocess.call(['k6', *sys.argv[-2:]]))";
    for shape in [
        ("timeout 170 ./run.sh k6 run test.js", shell),
        ("python3 run.sh run test.js", python),
    ] {
        let run = Run::default();
        let runners = ["0", "1"].map(|index| start_runner(&run, index, shape, "failing"));
        start_test(&run, mode).ends_with(99);
        for (container, mut process) in runners {
            process.ends_with(99);
            let done = fs::read_to_string(container.0.path().join("done")).unwrap();
            assert_eq!(done, "login\n", "{shape:?}");
        }
    }
}

fn a_script_named_k6_that_goes_on_after_k6_is_the_users(mode: Mode) {
    let local = Local::default();
    let wrapper = local.directory.path().join("bin/k6");
    fs::remove_file(&wrapper).unwrap();
    let code = format!(
        "#!/bin/sh\necho seed >>done\n'{}' \"$@\" && echo promote >>done",
        k6().display()
    );
    write_program(&wrapper, code);
    let output = local
        .start(&[&script("crosses-a-threshold.js")], &mode.with("--runners 1"))
        .ends_with(104);
    assert!(output.contains("without a path"), "{output}");
    assert_eq!(fs::read_to_string(local.directory.path().join("done")).unwrap(), "seed\n");
}

fn a_shim_is_k6(mode: Mode) {
    let target = Run::default().target;
    let container = Container::new("/bin/sh\nset -e\nexec bin/k6 \"$@\"", &k6());
    let path = |name| container.0.path().join(name);
    fs::create_dir(path("shims")).unwrap();
    fs::rename(path("run.sh"), path("shims/k6")).unwrap();
    let mut local = Command::new(program("tminus"));
    local.args(format!("local {} -- shims/k6 run test.js", options_for_two(mode)).split(' '));
    let output = container
        .start(&mut local, "failing", &target)
        .ends_with(99);
    assert_eq!(target.requests("/order").len(), orders_of_two(mode), "{output}");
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
