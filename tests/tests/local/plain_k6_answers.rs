//! Scripts and command lines as people have them get the answer that plain k6 gives.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::thread;
use std::time::Duration;

use tempfile::TempDir;
use tminus_tests::random::sample;
use tminus_tests::{Mode, Process, Target, k6, k6_has, program, script, test_in_both_modes};

test_in_both_modes!(
    some_answers_are_those_of_plain_k6,
    #[ignore = "slow: make test-slow"]
    all_answers_are_those_of_plain_k6,
    a_limit_for_requests_is_dealt_out,
);

/// `code` and `says` are for two runners together. With `--start-only`, each runner is compared with a plain k6.
#[derive(Clone, Copy)]
struct Case {
    script: &'static str,
    /// Flags of k6. With a capital letter in front, it is a variable.
    flags: &'static [&'static str],
    code: i32,
    /// A text in the output, or a file that is written.
    says: &'static str,
    /// The files of plain k6 that `--start-only` does not write, because no k6 has a summary of the whole test.
    unwritten_files: &'static [&'static str],
}

const fn case(
    script: &'static str,
    flags: &'static [&'static str],
    code: i32,
    says: &'static str,
) -> Case {
    Case { script, flags, code, says, unwritten_files: &[] }
}

impl Case {
    const fn start_only_lacks(self, unwritten_files: &'static [&'static str]) -> Self {
        Self { unwritten_files, ..self }
    }
}

/// What handleSummary() of `output-in-a-directory.js` writes.
const REPORT: &str = "results/report.txt";

const CASES: [Case; 49] = [
    case("orders-in-teardown", &["--setup=k6"], 99, "rate of orders"),
    case(
        "handlesummary-hides-threshold",
        &["-eREPORT=as-it-is"],
        99,
        "max of took is 900, not <500",
    ),
    case(
        "handlesummary-hides-threshold",
        &["-eREPORT=without-metric"],
        99,
        "exit code 99",
    ),
    case(
        "handlesummary-hides-threshold",
        &["-eREPORT=without-thresholds"],
        99,
        "exit code 99",
    ),
    case("handlesummary-hides-threshold", &["-eREPORT=in-seconds"], 99, "exit code 99"),
    case("abort-on-fail-by-log", &[], 99, "aborted by the threshold ok rate>0.5"),
    case(
        "abort-on-fail-by-log",
        &["--log-format=json"],
        99,
        "aborted by the threshold ok rate>0.5",
    ),
    case(
        "abort-on-fail-by-log",
        &["--log-output=none"],
        99,
        "aborted by the threshold ok rate>0.5",
    ),
    case("abort-on-fail-by-log", &["--log-output=file=k6.txt"], 99, "k6.txt"),
    case("infinite-sample", &[], 99, "seconds_per_item"),
    case("metric-named-vus", &["-eCHECK=gauge"], 99, "vus_free"),
    case("metric-named-vus", &["-eCHECK=trend"], 0, "vus_wait"),
    case("output-in-a-directory", &[], 0, REPORT).start_only_lacks(&[REPORT]),
    case(
        "output-in-a-directory",
        &["--summary-export=results/sum.json"],
        0,
        "results/sum.json",
    )
    .start_only_lacks(&[REPORT, "results/sum.json"]),
    case("output-in-a-directory", &["--out=csv=results/rows.csv"], 0, "results/rows.csv")
        .start_only_lacks(&[REPORT]),
    case("output-in-a-directory", &["--out=csv=/proc/self/cwd/rows.csv"], 0, "rows.csv")
        .start_only_lacks(&[REPORT]),
    case("output-in-a-directory", &["K6_OUT=csv=results/../rows.csv"], 0, "rows.csv")
        .start_only_lacks(&[REPORT]),
    case("abort-before-the-start", &["-eCHECK=took"], 0, "avg<100"),
    case("abort-before-the-start", &["-eCHECK=vus"], 0, "value>0"),
    case("abort-before-the-start", &["-eCHECK=vus", "--setup=once"], 0, "value>0"),
    case("abort-before-the-start", &["-eCHECK=orders", "--setup=once"], 99, "count>0"),
    case(
        "files-named-by-flag-or-variable",
        &["--config=smoke.json"],
        0,
        "iterations.............: 6 ",
    ),
    case(
        "files-named-by-flag-or-variable",
        &["-qcsmoke.json"],
        0,
        "iterations.............: 6 ",
    ),
    case(
        "files-named-by-flag-or-variable",
        &["K6_CONFIG=smoke.json"],
        0,
        "iterations.............: 6 ",
    ),
    case(
        "files-named-by-flag-or-variable",
        &["--secret-source=file=secrets.txt"],
        0,
        "passed",
    ),
    case("setup-that-is-switched-off", &["-eOPTION=yes", "--no-teardown"], 0, "passed"),
    case("setup-that-is-switched-off", &["-eOPTION=no", "--no-setup=1"], 0, "passed"),
    case("setup-that-is-switched-off", &["K6_NO_SETUP=true"], 0, "passed"),
    case(
        "setup-that-is-switched-off",
        &["-eOPTION=yes", "--no-teardown", "--setup=once"],
        0,
        "passed",
    ),
    case("empty-tag", &["--out=json=samples.json"], 0, "samples.json"),
    case("handlesummary-lacks-own-percentile", &[], 0, "p(99.999)")
        .start_only_lacks(&["report.txt"]),
    case("flags-of-the-summary", &["K6_NO_SUMMARY=true"], 0, "iterations"),
    case("metric-named-vus", &["-eCHECK=gauge", "K6_NO_THRESHOLDS=1"], 0, "passed"),
    case(
        "options-from-the-environment",
        &["ITERATIONS=7"],
        0,
        "iterations.............: 14 ",
    ),
    case("many-checks", &[], 0, "10000 out of 10000"),
    case("many-checks", &[], 0, "its result was too large"),
    case("setup-asks-for-the-instance", &[], 0, "passed"),
    case("gauge-set-last", &["--split", "-eLAST=10"], 0, "✓ stock value>5"),
    case("gauge-set-last", &["--split", "-eLAST=0"], 99, "value of stock is 0"),
    case("gauge-of-one-runner", &["--split"], 0, "✓ stock value>10"),
    case("exit-codes-of-setup", &["-eEND=timeout"], 100, "timed out"),
    case("exit-codes-of-setup", &["-eEND=abort"], 108, "closed today"),
    case("units-by-name", &[], 0, "login_time.............    1.5s     1.5s"),
    case("units-by-name", &[], 0, "queue_duration.........    1500     1500"),
    case("units-by-name", &[], 0, "data_rows..............: 3000 "),
    case(
        "reason-in-a-json-log",
        &["--log-format=json"],
        107,
        "error: runner-1, runner-2: Error: no such shop at",
    ),
    case("message-with-a-colour", &[], 0, "Error: no stock left  "),
    case(
        "summary-into-a-missing-directory",
        &[],
        0,
        "open missing/report.txt: no such file or directory",
    ),
    case(
        "missing-file-in-a-function",
        &["--log-format=raw"],
        107,
        "error: runner-1, runner-2: GoError: stat ",
    ),
];

