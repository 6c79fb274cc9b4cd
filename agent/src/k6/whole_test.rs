//! Makes k6 call the script's handleSummary() once more after a load test, with the metrics of all runners.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Output;
use std::time::Duration;

use anyhow::{Result, bail};
use nix::sys::signal::Signal;
use program::k6_log::BEFORE_HANDLE_SUMMARY;
use program::{K6Command, signals};
use protocol::{Content, ScriptSummary};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;

use super::log::log_entry::logged_message;
use super::script::archive::{Archive, command_for_module, literal};
use crate::agent_options::Variables;

/// The JavaScript module that k6 runs in place of the script. It calls the script's handleSummary(), and prints the
/// result to standard output as JSON.
const SUMMARY_MODULE: &str = concat!(include_str!("whole_test.js"), include_str!("as_parts.js"));

/// The reason with which the module aborts the test before its load. k6 logs it as an error.
const NO_LOAD: &str = "this k6 only calls handleSummary()";

/// The flags in the user's command that this k6 process also gets.
const KEPT_FLAGS: [&str; 7] = [
    "compatibility-mode",
    "env",
    "features",
    "include-system-env-vars",
    "new-machine-readable-summary",
    "no-color",
    "secret-source",
];
/// These flags make k6 do nothing but run the module.
const ADDED_FLAGS: [&str; 5] = [
    // An empty address turns off k6's REST API.
    "--address=",
    "--no-thresholds",
    "--no-usage-report",
    "--paused=false",
    "--quiet",
];
/// With these variables, k6 sends its samples nowhere, calls handleSummary(), and exits.
const FIXED_VARIABLES: [(&str, &str); 7] = [
    // k6 creates this many VUs at once before the module stops it, and each runs the script's init code.
    ("GOMAXPROCS", "1"),
    ("K6_LINGER", "false"),
    // The module has its own setup().
    ("K6_NO_SETUP", "false"),
    ("K6_NO_SUMMARY", "false"),
    ("K6_OUT", ""),
    ("K6_SUMMARY_EXPORT", ""),
    ("K6_WEB_DASHBOARD", "false"),
];

/// Whose metrics handleSummary() gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SummaryOf {
    AllRunners,
    /// k6 has written no summary of its own.
    ThisRunner,
}

/// What handleSummary() gets.
pub struct WholeTest<'a> {
    pub summary_of: SummaryOf,
    /// The metrics of all runners, as a JSON object that `whole_test.js` describes.
    pub metrics_of_all: &'a str,
    /// The paths of groups and checks, in the order in which the script reached them.
    pub paths_in_order: Vec<String>,
    /// What setup() returned, as JSON. Empty if that is unknown.
    pub setup_data: &'a str,
    /// Whether the summary will be shown on a terminal. The script gets this as `data.state.isStdOutTTY`.
    pub is_on_terminal: bool,
    /// Whether the user would see k6's log.
    pub shows_log: bool,
    /// Whether k6 also writes the files.
    pub writes_files: bool,
    /// Where it writes them, as `as_parts.js` describes.
    pub parts: Value,
    /// The path of `--summary-export`, if k6 should write that file.
    pub summary_export: Option<String>,
}

