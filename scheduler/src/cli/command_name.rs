//! The name of a command for `tminus local`. It must stay the same from run to run, and contain no secret.

use std::ffi::OsString;
use std::path::Path;

use results::OtherNames;

use super::script_position::is_script;

/// Programs whose first argument, or the one after `run`, names a task that the project defines.
const TASK_RUNNERS: [&str; 9] =
    ["npm", "pnpm", "yarn", "bun", "make", "just", "task", "mise", "rake"];

/// The name that a command gives its test, or else the name of its program, such as `sh` for `sh -c LINE`.
pub fn name_of_test(command: &[OsString]) -> String {
    name_in_command(command).unwrap_or_else(|| command.first().map_or_default(file_name))
}

/// The script's name without its directory, or the last word of a command such as `npm run load`.
pub fn name_in_command(command: &[OsString]) -> Option<String> {
    let script = command
        .iter()
        .find(|word| is_script(word) && can_be_name(word));
    let last_word = command
        .last()
        .filter(|_| ends_with_name(command) || ends_with_task(command));
    script.or(last_word).map(file_name)
}

/// Whether the last word is the program, a file, or a plain word that follows no flag. Any other may be a secret.
fn ends_with_name(command: &[OsString]) -> bool {
    let [.., previous, last] = command else {
        return command.iter().all(can_be_name);
    };
    let is_file = last == "-" || Path::new(last).is_file();
    let previous = previous.to_string_lossy();
    let may_be_value = previous.starts_with('-') && !previous.contains('=');
    is_file || (!may_be_value && is_plain_word(&last.to_string_lossy()))
}

/// Such as `npm run k6:dev`, `make load-100` or `./run.sh k6-soak`, whose digits belong to no token or build.
fn ends_with_task(command: &[OsString]) -> bool {
    let words: Vec<_> = command.iter().map(file_name).collect();
    let [before @ .., last] = &words[..] else {
        return false;
    };
    let is_runner = |word: &String| TASK_RUNNERS.contains(&word.as_str());
    let follows_runner = match before.iter().rfind(|word| !word.starts_with('-')) {
        Some(word) if word == "run" || word == "run-script" => before.iter().any(is_runner),
        previous => previous.is_some_and(is_runner),
    };
    let follows_flag = before.last().is_some_and(|word| word.starts_with('-'));
    let is_target =
        before.iter().any(|word| word == "make") || is_plain_word(&last.replace("k6", "k"));
    let is_whole_word = command
        .last()
        .is_some_and(|word| *word == **last && can_be_name(word));
    is_whole_word
        && last.starts_with(char::is_alphabetic)
        && (follows_runner || (is_target && !follows_flag))
}

pub fn other_names(command: &[OsString]) -> OtherNames {
    let scripts = command
        .iter()
        .filter(|word| is_script(word) && can_be_name(word));
    let last_word = command.last().filter(|word| can_be_name(word));
    OtherNames {
        current: name_of_test(command),
        scripts: scripts.map(file_name).collect(),
        program: command.first().map(file_name),
        last_word: last_word.map(file_name),
        ends_with_name: ends_with_name(command),
    }
}

/// Such as `load` or `test:soak`. Tokens have digits or capitals, or are long.
fn is_plain_word(word: &str) -> bool {
    const MAX_LEN: usize = 20;
    let is_plain = |char: char| char.is_lowercase() || "-_:".contains(char);
    word.len() <= MAX_LEN && word.starts_with(char::is_lowercase) && word.chars().all(is_plain)
}

/// A line for a shell, or a value such as `TOKEN=abc`, may be secret, and may differ from run to run.
fn can_be_name(word: &OsString) -> bool {
    let is_line_or_value = word.to_string_lossy().contains([' ', '\n', '=', '?']);
    !is_line_or_value || Path::new(word).is_file()
}

fn file_name(word: &OsString) -> String {
    let name = Path::new(word).file_name().unwrap_or_default();
    name.to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_script_a_file_or_a_plain_word_names_a_test() {
        for (line, expected) in [
            ("./load.sh", "load.sh"),
            ("./load.sh tests/shop.js --token secret", "shop.js"),
            ("make load", "load"),
            ("npm run k6:dev", "k6:dev"),
            ("npm --prefix perf run -s e2e:loadTest", "e2e:loadTest"),
            ("yarn load:eu-west-1", "load:eu-west-1"),
            ("make -C perf load-100", "load-100"),
            ("./load.sh k6-soak", "k6-soak"),
            ("npm run load -- build42", "npm"),
            ("just load hunter2", "just"),
            ("./load.sh run hunter2", "load.sh"),
            ("./load.sh 4711", "load.sh"),
            ("npm run --prefix=perf test:soak", "test:soak"),
            ("k6 run -q Cargo.toml", "Cargo.toml"),
            ("./load.sh --password secret", "load.sh"),
            ("./load.sh -psecret", "load.sh"),
            ("./load.sh hunter2", "load.sh"),
            ("./load.sh madeUpToken", "load.sh"),
            ("./load.sh correct-horse-battery-staple", "load.sh"),
            ("./load.sh https://shop/secret", "load.sh"),
            ("make load TOKEN=secret", "make"),
        ] {
            let command: Vec<_> = line.split(' ').map(OsString::from).collect();
            assert_eq!(name_of_test(&command), expected, "{line}");
        }
    }
}
