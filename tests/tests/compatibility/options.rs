//! Today's programs accept each option of the released programs, and read the variable that belongs to it.
//!
//! No program does any work here. It only reads its options, and then ends for one of two reasons: `--help` is the last
//! option, or a variable has a wrong value.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::process::{Command, Output};

use tminus_tests::{program, project};

use crate::{Version, tested_releases};

/// The options of 0.3.0 and 0.4.0 that their `--help` does not list. The columns are the program, its command (empty if the option
/// belongs to the program itself), and the option with its value.
const HIDDEN: [(&str, &str, &[&str]); 23] = [
    ("tminus-agent", "", &["--container", "k6"]),
    ("tminus-agent", "", &["--late-tolerance", "1s"]),
    ("tminus-agent", "", &["--load", "1/16"]),
    ("tminus-agent", "", &["--name", "a-pod"]),
    ("tminus-agent", "", &["--node", "a-node"]),
    ("tminus-agent", "", &["--require-ntp"]),
    ("tminus-agent", "", &["--setup-max-age", "1m"]),
    ("tminus-agent", "", &["--termination-log", "a-file"]),
    ("tminus-agent", "", &["--threshold", "http_req_duration: p(95)<500"]),
    ("tminus-agent", "clock", &["--require-ntp"]),
    ("tminus-scheduler", "abort", &["--why", "a reason"]),
    ("tminus-scheduler", "local", &["--grace-period", "1s"]),
    ("tminus-scheduler", "local", &["--unarmed", "start"]),
    ("tminus-scheduler", "run", &["--first-requests", "10"]),
    ("tminus-scheduler", "run", &["--grace-period", "1s"]),
    ("tminus-scheduler", "run", &["--max-clock-error", "1s"]),
    ("tminus-scheduler", "run", &["--setup-max-age", "1m"]),
    ("tminus-scheduler", "run", &["--unarmed", "start"]),
    ("tminus-scheduler", "start", &["--first-requests", "10"]),
    ("tminus-scheduler", "start", &["--grace-period", "1s"]),
    ("tminus-scheduler", "start", &["--max-clock-error", "1s"]),
    ("tminus-scheduler", "start", &["--setup-max-age", "1m"]),
    ("tminus-scheduler", "start", &["--unarmed", "start"]),
];

/// An option that the `--help` of a released program lists.
#[derive(Debug)]
struct ReleasedOption {
    program: &'static str,
    /// Such as `start`. It is empty if the option belongs to the program itself.
    command: String,
    /// Such as `-n` and `--namespace`. The long name is always the last one.
    names: Vec<String>,
    /// How the help describes the value, such as `TIME`. An option without a value has none.
    value_name: Option<String>,
}

impl ReleasedOption {
    fn long_name(&self) -> &str {
        self.names.last().unwrap()
    }
}

#[test]
fn each_option_is_accepted() {
    for version in tested_releases() {
        for option in released_options(version) {
            for name in &option.names {
                if option.value_name.is_none() {
                    assert_accepted(option.program, &option.command, &[name]);
                }
                for value in valid_values(&option) {
                    assert_accepted(option.program, &option.command, &[name, value]);
                }
            }
        }
    }
    for (program, command, option) in HIDDEN {
        assert_accepted(program, command, option);
    }
    // If this were accepted as well, `assert_accepted` would prove nothing.
    let mut unknown = todays_command("tminus-scheduler", "start");
    let ended = run(unknown.args(["--unknown", "--help"]));
    assert_eq!(ended.status.code(), Some(64));
}

/// Checks that today's program accepts an option with its value. It prints its help only if all words before `--help` are
/// right.
fn assert_accepted(program: &str, command: &str, option: &[&str]) {
    let ended = run(todays_command(program, command).args(option).arg("--help"));
    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success(), "{program} {command} {}: {error}", option.join(" "));
}

#[test]
fn each_option_has_a_variable() {
    for version in tested_releases() {
        for option in released_options(version) {
            let has_variable = !["--help", "--version"].contains(&option.long_name());
            if has_variable && can_have_wrong_value(&option) {
                assert_reads_variable(&option);
            }
        }
    }
}

fn can_have_wrong_value(option: &ReleasedOption) -> bool {
    // Any bytes may be the name of a file.
    let is_path = matches!(option.value_name.as_deref(), Some("FILE" | "DIR"));
    // `clock` works without options. If it did not read the variable, this test would have it ask a time server.
    !is_path && option.command != "clock"
}

/// Checks that today's program reads the variable of an option: it complains of a value that is not even text.
fn assert_reads_variable(option: &ReleasedOption) {
    let name = option.long_name().trim_start_matches('-');
    let variable = format!("TMINUS_{}", name.replace('-', "_").to_uppercase());
    let mut command = todays_command(option.program, &option.command);
    let ended = run(command.env(&variable, OsStr::from_bytes(b"\xff")));
    let error = String::from_utf8_lossy(&ended.stderr);
    assert!(error.contains("invalid"), "{variable} is not read for {option:?}: {error}");
}