const OPTIONS_OF_TMINUS: [&str; 3] = ["--split", "--setup=once", "--setup=k6"];

/// What a command did in a directory of its own.
struct Answer {
    code: i32,
    output: String,
    directory: TempDir,
}

impl Answer {
    /// `command`: ends with `k6 run`.
    fn from_command(command: &mut Command, case: &Case) -> Self {
        let directory = TempDir::new().unwrap();
        let write = |name: &str, content: &str| fs::write(directory.path().join(name), content);
        fs::create_dir(directory.path().join("results")).unwrap();
        write("smoke.json", r#"{"iterations": 3}"#).unwrap();
        write("secrets.txt", "user=me").unwrap();
        for flag in case
            .flags
            .iter()
            .filter(|flag| !OPTIONS_OF_TMINUS.contains(flag))
        {
            match flag
                .split_once('=')
                .filter(|_| flag.starts_with(char::is_uppercase))
            {
                Some((name, value)) => command.env(name, value),
                None => command.arg(flag),
            };
        }
        command
            .arg("-q")
            .arg(script("answers").join(case.script).with_extension("js"));
        let mut process = Process::start(command.current_dir(&directory));
        Self { code: process.code(), output: process.output(), directory }
    }

    fn from_tminus(case: &Case, mode: Mode) -> Self {
        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--runners", "2", "--dir", "out"])
            // A paused k6 evaluates its thresholds every 2 s.
            .args(["--lead", if aborts_while_paused(case) { "5s" } else { "1s" }])
            .args(mode.option())
            .args(
                case.flags
                    .iter()
                    .filter(|flag| OPTIONS_OF_TMINUS.contains(flag)),
            );
        Self::from_command(command.arg("--").arg(k6()).arg("run"), case)
    }

    /// A plain k6 with the load of the runner with this index.
    fn from_plain_k6(case: &Case, index: usize) -> Self {
        let mut command = Command::new(k6());
        command
            .args(["run", "--address="])
            .env("TMINUS_INDEX", index.to_string());
        if case.flags.contains(&"--split") {
            command.args([
                "--execution-segment-sequence=0,1/2,1",
                "--execution-segment",
                ["0:1/2", "1/2:1"][index],
            ]);
        }
        Self::from_command(&mut command, case)
    }

    /// Empty if there is no such file.
    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap_or_default()
    }

