//! What a script sees, prints and writes is the same as with plain k6.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;

use tempfile::TempDir;
use tminus_tests::{Process, k6, program, script, write_program};

struct Case {
    script: &'static str,
    /// Flags of k6. One that begins with a capital letter is an environment variable.
    flags: &'static [&'static str],
    code: i32,
    /// What has to be in the output of plain k6, and in that of tminus with the log of its runner.
    says: &'static str,
}

const CASES: [Case; 24] = [
    // What handleSummary() gets.
    Case {
        script: "looks-at-its-data.js",
        flags: &[],
        code: 0,
        says: "line of the script",
    },
    Case {
        script: "looks-at-its-data.js",
        flags: &["COLUMNS=own"],
        code: 0,
        says: "> avg,p(99.9),count",
    },
    Case {
        script: "looks-at-its-data.js",
        flags: &["COLUMNS=none"],
        code: 0,
        says: "> \n",
    },
    Case {
        script: "looks-at-its-data.js",
        flags: &["--summary-trend-stats=med,p(42)"],
        code: 0,
        says: "> med,p(42)",
    },
    Case {
        script: "tells-its-summary.js",
        flags: &[],
        code: 0,
        says: "setup() counts: true",
    },
    Case {
        script: "tells-its-summary.js",
        flags: &["--summary-time-unit=ms"],
        code: 0,
        says: "p(95) ms ",
    },
    Case {
        script: "tells-its-summary.js",
        flags: &["K6_SUMMARY_TREND_STATS=med,p(42)"],
        code: 0,
        says: "> med,p(42) ",
    },
    // All kinds of scripts.
    Case { script: "typescript.ts", flags: &[], code: 0, says: "> hello summary" },
    Case {
        script: "commonjs.js",
        flags: &["--type=js"],
        code: 0,
        says: "> hello summary",
    },
    Case { script: "without-default.js", flags: &[], code: 0, says: "> bought" },
    Case { script: "large-file.js", flags: &[], code: 0, says: "> 20000000" },
    // A handleSummary() that fails costs no result.
    Case {
        script: "report-that-fails.js",
        flags: &[],
        code: 0,
        says: "iterations",
    },
    Case {
        script: "report-that-fails.js",
        flags: &["REPORT=throws"],
        code: 0,
        says: "no such report",
    },
    Case {
        script: "report-that-fails.js",
        flags: &["REPORT=rejects"],
        code: 0,
        says: "no such report",
    },
    // The user's tags, outputs and config file.
    Case {
        script: "own-tags.js",
        flags: &["TAGS=yes"],
        code: 99,
        says: "runner:ci-7",
    },
    Case {
        script: "own-tags.js",
        flags: &["TAGS=yes", "--out=json=samples.json"],
        code: 99,
        says: "runner:ci-7",
    },
    Case {
        script: "own-tags.js",
        flags: &["--tag=runner=ci-7", "K6_OUT=json=samples.json"],
        code: 99,
        says: "runner:ci-7",
    },
    Case {
        script: "own-tags.js",
        flags: &["XDG_CONFIG_HOME=DIRECTORY/config"],
        code: 99,
        says: "runner:ci-7",
    },
    Case {
        script: "own-tags.js",
        flags: &["--config=config/k6/config.json"],
        code: 99,
        says: "runner:ci-7",
    },
    // k6's log.
    Case {
        script: "error-in-raw-log.js",
        flags: &["--log-format=raw"],
        code: 0,
        says: "Error: no such seat\n\tat default",
    },
    Case {
        script: "error-in-raw-log.js",
        flags: &["K6_LOG_FORMAT=raw", "WHEN=at once"],
        code: 107,
        says: "Error: no such seat\n\tat ",
    },
    Case {
        script: "error-in-raw-log.js",
        flags: &["--log-format=json", "WHEN=at once"],
        code: 107,
        says: "no such seat",
    },
    Case {
        script: "error-in-raw-log.js",
        flags: &["--log-output=stdout", "WHEN=at once"],
        code: 107,
        says: "no such seat",
    },
    Case { script: "lib/missing.js", flags: &[], code: 255, says: "missing.js" },
];

