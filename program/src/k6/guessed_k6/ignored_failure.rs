//! Recognizes a shell line such as `k6 run a.js || true`, which succeeds even if k6 fails.
//!
//! Its exit code cannot show that: the agent hides a runner's own failed threshold, because `tminus` judges all runners.

use std::ffi::OsString;

use super::shell_line::{is_k6_run, line_of_shell, program_of};
use super::shell_words::{Operator, ShellCommand, split_commands};
use crate::k6::k6_command::to_strings;

/// False if that cannot be seen, as with a script in a file.
pub fn ignores_failure_of_k6(command: &[OsString]) -> bool {
    let words = to_strings(command);
    let Some(position) = line_of_shell(&words) else {
        return false;
    };
    let commands = split_commands(&words[position]);
    let Some(k6) = commands.iter().position(is_k6_run) else {
        // Any step may start k6, as in `./warm-up.sh || true`.
        return matches!(&commands[..], [.., step, last] if step.ends_with == Operator::Or && !may_fail(last));
    };
    if program_of(&commands[k6]) == "exec" {
        return false;
    }

    let mut options: Vec<_> = words[..position].iter().collect();
    for set in commands[..k6]
        .iter()
        .filter(|command| program_of(command) == "set")
    {
        options.extend(&set.words);
    }
    let has_pipefail = options.iter().any(|word| *word == "pipefail");
    let exits_on_error = exits_on_error(&options);

    // Follow k6's exit code to the first operator that drops it.
    for (index, command) in commands.iter().enumerate().skip(k6) {
        let later = &commands[index + 1..];
        let goes_on = !later.is_empty() && !later.iter().any(may_fail);
        match command.ends_with {
            Operator::And => {}
            Operator::Pipe if has_pipefail => {}
            Operator::Pipe | Operator::Or => return goes_on,
            Operator::Next => return goes_on && !exits_on_error,
            Operator::Background | Operator::Open | Operator::Close => return false,
        }
    }
    false
}

/// Whether the last of `-e` and `+e` is `-e`, also in a group such as `-euo`.
fn exits_on_error(options: &[&String]) -> bool {
    let mut is_on = false;
    for word in options {
        if *word == "errexit" {
            is_on = true;
        } else if word.starts_with(['-', '+']) && !word.starts_with("--") && word.contains('e') {
            is_on = word.starts_with('-');
        }
    }
    is_on
}

/// Whether a command after k6 is there to pass a failure on, as `exit $?` is.
fn may_fail(command: &ShellCommand) -> bool {
    let has_word = |wanted: &str| command.words.iter().any(|word| word == wanted);
    if has_word("exit") {
        return !has_word("0");
    }
    // `[ $? = 99 ]` accepts exactly the failed thresholds.
    let tests_code = matches!(program_of(command), "[" | "[[" | "test") && !has_word("99");
    tests_code || program_of(command) == "false"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_is_ignored_if_the_shell_would_go_on_and_succeed() {
        for (flags, line, expected) in [
            ("-c", "k6 run a.js || true", true),
            ("-ec", "cd /t && tminus-agent -- k6 run a.js ||\n  :", true),
            ("-c", "k6 run a.js || echo \"cold: $?\"", true),
            ("-c", "k6 run a.js || [ $? -eq 99 ]", true),
            ("-c", "k6 run a.js && ./reset || exit 0", true),
            ("-c", "k6 run a.js || true; ./reset", true),
            ("-c", "k6 run a.js; exit 0", true),
            ("-ec", "set +e\nk6 run a.js\necho done", true),
            ("-c", "k6 run a.js | tee log", true),
            ("-c", "set -o pipefail; k6 run a.js | tee log || true", true),
            ("-c", "./warm-up.sh || true", true),
            ("-c", "k6 run a.js", false),
            ("-c", "k6 run a.js\n", false),
            ("-c", "./wait.sh || true; k6 run a.js", false),
            ("-c", "k6 run a.js && echo done", false),
            ("-c", "k6 run a.js || exit 1", false),
            ("-c", "k6 run a.js || { echo cold; exit 1; }", false),
            ("-c", "k6 run a.js; code=$?; ./upload; exit $code", false),
            ("-ec", "k6 run a.js; ./upload || true", false),
            ("-c", "set -eu\nk6 run a.js\necho done", false),
            ("-c", "set -o pipefail; k6 run a.js | tee log", false),
            ("-c", "exec k6 run a.js || true", false),
            ("-c", "k6 run a.js # || true", false),
            ("-c", "./warm-up.sh", false),
        ] {
            let command = ["tminus-agent", "--", "sh", flags, line].map(OsString::from);
            assert_eq!(ignores_failure_of_k6(&command), expected, "{flags} {line}");
        }
        assert!(!ignores_failure_of_k6(&["k6", "run", "-e", "A=b || true"].map(OsString::from)));
    }
}
