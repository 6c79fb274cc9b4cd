//! `--on-failure` and the result files are the same on one machine and in a cluster. The suites `local` and `cluster`
//! both run this table.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;
use tminus_tests::{Process, Target, script};

struct Row {
    /// The script's variables: see `failing-stage.js`.
    variables: &'static str,
    options: &'static str,
    /// The exit codes in the results of the warm-up and of the main test. The second is the command's too.
    codes: [i32; 2],
    runs_main_test: bool,
}

const ROWS: [Row; 6] = [
    Row { variables: "", options: "", codes: [0, 0], runs_main_test: true },
    Row {
        variables: "FAILS_IN=warm-up FAILS_BY=threshold DURATION=10m",
        options: "",
        codes: [99, 99],
        runs_main_test: false,
    },
    Row {
        variables: "FAILS_IN=warm-up FAILS_BY=threshold",
        options: "--on-failure continue",
        codes: [99, 99],
        runs_main_test: true,
    },
    Row {
        variables: "FAILS_IN=warm-up FAILS_BY=teardown",
        options: "",
        codes: [107, 107],
        runs_main_test: false,
    },
    Row {
        variables: "FAILS_IN=warm-up FAILS_BY=abort",
        options: "--on-failure continue",
        codes: [108, 108],
        runs_main_test: true,
    },
    Row {
        variables: "FAILS_IN=main FAILS_BY=abort DURATION=10m",
        options: "--on-failure abort",
        codes: [0, 108],
        runs_main_test: true,
    },
];

/// Runs all rows, three at a time.
///
/// - `host`: the address at which the runners reach this machine.
/// - `main_directory`: the subdirectory of `--results` for the main test.
/// - `start`: starts tminus for the row with this index, with these arguments.
pub fn check_all(host: &str, main_directory: &str, start: impl Fn(usize, &[&str]) -> Process) {
    let rows: Vec<_> = ROWS.iter().enumerate().collect();
    for some in rows.chunks(3) {
        let mut started = Vec::new();
        for (index, row) in some {
            let target = Target::start(&format!("{host}:0"), |_| Duration::ZERO).unwrap();
            let results = tempfile::tempdir().unwrap();
            let directories = ["warm-up", main_directory].map(|name| results.path().join(name));
            leave_old_results(&directories);
            let arguments = row.arguments(&target, results.path());
            let process = start(*index, &arguments.iter().map(String::as_str).collect::<Vec<_>>());
            started.push((row, process, target, directories, results));
        }
        for (row, mut process, target, directories, _results) in started {
            row.check(&process.ends_with(row.codes[1]), &target, &directories);
        }
    }
}

fn leave_old_results(directories: &[PathBuf]) {
    for directory in directories {
        fs::create_dir_all(directory).unwrap();
        fs::write(directory.join("summary.json"), "old").unwrap();
    }
}

impl Row {
    fn arguments(&self, target: &Target, results: &Path) -> Vec<String> {
        let mut arguments = vec![script("failing-stage.js").display().to_string()];
        arguments.extend(["--results".to_owned(), results.display().to_string()]);
        let mut line =
            format!("--runners 2 --warm-up 50% -e TARGET={} {}", target.url, self.options);
        for variable in self.variables.split_whitespace() {
            line += &format!(" -e {variable}");
        }
        arguments.extend(line.split_whitespace().map(str::to_owned));
        arguments
    }

    fn check(&self, output: &str, target: &Target, directories: &[PathBuf; 2]) {
        let context = format!("{} {}: {output}", self.variables, self.options);
        let [warm_up, main] = ["/warm-up", "/main"].map(|path| target.requests(path));
        assert!(!warm_up.is_empty(), "{context}");
        assert_eq!(!main.is_empty(), self.runs_main_test, "{context}");
        assert_eq!(output.contains(" did not run"), main.is_empty(), "{context}");
        assert!(main.iter().all(|time| Some(time) > warm_up.iter().max()), "{context}");
        for ((directory, code), requests) in directories.iter().zip(self.codes).zip([warm_up, main])
        {
            let read = |file| fs::read_to_string(directory.join(file)).expect(&context);
            let summary: Value = serde_json::from_str(&read("summary.json")).expect(&context);
            assert_eq!(summary["tminus"]["exitCode"], code, "{context}");
            assert_eq!(read("junit.xml").contains("<failure"), code != 0, "{context}");
            assert_eq!(
                read("summary.md").contains("failed with exit code"),
                code != 0,
                "{context}"
            );
            assert!(read("report.html").contains("</html>"), "{context}");
            // The numbers of a warm-up must not pass for those of the test.
            let counted = &summary["metrics"]["http_reqs"]["count"];
            assert_eq!(counted.is_null(), requests.is_empty(), "{context}");
            if code == 0 {
                assert_eq!(*counted, requests.len(), "{context}");
            }
        }
    }
}