/// The config file of the tests. It adds the tag for which `own-tags.js` has a threshold.
const CONFIG: &str = r#"{"tags": {"runner": "ci-7"}, "out": ["json=samples.json"]}"#;

/// Adds a script and its flags to a command that has the program of k6 as its last word.
///
/// `directory`: where k6 runs. Scripts find it in the variable DIRECTORY.
fn add_test(command: &mut Command, script: &Path, flags: &[&str], directory: &Path) {
    command
        .current_dir(directory)
        .env("DIRECTORY", directory)
        .arg("run");
    for flag in flags {
        match flag.split_once('=') {
            Some((name, value)) if flag.starts_with(char::is_uppercase) => {
                command.env(name, value.replace("DIRECTORY", &directory.to_string_lossy()));
            }
            _ => {
                command.arg(flag);
            }
        }
    }
    command.arg(script);
}

/// A directory with the files that the scripts and flags of the tests name.
fn directory() -> TempDir {
    let directory = TempDir::new().unwrap();
    // Up to v0.57, k6 looks in the second one.
    for name in ["config/k6", "config/loadimpact/k6"] {
        let config_directory = directory.path().join(name);
        fs::create_dir_all(&config_directory).unwrap();
        fs::write(config_directory.join("config.json"), CONFIG).unwrap();
    }
    let large = File::create(directory.path().join("large.txt")).unwrap();
    large.set_len(20_000_000).unwrap();
    directory
}

/// Runs a test with plain k6. Returns its exit code and output.
fn run_plain(script: &Path, flags: &[&str], directory: &Path) -> (i32, String) {
    let mut command = Command::new(k6());
    add_test(&mut command, script, flags, directory);
    let mut process = Process::start(&mut command);
    (process.code(), process.output())
}

/// How a test went with one runner.
struct SingleRun {
    code: i32,
    /// What k6 and the agent have written. `local` also shows the script's part of it on the terminal.
    log: String,
    /// The log, and what was on the terminal.
    output: String,
}

/// Runs a test with one runner.
fn run_measured(k6: &Path, script: &Path, flags: &[&str], directory: &Path) -> SingleRun {
    let mut command = Command::new(program("tminus"));
    command
        .args(["local", "--runners", "1", "--lead", "1s", "--dir", "out", "--"])
        .arg(k6);
    add_test(&mut command, script, flags, directory);
    let mut process = Process::start(&mut command);
    let code = process.code();
    let log = fs::read_to_string(directory.join("out/runner-1.log")).unwrap_or_default();
    SingleRun { code, output: process.output() + &log, log }
}

/// The lines that a script of these tests prints. k6 logs some of them as `… msg="> bought" source=console`.
fn lines_of_script(output: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    for line in output.lines() {
        if let Some(position) = line.find("> ") {
            lines.push(&line[position..]);
        }
    }
    lines.sort_unstable();
    lines
}

/// The names of all tags in the samples that k6 has written.
fn tags(directory: &Path) -> Vec<String> {
    let samples = fs::read_to_string(directory.join("samples.json")).unwrap_or_default();
    let mut tags = Vec::new();
    for sample in samples.lines() {
        let sample: serde_json::Value = serde_json::from_str(sample).unwrap();
        if let Some(tags_of_sample) = sample["data"]["tags"].as_object() {
            tags.extend(
                tags_of_sample
                    .iter()
                    .map(|(name, value)| format!("{name}={value}")),
            );
        }
    }
    tags.sort_unstable();
    tags.dedup();
    tags
}

/// Runs a test with plain k6 and with tminus. Returns what is different, if anything is.
fn difference(case: &Case) -> Option<String> {
    let Case { script: name, flags, code, says } = case;
    let (plain, measured) = (directory(), directory());
    let script = script("script_environment").join(name);
    let (plain_code, plain_output) = run_plain(&script, flags, plain.path());
    let SingleRun { code: measured_code, log, output } =
        run_measured(&k6(), &script, flags, measured.path());
    let is_same = plain_code == *code
        && measured_code == *code
        && plain_output.contains(says)
        && output.contains(says)
        && lines_of_script(&plain_output) == lines_of_script(&log)
        && tags(plain.path()) == tags(measured.path());
    if is_same {
        return None;
    }
    Some(format!(
        "{name} {flags:?}: {measured_code}\n{output}\nplain k6: {plain_code}\n{plain_output}"
    ))
}

