//! Gives the user's command the lines that the script logs in several runners, as it would get them from one k6.

use std::collections::HashSet;

use program::k6_log::{BEFORE_HANDLE_SUMMARY, is_about_k6, is_from_console};
use program::warn_once;
use protocol::RunnerName;

use super::runner_logs::NewLines;

/// The first runner's lines are not limited, just like those of one k6. All others share this number.
const MAX_LINES_OF_OTHERS: usize = 10_000;

#[derive(Default)]
pub struct ScriptLines {
    /// Until then, all runners log the same, so the first one stands for all.
    pub has_test_started: bool,
    /// Whether each k6 has its own verdict, because of `--start-only`.
    is_judged_by_k6: bool,
    lines_of_others: usize,
    /// The runners that have called handleSummary(). It logs about only a part of the test, or else `tminus` prints it.
    summarizing: HashSet<RunnerName>,
}

impl ScriptLines {
    pub fn new(is_judged_by_k6: bool) -> Self {
        Self { is_judged_by_k6, ..Self::default() }
    }

    /// Returns those of a runner's new lines that the command gets.
    pub fn choose(&mut self, runner: &RunnerName, is_first: bool, new: &NewLines) -> NewLines {
        // k6's own messages may be untrue for the whole test, as when a threshold fails for one runner.
        let hides_k6 = self.has_test_started && !self.is_judged_by_k6;
        let is_wanted_in_log = |line: &str| !(hides_k6 && is_about_k6(line));
        NewLines {
            // With `--log-output=stdout`, the log is between k6's progress and its summary.
            stdout: self.lines(runner, is_first, &new.stdout, is_from_console),
            logged_by_k6: self.lines(runner, is_first, &new.logged_by_k6, is_wanted_in_log),
        }
    }

    fn lines(
        &mut self,
        runner: &RunnerName,
        is_first: bool,
        text: &[u8],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Vec<u8> {
        let mut chosen = Vec::new();
        for line in String::from_utf8_lossy(text).split_inclusive('\n') {
            if line.contains(BEFORE_HANDLE_SUMMARY) {
                self.summarizing.insert(runner.clone());
            }
            if self.summarizing.contains(runner) || !is_wanted(line) {
                continue;
            }
            if is_first || self.admit_line_of_other() {
                chosen.extend(line.bytes());
            }
        }
        chosen
    }

    fn admit_line_of_other(&mut self) -> bool {
        if !self.has_test_started {
            return false;
        }
        if self.lines_of_others == MAX_LINES_OF_OTHERS {
            warn_once(
                "the script logs a lot, so only the first runner's lines follow. The logs have all",
            );
            return false;
        }
        self.lines_of_others += 1;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(lines: &mut ScriptLines, runner: &str, log: &str) -> String {
        let new = NewLines { stdout: Vec::new(), logged_by_k6: log.into() };
        let chosen = lines.choose(&runner.into(), runner == "first", &new);
        String::from_utf8(chosen.logged_by_k6).unwrap()
    }

    #[test]
    fn during_the_test_only_the_lines_of_the_script_are_chosen() {
        let mut lines = ScriptLines { has_test_started: true, ..ScriptLines::default() };
        for (line, is_chosen) in [
            (r#"time="a" level=info msg="token=1" source=console"#, true),
            (
                r#"time="a" level=error msg="Error: no cart" executor=e source=stacktrace"#,
                true,
            ),
            (r#"{"level":"info","msg":"token=1","source":"console"}"#, true),
            ("token=1", true),
            (
                r#"time="a" level=error msg="thresholds on metrics 'a' have been crossed""#,
                false,
            ),
            (r#"{"level":"warning","msg":"No script iterations fully finished"}"#, false),
            (BEFORE_HANDLE_SUMMARY, false),
            ("3 orders in all", false),
        ] {
            assert_eq!(chosen(&mut lines, "other", line) == line, is_chosen, "{line}");
        }
    }

    #[test]
    fn many_runners_add_a_limited_number_of_lines() {
        let mut lines = ScriptLines::default();
        let log = "a\n".repeat(6000);
        for (has_test_started, runner, expected) in [
            (false, "first", 6000),
            (false, "second", 0),
            (true, "second", 6000),
            (true, "third", 4000),
            (true, "first", 6000),
        ] {
            lines.has_test_started = has_test_started;
            assert_eq!(chosen(&mut lines, runner, &log).lines().count(), expected, "{runner}");
        }
    }
}
