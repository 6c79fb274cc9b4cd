//! Keeps what a script has logged or thrown out of the reason why a runner ended.
//!
//! That reason goes into result files and the pod's status. A build server masks secrets only in its log.

use protocol::error_message::exception_name;
use protocol::exit;
use tracing::warn;

use super::log_entry::{Entry, place_in, short_line};

/// How k6's message about failed thresholds begins.
pub const THRESHOLDS: &str = "thresholds on metrics";
/// Some versions of k6 throw this in the script, and `tminus` has advice for it.
const NO_MODULE: &str = "couldn't be retrieved from the resolved url";

#[derive(Debug, Clone, Default)]
pub struct K6Error {
    /// k6's own words, or else the kind and place of the script's error, such as `TypeError at orders.js:12`. Empty if
    /// there was no error.
    pub reason: String,
    /// The whole error, if it has the script's words. It is only for terminals and logs.
    pub of_script: Option<String>,
}

impl K6Error {
    /// `message` must have none of the script's words.
    pub fn of_k6(message: &str) -> Self {
        Self { reason: short_line(message), of_script: None }
    }

    /// `code`: the exit code that k6 has for this error.
    pub fn of_script(message: &str, code: u8) -> Self {
        let kind = match (code, exception_name(message)) {
            (exit::SCRIPT_ABORTED, _) => "the script aborted the test",
            (exit::SCRIPT_FAILED, _) => "the script failed the test",
            _ if message.contains(NO_MODULE) => &format!("a module {NO_MODULE}"),
            (_, Some(name)) => name,
            (exit::SCRIPT_THREW, None) => "an exception",
            (_, None) => "an error in k6's log",
        };
        let reason = match place_in(message) {
            Some(place) => format!("{kind} at {place}"),
            None => kind.to_owned(),
        };
        Self { reason, of_script: Some(short_line(message)) }
    }

    /// The last error of a k6 that exited with this code.
    pub fn from_entry(entry: &Entry, code: u8) -> Self {
        let message = entry.whole_message();
        if entry.is_from_script() || matches!(code, exit::SCRIPT_THREW | exit::SCRIPT_ABORTED) {
            Self::of_script(&message, code)
        } else {
            Self::of_k6(&message)
        }
    }

    /// The same for its last line. With `--log-format=raw`, that does not show who has written it.
    pub fn from_line(line: &str, code: u8) -> Self {
        match Entry::read_line(line) {
            Some(entry) => Self::from_entry(&entry, code),
            None if code == exit::THRESHOLDS && line.starts_with(THRESHOLDS) => Self::of_k6(line),
            None => Self::of_script(line, code),
        }
    }

    /// Puts a text such as `setup() failed` before it.
    #[must_use]
    pub fn after(&self, text: &str) -> Self {
        Self {
            reason: format!("{text}: {}", self.reason),
            of_script: self
                .of_script
                .as_ref()
                .map(|error| format!("{text}: {error}")),
        }
    }

    /// Logs the script's words, for a k6 whose log the user does not see. Returns the reason.
    pub fn log_words_of_script(self) -> String {
        if let Some(error) = self.of_script {
            warn!("{error}");
        }
        self.reason
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_k6s_own_words_are_in_the_reason() {
        for (code, fields, reason) in [
            (107, r#"msg="SECRET\n" hint="script exception""#, "an exception"),
            (
                107,
                r#"msg="GoError: SECRET\n\tat k6.Fail (native)\n\tat file:///t/a.js:4:2(3)\n""#,
                "GoError at a.js:4",
            ),
            (
                107,
                r#"msg="SECRETError: x\n\tat f (file:///t/a.js:4:2(3))\n""#,
                "an exception at a.js:4",
            ),
            (
                108,
                r#"msg="test aborted: SECRET at default (file:///t/a.js:1:93(6))""#,
                "the script aborted the test at a.js:1",
            ),
            (110, r#"msg="test marked as failed: SECRET""#, "the script failed the test"),
            (
                255,
                r#"msg="Uncaught (in promise) TypeError: SECRET\n\tat setup (file:///t/a.js:1:95(3))\n""#,
                "TypeError at a.js:1",
            ),
            (255, r#"msg="Uncaught (in promise) SECRET""#, "an error in k6's log"),
            (
                99,
                r#"msg="thresholds on metrics SECRET" source=console"#,
                "an error in k6's log",
            ),
            (
                99,
                r#"msg="thresholds on metrics 'a' failed""#,
                "thresholds on metrics 'a' failed",
            ),
            (255, r#"msg="a.js:1:66 Unexpected \";\"""#, r#"a.js:1:66 Unexpected ";""#),
        ] {
            let error = K6Error::from_line(&format!(r#"time="a" level=error {fields}"#), code);
            assert_eq!(error.reason, reason);
            assert_eq!(
                error.of_script.is_some_and(|all| all.contains("SECRET")),
                fields.contains("SECRET")
            );
        }
        for code in [99, 107, 255] {
            assert!(
                !K6Error::from_line("SECRET in a raw log", code)
                    .reason
                    .contains("SECRET")
            );
        }
    }
}
