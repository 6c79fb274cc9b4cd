//! Sets up the log, and logs warnings without repeating them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anstream::{AutoStream, ColorChoice};
use clap::ValueEnum;
use tracing_subscriber::EnvFilter;

use crate::lock;
use crate::terminal::write_error_text;

/// How long a problem must last before it is logged.
const LOGGED_AFTER: Duration = Duration::from_secs(3);
/// A problem that has not recurred for this long is over.
const GONE_AFTER: Duration = Duration::from_secs(15);

/// How many different warnings are logged.
const MAX_WARNINGS: usize = 1000;
/// How many different warnings that quote a runner are logged.
const MAX_RUNNER_WARNINGS: usize = 10;

/// How a program writes its result or its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    Text,
    Json,
}

/// Starts the log on standard error. `level` is the lowest level that is logged, such as `info`, unless the variable
/// `TMINUS_LOG` sets another one.
pub fn log(level: &str, format: Output) {
    let filter = match EnvFilter::try_from_env("TMINUS_LOG") {
        Ok(filter) => filter,
        // This program logs the errors that kube returns, so kube need not log them as well.
        Err(_unset_or_invalid) => EnvFilter::new(format!("{level},kube=off")),
    };
    let supports_colours = AutoStream::choice(&io::stderr()) != ColorChoice::Never;
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| SanitizedStderr)
        .with_target(false)
        .with_ansi(supports_colours)
        // If standard error is closed, tracing would try to report the failed write there too, and panic.
        .log_internal_errors(false);
    match format {
        Output::Text => log.init(),
        Output::Json => log.json().init(),
    }
}

/// Writes to standard error, but disables anything that a build server would execute, such as `::error::`. The log
/// quotes untrusted text, such as the names of requests.
struct SanitizedStderr;

impl Write for SanitizedStderr {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        write_error_text(line);
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

/// Logs a warning as [`warn_once`] does, but only if it keeps recurring for some seconds. A single request to an API
/// server may fail at any time, which need not worry the user.
pub fn warn_if_it_lasts(message: impl ToString) {
    static PROBLEMS: Mutex<BTreeMap<String, Problem>> = Mutex::new(BTreeMap::new());
    let message = message.to_string();
    let mut problems = lock(&PROBLEMS);
    if has_lasted(&mut problems, &message, Instant::now()) {
        warn_once(message);
    }
}

/// When a recurring problem was first and last noticed.
struct Problem {
    first_seen: Instant,
    last_seen: Instant,
}

/// Notes that the problem with this message exists `now`. Returns whether it has lasted long enough to log it.
fn has_lasted(problems: &mut BTreeMap<String, Problem>, message: &str, now: Instant) -> bool {
    // Forget the problems that are over, so that their time starts again if they return.
    problems.retain(|_message, problem| now - problem.last_seen <= GONE_AFTER);
    let problem = problems
        .entry(message.to_owned())
        .or_insert(Problem { first_seen: now, last_seen: now });
    problem.last_seen = now;
    now - problem.first_seen >= LOGGED_AFTER
}

/// Logs a warning, unless the same text has been logged before, so that a loop with retries does not fill the log.
pub fn warn_once(message: impl ToString) {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    warn_if_new(&LOGGED, MAX_WARNINGS, message.to_string());
}

/// Logs a warning as [`warn_once`] does, for a text from a runner. Such texts may all be different, so only the first
/// few are logged.
pub fn warn_of_runner(message: impl ToString) {
    static LOGGED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    warn_if_new(&LOGGED, MAX_RUNNER_WARNINGS, message.to_string());
}

/// Logs a warning and adds it to `logged`, unless that set already contains it or is full.
fn warn_if_new(logged: &Mutex<BTreeSet<String>>, max_warnings: usize, message: String) {
    let mut logged = lock(logged);
    if logged.len() < max_warnings && !logged.contains(&message) {
        tracing::warn!("{message}");
        logged.insert(message);
        if logged.len() == max_warnings {
            tracing::warn!("further warnings of this kind are suppressed");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn there_is_a_limit_to_warnings() {
        let logged = Mutex::new(BTreeSet::new());
        for number in [1, 1, 2, 3, 4] {
            warn_if_new(&logged, 3, number.to_string());
        }
        assert_eq!(logged.into_inner().unwrap().len(), 3);
    }

    #[test]
    fn only_a_problem_that_lasts_is_spoken_of() {
        let began = Instant::now();
        let mut problems = BTreeMap::new();
        for (seconds, lasts) in [
            (0, false),
            (2, false),
            (4, true),
            (14, true),
            (60, false),
            (62, false),
            (63, true),
        ] {
            let now = began + Duration::from_secs(seconds);
            assert_eq!(has_lasted(&mut problems, "no answer", now), lasts, "{seconds}");
        }
    }
}
