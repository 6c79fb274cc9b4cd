//! Guesses from the words of a container's command whether and how it starts k6. tminus has to guess, because the
//! binaries are in the container's image, where it cannot run them to find out.

mod added_run;
mod final_sleep;
mod ignored_failure;
mod shell_line;
mod shell_words;

use std::ffi::OsString;
use std::path::Path;

use crate::K6Command;
use crate::k6::k6_command::{Action, first_argument, to_strings};
use shell_line::{k6_of_run, only_prints};
use shell_words::split_commands;

pub use added_run::AddedRun;
pub use final_sleep::{FinalSleep, final_sleep, shows_more_tests_than};
pub use ignored_failure::ignores_failure_of_k6;

/// Parses a container's command.
pub fn read_command(words: Vec<OsString>) -> K6Command {
    match find_k6_position(&to_strings(&words)) {
        Some(k6_position) => K6Command::with_program(words, k6_position),
        None => K6Command::without_run(words),
    }
}

/// Whether a command is a `k6 run` that starts k6 directly, not through a program such as `npm`.
pub fn runs_k6_itself(command: &K6Command) -> bool {
    let program_position = command.program;
    let program = command.words[program_position].to_string_lossy();
    command.action == Action::Run && is_named_like_k6(&program)
}

/// Whether a command is a shell that starts `k6 run`.
pub fn starts_k6_in_shell(command: &K6Command) -> bool {
    if command.action == Action::Run {
        // `run` is a separate word, as in `k6 run a.js`. A shell gets its whole script as a single word.
        return false;
    }
    // Any word may be the shell script, such as the last one in `sh -c "k6 run a.js"`.
    let words = to_strings(&command.words);
    words.iter().any(|word| !k6_in_shell(word).is_empty())
}

/// Whether a command is a shell or a shell script by its name, so that its image must have a shell.
pub fn needs_shell(command: &K6Command) -> bool {
    let words = to_strings(&command.words);
    words
        .iter()
        .any(|word| shell_line::is_shell(word) || word.ends_with(".sh"))
}

/// Whether a command runs a test with k6.
pub fn makes_load(command: &K6Command) -> bool {
    // Require `k6` somewhere in the command, because `read_command` classifies even `npm run build` as `Action::Run`.
    let names_k6 = to_strings(&command.words)
        .iter()
        .any(|word| word.contains("k6"));
    names_k6 && (command.action == Action::Run || starts_k6_in_shell(command))
}

/// Finds the position of the k6 binary in a `k6 run` command: the word that has `run` as its first argument.
///
/// k6 may have another name, such as `my-k6`. Another program may start it, as in `nice -n 5 k6 run a.js`, and that
/// program's flags are unknown here. So this tries each word that could name k6.
fn find_k6_position(words: &[String]) -> Option<usize> {
    let mut exactly_k6 = Vec::new();
    let mut containing_k6 = Vec::new();
    for (position, word) in words.iter().enumerate() {
        if file_name(word) == "k6" {
            exactly_k6.push(position);
        } else if word.contains("k6") {
            containing_k6.push(position);
        }
    }
    // Try exact names first: in `/home/k6/bin/uv run k6 run a.js`, the path of `uv` contains `k6` too.
    for position in exactly_k6.iter().chain(&containing_k6) {
        match first_argument(words, *position) {
            Some("run") => return Some(*position),
            // `k6 cloud run` generates its load elsewhere.
            Some("cloud") => return None,
            // Try the next word. This one may be a user name, as in `sudo -u k6 my-k6 run a.js`, or k6 may have another
            // subcommand, as in `k6 version`.
            _ => {}
        }
    }
    // Assume that the first word is a renamed k6, as in `/opt/load-generator run a.js`, unless the real `k6` appears
    // later, as in `uv run k6 version`.
    if exactly_k6.is_empty() && first_argument(words, 0) == Some("run") {
        return Some(0);
    }
    None
}

/// The k6 binary of each `k6 run` in a shell script: `/opt/k6` in `cd /test && exec /opt/k6 run main.js`.
pub fn k6_in_shell(text: &str) -> Vec<String> {
    // A `\` at the end of a line continues the command on the next one.
    let text = text.replace("\\\n", " ");
    let mut programs = Vec::new();
    // Line by line, because a here-document may be code too.
    for command in text.lines().flat_map(split_commands) {
        if let Some(program) = k6_of_run(&command) {
            programs.push(program.clone());
        } else if !only_prints(&command) {
            // So may a word, as in `sh -c 'k6 run a.js'` or `$(k6 run a.js)`.
            for word in command.words.iter().filter(|word| word.contains(' ')) {
                programs.extend(k6_in_shell(&word.replace('(', ";")));
            }
        }
    }
    programs
}

