//! `--history` keeps the results of runs, compares with them, and shows how a test has changed.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use chrono::Utc;
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::{
    Limited, Local, Mode, Overload, Process, k6, program, project, script, test_in_both_modes,
};

test_in_both_modes!(each_build_keeps_its_note_as_text);

/// Runs a script with `--history`, and returns its `summary.json`. `iterations`: as many are made.
fn run(directory: &Path, iterations: &str) -> Value {
    let output = Command::new(program("tminus"))
        .args(["local", "--runners", "1", "--dir", "out", "--history", "history"])
        .args(["--baseline-fail", "50%", "--output", "json", "--"])
        .arg(k6())
        .args(["run", "--iterations", iterations])
        .arg(script("script_output").join("is-silent.js"))
        .current_dir(directory)
        .env("K6_NO_USAGE_REPORT", "true")
        .stdin(Stdio::null())
        .output()
        .unwrap();
    serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {}", String::from_utf8_lossy(&output.stderr)))
}

#[test]
fn earlier_runs_are_kept_and_compared() {
    let directory = TempDir::new().unwrap();
    let history = directory.path().join("history");
    fs::create_dir(&history).unwrap();
    // Results of earlier versions may be put there, by any name. This one is of another test.
    let released = project().join("tests/released/0.3.0/summary.json");
    fs::copy(released, history.join("of 0.3.0.json")).unwrap();
    fs::write(history.join("something else.json"), "[1]").unwrap();

    let first = run(directory.path(), "20");
    assert_eq!(first["tminus"]["baseline"], Value::Array(Vec::new()));
    let verdict = first["tminus"]["verdict"].as_str().unwrap();
    assert!(
        verdict.starts_with("passed, but") && verdict.contains("judged nothing"),
        "{verdict}"
    );
    assert!(verdict.contains("the earlier runs are of other tests"), "{verdict}");
    assert!(
        first["tminus"]["notes"]
            .to_string()
            .contains("something else.json"),
        "{first}"
    );
    let second = run(directory.path(), "20");
    let compared = second["tminus"]["baseline"].as_array().unwrap();
    assert!(!compared.is_empty(), "{second}");

    let mut runs = 0;
    for file in fs::read_dir(&history).unwrap() {
        let name = file.unwrap().file_name().into_string().unwrap();
        runs += usize::from(name.ends_with("-main.json"));
    }
    assert_eq!(runs, 2);
    let page = fs::read_to_string(history.join("history.html")).unwrap();
    assert!(page.contains("is-silent.js") && page.contains(">2 builds. "), "{page}");
    assert!(history.join("report.css").exists());
}

#[test]
fn builds_with_one_start_time_each_get_their_row() {
    let shared = TempDir::new().unwrap();
    let script = shared.path().join("shop.js");
    let code = "import { sleep } from 'k6'; export default () => sleep(Number(__ENV.PAUSE));";
    fs::write(&script, code).unwrap();
    let history = shared.path().join("history");
    let at = (Utc::now() + Duration::from_secs(25)).format("%FT%TZ");
    // Two end together, and the third finds them in the history.
    let builds = [0, 0, 4].map(|pause| {
        let local = Local::default();
        let options =
            format!("PAUSE={pause} --runners 2 --at {at} --history {}", history.display());
        (local.start(&[&script], &options), local)
    });
    for (mut build, _local) in builds {
        build.ends_with(0);
    }
    let page = fs::read_to_string(history.join("history.html")).unwrap();
    assert!(page.contains(">3 builds. "), "{page}");
}

/// Turns the only run of a history into three, which show its variation, and gives them this name.
fn repeat_first_night(history: &Path, subject: &str) {
    let mut paths = fs::read_dir(history)
        .unwrap()
        .flatten()
        .map(|entry| entry.path());
    let first = paths
        .find(|path| path.extension() == Some("json".as_ref()))
        .unwrap();
    let mut run: Value = serde_json::from_slice(&fs::read(&first).unwrap()).unwrap();
    run["tminus"]["subject"] = subject.into();
    for path in [first, history.join("second.json"), history.join("third.json")] {
        fs::write(path, run.to_string()).unwrap();
    }
}

