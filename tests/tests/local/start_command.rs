//! The scheduler: when a stage starts, and what is said of it.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::thread;

use nix::sys::signal::Signal;
use tminus_tests::run::summary;
use tminus_tests::{Process, Run, as_with_enough_cpu, k6, program, script, until};

const JSON: [&str; 2] = ["--output", "json"];

#[test]
fn there_is_one_start_time_whatever_the_schedulers_do() {
    let run = Run::default();
    let options = ["--runners", "2", "--lead", "4s", "--wait", "--output", "json"];
    let mut schedulers: Vec<_> = (0..3).map(|_| run.start(&options)).collect();
    let mut agents = ["a", "b"].map(|runner| run.agent(runner, &[]));
    run.wait_for("a", "armed");
    schedulers.remove(0).signal(Signal::SIGKILL);
    schedulers.push(run.start(&options));
    let starts = schedulers.iter_mut().map(|scheduler| {
        let summary = summary(&scheduler.ends_with(0));
        summary["tminus"]["startAt"].clone()
    });
    let starts: Vec<_> = starts.collect();
    assert!(starts.iter().all(|start| start == &starts[0]), "{starts:?}");
    agents.iter_mut().for_each(|agent| drop(agent.ends_with(0)));
    // The result of a run that is over can be asked for again, but does not pass again.
    let again = summary(&run.start(&options).ends_with(78));
    assert_eq!(again["tminus"]["startAt"], starts[0]);
    assert!(again["metrics"]["http_reqs"]["count"].as_u64() > Some(0));
}

#[test]
fn a_later_command_judges_by_the_rules_of_the_first_and_calls_the_result_old() {
    let run = Run::default();
    let history = run.directory.path().join("history");
    let options = ["--runners", "1", "--wait", "--output", "json", "--history"];
    let options = [&options[..], &[history.to_str().unwrap()]].concat();
    let mut first =
        run.start(&[&options[..], &["--lead", "1s", "--threshold", "http_reqs: count<1"]].concat());
    let _agent = run.agent("a", &[]);
    assert!(summary(&first.ends_with(99))["tminus"]["oldResult"].is_null());

    let results = run.directory.path().join("results");
    let to_files = ["--results", results.to_str().unwrap()];
    let output = run.start(&[&options[..], &to_files].concat()).ends_with(99);
    assert_eq!(summary(&output)["tminus"]["oldResult"], true, "{output}");
    for file in ["summary.md", "report.html", "junit.xml"] {
        let text = fs::read_to_string(results.join("main").join(file)).unwrap();
        assert!(text.contains("this is an old result"), "{text}");
    }
    let files = fs::read_dir(history).unwrap().flatten();
    let saved = files.filter(|file| file.path().extension() == Some("json".as_ref()));
    assert_eq!(saved.count(), 1);
}

#[test]
fn the_minimum_is_enough_after_a_while() {
    let run = Run::default();
    let options = ["--runners", "3", "--min-runners", "2", "--wait-for-others", "2s", "--wait"];
    // One that fails before the start is no reason to abort the others.
    let options = [&options[..], &["--on-failure", "abort"], &JSON].concat();
    let mut scheduler = run.start(&options);
    run.agent_with(&script("fails-in-init.js"), "c", &[])
        .ends_with(107);
    let mut agents = ["a", "b"].map(|runner| run.agent(runner, &[]));
    agents
        .iter_mut()
        .for_each(|agent| drop(agent.ends_with(78)));
    let summary = summary(&scheduler.ends_with(78));
    assert_eq!(summary["tminus"]["started"], 2);
}

#[test]
fn runners_are_aborted_when_no_start_comes() {
    for (options, code) in [
        (&["--runners", "2", "--max-wait", "3s"][..], 75),
        (&["--runners", "1", "--at", "2026-01-01T00:00:00Z"], 75),
    ] {
        let run = Run::default();
        let mut scheduler = run.start(options);
        let mut agent = run.agent("a", &[]);
        scheduler.ends_with(code);
        agent.ends_with(76);
        assert_eq!(run.load_of("a"), 0);
    }
}

#[test]
fn an_abort_ends_the_run() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
    let mut agent = run.agent("a", &["DURATION=60s"]);
    run.wait_for("a", "running");
    run.abort().ends_with(0);
    agent.ends_with(76);
    scheduler.ends_with(76);
    assert_eq!(run.target.requests("/teardown/a").len(), 1);
}

