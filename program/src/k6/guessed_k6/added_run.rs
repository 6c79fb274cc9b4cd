//! `--warm-up` and `--find-limit` run the main test's command with a part of its load. Its steps after k6, such as
//! `&& ./release`, must not follow such a run.

use std::ffi::OsString;

use super::shell_line::{is_k6_run, line_of_shell, program_of};
use super::shell_words::{Operator, ShellCommand, split_commands};
use super::{k6_in_shell, needs_shell, read_command, runs_k6_itself};
use crate::k6::k6_command::to_strings;
use crate::warn_once;

/// Makes `k6 run` replace the shell. Without `unset`, zsh would call the function again.
const END_WITH_K6: &str = r#"k6() { for k6_word in "$@"; do if [ "$k6_word" = run ]; then unset -f k6; exec k6 "$@"; fi; done; command k6 "$@"; }; "#;
const GROUP_STARTS: [&str; 6] = ["{", "if", "for", "while", "until", "case"];
const GROUP_ENDS: [&str; 4] = ["}", "fi", "done", "esac"];
/// These cannot start k6.
const PREPARATIONS: [&str; 5] = ["cd", "echo", "export", "set", "sleep"];

const REFUSAL: &str = "--warm-up cannot end this command after k6, so what follows would run before the main test: \
    start k6 with a plain `k6 run`, outside any pipe or subshell, or put the rest under `if [ $TMINUS_STAGE = main ]`";

#[derive(Debug, Clone, Copy, PartialEq)]
enum AddedRunEnd {
    /// Nothing follows k6, or the line tells the stages apart itself.
    Safe,
    /// `END_WITH_K6` ends it.
    ByFunction,
    /// It ends with a program such as `npm run load`, whose steps cannot be seen.
    Hidden,
    Unsafe,
}

/// A run of the user's command that tminus adds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AddedRun {
    WarmUp,
    Trial,
}

impl AddedRun {
    /// Returns the position of a word that this run's command must replace, with the new word. None if the command stays
    /// as it is. Warns if steps after k6 may then run, and fails if a warm-up would surely run some.
    pub fn change_command(
        self,
        command: &[OsString],
    ) -> Result<Option<(usize, String)>, &'static str> {
        let words = to_strings(command);
        let of_shell = line_of_shell(&words);
        let k6 = read_command(command.to_vec());
        if runs_k6_itself(&k6) && !needs_shell(&read_command(command[..=k6.program].to_vec())) {
            return Ok(None);
        }
        // An unknown shell may get the line, such as an image's entrypoint.
        let of_any_program = words.iter().position(|word| !k6_in_shell(word).is_empty());
        let ending = match of_shell.or(of_any_program) {
            Some(position) => ending_of_line(&words[position], self.variable()),
            None => AddedRunEnd::Hidden,
        };
        match (ending, of_shell) {
            (AddedRunEnd::Safe, _) => {}
            (AddedRunEnd::ByFunction, Some(position)) => {
                if self == Self::Trial {
                    warn_once("--find-limit runs the shell line only up to its first `k6 run`");
                }
                return Ok(Some((position, format!("{END_WITH_K6}{}", words[position]))));
            }
            (AddedRunEnd::ByFunction | AddedRunEnd::Unsafe, _) if self == Self::WarmUp => {
                return Err(REFUSAL);
            }
            _ => warn_once(self.warning_of_later_steps()),
        }
        Ok(None)
    }

    pub fn warning_of_later_steps(self) -> &'static str {
        match self {
            Self::WarmUp => {
                "--warm-up runs the whole command, with anything that follows k6: skip that if TMINUS_STAGE is warm-up"
            }
            Self::Trial => {
                "each trial of --find-limit also runs anything that follows k6: skip that if TMINUS_LOAD is set"
            }
        }
    }

    /// The variable that a command can test to recognize this run.
    fn variable(self) -> &'static str {
        match self {
            Self::WarmUp => "TMINUS_STAGE",
            Self::Trial => "TMINUS_LOAD",
        }
    }
}

fn ending_of_line(line: &str, variable: &str) -> AddedRunEnd {
    let commands = split_commands(line);
    let k6_positions: Vec<_> = (0..commands.len())
        .filter(|index| is_k6_run(&commands[*index]))
        .collect();
    if let Some(first) = k6_positions.first() {
        let has_trap = commands.iter().any(|command| program_of(command) == "trap");
        if !has_trap && ends_line(&commands[*first..]) {
            return AddedRunEnd::Safe;
        }
        if k6_positions
            .iter()
            .all(|position| can_replace_shell(&commands, *position))
        {
            return AddedRunEnd::ByFunction;
        }
    }
    if commands
        .iter()
        .any(|command| tests_variable(command, variable))
    {
        AddedRunEnd::Safe
    } else if k6_in_shell(line).is_empty() && has_one_step(&commands) {
        AddedRunEnd::Hidden
    } else {
        AddedRunEnd::Unsafe
    }
}

/// Such as `[ $TMINUS_STAGE = main ]`. The stage in the name of a file ends nothing.
fn tests_variable(command: &ShellCommand, variable: &str) -> bool {
    let is_test = matches!(program_of(command), "[" | "[[" | "test" | "case");
    is_test && command.words.iter().any(|word| word.contains(variable))
}

/// Whether the shell itself calls `k6` at this position, and not a subshell or another program.
fn can_replace_shell(commands: &[ShellCommand], position: usize) -> bool {
    let calls_k6 = matches!(program_of(&commands[position]), "k6" | "exec");
    // `k6 run a.js && sync &` runs in the background as a whole.
    let may_be_in_background = commands[position..]
        .iter()
        .any(|command| command.ends_with == Operator::Background);
    calls_k6
        && !may_be_in_background
        && !may_be_in_pipe(commands, position)
        && !is_in_brackets(commands, position)
}