#[test]
fn neither_a_late_runner_nor_the_name_that_0_12_gave_switches_the_gate_off() {
    let local = Local::default();
    let directory = local.directory.path();
    fs::copy(script("late-login.js"), directory.join("shop.js")).unwrap();
    fs::write(directory.join("load.sh"), "k6 run shop.js").unwrap();
    let options = "--runners 2 --setup k6 --history history --baseline-fail 50% -- sh load.sh --token hunter2";
    local
        .start(&[], &format!("TIME=10 LOGIN=0 {options}"))
        .ends_with(0);
    repeat_first_night(&directory.join("history"), "hunter2");
    let log = local
        .start(&[], &format!("TIME=1000 LOGIN=1 {options}"))
        .ends_with(99);
    assert!(log.contains("✗ order_time p(95)"), "{log}");
    let page = fs::read_to_string(directory.join("history/history.html")).unwrap();
    assert!(page.contains(">4 builds. ") && !page.contains("hunter2"), "{page}");
}

#[test]
fn runs_with_one_history_name_belong_together_if_their_scripts_are_the_same() {
    for mode in ["", "--start-only"] {
        let local = Local::default();
        let directory = local.directory.path();
        for name in ["shop", "cart"] {
            let code = format!("export default () => {{ console.log('{name}'); }};");
            fs::write(directory.join(name).with_extension("js"), code).unwrap();
        }
        for (command, script, option, is_compared) in [
            ("load", "shop.js", "", false),
            ("load-2", "shop.js", "", false),
            ("load-3", "shop.js", "--history-name load", true),
            ("load-4", "shop.js", "--history-name load", true),
            ("load-5", "cart.js", "--history-name load", false),
        ] {
            fs::write(directory.join(command), format!("k6 run {script}")).unwrap();
            let options = format!("--runners 2 --history history {mode} {option} -- sh {command}");
            let log = local.start(&[], &options).ends_with(0);
            assert_eq!(log.contains("COMPARED WITH"), is_compared, "{command}: {log}");
            let names_option = log.contains("give each run the same --history-name");
            assert_eq!(names_option, command == "load-2", "{command}: {log}");
        }
        let page = fs::read_to_string(directory.join("history/history.html")).unwrap();
        assert!(page.contains(">4 builds. ") && !page.contains("<h1>load-4"), "{page}");
    }
}

#[test]
fn the_page_of_a_suite_can_be_read_without_its_logs() {
    for mode in ["", "--start-only"] {
        let local = Local::default();
        let directory = local.directory.path();
        let failing = "export const options = {thresholds: {iterations: ['count>9']}}; export default () => {};";
        fs::write(directory.join("shop.js"), "export default () => {};").unwrap();
        fs::write(directory.join("cart.js"), failing).unwrap();
        fs::write(directory.join("load-41"), "k6 run shop.js && k6 run cart.js").unwrap();
        let build = "BUILD_URL=https://ci.example.com/job/load/41/";
        let options = format!(
            "{build} --runners 2 --history history --history-name load {mode} -- sh load-41"
        );
        let log = local.start(&[], &options).ends_with(99);
        assert!(!log.contains("the same --history-name"), "{log}");

        let page = fs::read_to_string(directory.join("history/history.html")).unwrap();
        assert_eq!(page.matches("<td class=\"build\">").count(), 1, "{page}");
        for expected in [
            "<h1>load <b class=\"failed\">",
            "<b>shop.js</b>",
            "<b>cart.js</b>",
            ">build 41</a>",
            ">load-41</td>",
            "failed with exit code 99: ",
        ] {
            assert!(page.contains(expected), "{expected}: {page}");
        }
    }
}