fn todays_command(name: &str, command: &str) -> Command {
    let mut todays_command = Command::new(program(name));
    todays_command.args(command.split_whitespace());
    todays_command
}

/// Runs a command in the directory of this project, where the paths in `valid_values` begin.
fn run(command: &mut Command) -> Output {
    let ended = command.current_dir(project()).output();
    ended.expect("the program was built before the tests")
}

/// All options that the programs of a released version list.
fn released_options(version: Version) -> Vec<ReleasedOption> {
    let mut options = Vec::new();
    for program in ["tminus-agent", "tminus-scheduler"] {
        let mut commands = vec![String::new()];
        commands.extend(listed_commands(&released_help(version, program, "")));
        for command in commands {
            for line in released_help(version, program, &command).lines() {
                options.extend(listed_option(program, &command, line));
            }
        }
    }
    assert!(options.len() > 50, "the help of {version:?} is not understood: {options:?}");
    options
}

/// What `--help` of a released program prints for a command, or for the program itself if `command` is empty.
fn released_help(version: Version, program: &str, command: &str) -> String {
    let mut released_command = Command::new(version.program(program));
    released_command.args(command.split_whitespace());
    let ended = run(released_command.arg("--help"));
    String::from_utf8_lossy(&ended.stdout).into_owned()
}

/// The commands that the help of a program lists, in lines such as `  start  Waits for the runners of a Job`.
fn listed_commands(help: &str) -> Vec<String> {
    let mut commands = Vec::new();
    let lines = help.lines().skip_while(|line| *line != "Commands:").skip(1);
    for line in lines.take_while(|line| !line.is_empty()) {
        let command = line.split_whitespace().next().unwrap_or_default();
        if command != "help" {
            commands.push(command.to_owned());
        }
    }
    commands
}

/// The option that a line of a help lists, such as `  -n, --namespace <NAME>    The namespace of the Job`.
fn listed_option(program: &'static str, command: &str, line: &str) -> Option<ReleasedOption> {
    // A long description goes on in the next lines, which are indented further. They may begin with `--` as well.
    let text = line.trim_start();
    let indent = line.len() - text.len();
    if indent > 6 || !text.starts_with('-') {
        return None;
    }
    // At least two spaces stand before the description.
    let without_description = text.split("  ").next()?;
    let mut names = Vec::new();
    let mut value_name = None;
    for word in without_description.split([' ', ',']) {
        if word.starts_with('-') {
            // An option that works without a value as well is listed as `--find-limit[=<PERCENT>]`.
            let name = word.split('[').next().unwrap_or_default();
            names.push(name.to_owned());
        } else if let Some(word) = word.strip_prefix('<') {
            // An option that takes several values is listed with dots, as in `--baseline <FILE>...`.
            value_name = Some(word.trim_end_matches(['.', '>']).to_owned());
        }
    }
    Some(ReleasedOption { program, command: command.to_owned(), names, value_name })
}

/// All values of an option that takes one of a few words, and else an example. An option without a value has none.
fn valid_values(option: &ReleasedOption) -> &'static [&'static str] {
    let Some(value_name) = &option.value_name else {
        return &[];
    };
    match (option.long_name(), value_name.as_str()) {
        ("--at", _) => &["2030-01-31T12:00:00Z"],
        ("--baseline", _) => {
            &["tests/released/0.2.0/summary.json", "tests/released/0.4.0/summary.json"]
        }
        ("--command-runs", _) => &["once", "per-runner"],
        ("--late", _) => &["refuse", "join", "skip"],
        ("--log-format" | "--output", _) => &["text", "json"],
        ("--ntp", _) => &["auto", "none", "ntp1.example.com,ntp2.example.com:123"],
        ("--on-failure" | "--on-lost", _) => &["continue", "abort"],
        ("--pod-security", _) => &["restricted", "baseline", "privileged"],
        ("--pod", _) => &["{spec: {nodeSelector: {pool: load-test}}}"],
        ("--prometheus", _) => &["monitoring/prometheus:9090"],
        ("--setup", _) => &["early", "k6", "once"],
        ("--stop-if-missed", _) => &["http_req_failed: rate<0.1", "http_reqs: count==0 for 1m"],
        ("--threshold", _) => &["http_req_duration: p(95)<500"],
        ("--warm-up", _) => &["25%", "25%,1m"],
        (_, "N") => &["1"],
        (_, "NAME=AMOUNT") => &["cpu=500m,memory=512Mi"],
        (_, "NAME=CONTAINER" | "NAME=VALUE" | "NAME[=VALUE]") => &["a=b"],
        (_, "PERCENT") => &["10%"],
        (_, "TIME") => &["90s"],
        (_, "dir:PATH") => &["dir:a-directory"],
        _ => &["a-name"],
    }
}