#[test]
fn a_script_does_not_notice_that_it_is_measured() {
    let differences: Vec<String> = thread::scope(|scope| {
        let mut parts = Vec::new();
        for cases in CASES.chunks(CASES.len().div_ceil(4)) {
            parts.push(scope.spawn(|| cases.iter().filter_map(difference).collect::<Vec<_>>()));
        }
        let ended = parts.into_iter().map(|part| part.join().unwrap());
        ended.flatten().collect()
    });
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}

#[test]
fn a_script_may_have_any_name() {
    let directory = directory();
    let scripts = script("script_environment");
    let name = Path::new("a shop's \"tëst\" 100%.ts");
    fs::create_dir(directory.path().join("lib")).unwrap();
    for file in ["lib/greet.js", "lib/products.txt"] {
        fs::copy(scripts.join(file), directory.path().join(file)).unwrap();
    }
    fs::copy(scripts.join("typescript.ts"), directory.path().join(name)).unwrap();

    let SingleRun { code, log, output } = run_measured(&k6(), name, &[], directory.path());
    assert_eq!(code, 0, "{output}");
    assert_eq!(lines_of_script(&log).len(), 2, "{output}");
    assert!(output.contains("> hello summary"), "{output}");
}

#[test]
fn an_archive_of_k6_is_run_like_its_script() {
    let directory = directory();
    let script = script("script_environment/looks-at-its-data.js");
    let mut archive = Command::new(k6());
    archive
        .args(["archive", "--archive-out", "shop.tar"])
        .arg(script);
    Process::start(archive.current_dir(&directory)).ends_with(0);

    let archive = Path::new("shop.tar");
    let (plain_code, plain_output) = run_plain(archive, &[], directory.path());
    let SingleRun { code, log, output } = run_measured(&k6(), archive, &[], directory.path());
    assert_eq!((plain_code, code), (0, 0), "{output}");
    assert_eq!(lines_of_script(&plain_output), lines_of_script(&log));
}

/// A script at this path counts as k6, and not as a command around it.
fn path_of_shim(directory: &Path) -> PathBuf {
    fs::create_dir(directory.join("shims")).unwrap();
    directory.join("shims/k6")
}

#[test]
fn a_program_that_cannot_start_k6_says_why() {
    let directory = directory();
    let broken_k6 = path_of_shim(directory.path());
    write_program(&broken_k6, "#!/bin/sh\necho 'this machine has no licence' >&2\nexit 3\n");

    let script = script("script_environment/without-default.js");
    let SingleRun { code, output, .. } = run_measured(&broken_k6, &script, &[], directory.path());
    assert_eq!(code, 3, "{output}");
    // A line that is not in k6's format may be the script's, so it is not in the verdict.
    assert!(output.contains("this machine has no licence"), "{output}");
    assert!(output.contains("did not start: an error in k6's log"), "{output}");
}

#[test]
fn a_switch_of_a_newer_k6_takes_no_value() {
    let directory = directory();
    let newer_k6 = path_of_shim(directory.path());
    // Adds a switch `--newer` to the real k6.
    let program = format!(
        r#"#!/bin/bash
for word; do
  shift
  if [ "$word" = --help ]; then echo '      --newer     run in a newer way'; fi
  if [ "$word" != --newer ]; then set -- "$@" "$word"; fi
done
exec {} "$@"
"#,
        k6().display()
    );
    write_program(&newer_k6, program);

    let script = script("script_environment/without-default.js");
    let SingleRun { code, output, .. } =
        run_measured(&newer_k6, &script, &["--newer"], directory.path());
    assert_eq!(code, 0, "{output}");
    assert!(output.contains("> bought"), "{output}");
    assert!(output.contains("p(90)="), "{output}");
}