fn each_build_keeps_its_note_as_text(mode: Mode) {
    let local = Local::default();
    let directory = local.directory.path();
    let read = |path: &str| fs::read_to_string(directory.join(path)).unwrap();
    let stored_note = |path: &str| {
        serde_json::from_str::<Value>(&read(path)).unwrap()["tminus"]["tested"]["note"].clone()
    };
    let build = |note: &str, options: &str, code: i32| {
        let options = format!("{} -- sh load.sh", mode.with(options));
        let mut command = local.command(&[], &format!("--runners 2 --history history {options}"));
        Process::start(command.env("TMINUS_NOTE", note)).ends_with(code)
    };
    for name in ["shop", "cart"] {
        let code = format!("export default () => {{ console.log('{name}'); }};");
        fs::write(directory.join(name).with_extension("js"), code).unwrap();
    }
    fs::write(directory.join("load.sh"), "k6 run shop.js && k6 run cart.js").unwrap();

    let note = "=1+1 <b>pool</b> *50* ::error::a ##vso[b]";
    let log = build("=1+1 <b>pool</b> *50*\n::error::a ##vso[b]\n", "", 0);
    assert!(!log.contains("\n::error") && !log.contains("##vso"), "{log}");
    for results in ["out", "out/test-1", "out/test-2"] {
        assert_eq!(stored_note(&format!("{results}/summary.json")), note, "{results}");
        let page = read(&format!("{results}/report.html"));
        assert!(page.contains("note: =1+1 &lt;b&gt;pool"), "{page}");
        let markdown = read(&format!("{results}/summary.md"));
        assert!(markdown.contains("note: =1+1 &lt;b>pool&lt;/b> &#42;50&#42;"), "{markdown}");
    }

    let log = build(" ", "", 0);
    assert!(log.contains("COMPARED WITH"), "{log}");
    assert_eq!(stored_note("out/test-2/summary.json"), Value::Null);
    build("ignored", "--min-runners 3 --note refused", 64);

    let page = read("history/history.html");
    assert_eq!((page.matches("<h1>").count(), page.matches("<q>").count()), (1, 2), "{page}");
    assert!(page.contains(">=1+1 &lt;b&gt;pool") && page.contains(">refused<"), "{page}");
    let csv = read("history/history.csv");
    let last_cells: Vec<_> = csv
        .lines()
        .filter_map(|line| line.rsplit(',').next())
        .collect();
    assert_eq!(last_cells, ["note", &format!("'{note}"), "", "refused"]);
}

mod alone {
    use super::*;

    /// The lines of the manual, changed as docs/pipelines.md says for a pipeline without a cluster.
    fn nightly_recipe() -> String {
        let page = fs::read_to_string(project().join("docs/pipelines.md")).unwrap();
        let (_, from_recipe) = page.split_once("```sh\n").unwrap();
        let (recipe, _) = from_recipe.split_once("```").unwrap();
        recipe.replace(
            "tminus run -f job.yaml --name load-test -n load-test --results results",
            r#""$0" local "$1" --runners 1 --late-tolerance 1m --results results/main"#,
        )
    }

    #[test]
    #[ignore = "slow: make test-slow"]
    fn the_nightly_stress_test_is_green_until_capacity_falls() {
        let local = Local::default();
        let directory = local.directory.path();
        let night = |capacity: f64, code: i32| {
            let url = Limited::new(capacity, Overload::Queue)
                .start("127.0.0.1:0")
                .unwrap();
            let mut shell = Command::new("/bin/sh");
            shell
                .args(["-ec", &nightly_recipe()])
                .arg(program("tminus"))
                .arg(script("two-loads.js"));
            shell.env("PATH", format!("{}/bin:/usr/bin:/bin", directory.display()));
            shell.env("TARGET", url).current_dir(directory);
            Process::start(&mut shell).ends_with(code)
        };
        night(10.0, 0);
        repeat_first_night(&directory.join("history"), "two-loads.js");
        for (capacity, code, says) in [
            (10.0, 0, "no clear change"),
            (8.0, 99, "throughput at the highest load is worse than before"),
            (13.0, 0, "better: throughput"),
        ] {
            let log = night(capacity, code);
            assert!(log.contains(says), "{log}");
        }
    }

    #[test]
    #[ignore = "slow: make test-slow"]
    fn a_search_names_its_build_and_a_history_that_is_too_short() {
        let local = Local::default();
        let options = "GITHUB_SHA=c0ffee TMINUS_NOTE=tuned DURATION=2s --runners 1 --find-limit --history history --baseline-fail 50%";
        for says in ["there is no earlier run yet", "1 earlier search cannot show"] {
            let log = local.start(&[&script("limit.js")], options).ends_with(0);
            assert!(log.contains(says), "{log}");
        }
        let page = fs::read_to_string(local.directory.path().join("out/report.html"));
        let page = page.unwrap();
        assert!(page.contains("commit: c0ffee") && page.contains("note: tuned"), "{page}");
    }
}