/// Whether a program's name looks like k6: `/usr/bin/k6`, `my-k6` or `k6-v2`. A script such as `/run-k6.sh` is not k6,
/// but may start it.
fn is_named_like_k6(program: &str) -> bool {
    let name = file_name(program);
    name.contains("k6") && !name.ends_with(".sh")
}

fn file_name(program: &str) -> &str {
    let name = Path::new(program).file_name().unwrap_or_default();
    name.to_str().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn k6_is_found_in_a_text_for_a_shell() {
        for (text, programs) in [
            ("cd /test && exec k6 run a.js", &["k6"][..]),
            ("./k6 --quiet run a.js; /opt/my-k6 run b.js", &["./k6", "/opt/my-k6"]),
            ("A=k6 k6 \\\n  run a.js", &["k6"]),
            ("if ! \"k6\" run a.js; then exit 1; fi", &["k6"]),
            ("echo \"Preparing the k6 test run\"; curl http://shop", &[]),
            ("echo k6 run a.js", &[]),
            ("# k6 run a.js\nsleep 1 # before k6 run a.js", &[]),
            ("echo \"Build #5 or # 6\"; k6 $FLAGS run a.js", &["k6"]),
            ("k6 version; ./run a.js", &[]),
            ("A=$(./k6 run a.js); su load -c 'k6 run b.js'", &["./k6", "k6"]),
            ("sh <<EOF\nk6 run a.js\nEOF", &["k6"]),
            ("cp /scripts/k6.js /work/main.js", &[]),
        ] {
            assert_eq!(k6_in_shell(text), programs, "{text}");
        }
    }

    #[test]
    fn what_makes_load_is_known() {
        for (words, action) in [
            (&["k6", "version"][..], Action::Other),
            (&["k6", "inspect", "a.js"], Action::Other),
            (&["my-k6", "run", "a.js"], Action::Run),
            (&["k6", "--new-switch", "run", "a.js"], Action::Run),
            (&["k6", "--new-switch", "--log-format", "json", "run", "a.js"], Action::Run),
            (&["k6", "--new-flag", "value", "run", "a.js"], Action::Run),
            (&["k6", "--new-switch", "cloud", "run", "a.js"], Action::Other),
            (&["k6", "--config", "run", "inspect", "a.js"], Action::Other),
            (&["nice", "my-k6", "run", "a.js"], Action::Run),
            (&["my-k6", "run", "-e", "K6=/usr/bin/k6", "a.js"], Action::Run),
            (&["uv", "run", "k6", "version"], Action::Other),
            (&["k6", "cloud", "run", "a.js"], Action::Other),
            (&["k6", "cloud", "-e", "NAME=k6", "run", "a.js"], Action::Other),
            (&["sh", "-c", "cd /test && exec k6 run a.js"], Action::Other),
            (&["sh", "-c", "echo run; k6 version"], Action::Other),
            (&["sh", "-c", "cp /scripts/k6.js /work/main.js"], Action::Other),
        ] {
            let command = read_command(words.iter().map(OsString::from).collect());
            assert_eq!(command.action, action, "{words:?}");
            let is_shell = words
                .last()
                .is_some_and(|word| word.contains("exec k6 run"));
            assert_eq!(starts_k6_in_shell(&command), is_shell, "{words:?}");
        }
    }

    #[test]
    fn all_words_before_the_action_stay() {
        for start in [
            "k6",
            "./k6",
            "my-k6",
            "/opt/k6-v2",
            "/opt/load-generator",
            "nice k6",
            "nice my-k6",
            "nice -5 my-k6",
            "nice -n 5 xk6",
            "nice /opt/k6/bin/load-generator",
            "env -i A=/opt/k6 my-k6",
            "gosu k6 k6",
            "sudo -u k6 my-k6",
            "uv run k6",
            "uv run my-k6",
            "/home/k6/bin/uv run k6",
        ] {
            let command = command(&format!("{start} run -q --vus 3 /test/k6.js"));
            assert_eq!(command.action, Action::Run, "{start}");

            let archive = command.with_action("archive", &["-O", "-"], "vus", |_, _| None);
            assert_eq!(line(&archive), format!("{start} archive -O - --quiet /test/k6.js"));

            let new_value = |flag: &str, _: &str| (flag == "vus").then(|| "4".to_owned());
            let changed = command.with_action("run", &[], "", new_value);
            assert_eq!(line(&changed), format!("{start} run --quiet --vus=4 /test/k6.js"));
            let same = read_command(changed.clone()).with_action("run", &[], "", |_, _| None);
            assert_eq!(same, changed, "{start}");
        }
    }

    fn command(line: &str) -> K6Command {
        read_command(line.split(' ').map(OsString::from).collect())
    }

    fn line(words: &[OsString]) -> String {
        let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
        words.join(" ")
    }
}