#[test]
fn an_agent_that_knows_it_is_alone_gets_its_start_time() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
    run.agent("a", &["--runners", "1", "DURATION=1s"])
        .ends_with(0);
    scheduler.ends_with(0);
    assert!(run.load_of("a") > 0);
}

#[test]
fn a_run_that_is_over_cannot_be_aborted() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "1", "--lead", "1s", "--wait"]);
    run.agent("a", &[]).ends_with(0);
    scheduler.ends_with(0);
    let output = run.abort().ends_with(0);
    assert!(output.contains("nothing to abort"), "{output}");
    let status = run.status().ends_with(0);
    assert!(status.contains("main: start time"), "{status}");
}

#[test]
fn a_failed_warm_up_leaves_a_result_of_the_main_load() {
    let run = Run::default();
    let results = run.directory.path().join("results");
    let directory = results.to_string_lossy();
    let options = ["--runners", "1", "--wait", "--stage", "warmup,main", "--results", &directory];
    let mut scheduler = run.start(&options);
    run.agent("a", &["--stage", "warmup", "ENOUGH=100000"])
        .ends_with(0);
    let output = scheduler.ends_with(99);
    assert!(output.contains("--no-thresholds"), "{output}");
    let text = fs::read_to_string(results.join("main/summary.md")).unwrap();
    assert!(text.contains("main did not start: stage warmup failed"), "{text}");
}

#[test]
fn the_files_of_the_last_stage_have_the_verdict_of_the_run() {
    let mut started = Vec::new();
    for (first_stage, enough, code, says) in [
        (
            "search",
            "ENOUGH=100000",
            99,
            "failed with exit code 99: stage search failed: count of",
        ),
        (
            "search",
            "ENOUGH=0",
            0,
            "hold, but in stage search, --threshold was not applied",
        ),
        ("warmup", "ENOUGH=0", 0, "passed: 2 of 2 thresholds hold\n"),
    ] {
        let run = Run::default();
        let results = run.directory.path().join("results");
        let options = format!(
            "--runners 1 --lead 1s --wait --on-failure continue --threshold iterations:count>0 \
             --stage {first_stage},main --results {}",
            results.display()
        );
        let scheduler = run.start(&options.split(' ').collect::<Vec<_>>());
        let agents = [
            run.agent("a", &["--stage", first_stage, "DURATION=1s", enough]),
            run.agent("a", &["DURATION=1s"]),
        ];
        started.push((scheduler, agents, results, run, code, says));
    }
    for (mut scheduler, _agents, results, _run, code, says) in started {
        let output = scheduler.ends_with(code);
        assert!(output.contains("--threshold was not applied"), "{output}");
        let read = |file| fs::read_to_string(results.join("main").join(file)).unwrap();
        assert!(as_with_enough_cpu(&read("summary.md")).contains(says), "{}", read("summary.md"));
        assert_eq!(summary(&read("summary.json").replace('\n', ""))["tminus"]["exitCode"], code);
        assert_eq!(read("junit.xml").contains("<failure"), code != 0, "{}", read("junit.xml"));
    }
}

#[test]
fn a_closed_terminal_ends_the_load_unless_nohup_has_started_it() {
    // The tests themselves may run under nohup, which their programs would inherit.
    for (hangup, code) in [("--default-signal=HUP", 76), ("--ignore-signal=HUP", 0)] {
        let run = Run::default();
        let directory = run.directory.path().join("local");
        let mut command = Command::new("env");
        command
            .env("TARGET", &run.target.url)
            .env("DURATION", "until-enough")
            .arg(hangup)
            .arg(program("tminus"))
            .args(["local", "--runners", "1", "--dir"])
            .arg(&directory)
            .arg("--")
            .arg(k6())
            .arg("run")
            .arg(script("load.js"));
        let mut local = Process::start(&mut command);
        until("the load", || (run.load_of("runner-1") > 0).then_some(()));
        local.signal(Signal::SIGHUP);
        if code == 0 {
            // A run that obeyed the signal would stop within these requests.
            let later = run.load_of("runner-1") + 40;
            until("more load", || (run.load_of("runner-1") > later).then_some(()));
            run.target.end_load();
        }
        local.ends_with(code);
    }
}

