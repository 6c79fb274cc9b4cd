//! Each call of `tminus` has one row in `history.html` and `history.csv`, however it ends.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use nix::sys::signal::{Signal, killpg};
use tminus_tests::{Local, Mode, Process, project, test_in_both_modes, until};

test_in_both_modes!(each_build_has_a_row_with_its_own_verdict);
test_in_both_modes!(a_command_that_was_killed_has_not_passed);
test_in_both_modes!(a_build_that_was_killed_in_its_only_test_has_not_passed);
test_in_both_modes!(a_name_with_the_number_of_its_build_has_one_history);
test_in_both_modes!(a_later_step_of_a_command_finds_the_numbers_of_its_test);
test_in_both_modes!(the_tests_of_a_command_share_one_reading_of_the_history);
test_in_both_modes!(nothing_says_passed_if_the_history_cannot_be_written);
test_in_both_modes!(a_slow_scenario_is_named_with_the_build_in_which_it_began);

/// The scenario `pay` takes `PAY` ms, whatever this machine does.
const SCRIPT: &str = "import { Trend } from 'k6/metrics';
    export function setup() { if (__ENV.BROKEN) throw new Error('broken'); }
    const wait = new Trend('wait', true), scenario = { executor: 'per-vu-iterations', iterations: 30 };
    export const options = {
        scenarios: { browse: { ...scenario, env: { TIME: '50' } }, pay: { ...scenario, env: { TIME: __ENV.PAY || '100' } } },
        thresholds: { 'wait{scenario:browse}': ['med<900'], 'wait{scenario:pay}': ['med<900'] },
    };
    export default () => { wait.add(Number(__ENV.TIME)); };";
const PAY_COLUMN: &str = "median of wait{scenario:pay} (ms)";

fn shop() -> Local {
    let local = Local::default();
    fs::write(local.directory.path().join("shop.js"), SCRIPT).unwrap();
    local
}

fn build(local: &Local, number: usize, options: &str, code: i32) {
    let options = format!(
        "BUILD_URL=https://ci.example.com/job/load/{number}/ --runners 2 --history history {options}"
    );
    local.start(&[], &options).ends_with(code);
}

fn page(local: &Local) -> String {
    fs::read_to_string(local.directory.path().join("history/history.html")).unwrap()
}

/// The cells of each row of `history.csv`, by their headings.
fn rows(history: &Path) -> Vec<BTreeMap<String, String>> {
    let mut reader = csv::Reader::from_path(history.join("history.csv")).unwrap();
    reader.deserialize().map(Result::unwrap).collect()
}

fn each_build_has_a_row_with_its_own_verdict(mode: Mode) {
    let local = shop();
    fs::write(local.directory.path().join("load.sh"), "k6 run shop.js && exit $CODE").unwrap();
    for (number, options, code, verdict) in [
        (1, "CODE=0 --warm-up 50%", 0, "passed"),
        (2, "CODE=0 BROKEN=yes", 107, "never started"),
        (3, "CODE=0 BROKEN=yes --warm-up 50%", 107, "never started"),
        (4, "CODE=3", 3, "failed"),
        (5, "CODE=0 --min-runners 3", 64, "never started"),
    ] {
        build(&local, number, &format!("{} -- sh load.sh", mode.with(options)), code);
        let page = page(&local);
        assert_eq!(page.matches("<h1>").count(), 1, "{page}");
        assert!(page.contains(&format!(">last build {verdict}")), "{options}: {page}");
        assert_eq!(page.matches("<td class=\"build\">").count(), number, "{options}: {page}");
    }
    let rows = rows(&local.directory.path().join("history"));
    let cells: Vec<_> = rows
        .iter()
        .map(|row| {
            ["build", "exit code", PAY_COLUMN]
                .map(|heading| &*row[heading])
                .join("|")
        })
        .collect();
    assert_eq!(cells, ["1|0|100", "2|107|", "3|107|", "4|3|100", "5|64|"]);
}