    /// Without those of tminus.
    fn files(&self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for place in ["", "results/"] {
            for entry in fs::read_dir(self.directory.path().join(place)).unwrap() {
                let name = format!("{place}{}", entry.unwrap().file_name().display());
                names.insert(name);
            }
        }
        names.remove("out");
        names
    }
}

/// The one difference from plain k6 among these cases. Only a measuring agent can prevent it.
fn aborts_while_paused(case: &Case) -> bool {
    case.script == "abort-before-the-start" && case.code == 0
}

/// The count in k6's summary. None if it has printed none.
fn iterations_in(output: &str) -> Option<&str> {
    let (_before, line) = output.split_once(" iterations...")?;
    line.split_whitespace().nth(1)
}

fn check(case: &Case, mode: Mode) {
    let ours = Answer::from_tminus(case, mode);
    let seen = format!("{} {:?}\n{}", case.script, case.flags, ours.output);
    let logs = ["out/runner-1.log", "out/runner-2.log"].map(|name| ours.read(name));
    assert!(!logs.concat().contains("has run"), "{seen}");
    if mode == Mode::Measuring {
        assert_eq!(ours.code, case.code, "{seen}");
        // A table wraps a long message, and summary.json has it whole.
        let is_said =
            ours.output.contains(case.says) || ours.read("out/summary.json").contains(case.says);
        assert!(is_said || !ours.read(case.says).is_empty(), "no {}: {seen}", case.says);
    } else if aborts_while_paused(case) {
        assert_eq!(ours.code, 99, "{seen}");
        assert!(seen.contains("delayAbortEval") && !seen.contains("resumed"), "{seen}");
    } else {
        let plain = [0, 1].map(|index| Answer::from_plain_k6(case, index));
        assert_eq!(ours.code, plain[0].code.max(plain[1].code), "{seen}");
        let mut expected = plain[0].files();
        for name in case.unwritten_files {
            assert!(expected.remove(*name), "plain k6 does not write {name} either: {seen}");
            assert!(ours.output.contains(&format!("{name} is not written")), "{name}: {seen}");
        }
        assert_eq!(ours.files(), expected, "{seen}");
        let runs_for_a_time = case.script.starts_with("abort-");
        for (log, plain) in logs.iter().zip(&plain).filter(|_| !runs_for_a_time) {
            assert_eq!(iterations_in(log), iterations_in(&plain.output), "{seen}");
        }
    }
}

fn check_all(mut cases: Vec<Case>, mode: Mode) {
    if !k6_has("--secret-source", [0, 58]) {
        cases.retain(|case| !case.flags.concat().contains("--secret-source"));
    }
    let mut wrong = 0;
    for some in cases.chunks(3) {
        thread::scope(|scope| {
            let checks: Vec<_> = some
                .iter()
                .map(|case| scope.spawn(move || check(case, mode)))
                .collect();
            wrong += checks
                .into_iter()
                .filter_map(|check| check.join().err())
                .count();
        });
    }
    assert_eq!(wrong, 0, "so many of {} answers are wrong", cases.len());
}

fn some_answers_are_those_of_plain_k6(mode: Mode) {
    check_all(sample(&CASES, 6), mode);
}

fn all_answers_are_those_of_plain_k6(mode: Mode) {
    check_all(CASES.to_vec(), mode);
}

fn a_limit_for_requests_is_dealt_out(mode: Mode) {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();
    let directory = TempDir::new().unwrap();
    let mut command = Command::new(program("tminus"));
    command.args(["local", "--runners", "2", "--split", "--lead", "1s", "--dir", "out"]);
    command
        .args(mode.option())
        .arg("--")
        .arg(k6())
        .args(["run", "-q"])
        .arg(script("answers/split-leaves-rps.js"));
    Process::start(
        command
            .env("TARGET", &target.url)
            .current_dir(directory.path()),
    )
    .ends_with(0);
    // Ten a second, for four seconds.
    let requests = target.requests("/").len();
    assert!((30..60).contains(&requests), "{requests}");
}
