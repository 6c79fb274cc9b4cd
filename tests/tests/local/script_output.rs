//! What a script prints, logs and writes is where plain k6 would put it, though `tminus local` runs it.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::busy_machine::tolerate_late_runners;
use tminus_tests::{Mode, k6, program, script, test_in_both_modes};

test_in_both_modes!(
    a_single_runner_says_what_plain_k6_says,
    a_report_in_json_is_whole,
    a_runners_log_has_a_report_without_a_last_line_break,
    only_the_result_is_on_standard_output_if_it_is_json,
    several_runners_name_the_logs_that_say_more,
    a_warning_about_the_shape_of_the_test_is_shown_once,
    files_are_where_the_script_wants_them,
);

/// What a command has written.
struct Written {
    stdout: String,
    stderr: String,
}

/// A directory with the directories into which `prints.js` writes.
struct Directory {
    parent: TempDir,
    mode: Mode,
}

impl Directory {
    fn new(mode: Mode) -> Self {
        let parent = TempDir::new().unwrap();
        for directory in ["work", "reports", "absolute"] {
            fs::create_dir(parent.path().join(directory)).unwrap();
        }
        Self { parent, mode }
    }

    /// Runs `k6 run` with these flags and a script of `script_output`. `runners`: 0 for plain k6.
    fn run(&self, runners: usize, options: &[&str], flags: &[&str], name: &str) -> Written {
        let mut command = Command::new(k6());
        if runners > 0 {
            command = Command::new(program("tminus"));
            command.args(["local", "--runners", &runners.to_string(), "--dir", "out"]);
            command
                .args(self.mode.option())
                .args(options)
                .arg("--")
                .arg(k6());
        }
        let output = tolerate_late_runners(&mut command)
            .arg("run")
            .args(flags)
            .arg(script("script_output").join(name))
            .current_dir(self.parent.path().join("work"))
            .env("ABSOLUTE", self.parent.path().join("absolute"))
            .env("K6_NO_USAGE_REPORT", "true")
            .env("NO_COLOR", "1")
            .stdin(Stdio::null())
            .output()
            .unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        let written = Written { stdout: text(output.stdout), stderr: text(output.stderr) };
        assert!(output.status.success(), "{}{}", written.stdout, written.stderr);
        written
    }

    /// The names of the files in a directory.
    fn files(&self, directory: impl AsRef<Path>) -> Vec<String> {
        let mut names = Vec::new();
        for file in fs::read_dir(self.parent.path().join(directory)).unwrap() {
            let file = file.unwrap();
            if file.path().is_file() {
                names.push(file.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        names
    }
}

/// What the script has said in each line, without the time and the form that k6's log gives it.
fn lines_of_script(text: &str) -> Vec<&str> {
    let mut lines = Vec::new();
    for line in text.lines() {
        if let Some((_, said)) = line.split_once("own:") {
            lines.push(said.split('"').next().unwrap_or_default());
        }
    }
    lines
}

fn a_single_runner_says_what_plain_k6_says(mode: Mode) {
    for flags in [
        &["-e", "REPORT=table"][..],
        &["-e", "REPORT=json", "--log-format=raw"],
        &["-e", "REPORT=table", "--log-format=json", "--quiet"],
        &["-e", "REPORT=none"],
    ] {
        let plain = Directory::new(mode).run(0, &[], flags, "prints.js");
        let ours = Directory::new(mode).run(1, &[], flags, "prints.js");
        for (plain, ours) in [(&plain.stdout, &ours.stdout), (&plain.stderr, &ours.stderr)] {
            assert_eq!(lines_of_script(ours), lines_of_script(plain), "{flags:?}: {ours}");
        }
    }
}

fn a_report_in_json_is_whole(mode: Mode) {
    let ours = Directory::new(mode).run(1, &[], &["-q", "-e", "REPORT=json"], "prints.js");
    let mut values = serde_json::Deserializer::from_str(&ours.stdout).into_iter::<Value>();
    let report = values.next().unwrap().unwrap();
    assert_eq!(report["own:"][1], "b");
}

fn a_runners_log_has_a_report_without_a_last_line_break(mode: Mode) {
    let flags = ["-q", "-e", "REPORT=json", "--log-output=none"];
    let directory = Directory::new(mode);
    let plain = directory.run(0, &[], &flags, "prints.js");
    directory.run(2, &[], &flags, "prints.js");
    let log = fs::read_to_string(directory.parent.path().join("work/out/runner-2.log")).unwrap();
    for line in plain.stdout.lines() {
        assert!(log.lines().any(|logged| logged == line), "{line}: {log}");
    }
}

fn only_the_result_is_on_standard_output_if_it_is_json(mode: Mode) {
    let options = ["--output", "json"];
    let ours = Directory::new(mode).run(1, &options, &["-e", "REPORT=table"], "prints.js");
    assert!(
        ours.stderr
            .contains("\n  own: first line\n\n  own: ✓ last line\n")
    );
    let result: Value = serde_json::from_str(&ours.stdout).unwrap();
    assert_eq!(result["metrics"]["iterations"]["count"].as_u64(), mode.choose(Some(2), None));
}

fn several_runners_name_the_logs_that_say_more(mode: Mode) {
    let ours = Directory::new(mode).run(2, &[], &["-e", "REPORT=table"], "prints.js");
    assert!(ours.stderr.contains("runner-*.log in out"), "{}", ours.stderr);
    // Only a summary of the whole test is printed.
    assert_eq!(
        ours.stdout.matches("own: first line").count(),
        mode.choose(1, 0),
        "{}",
        ours.stdout
    );

    let directory = Directory::new(mode);
    let ours = directory.run(2, &[], &[], "is-silent.js");
    assert!(!ours.stderr.contains(".log in out"), "{}", ours.stderr);
}

fn a_warning_about_the_shape_of_the_test_is_shown_once(mode: Mode) {
    for flags in [&["--vus", "2"][..], &["--vus", "2", "--log-format", "raw"]] {
        let count = |written: &Written| written.stderr.matches("overrides scenarios").count();
        // k6 v1 does not warn.
        let expected = count(&Directory::new(mode).run(0, &[], flags, "is-silent.js"));
        for runners in [1, 3] {
            let ours = Directory::new(mode).run(runners, &[], flags, "is-silent.js");
            assert_eq!(count(&ours), expected, "{runners} {flags:?}: {}", ours.stderr);
        }
    }
}

fn files_are_where_the_script_wants_them(mode: Mode) {
    for runners in [1, 2] {
        let has_whole = mode == Mode::Measuring || runners == 1;
        let directory = Directory::new(mode);
        // Leaves the files of an earlier run.
        directory.run(0, &[], &["-e", "REPORT=none"], "prints.js");
        let ours = directory.run(runners, &[], &["-e", "REPORT=none"], "prints.js");
        for (place, file) in [("", "above"), ("reports", "beside"), ("absolute", "absolute")] {
            let expected = has_whole.then(|| format!("{file}.txt"));
            assert_eq!(directory.files(place), expected.as_slice(), "{}", ours.stderr);
            let part = format!("out/parts/{file}.runner-2.txt");
            assert_eq!(ours.stderr.contains(&part), !has_whole, "{}", ours.stderr);
        }
    }
}
