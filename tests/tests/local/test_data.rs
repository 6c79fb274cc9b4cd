//! The example with test data: each virtual user has a row of its own, over all runners.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;
use std::time::Duration;

use tminus_tests::{Process, Target, k6, program, project};

struct Case {
    /// What a spreadsheet on Windows writes: other line ends, and a mark in front of the header.
    is_from_windows: bool,
    rows: usize,
    options: &'static [&'static str],
    /// Flags of k6.
    vus: &'static str,
    /// How many different users log in.
    users: usize,
}

const CASES: [Case; 4] = [
    Case {
        is_from_windows: false,
        rows: 5,
        options: &["--runners=2"],
        vus: "--vus=2",
        users: 4,
    },
    // The runners share the four virtual users.
    Case {
        is_from_windows: true,
        rows: 5,
        options: &["--runners=2", "--split"],
        vus: "--vus=4",
        users: 4,
    },
    // Fewer rows than runners.
    Case {
        is_from_windows: true,
        rows: 2,
        options: &["--runners=3"],
        vus: "--vus=1",
        users: 2,
    },
    Case {
        is_from_windows: false,
        rows: 5,
        options: &["--runners=1"],
        vus: "--vus=5",
        users: 5,
    },
];

#[test]
fn each_virtual_user_has_its_own_row() {
    let examples = project().join("examples");
    let all_rows = fs::read_to_string(examples.join("users.csv")).unwrap();
    for case in CASES {
        let directory = tempfile::tempdir().unwrap();
        fs::copy(examples.join("login.js"), directory.path().join("login.js")).unwrap();
        let mut rows: String = all_rows.split_inclusive('\n').take(1 + case.rows).collect();
        if case.is_from_windows {
            rows = format!("\u{feff}{}", rows.replace('\n', "\r\n"));
        }
        fs::write(directory.path().join("users.csv"), rows).unwrap();
        let target = Target::start("127.0.0.1:0", |_| Duration::ZERO).unwrap();

        let mut command = Command::new(program("tminus"));
        command
            .args(["local", "--lead=1s"])
            .args(case.options)
            .arg("--")
            .arg(k6())
            .args(["run", "login.js", "--duration=1s", case.vus])
            .env("TARGET", &target.url)
            .current_dir(&directory);
        let output = Process::start(&mut command).ends_with(0);

        let expected: BTreeSet<String> = [
            r#"{"name":"ann","password":"correct horse"}"#,
            r#"{"name":"bob","password":"comma, and \"quotes\""}"#,
            r#"{"name":"cem","password":"k7fQz"}"#,
            r#"{"name":"dana","password":"Xw2pL"}"#,
            r#"{"name":"eve","password":"9hTvR"}"#,
        ]
        .into_iter()
        .take(case.users)
        .map(str::to_owned)
        .collect();
        assert_eq!(target.bodies("/login"), expected, "{output}");
    }
}