/// Whether a pipe leads to or from this command, or a group of commands that may contain it.
fn may_be_in_pipe(commands: &[ShellCommand], position: usize) -> bool {
    for (index, [writer, reader]) in commands.array_windows().enumerate() {
        let is_in_writer =
            index == position || (index > position && begins_with(writer, &GROUP_ENDS));
        let is_in_reader =
            index + 1 == position || (index < position && begins_with(reader, &GROUP_STARTS));
        if writer.ends_with == Operator::Pipe && (is_in_writer || is_in_reader) {
            return true;
        }
    }
    false
}

/// Whether a command is in a subshell, or in what may be a function, which can be called from anywhere.
fn is_in_brackets(commands: &[ShellCommand], position: usize) -> bool {
    let mut parentheses: u32 = 0;
    for command in &commands[..position] {
        match command.ends_with {
            Operator::Open => parentheses += 1,
            // The patterns of a `case` have no `(`.
            Operator::Close => parentheses = parentheses.saturating_sub(1),
            _ => {}
        }
    }
    let words = commands[..=position]
        .iter()
        .flat_map(|command| &command.words);
    let count = |brace: &str| words.clone().filter(|word| *word == brace).count();
    parentheses > 0 || count("{") > count("}")
}

/// Whether nothing but `| tee` follows the first of these commands.
fn ends_line(commands: &[ShellCommand]) -> bool {
    match commands {
        [last] => last.ends_with == Operator::Next,
        [first, rest @ ..] => {
            first.ends_with == Operator::Pipe && program_of(&rest[0]) == "tee" && ends_line(rest)
        }
        [] => true,
    }
}

fn has_one_step(commands: &[ShellCommand]) -> bool {
    let is_preparation = |command: &ShellCommand| {
        program_of(command).is_empty() || PREPARATIONS.contains(&program_of(command))
    };
    let first_step = commands.iter().position(|command| !is_preparation(command));
    ends_line(&commands[first_step.unwrap_or(commands.len())..])
}

fn begins_with(command: &ShellCommand, words: &[&str]) -> bool {
    command
        .words
        .first()
        .is_some_and(|first| words.contains(&first.as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_step_follows_the_k6_of_a_warm_up() {
        let by_function = [
            "k6 run a.js || true",
            "k6 version && X='a b' k6 --quiet run a.js >log 2>&1 && ./release | tee log",
            "if ! k6 run -e \"A=$(date | cut -c1)\" $(SCRIPT); then ./page; fi # | a",
            "proxy & (cd a; make)\nk6 run - <<'EOF'\nf(a | b); it's\nEOF\n./release",
            "f() { ./release; }; trap f EXIT; if ls | grep a; then exec k6 run a.js; fi",
        ];
        let safe = [
            "cd a && timeout 600 k6 run a.js 2>&1 | tee log\n",
            "cat a.js | k6 run -",
            "k6 run a.js | tee log && [ $TMINUS_STAGE = main ] && ./release",
        ];
        let hidden = ["cd a && A=b npm run load", "./load.sh | tee log"];
        let not_safe = [
            "k6 run a.js | tee log && ./release",
            "k6 run a.js | tee $TMINUS_STAGE.log && ./release # ; [ $TMINUS_STAGE ]",
            "k6 run a.js | ./release",
            "k6 run a.js |& tee log; ./release",
            "cat a.js | k6 run - && ./release",
            "timeout 600 k6 run a.js && ./release",
            "command k6 run a.js; ./release",
            "/usr/bin/k6 run a.js\n./release",
            "(cd a && k6 run a.js) && ./release",
            "{ k6 run a.js; } | tee log; ./release",
            "ls | while read a; do k6 run $a; done; ./release",
            "k6 run a.js & wait; ./release",
            "k6 run a.js && sync & wait; ./release",
            "A=$(k6 run a.js); ./release",
            "A=`k6 run a.js`; ./release",
            "load() { k6 run a.js; }; load | tee log; ./release",
            "trap ./release EXIT; k6 run a.js | tee log",
            "sh -c 'k6 run a.js && ./release'",
            "if a; then k6 run a.js; else nice k6 run b.js; fi; ./release",
            "./load.sh && ./release",
            "$K6 run a.js && ./release",
        ];
        for (lines, expected) in [
            (&by_function[..], AddedRunEnd::ByFunction),
            (&safe, AddedRunEnd::Safe),
            (&hidden, AddedRunEnd::Hidden),
            (&not_safe, AddedRunEnd::Unsafe),
        ] {
            for line in lines {
                assert_eq!(ending_of_line(line, "TMINUS_STAGE"), expected, "{line}");
            }
        }
    }

    #[test]
    fn only_a_known_shell_gets_the_function() {
        let line = "k6 run a.js && ./release";
        for (words, expected) in [
            (&["k6", "run", "-e", "A=b && c", "a.js"][..], Ok(None)),
            (&["timeout", "9", "/bin/bash", "-eo", "pipefail", "-c", line], Ok(Some(6))),
            (&["sh", "-ec", "\"$@\" && ./release", "--", "k6", "run", "a.js"], Err(REFUSAL)),
            (&["fish", "-c", line], Err(REFUSAL)),
            (&["fish", "-c", "k6 run a.js"], Ok(None)),
        ] {
            let command: Vec<_> = words.iter().map(OsString::from).collect();
            let position_in = |run: AddedRun| {
                Ok(run
                    .change_command(&command)?
                    .map(|(position, _word)| position))
            };
            assert_eq!(position_in(AddedRun::WarmUp), expected, "{words:?}");
            assert_eq!(position_in(AddedRun::Trial), expected.or(Ok(None)), "{words:?}");
        }
    }
}
