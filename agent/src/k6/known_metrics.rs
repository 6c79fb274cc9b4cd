//! The types of the test's metrics, such as Counter or Trend. The code calls them kinds.
//!
//! k6 does not write the type with a sample, so the agent has three other sources:
//! - a fixed list of k6's built-in metrics,
//! - k6's REST API, which lists the metrics that have samples, but only if k6's summary is enabled,
//! - for any metric that is still unknown, an extra k6 process that runs the script's init code.
//!
//! If all three fail, the type stays unknown. The result then leaves the metric out, and its thresholds fail.

use std::collections::BTreeMap;
use std::io;
use std::process::Command;

use nix::sys::signal::Signal;
use program::{K6Command, signals};
use protocol::{BUILT_IN_METRICS, Kind, exit, without_tags};
use serde::Deserialize;
use serde_json::{Deserializer, Value, json};

use super::log::k6_error::K6Error;
use super::script::archive::{Archive, command_for_module};

/// A JavaScript module that imports the script, and finds a metric's type by declaring it again with each type: k6
/// accepts only the same one. It reports the types by throwing an error that k6 logs.
const KINDS_MODULE: &str = include_str!("metric_kinds.js");
/// In k6's log, the module's answer follows this text.
const ANSWER_PREFIX: &str = "tminus: ";
/// The user's flags that the extra k6 process also gets, because the script's init code may fail without them.
const FLAGS_FOR_KINDS: [&str; 4] =
    ["compatibility-mode", "env", "include-system-env-vars", "secret-source"];

#[derive(Debug, Clone, Deserialize)]
pub struct MetricInfo {
    #[serde(rename = "type")]
    pub kind: Kind,
    /// What the values are: `time`, `data`, or `default` for plain numbers.
    contains: String,
}

impl MetricInfo {
    /// `time` or `data`. None for plain numbers.
    pub fn unit(&self) -> Option<&str> {
        match self.contains.as_str() {
            unit @ ("time" | "data") => Some(unit),
            _ => None,
        }
    }
}

/// The metrics whose type is known, by name.
#[derive(Debug, Clone)]
pub struct KnownMetrics {
    pub by_name: BTreeMap<String, MetricInfo>,
    /// Why k6 could not be asked for the types of the other metrics. None if it could.
    pub failure: Option<String>,
}

impl Default for KnownMetrics {
    fn default() -> Self {
        let mut metrics = BTreeMap::new();
        for (kind, contains, names) in BUILT_IN_METRICS {
            for name in names.split_whitespace() {
                metrics.insert(name.to_owned(), MetricInfo { kind, contains: contains.to_owned() });
            }
        }
        Self { by_name: metrics, failure: None }
    }
}

impl KnownMetrics {
    pub fn contains(&self, name: &str) -> bool {
        self.by_name.contains_key(name)
    }

    pub fn kind(&self, name: &str) -> Option<Kind> {
        Some(self.by_name.get(name)?.kind)
    }

    /// `name` may have tags. None if the metric is unknown.
    pub fn is_time(&self, name: &str) -> Option<bool> {
        let info = self.by_name.get(without_tags(name))?;
        Some(info.unit() == Some("time"))
    }

    /// Adds the types in a response from k6's `/v1/metrics`.
    pub fn learn(&mut self, answer: &Value) {
        let Some(metrics) = answer.as_array() else {
            return;
        };
        for metric in metrics {
            if let Some(name) = metric["id"].as_str() {
                self.add(name, &metric["attributes"]);
            }
        }
    }

    /// Adds the types in a JSON object that maps metric names to types, as [`kinds_in_log`] returns it.
    pub fn add_all(&mut self, kinds: &Value) {
        if let Some(kinds) = kinds.as_object() {
            for (name, info) in kinds {
                self.add(name, info);
            }
        }
    }

    /// `info`: such as `{"type": "trend", "contains": "time"}`. Anything else is ignored.
    fn add(&mut self, name: &str, info: &Value) {
        if let Ok(info) = MetricInfo::deserialize(info) {
            self.by_name.insert(name.to_owned(), info);
        }
    }
}

/// The command that finds out these metrics' types. It makes k6 run the script's init code once more.
pub fn command_for_kinds(
    names: &[String],
    k6: &K6Command,
    archive: &Archive,
) -> io::Result<Command> {
    // The module's source contains the text `'METRICS'` where the list of names belongs.
    let placeholders = [("'METRICS'", json!(names).to_string())];
    let archive_with_module = archive.with_module(KINDS_MODULE, &placeholders)?;
    // `k6 archive` runs the init code without starting a test. The archive that it writes is not needed.
    let discard_archive = ["--archive-out", "/dev/null"];
    let words = command_for_module(k6, archive, "archive", &FLAGS_FOR_KINDS, &discard_archive);
    // k6 reads the archive from its standard input. `or_nothing` only converts it to a `Stdio` here.
    let archive_as_stdin = archive_with_module.or_nothing()?;
    let mut command = Command::new(&words[0]);
    // Make k6 log plain messages to standard error, so that `kinds_in_log` finds the answer's JSON unescaped.
    command
        .args(&words[1..])
        .env("K6_LOG_FORMAT", "raw")
        .env("K6_LOG_OUTPUT", "stderr")
        .stdin(archive_as_stdin);
    signals::end_with_parent(&mut command, Signal::SIGKILL);
    Ok(command)
}

/// Reads the log of the command from [`command_for_kinds`]. Returns an object with a field for each metric in the
/// script, such as `"orders": {"type": "counter", "contains": "default"}`.
pub fn kinds_in_log(log: &[u8]) -> io::Result<Value> {
    let log = String::from_utf8_lossy(log);
    let Some((_, answer)) = log.split_once(ANSWER_PREFIX) else {
        // k6 failed before the module could answer, and its log says why.
        let last_line = log.lines().rfind(|line| is_message(line));
        let error = match last_line {
            Some(line) => K6Error::of_script(line, exit::K6_FAILED),
            None => K6Error::of_k6("k6 gave no reason"),
        };
        return Err(io::Error::other(error.log_words_of_script()));
    };
    // Parse only the first value, because a stack trace follows it.
    let mut values = Deserializer::from_str(answer).into_iter();
    match values.next() {
        Some(first_value) => Ok(first_value?),
        None => Ok(Value::Null),
    }
}

/// Whether a line of k6's log is neither empty nor a part of a stack trace.
fn is_message(line: &str) -> bool {
    !line.trim().is_empty() && !line.starts_with("\tat ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_kinds_are_found_in_the_log() {
        let answer = r#"Error: tminus: {"errors":{"type":"rate","contains":"default"}}"#;
        let log = format!("a line of the script\n{answer}\n\tat file:///-:27:7(99)\n");
        let mut known = KnownMetrics::default();
        known.add_all(&kinds_in_log(log.as_bytes()).unwrap());
        assert_eq!(known.kind("errors"), Some(Kind::Rate));
        assert_eq!(known.kind("orders"), None);
    }

    #[test]
    fn a_log_without_an_answer_gives_the_reason() {
        for (log, reason) in [
            ("no such file\n", "an error in k6's log"),
            ("a line of the script\nError: no users\n\tat file:///a.js:2:7(9)\n\n", "Error"),
            ("", "k6 gave no reason"),
        ] {
            let error = kinds_in_log(log.as_bytes()).unwrap_err();
            assert_eq!(error.to_string(), reason);
        }
    }
}
