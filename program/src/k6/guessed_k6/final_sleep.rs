//! Recognizes a shell line such as `k6 run a.js; sleep 600`, which keeps its pod alive while a pipeline copies files.

use std::ffi::OsString;
use std::time::Duration;

use super::shell_line::{is_k6_run, line_of_shell, program_of};
use super::shell_words::{ShellCommand, split_commands};
use crate::k6::k6_command::to_strings;

/// A shorter sleep leaves no time to copy files. It is a step like any other, in which a sidecar may send its last data.
const MIN_SECONDS: f64 = 20.0;
/// How long the steps before the sleep may take. Nothing shows when they end, and the pipeline wants to copy files.
const MAX_SECONDS_OF_STEPS: f64 = 60.0;
/// These run a command once for each file or line.
const LOOPING_WORDS: [&str; 4] = ["xargs", "parallel", "-exec", "-execdir"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FinalSleep {
    RightAfterK6,
    /// Steps that may fail come between, such as an upload. Waiting this long for them leaves half of the sleep.
    AfterSteps(Duration),
}

/// None if the command does not end with such a sleep, or if that cannot be seen, as with a script in a file.
pub fn final_sleep(command: &[OsString]) -> Option<FinalSleep> {
    let has_one_test = !shows_more_tests_than(1, command);
    let command = to_strings(command);
    let mut steps = split_commands(&command[line_of_shell(&command)?]);
    steps.retain(is_step);
    let last = steps.pop()?;
    let mut words = last.words.iter().skip_while(|word| *word == "exec");
    if words.next()? != "sleep" {
        return None;
    }
    // A variable counts as a long time.
    let seconds = seconds_in(words.next()?).unwrap_or(f64::INFINITY);
    if seconds < MIN_SECONDS {
        return None;
    }
    let is_k6_last = steps
        .iter()
        .position(is_k6_run)
        .is_some_and(|k6| k6 + 1 == steps.len());
    Some(if is_k6_last && has_one_test {
        FinalSleep::RightAfterK6
    } else {
        FinalSleep::AfterSteps(Duration::from_secs_f64(MAX_SECONDS_OF_STEPS.min(seconds / 2.0)))
    })
}

/// Whether a shell line has a test to come after this many, and so is not at its final sleep. A `k6 run` in a loop always
/// counts, and one that may be an alternative to another never does.
pub fn shows_more_tests_than(done: usize, command: &[OsString]) -> bool {
    let command = to_strings(command);
    let line = line_of_shell(&command).map_or("", |position| &command[position]);
    let mut open_loops = 0;
    let mut is_alternative = false;
    let mut tests = 0;
    for step in split_commands(line) {
        match step.words.first().map_or("", String::as_str) {
            "do" => open_loops += 1,
            "done" => open_loops -= 1,
            "else" | "elif" | "case" => is_alternative = true,
            "fi" | "esac" => is_alternative = false,
            _ => {}
        }
        if (is_k6_run(&step) && open_loops > 0) || repeats_k6(&step) {
            return true;
        }
        tests += usize::from(is_k6_run(&step) && !is_alternative);
    }
    tests > done
}

/// Such as `xargs -n1 k6 run`, or `find . -exec sh -c 'k6 run "$0"' {} \;`.
fn repeats_k6(step: &ShellCommand) -> bool {
    let is_loop = |word: &String| LOOPING_WORDS.contains(&word.rsplit('/').next().unwrap_or(word));
    let is_line_with_k6 = |word: &String| split_commands(word).iter().any(is_k6_run);
    step.words.iter().any(is_loop) && (is_k6_run(step) || step.words.iter().any(is_line_with_k6))
}

/// False for what takes no time after k6, such as `code=$?`.
fn is_step(command: &ShellCommand) -> bool {
    !matches!(
        program_of(command),
        "" | ":" | "true" | "echo" | "printf" | "tee" | "touch" | "exit"
    )
}

fn seconds_in(time: &str) -> Option<f64> {
    match time.strip_suffix('m') {
        Some(minutes) => Some(60.0 * minutes.parse::<f64>().ok()?),
        None => time.trim_end_matches('s').parse().ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::FinalSleep::{AfterSteps, RightAfterK6};
    use super::*;

    fn steps_get(seconds: u64) -> Option<FinalSleep> {
        Some(AfterSteps(Duration::from_secs(seconds)))
    }

    #[test]
    fn a_pause_between_tests_is_not_the_final_sleep() {
        for (line, done, expected) in [
            ("k6 run a.js; sleep 30; k6 run b.js", 1, true),
            ("k6 run a.js; sleep 30; k6 run b.js", 2, false),
            ("for t in a b; do k6 run $t.js; sleep 30; done", 1, true),
            ("if k6 run a.js; then sleep 30; k6 run b.js; fi", 1, true),
            ("until curl shop; do sleep 1; done; k6 run a.js", 1, false),
            ("if [ $A ]; then k6 run a.js; else k6 run b.js; fi", 1, false),
        ] {
            let command = ["sh", "-c", line].map(OsString::from);
            assert_eq!(shows_more_tests_than(done, &command), expected, "{line} {done}");
        }
    }

    #[test]
    fn only_a_long_sleep_at_the_end_holds_the_pod() {
        for (line, expected) in [
            ("k6 run a.js; sleep 50", Some(RightAfterK6)),
            (
                "k6 run a.js | tee log && exec sleep infinity # for kubectl cp",
                Some(RightAfterK6),
            ),
            (
                "k6 run a.js\ncode=$?\necho done\nsleep \"$KEEP\"\nexit $code\n",
                Some(RightAfterK6),
            ),
            ("k6 run a.js || true; touch /tmp/done; sleep 5m", Some(RightAfterK6)),
            ("k6 run a.js && ./check.sh && sleep 60s", steps_get(30)),
            ("k6 run a.js && ./check.sh && sleep 1.5m", steps_get(45)),
            ("k6 run a.js && ./check.sh && sleep 1h", steps_get(60)),
            ("k6 run a.js && ./check.sh && sleep $KEEP", steps_get(60)),
            ("k6 run a.js; k6 run b.js; sleep 600", steps_get(60)),
            ("./run.sh; sleep 600", steps_get(60)),
            ("k6 run a.js && sleep 15", None),
            ("sleep 50; k6 run a.js", None),
            ("k6 run a.js; sleep 50; ./check.sh", None),
            ("k6 run a.js; until ./upload.sh; do sleep 30; done", None),
        ] {
            let command = ["tminus-agent", "--", "sh", "-ec", line].map(OsString::from);
            assert_eq!(final_sleep(&command), expected, "{line}");
        }
    }

    #[test]
    fn a_program_that_repeats_k6_is_a_loop() {
        for (line, is_loop) in [
            ("ls *.js | xargs -n1 k6 run", true),
            (r"find . -name '*.js' -exec k6 run {} \;", true),
            ("ls | /usr/bin/xargs -I{} sh -c 'k6 run {}'", true),
            ("ls *.log | xargs rm; k6 run a.js", false),
        ] {
            let command = ["sh", "-c", &format!("{line}; sleep 600")].map(OsString::from);
            assert_eq!(shows_more_tests_than(5, &command), is_loop, "{line}");
            assert_eq!(final_sleep(&command) == steps_get(60), is_loop, "{line}");
        }
    }
}
