//! Finds and counts the errors in k6's log. k6 has neither a metric nor an API for them.

use std::collections::BTreeMap;

use measure::health::{MissingConnections, shortage_of_error};
use measure::{NewestErrors, SteadyTime, TENTH_OF_SECOND};
use program::k6_log::is_from_console;
use program::lock;
use protocol::{
    ErrorCounter, ErrorSource, LoggedError, MAX_ERRORS_OF_RUNNER, NEWEST_PROBLEMS, exit,
};

use super::k6_error::{K6Error, THRESHOLDS};
use super::log_entry::{Entry, start_of_fields};
use crate::k6::K6Exit;

/// An error's entry contains one of these, as text or as JSON. Looking for them saves parsing all other entries.
const ERROR_MARKS: [&str; 2] = [" level=error", r#""level":"error""#];
/// Each entry contains one of these, as text or as JSON.
const LOG_MARKS: [&str; 2] = [" level=", r#""level":"#];
/// On a terminal, each entry begins with one of these.
const LEVELS_ON_TERMINAL: [&str; 4] = ["DEBU[", "INFO[", "WARN[", ERROR_ON_TERMINAL];
const ERROR_ON_TERMINAL: &str = "ERRO[";
/// When k6 crashes, Go writes a line that begins with one of these.
const CRASH_MARKS: [&str; 2] = ["panic: ", "fatal error: "];
const EXIT_CODE_OF_CRASH: u8 = 2;
/// What k6's message about failed thresholds contains if a threshold with abortOnFail stops k6 early.
const ABORT_ON_FAIL: &str = "abortOnFail enabled";
/// How k6's message begins when the script calls `exec.test.fail()`.
const MARKED_AS_FAILED: &str = "test marked as failed";
/// k6's warning about a request that got no response.
const REQUEST_FAILED: &str = "Request Failed";
/// What k6 logs if the script's summary throws an exception, and if its own does.
const SUMMARY_ERROR_MARKS: [&str; 2] = ["at handleSummary (", "error while generating the summary"];
/// How many bytes of an entry on a terminal are kept, apart from its last line.
const MAX_ENTRY_LEN: usize = 64 << 10;

#[derive(Debug, Default)]
pub struct ErrorsInLog {
    /// Whether k6 has only a part of the load. It may then lack metrics or thresholds that the summary reads, or have no
    /// iterations at all. The test as a whole does not have the errors that follow from this.
    has_part_of_load: bool,
    counter: ErrorCounter,
    newest_kinds: NewestErrors,
    /// How many iterations threw an exception in each tenth of a second, by its beginning.
    exceptions_by_time: BTreeMap<SteadyTime, u64>,
    missing_connections: MissingConnections,
    /// The newest of k6's own errors. It is not counted yet, because it may be the reason why k6 exits.
    newest_of_k6: Option<LoggedError>,
    /// On a terminal, an error can take several lines, and only the last one shows its source.
    unfinished: Option<UnfinishedEntry>,
    last_error: Option<Entry>,
    /// The last line that does not look like k6's log, with its stack trace. If k6 cannot start, it may say why.
    other_line: Option<String>,
    /// The first line of Go's report of a crash.
    crash: Option<String>,
    /// Whether a line says that a threshold with abortOnFail stopped k6.
    mentions_abort_on_fail: bool,
    /// Whether a line says that the script called `exec.test.fail()`.
    mentions_test_fail: bool,
}

#[derive(Debug)]
struct UnfinishedEntry {
    text: String,
    logged_at: SteadyTime,
}

impl ErrorsInLog {
    pub fn new(has_part_of_load: bool) -> Self {
        Self { has_part_of_load, ..Self::default() }
    }

    /// Keeps this list up to date.
    pub fn sharing(self, newest_kinds: NewestErrors) -> Self {
        Self { newest_kinds, ..self }
    }

    /// Reads the next line of k6's output, with its line break.
    pub fn read_line(&mut self, line: &str) {
        let is_summary_error = contains_any(line, &SUMMARY_ERROR_MARKS) && !is_from_console(line);
        if self.has_part_of_load && is_summary_error {
            return;
        }
        self.read_part_of_error_on_terminal(line);
        let is_error = line.starts_with(ERROR_ON_TERMINAL) || self.read_error_in_one_line(line);
        // Each request can fail, so these lines are only searched, and not parsed.
        if !is_error
            && line.contains(REQUEST_FAILED)
            && let Some(shortage) = shortage_of_error(line)
            && !is_from_console(line)
        {
            self.missing_connections.count(shortage);
        }
        let is_crash = CRASH_MARKS.iter().any(|mark| line.starts_with(mark));
        let is_abort_on_fail = line.contains(ABORT_ON_FAIL) && k6_begins_with(line, THRESHOLDS);
        self.mentions_abort_on_fail |= is_abort_on_fail;
        self.mentions_test_fail |= k6_begins_with(line, MARKED_AS_FAILED);
        let is_in_log = begins_entry_on_terminal(line) || contains_any(line, &LOG_MARKS);
        if is_crash {
            self.crash = Some(line.to_owned());
        } else if !is_error && !is_in_log && !line.trim().is_empty() {
            self.keep_other_line(line);
        }
    }

    /// Counts the error in a line of text or JSON. Returns whether there is one.
    fn read_error_in_one_line(&mut self, line: &str) -> bool {
        if contains_any(line, &ERROR_MARKS)
            && let Some(entry) = Entry::read_line(line)
            && entry.is_error()
        {
            self.count(entry, SteadyTime::now());
            return true;
        }
        false
    }

    fn read_part_of_error_on_terminal(&mut self, line: &str) {
        if begins_entry_on_terminal(line) {
            self.end_entry_without_fields();
        }
        if line.starts_with(ERROR_ON_TERMINAL) {
            self.unfinished =
                Some(UnfinishedEntry { text: String::new(), logged_at: SteadyTime::now() });
        }
        let Some(unfinished) = &mut self.unfinished else {
            return;
        };
        let is_last_line = start_of_fields(line).is_some();
        if is_last_line || unfinished.text.len() < MAX_ENTRY_LEN {
            unfinished.text += line;
        }
        if is_last_line && let Some(finished) = self.unfinished.take() {
            self.count_on_terminal(&finished.text, finished.logged_at);
        }
    }

    /// Nothing marks the end of an entry without fields. The lines after its first may be k6's summary, for instance.
    fn end_entry_without_fields(&mut self) {
        if let Some(UnfinishedEntry { text, logged_at }) = self.unfinished.take() {
            self.count_on_terminal(text.lines().next().unwrap_or_default(), logged_at);
        }
    }

    fn count_on_terminal(&mut self, text: &str, logged_at: SteadyTime) {
        if let Some(entry) = Entry::read_error_on_terminal(text) {
            self.count(entry, logged_at);
        }
    }

    /// `logged_at`: when the agent read it. The times in k6's log are whole seconds, which do not show the order of
    /// errors.
    fn count(&mut self, entry: Entry, logged_at: SteadyTime) {
        let error = LoggedError {
            source: entry.source(),
            message: entry.message(),
            place: entry.place(),
            count: 1,
            first_at: logged_at.to_seconds_since_1970(),
        };
        self.last_error = Some(entry);
        match error.source {
            ErrorSource::Exception => {
                *self
                    .exceptions_by_time
                    .entry(logged_at.truncated_to(TENTH_OF_SECOND))
                    .or_default() += 1;
                self.add(error);
            }
            ErrorSource::Console => self.add(error),
            ErrorSource::K6 => {
                if let Some(earlier) = self.newest_of_k6.replace(error) {
                    self.add(earlier);
                }
            }
        }
    }

    fn add(&mut self, error: LoggedError) {
        let is_new_kind = self.counter.add(error.clone());
        if is_new_kind {
            let mut newest_kinds = lock(&self.newest_kinds);
            newest_kinds.insert(0, error);
            newest_kinds.truncate(NEWEST_PROBLEMS);
        }
    }

    /// Keeps a line that does not look like k6's log, for example with `--log-format=raw`.
    fn keep_other_line(&mut self, line: &str) {
        // The lines of a stack trace begin with a tab, and belong to the message before them.
        let is_stack_trace_line = line.starts_with('\t');
        match &mut self.other_line {
            Some(message) if is_stack_trace_line && message.len() < MAX_ENTRY_LEN => {
                *message += line
            }
            Some(_) if is_stack_trace_line => {}
            _ => self.other_line = Some(line.to_owned()),
        }
    }

    /// What the whole log says about a k6 process that exited with this code.
    pub fn into_exit(mut self, code: u8) -> K6Exit {
        self.end_entry_without_fields();
        let has_failed_by_itself = code != 0 && code != exit::SIGKILLED;
        // The last error of a k6 that failed only repeats how the runner ended, as in `thresholds have been crossed`.
        if let Some(error) = self.newest_of_k6
            && !has_failed_by_itself
        {
            self.counter.add(error);
        }
        let error = if !has_failed_by_itself {
            K6Error::default()
        } else if let Some(crash) = self.crash.filter(|_| code == EXIT_CODE_OF_CRASH) {
            K6Error::of_k6(&crash)
        } else if let Some(entry) = &self.last_error {
            K6Error::from_entry(entry, code)
        } else {
            // If k6 failed without logging an error, its other output may say why.
            self.other_line
                .map_or_default(|line| K6Error::from_line(&line, code))
        };
        K6Exit {
            code,
            error: Box::new(error),
            // Check the exit code too, because in a raw log, the script itself could have written k6's message.
            ended_by_threshold: self.mentions_abort_on_fail && code == exit::THRESHOLDS,
            is_marked_as_failed: self.mentions_test_fail,
            exceptions: Some(self.exceptions_by_time.values().sum()),
            exceptions_by_time: self.exceptions_by_time,
            logged_errors: self.counter.most_frequent(MAX_ERRORS_OF_RUNNER),
            missing_connections: self.missing_connections,
        }
    }
}

/// Whether a line has a message of k6 itself, and not of the script, that begins with these words.
fn k6_begins_with(line: &str, words: &str) -> bool {
    // This saves parsing all other lines.
    if !line.contains(words) {
        return false;
    }
    match Entry::read_line(line).or_else(|| Entry::read_error_on_terminal(line)) {
        Some(entry) => entry.source() == ErrorSource::K6 && entry.message().starts_with(words),
        // With `--log-format=raw`, a line is only its message.
        None => line.starts_with(words),
    }
}

fn begins_entry_on_terminal(line: &str) -> bool {
    LEVELS_ON_TERMINAL
        .iter()
        .any(|level| line.starts_with(level))
}

fn contains_any(line: &str, marks: &[&str]) -> bool {
    marks.iter().any(|mark| line.contains(mark))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn exit_after(log: &str, code: u8) -> K6Exit {
        let mut errors = ErrorsInLog::default();
        for line in log.split_inclusive('\n') {
            errors.read_line(line);
        }
        errors.into_exit(code)
    }

    #[test]
    fn errors_are_found_in_any_form_of_the_log() {
        let text = r#"
time="a" level=error msg="Error: no\ncart\n\tat k6.Fail (native)\n\tat pay (file:///t/a.js:4:2(3))\n" executor=e source=stacktrace
time="a" level=error msg="my executor=a" source=console
time="a" level=info msg="my level=error executor=a" source=console
time="a" level=error msg="cannot send" error=EOF
time="a" level=error msg="thresholds have been crossed"
"#;
        let json = r#"
{"executor":"e","level":"error","msg":"Error: no\ncart\n\tat file:///t/a.js:4:2(3)\n"}
{"level":"error","msg":"my executor=a","source":"console"}
{"level":"info","msg":"my level=error executor=a","source":"console"}
{"error":"EOF","level":"error","msg":"cannot send"}
{"level":"error","msg":"thresholds have been crossed"}
"#;
        let terminal = "
ERRO[0002] Error: no\r\ncart\r\n\tat pay (file:///t/a.js:4:2(3))  executor=e source=stacktrace\r
ERRO[0002] my executor=a       source=console\r
INFO[0002] my level=error executor=a   source=console\r
ERRO[0002] cannot send: EOF\r\n  TOTAL RESULTS\r
ERRO[0002] thresholds have been crossed\r
";
        for log in [text, json, terminal] {
            let k6_exit = exit_after(log, exit::THRESHOLDS);
            let mut found = Vec::new();
            for error in &k6_exit.logged_errors.most_frequent {
                found.push((error.source, error.message.as_str(), error.place.as_deref()));
            }
            let expected = [
                (ErrorSource::Exception, "Error: no cart", Some("a.js:4")),
                (ErrorSource::Console, "my executor=a", None),
                (ErrorSource::K6, "cannot send: EOF", None),
            ];
            assert_eq!(found, expected, "{log}");
            assert_eq!(k6_exit.exceptions, Some(1), "{log}");
            assert!(k6_exit.error.reason == "thresholds have been crossed", "{log}");
        }
    }

    #[test]
    fn only_k6_can_say_how_the_test_ended() {
        let marked = "test marked as failed: no cart";
        let aborted =
            "thresholds on metrics 'a' were crossed; at least one has abortOnFail enabled";
        for (form, is_believed) in [
            (r#"time="a" level=error msg="TEXT""#, true),
            (r#"{"level":"error","msg":"TEXT"}"#, true),
            ("ERRO[0002] TEXT", true),
            ("TEXT", true),
            (r#"time="a" level=error msg="TEXT" source=console"#, false),
            (r#"time="a" level=error msg="TEXT" executor=e source=stacktrace"#, false),
            (r#"time="a" level=warning msg="Request Failed" error="TEXT""#, false),
            (r#"{"level":"info","msg":"TEXT","source":"console"}"#, false),
            ("INFO[0002] TEXT   source=console", false),
            ("ERRO[0002] TEXT   source=console", false),
            ("the previous TEXT", false),
        ] {
            let k6_exit = |text| exit_after(&form.replace("TEXT", text), exit::THRESHOLDS);
            assert_eq!(k6_exit(marked).is_marked_as_failed, is_believed, "{form}");
            assert_eq!(k6_exit(aborted).ended_by_threshold, is_believed, "{form}");
        }
    }

    #[test]
    fn a_request_without_a_connection_is_counted_once_in_any_form_of_the_log() {
        for (form, is_counted) in [
            (r#"time="a" level=warning msg="Request Failed" error="TEXT""#, true),
            (r#"{"error":"TEXT","level":"warning","msg":"Request Failed"}"#, true),
            (r#"WARN[0002] Request Failed    error="TEXT""#, true),
            (
                r#"time="a" level=error msg="GoError: TEXT" executor=e source=stacktrace"#,
                false,
            ),
            (r#"time="a" level=info msg="Request Failed: TEXT" source=console"#, false),
            (r#"time="a" level=error msg="cannot send the samples" error="TEXT""#, false),
        ] {
            let line = form.replace("TEXT", "dial tcp 10.0.0.2:80: socket: too many open files");
            let missing = exit_after(&line, 0).missing_connections;
            assert_eq!(missing.shortage(2).is_some(), is_counted, "{form}");
            assert_eq!(missing.shortage(3), None, "{form}");
        }
    }

    #[test]
    fn a_stack_trace_belongs_to_its_message() {
        let log = "a.js\nError: \x1b[31mno file\x1b[0m\n\tat a.js:1\n\tat a.js:3\n\n";
        let error = exit_after(log, 107).error.of_script;
        assert_eq!(error.as_deref(), Some("Error: no file at a.js:1 at a.js:3"));
    }

    #[test]
    fn any_log_is_read() {
        bolero::check!().with_type().for_each(|text: &String| {
            let log = format!("ERRO[0] {text}\ntime=a level=error msg=\"\\n\\tat file://{text}");
            assert!(!exit_after(&log, 0).logged_errors.is_empty());
        });
    }
}
