//! Scripts and command lines as people have them get the answer that plain k6 gives.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;
use tminus_tests::{Process, Target, k6, k6_has, program, script};

struct Case {
    script: &'static str,
    /// Flags of k6. With a capital letter in front, it is a variable.
    flags: &'static [&'static str],
    code: i32,
    /// A text in the output, or a file that is written.
    says: &'static str,
}

const fn case(
    script: &'static str,
    flags: &'static [&'static str],
    code: i32,
    says: &'static str,
) -> Case {
    Case { script, flags, code, says }
}

const CASES: [Case; 48] = [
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
    case("abort-on-fail-by-log", &["--log-output=file=k6.txt"], 99, "k6.runner-2.txt"),
    case("infinite-sample", &[], 99, "seconds_per_item"),
    case("metric-named-vus", &["-eCHECK=gauge"], 99, "vus_free"),
    case("metric-named-vus", &["-eCHECK=trend"], 0, "vus_wait"),
    case("output-in-a-directory", &[], 0, "results/report.runner-1.txt"),
    case(
        "output-in-a-directory",
        &["--summary-export=results/sum.json"],
        0,
        "results/sum.runner-2.json",
    ),
    case(
        "output-in-a-directory",
        &["--out=csv=results/rows.csv"],
        0,
        "results/rows.runner-2.csv",
    ),
    case(
        "output-in-a-directory",
        &["--out=csv=/proc/self/cwd/rows.csv"],
        0,
        "rows.runner-1.csv",
    ),
    case(
        "output-in-a-directory",
        &["K6_OUT=csv=results/../rows.csv"],
        0,
        "rows.runner-2.csv",
    ),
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
    case("empty-tag", &["--out=json=samples.json"], 0, "samples.runner-1.json"),
    case("handlesummary-lacks-own-percentile", &[], 0, "p(99.999)"),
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
        "did not start: Error: no such shop at",
    ),
    case("message-with-a-colour", &[], 0, "Error: no stock left  "),
    case(
        "summary-into-a-missing-directory",
        &[],
        0,
        "open missing/report.….txt: no such file or directory",
    ),
    case(
        "missing-file-in-a-function",
        &["--log-format=raw"],
        107,
        "exit code 107: GoError: stat ",
    ),
];

fn start(case: &Case, directory: &Path) -> Process {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners", "2", "--lead", "1s", "--dir", "out"])
        .current_dir(directory);
    let is_ours = |flag: &&&str| ["--split", "--setup=once"].contains(*flag);
    command
        .args(case.flags.iter().filter(is_ours))
        .arg("--")
        .arg(k6())
        .args(["run", "-q"]);
    for flag in case.flags.iter().filter(|flag| !is_ours(flag)) {
        match flag
            .split_once('=')
            .filter(|_| flag.starts_with(char::is_uppercase))
        {
            Some((name, value)) => command.env(name, value),
            None => command.arg(flag),
        };
    }
    Process::start(command.arg(script("answers").join(case.script).with_extension("js")))
}

#[test]
#[ignore = "slow: make test-slow"]
fn the_answer_is_that_of_plain_k6() {
    let mut wrong: Vec<String> = Vec::new();
    let mut cases = Vec::from_iter(&CASES);
    if !k6_has("--secret-source", [0, 58]) {
        cases.retain(|case| !case.flags.concat().contains("--secret-source"));
    }
    for some in cases.chunks(4) {
        let started = some.iter().map(|case| {
            let directory = TempDir::new().expect("there is room");
            let write = |name: &str, content: &str| fs::write(directory.path().join(name), content);
            fs::create_dir(directory.path().join("results")).expect("there is room");
            write("smoke.json", r#"{"iterations": 3}"#).expect("there is room");
            write("secrets.txt", "user=me").expect("there is room");
            (case, start(case, directory.path()), directory)
        });
        for (case, mut run, directory) in started.collect::<Vec<_>>() {
            let Case { script, flags, code, says } = case;
            let (ended, output) = (run.code(), run.output());
            let file = directory.path().join(says);
            let is_written = fs::metadata(&file).is_ok_and(|file| file.len() > 0);
            let log = |name: &str| {
                fs::read_to_string(directory.path().join("out").join(name)).unwrap_or_default()
            };
            // A table wraps a long message, and summary.json has it whole.
            let is_said = output.contains(says) || log("summary.json").contains(says);
            let is_right = ended == *code && (is_written || is_said);
            if !is_right
                || ["runner-1.log", "runner-2.log"]
                    .into_iter()
                    .any(|it| log(it).contains("has run"))
            {
                wrong
                    .push(format!("{script} {flags:?}: {ended}, not {code} with {says}\n{output}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn a_limit_for_requests_is_dealt_out() {
    let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).expect("it listens");
    let directory = TempDir::new().expect("there is room");
    let mut command = Command::new(program("tminus"));
    command.args(["local", "--runners", "2", "--split", "--lead", "1s", "--dir", "out", "--"]);
    command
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
