//! teardown() runs after the load of all runners, and its failure is that of the test, as in one big k6.

use std::fs;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tempfile::TempDir;
use tminus_tests::run::summary;
use tminus_tests::{
    Local, Mode, Process, Target, k6, k6_has, number, program, script, test_in_both_modes, until,
};

test_in_both_modes!(
    it_waits_for_the_load_of_all_runners_or_the_result_says_so,
    its_failure_has_the_exit_code_of_k6,
    its_error_and_that_of_setup_take_no_secrets_into_the_result,
    a_runner_that_waits_for_it_still_aborts_the_others,
    it_outlasts_the_grace_time_after_an_abort_and_the_result_says_if_a_signal_cuts_it_off,
);

struct Run {
    scheduler: Process,
    target: Target,
    directory: TempDir,
}

impl Run {
    /// `variable`: for the script, such as `END=throw`.
    fn start(mode: Mode, options: &[&str], variable: &str) -> Self {
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
        let directory = TempDir::new().unwrap();
        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", "2", "--lead", "1s"])
            .args(mode.option())
            .args(["--dir", "out"])
            .args(options)
            .arg("--")
            .arg(k6())
            .args(["run", "-e", variable])
            .arg(script("teardown.js"))
            .env("TARGET", &target.url)
            .current_dir(&directory);
        Self { scheduler: Process::start(&mut command), target, directory }
    }

    fn times(&self, what: &str) -> Vec<Instant> {
        let of_runner = |runner| self.target.requests(&format!("/{what}/runner-{runner}"));
        (1..=2).flat_map(of_runner).collect()
    }
}

fn it_waits_for_the_load_of_all_runners_or_the_result_says_so(mode: Mode) {
    for (setup, teardowns, waits) in [("early", 2, true), ("once", 1, true), ("k6", 2, false)] {
        let mut run = Run::start(mode, &["--setup", setup], "END=");
        let output = run.scheduler.ends_with(0);
        assert_eq!(run.times("teardown").len(), teardowns, "{setup}: {output}");
        let is_last = run.times("teardown").iter().min() > run.times("load").iter().max();
        assert!(is_last || !waits, "{setup}: {output}");
        assert_eq!(output.contains("teardown() did not wait"), !waits, "{setup}: {output}");
        assert_eq!(
            output.contains("load begins only after its setup()"),
            setup == "k6",
            "{output}"
        );
        assert_eq!(
            output.contains("build b-42 in all"),
            mode == Mode::Measuring,
            "{setup}: {output}"
        );
        let log = fs::read_to_string(run.directory.path().join("out/runner-2.log")).unwrap();
        assert!(log.contains("build b-42 in runner-2"), "{setup}: {log}");
    }
}

fn its_failure_has_the_exit_code_of_k6(mode: Mode) {
    let mut cases = vec![
        ("early", "END=throw", 107, "3 orders were lost"),
        ("once", "END=abort", 108, "3 orders were lost"),
        ("early", "END=timeout", 101, "timed out"),
        ("early", "END=reject", 255, "3 orders were lost"),
        ("k6", "END=throw", 107, "3 orders were lost"),
    ];
    if k6_has("exec.test.fail()", [1, 0]) {
        cases.push(("once", "END=fail", 110, "3 orders were lost"));
    }
    for (setup, variable, code, reason) in cases {
        let mut run = Run::start(mode, &["--setup", setup], variable);
        let output = run.scheduler.ends_with(code);
        assert!(output.contains(reason), "{setup} {variable}: {output}");
    }
}

fn its_error_and_that_of_setup_take_no_secrets_into_the_result(mode: Mode) {
    let mut cases = vec![("", "Error at leaks-in-setup.js:")];
    if k6_has("k6/secrets", [1, 0]) {
        cases.push(("K6_SECRET_SOURCE=mock=key=hunter2", "an error in k6"));
    }
    for (variables, says) in cases {
        for function in ["setup", "teardown"] {
            let local = Local::default();
            let options = format!("--runners 2 IN={function} {variables}");
            local
                .start(&[&script("leaks-in-setup.js")], &mode.with(&options))
                .ends_with(255);
            for file in ["summary.md", "summary.json", "junit.xml", "report.html"] {
                let text = fs::read_to_string(local.directory.path().join("out").join(file));
                let text = text.unwrap();
                assert!(text.contains(says), "{options}: {text}");
                assert!(!text.contains("hunter2") && !text.contains("guest"), "{options}: {text}");
            }
        }
    }
}

fn a_runner_that_waits_for_it_still_aborts_the_others(mode: Mode) {
    let mut run = Run::start(mode, &[], "LOAD=abort");
    let output = run.scheduler.ends_with(108);
    assert!(run.times("load").is_empty(), "{output}");
    assert_eq!(run.times("teardown").len(), 2, "{output}");
}

fn it_outlasts_the_grace_time_after_an_abort_and_the_result_says_if_a_signal_cuts_it_off(
    mode: Mode,
) {
    thread::scope(|scope| {
        for setup in ["early", "k6"] {
            scope.spawn(move || abort_before_slow_teardown(mode, setup, None));
            scope.spawn(move || abort_before_slow_teardown(mode, setup, Some(Signal::SIGTERM)));
        }
    });
}

/// `signal`: for the runner that `tminus` has aborted, once it is in teardown().
fn abort_before_slow_teardown(mode: Mode, setup: &str, signal: Option<Signal>) {
    let run = tminus_tests::Run::default();
    let start_agent = |name, variables: &str| {
        let options = format!("--grace 5s --setup {setup} {variables}");
        run.agent_with(&script("slow-teardown.js"), name, &options.split(' ').collect::<Vec<_>>())
    };
    let seconds = if signal.is_some() { 50 } else { 7 };
    let _failing = start_agent("a", "SECONDS_OF_TEARDOWN=7 ABORT=1");
    let aborted = start_agent("b", &format!("SECONDS_OF_TEARDOWN={seconds}"));
    let options = mode.with("--runners 2 --lead 1s --wait --output json");
    let mut scheduler = run.start(&options.split(' ').collect::<Vec<_>>());
    if let Some(signal) = signal {
        until("its teardown()", || {
            run.report_of("b")
                .filter(|report| report.end.is_in_teardown)
        });
        aborted.signal(signal);
    }
    let output = scheduler.ends_with(99);
    let cut_off = usize::from(signal.is_some());
    assert_eq!(run.target.requests("/teardown/ended").len(), 2 - cut_off, "{setup}: {output}");
    let result = &summary(&output)["tminus"];
    assert_eq!(
        result["notes"]
            .to_string()
            .contains("b: teardown() was cut off"),
        signal.is_some(),
        "{output}"
    );
    if mode == Mode::Measuring {
        let load = run.target.requests("/load/b");
        let seconds_of_load = (load[load.len() - 1] - load[0]).as_secs_f64();
        assert!(
            number(&result["scenarios"][0]["end"]) < seconds_of_load + 7.0,
            "teardown() is no load: {output}"
        );
    }
}