/// Returns what the script's handleSummary() returns for the metrics of all runners, without the data of setup().
///
/// - `variables`: the agent's environment variables for the script.
/// - `directory`: where to put temporary files.
/// - `limit`: how long handleSummary() may take.
pub async fn summarize(
    test: WholeTest<'_>,
    k6: &K6Command,
    archive: &Archive,
    variables: Variables,
    directory: &Path,
    limit: Duration,
) -> Result<ScriptSummary> {
    let setup_data = if test.setup_data.is_empty() { "undefined" } else { test.setup_data };
    let runners = match test.summary_of {
        SummaryOf::AllRunners => "all runners",
        SummaryOf::ThisRunner => "this runner",
    };
    // Each of these texts in the module is replaced with a JavaScript expression.
    let placeholders = [
        ("'IS_ON_TERMINAL'", test.is_on_terminal.to_string()),
        ("'WRITES_FILES'", test.writes_files.to_string()),
        ("'LOG_MARKER'", literal(&format!("{BEFORE_HANDLE_SUMMARY} {runners}"))),
        ("'PARTS'", test.parts.to_string()),
        ("'NO_LOAD'", literal(NO_LOAD)),
        ("'SUMMARY_EXPORT'", json!(test.summary_export).to_string()),
        ("'PATHS_IN_ORDER'", json!(test.paths_in_order).to_string()),
        ("'METRICS_OF_ALL'", literal(test.metrics_of_all)),
        // This becomes the body of an arrow function, where an object needs parentheses.
        ("'SETUP_DATA'", format!("({setup_data})")),
    ];
    let module = archive.with_module(SUMMARY_MODULE, &placeholders)?;
    // The user's config file may set outputs, so k6 gets an empty one. k6 may be another user.
    let config_file = tempfile::Builder::new()
        .suffix(".json")
        .permissions(Permissions::from_mode(0o644))
        .tempfile_in(directory)?;
    fs::write(&config_file, "{}")?;

    let mut words = command_for_module(k6, archive, "run", &KEPT_FLAGS, &ADDED_FLAGS);
    words.extend(["--config".into(), config_file.path().into()]);
    // `module` is an archive, which k6 reads from its standard input.
    let module_as_stdin = module.or_nothing()?;
    let mut command = Command::new(&words[0]);
    command
        .args(&words[1..])
        .envs(variables)
        .envs(FIXED_VARIABLES)
        .kill_on_drop(true)
        .stdin(module_as_stdin);
    if test.shows_log {
        // Standard output is for the module's answer.
        command.env("K6_LOG_OUTPUT", "stderr");
    }
    signals::end_with_parent(command.as_std_mut(), Signal::SIGKILL);
    let Ok(output) = timeout(limit, command.output()).await else {
        bail!("it took longer than {limit:?}");
    };
    let Output { status, stdout, stderr } = output?;
    let whole_log = String::from_utf8_lossy(&stderr);
    let lines = whole_log.split_inclusive('\n');
    let log: String = lines.filter(|line| !line.contains(NO_LOAD)).collect();
    // The script's log output belongs in this runner's log.
    eprint!("{log}");
    let sends_log = test.shows_log && test.summary_of == SummaryOf::AllRunners;
    // A script around k6 may print lines of its own.
    let mut printed_lines = stdout.split(|byte| *byte == b'\n');
    let Some(mut summary) = printed_lines.find_map(|line| serde_json::from_slice(line).ok()) else {
        // k6 printed no summary. The last line of its log is the best explanation.
        let last_line = log.lines().last().unwrap_or_default();
        bail!("k6 exited with {status}: {}", logged_message(last_line))
    };
    remove_setup_data(&mut summary, test.writes_files);
    Ok(if sends_log { with_log(summary, &log) } else { summary })
}

/// `keeps_streams`: whether `stdout` and `stderr` are printed in k6's place, and go through no Lease.
fn remove_setup_data(summary: &mut ScriptSummary, keeps_streams: bool) {
    let ScriptSummary::Files(files) = summary else {
        return;
    };
    for (path, content) in files {
        let is_stream = matches!(path.as_str(), "stdout" | "stderr");
        if !(is_stream && keeps_streams) {
            content.remove_setup_data();
        }
    }
}

/// Adds what handleSummary() has logged to its text for standard error, which `tminus` prints.
fn with_log(summary: ScriptSummary, log: &str) -> ScriptSummary {
    let ScriptSummary::Files(mut files) = summary else {
        return summary;
    };
    // Earlier lines are from the script's init code.
    let from_marker = log
        .split_inclusive('\n')
        .skip_while(|line| !line.contains(BEFORE_HANDLE_SUMMARY));
    let mut text: String = from_marker.skip(1).collect();
    if !text.is_empty() {
        if let Some(returned) = files.get("stderr") {
            text += &String::from_utf8_lossy(&returned.bytes().unwrap_or_default());
        }
        files.insert("stderr".to_owned(), Content::Text(text));
    }
    ScriptSummary::Files(files)
}