#[test]
fn the_fault_of_a_script_is_the_code_of_the_run() {
    let directory = tempfile::tempdir().unwrap();
    // Also where the log cannot be written.
    let mut command = Command::new("sh");
    command
        .args(["-c", r#"exec "$0" "$@" 2>/dev/full"#])
        .arg(program("tminus"));
    command
        .args(["local", "--runners", "3", "--dir"])
        .arg(directory.path());
    command
        .arg("--")
        .arg(k6())
        .arg("run")
        .arg(script("fails-in-setup.js"));
    let output = Process::start(&mut command).ends_with(107);
    assert!(output.contains("setup() failed: Error at fails-in-setup.js:2"), "{output}");
}

#[test]
fn another_scheduler_goes_on_after_any_write_of_one_that_is_killed() {
    let is_replaced_after = |key: &str| {
        let run = Run::default();
        let mut agents = ["a", "b"].map(|runner| run.agent(runner, &["--setup", "once"]));
        let options = ["--runners", "2", "--lead", "2s", "--wait"];
        let mut killed = run.start(&options);
        let written = run.directory.path().join("r/published").join(key);
        until(key, || written.exists().then_some(()));
        killed.signal(Signal::SIGKILL);
        until("its end", || killed.has_ended().then_some(()));
        // After its last writes, the signal can come too late.
        let has_delivered = written.with_file_name("main.delivered").exists();
        let output = run
            .start(&options)
            .ends_with(if has_delivered { 78 } else { 0 });
        assert!(output.contains("2 of 2 runners"), "{key}: {output}");
        agents.iter_mut().for_each(|agent| drop(agent.ends_with(0)));
        let times = |what: &str| {
            ["a", "b"].map(|runner| run.target.requests(&format!("/{what}/{runner}")).len())
        };
        assert!(times("load").iter().all(|count| *count > 0), "{key}: {output}");
        assert_eq!(
            [times("setup"), times("teardown")].map(|it| it[0] + it[1]),
            [1, 1],
            "{key}: {output}"
        );
    };
    thread::scope(|scope| {
        for key in [
            "main.max-wait",
            "main.setup-0",
            "main.setup-data",
            "main",
            "main.teardown",
            "main.over",
        ] {
            scope.spawn(move || is_replaced_after(key));
        }
    });
}

#[test]
fn a_shell_completes_the_name_by_which_the_program_was_asked() {
    for name in ["tminus", "tminus-scheduler"] {
        let mut command = Command::new(program("tminus"));
        command.arg0(name).args(["completion", "bash"]);
        let completion = Process::start(&mut command).ends_with(0);
        assert!(completion.contains(&format!(" default {name}\n")), "{completion}");
    }
}

#[test]
fn an_onlooker_sees_the_numbers_and_leaves_the_test_alone() {
    let run = Run::default();
    let mut scheduler = run.start(&["--runners", "2", "--lead", "1s", "--wait"]);
    let _agents = ["a", "b"].map(|runner| run.agent(runner, &["DURATION=until-enough"]));
    run.wait_for("a", "running");

    // Both use the command that `start` advises.
    let announcement = scheduler.output();
    let (_before, advice) = announcement.split_once("from elsewhere: tminus ").unwrap();
    let words = advice.lines().next().unwrap_or_default().split(' ');
    let [mut leaves, mut stays] = [(); 2].map(|()| {
        let onlooker = Process::start(Command::new(program("tminus")).args(words.clone()));
        until("the numbers", || {
            onlooker
                .output()
                .contains(" requests, 0 failed")
                .then_some(())
        });
        onlooker
    });
    leaves.signal(Signal::SIGINT);
    leaves.ends_with(0);
    let requests = run.load_of("a");
    until("more load", || (run.load_of("a") > requests + 20).then_some(()));

    run.target.end_load();
    scheduler.ends_with(0);
    let output = stays.ends_with(0);
    assert!(output.contains("a, b: finished"), "{output}");
}

#[test]
fn an_abort_by_a_second_start_names_that_command() {
    let run = Run::default();
    let options = ["--runners", "1", "--lead", "1s", "--wait"];
    let mut first = run.start(&options);
    let _agent = run.agent("a", &["DURATION=until-enough"]);
    run.wait_for("a", "running");
    let second = run.start(&options);
    until("the start time", || second.output().contains("starts at").then_some(()));
    second.signal(Signal::SIGINT);
    let output = first.ends_with(76);
    assert!(output.contains("aborted: `tminus start` was stopped on "), "{output}");
}