fn a_command_that_was_killed_has_not_passed(mode: Mode) {
    let local = shop();
    let directory = local.directory.path();
    let read = |file: &str| fs::read_to_string(directory.join(file)).unwrap();
    let script = "for test in $(seq $TESTS); do k6 run shop.js; done; touch between; sleep $PAUSE";
    fs::write(directory.join("load.sh"), script).unwrap();
    for tests in [1, 2] {
        let options = mode.with(&format!("TESTS={tests} PAUSE=300 --history history"));
        let mut command = local.command(&[], &format!("{options} -- sh load.sh"));
        let mut killed = Process::start(command.process_group(0));
        until("the step after the tests", || fs::remove_file(directory.join("between")).ok());
        killpg(killed.id(), Signal::SIGKILL).unwrap();
        killed.ends_with(137);

        let sentence =
            format!("unfinished: tminus is still running, or was killed after {tests} test");
        for file in ["report.html", "summary.md", "summary.json", "junit.xml"] {
            assert!(read(&format!("out/{file}")).contains(&sentence), "{tests} {file}");
        }
        assert!(read("out/summary.json").contains(r#""exitCode": 78"#));
        assert!(!read("out/summary.json").contains(r#""exitCode": 0"#));
        assert!(read("out/junit.xml").contains("<failure"));
        assert!(read("out/test-1/summary.json").contains(r#""exitCode": 0"#));
    }

    build(&local, 3, &format!("{} -- sh load.sh", mode.with("TESTS=1 PAUSE=0")), 0);
    assert!(read("out/summary.json").contains(r#""exitCode": 0"#));
    assert!(!directory.join("out/test-1").exists());
    assert_eq!(page(&local).matches(">unfinished<").count(), 2, "{}", page(&local));
    let rows = rows(&directory.join("history"));
    let cells: Vec<_> = rows
        .iter()
        .map(|row| (row["verdict"] == "unfinished", &*row["exit code"], &*row["runners"]))
        .collect();
    assert_eq!(cells, [(true, "78", "1"), (true, "78", "1"), (false, "0", "2")]);
}

fn a_build_that_was_killed_in_its_only_test_has_not_passed(mode: Mode) {
    let local = shop();
    let directory = local.directory.path();
    let script = "import http from 'k6/http';
        import { sleep } from 'k6';
        export const options = { vus: 2, iterations: 2 };
        export default () => {
            if (__ENV.TMINUS_STAGE === 'warm-up') return;
            http.get(`${__ENV.TARGET}/build/${__ENV.BUILD}`);
            sleep(60);
        };";
    fs::write(directory.join("long.js"), script).unwrap();
    fs::write(directory.join("load.sh"), "k6 run long.js").unwrap();
    let calls = ["long.js", "--warm-up 50% long.js", "--warm-up 50% -- sh load.sh"];
    for (call, number) in calls.into_iter().zip(1..) {
        let link = format!("BUILD_URL=https://ci.example.com/job/load/{number}/");
        let options = mode.with(&format!("{link} BUILD={number} --history history"));
        let mut command = local.command(&[], &format!("{options} {call}"));
        let mut killed = Process::start(command.process_group(0));
        until("the main test", || local.target.requests(&format!("/build/{number}")).pop());
        killpg(killed.id(), Signal::SIGKILL).unwrap();
        killed.ends_with(137);
    }
    build(&local, 4, &mode.with("shop.js --warm-up 50%"), 0);
    let cells: Vec<_> = rows(&directory.join("history"))
        .iter()
        .map(|row| {
            format!("{}|{}|{}", row["build"], row["exit code"], row["verdict"] == "unfinished")
        })
        .collect();
    assert_eq!(cells, ["1|78|true", "2|78|true", "3|78|true", "4|0|false"]);
}

fn a_name_with_the_number_of_its_build_has_one_history(mode: Mode) {
    let local = shop();
    // The rate of iterations is up to this machine, so the gate allows more than that can vary.
    for (number, options, code) in [
        (41, "PAY=0.01", 0),
        (42, "--min-runners 3", 64),
        (43, "PAY=300 --baseline-fail 100000% --warm-up 50%", 99),
    ] {
        fs::write(local.directory.path().join(format!("load-{number}")), "k6 run shop.js").unwrap();
        build(&local, number, &format!("{} -- sh load-{number}", mode.with(options)), code);
    }
    let cells: Vec<_> = rows(&local.directory.path().join("history"))
        .iter()
        .map(|row| format!("{}|{}", row["name"], row["Job or command"]))
        .collect();
    assert_eq!(cells, ["load|load-41", "load|load-42", "load|load-43"]);
}

fn a_later_step_of_a_command_finds_the_numbers_of_its_test(mode: Mode) {
    let local = shop();
    let directory = local.directory.path();
    let script = "k6 run shop.js && cp out/summary.json copy.json";
    fs::write(directory.join("load.sh"), script).unwrap();
    build(&local, 1, &format!("{} -- sh load.sh", mode.with("")), 0);
    let [copy, last] = ["copy.json", "out/summary.json"].map(|file| {
        let content = fs::read(directory.join(file)).unwrap();
        serde_json::from_slice::<serde_json::Value>(&content).unwrap()
    });
    assert_eq!(copy["tminus"]["exitCode"], 78);
    for numbers in ["/metrics", "/tminus/totals", "/tminus/startAt"] {
        assert_eq!(copy.pointer(numbers), last.pointer(numbers), "{numbers}");
    }
}

/// The command overwrites the stored runs, but keeps their sizes and times. So only a process that has parsed them before
/// still knows them.
fn the_tests_of_a_command_share_one_reading_of_the_history(mode: Mode) {
    let local = shop();
    let script = r#"
        for file in $SPOILED; do
            touch -r $file time && tr '{' '[' <$file >spoiled && cat spoiled >$file && touch -r time $file
        done
        k6 run -e PAY=100 shop.js
        k6 run shop.js
        true"#;
    fs::write(local.directory.path().join("load.sh"), script).unwrap();
    build(&local, 1, &format!("{} -- sh load.sh", mode.with("PAY=0.01")), 0);
    // The rate of iterations is up to this machine, so the gate allows more than that can vary.
    let options = mode.with("SPOILED=history/*.json PAY=300 --baseline-fail 100000%");
    build(&local, 2, &format!("{options} -- sh load.sh"), 99);
    for (test, code) in [(1, 0), (2, 99)] {
        let path = local
            .directory
            .path()
            .join(format!("out/test-{test}/summary.json"));
        let summary: serde_json::Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        assert_eq!(summary["tminus"]["exitCode"], code, "{summary}");
        assert_eq!(summary["tminus"]["baselineRuns"].as_array().map(Vec::len), Some(1));
    }
    // The harness would check the overwritten files against the schema.
    fs::remove_dir_all(local.directory.path().join("history")).unwrap();
}

fn a_slow_scenario_is_named_with_the_build_in_which_it_began(mode: Mode) {
    let local = shop();
    for (pay, number) in [100, 100, 300, 200, 165, 240].into_iter().zip(1..) {
        build(&local, number, &mode.with(&format!("shop.js PAY={pay}")), 0);
    }
    build(&local, 7, &mode.with("shop.js BROKEN=yes"), 107);
    let page = page(&local);
    assert!(page.contains(">last build never started"), "{page}");
    let since = page
        .split("<li>")
        .find(|item| item.contains("median of wait{scenario:pay} rose from 100ms to 200ms"));
    assert!(
        since.is_some_and(
            |item| item.starts_with("<b>Since <a href=\"https://ci.example.com/job/load/3/\">")
        ),
        "{page}"
    );
    assert!(
        page.contains(">300ms</mark>") && !page.contains("scenario:browse} rose"),
        "{page}"
    );
}

/// No file may grow beyond 128 kB. The results fit into that, but the CSV of this history does not.
fn nothing_says_passed_if_the_history_cannot_be_written(mode: Mode) {
    let local = shop();
    let directory = local.directory.path();
    build(&local, 1, &mode.with("shop.js BROKEN=yes"), 107);
    let mut files = fs::read_dir(directory.join("history"))
        .unwrap()
        .map(|file| file.unwrap().path());
    let record = files
        .find(|path| path.extension() == Some("build".as_ref()))
        .unwrap();
    for copy in 0..2000 {
        fs::copy(&record, directory.join(format!("history/{copy}.build"))).unwrap();
    }

    let tminus =
        local.command(&[], &mode.with("shop.js --runners 2 --history history --results results"));
    let mut limited = Command::new("sh");
    limited
        .args(["-c", "trap '' XFSZ; ulimit -f 256; exec \"$@\"", "sh"])
        .arg(tminus.get_program())
        .args(tminus.get_args())
        .envs(
            tminus
                .get_envs()
                .filter_map(|(name, value)| Some((name, value?))),
        )
        .current_dir(directory);
    Process::start(&mut limited).ends_with(78);
    let summary = fs::read(directory.join("results/summary.json")).unwrap();
    let summary: serde_json::Value = serde_json::from_slice(&summary).unwrap();
    assert_eq!(summary["tminus"]["exitCode"], 78);
    assert!(!page(&local).contains("verdict passed"), "{}", page(&local));

    build(&local, 3, &mode.with("shop.js BROKEN=yes"), 107);
    let rows = rows(&directory.join("history"));
    assert!(rows.iter().all(|row| row["exit code"] != "0"), "{:?}", rows.last());
}

#[test]
fn a_note_may_begin_with_a_hyphen() {
    let local = shop();
    let mut command = local.command(&[], "shop.js --history history");
    Process::start(command.args(["--note", "- 1.10"])).ends_with(0);
    assert!(page(&local).contains(">- 1.10<"), "{}", page(&local));
    // An empty variable without quotes must not cost the next option.
    local
        .start(&[], "shop.js --note --start-only")
        .ends_with(64);
}

#[test]
fn the_recorded_histories_show_all_their_runs_and_no_zero_for_what_they_lack() {
    let releases = fs::read_dir(project().join("tests/released"))
        .unwrap()
        .flatten();
    let histories: Vec<_> = releases
        .map(|release| release.path().join("history"))
        .filter(|history| history.exists())
        .collect();
    assert!(!histories.is_empty());
    for recorded in histories {
        let local = shop();
        let history = local.directory.path().join("history");
        fs::create_dir(&history).unwrap();
        let mut builds = 0;
        for file in fs::read_dir(&recorded).unwrap().flatten() {
            let text = fs::read_to_string(file.path()).unwrap();
            let name = file.file_name().into_string().unwrap();
            // A warm-up, or a suite's second test, has no row of its own.
            let is_first_test =
                name.ends_with("-main.json") && !text.contains(r#""subject": "suite.sh, test 2"#);
            builds += usize::from(is_first_test || name.ends_with("-find-limit.json"));
            fs::copy(file.path(), history.join(file.file_name())).unwrap();
        }
        build(&local, 1, "shop.js BROKEN=yes", 107);
        let rows = rows(&history);
        assert_eq!(rows.len(), builds + 1, "{recorded:?}");
        assert_eq!(
            page(&local).matches("<td class=\"build\">").count(),
            builds + 1,
            "{recorded:?}"
        );
        let times: Vec<_> = rows
            .iter()
            .flatten()
            .filter(|(heading, _cell)| heading.ends_with("(ms)"))
            .map(|(_heading, cell)| cell)
            .collect();
        assert!(
            times.iter().any(|cell| !cell.is_empty()) && times.iter().all(|cell| *cell != "0"),
            "{rows:?}"
        );
    }
}
