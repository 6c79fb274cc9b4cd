//! Finds the line that a command gives to a shell, and k6 in that line.

use std::path::Path;

use super::is_named_like_k6;
use super::shell_words::ShellCommand;
use crate::k6::k6_command::first_argument;

const SHELLS: [&str; 6] = ["sh", "ash", "bash", "dash", "ksh", "zsh"];
/// What may stand before a program without hiding a shell function of its name.
const KEYWORDS: [&str; 6] = ["if", "then", "elif", "else", "do", "!"];

pub fn is_shell(word: &str) -> bool {
    SHELLS.iter().any(|shell| Path::new(word).ends_with(shell))
}

/// The position of `LINE` in a command such as `bash -eo pipefail -c LINE`.
pub fn line_of_shell(words: &[String]) -> Option<usize> {
    let mut has_option_c = false;
    for (position, word) in words
        .iter()
        .enumerate()
        .skip_while(|(_, word)| !is_shell(word))
    {
        if word.starts_with('-') {
            has_option_c |= !word.starts_with("--") && word.contains('c');
        } else if has_option_c && word != "pipefail" {
            return Some(position);
        }
    }
    None
}

pub fn is_k6_run(command: &ShellCommand) -> bool {
    k6_of_run(command).is_some()
}

/// The word that names k6, if the command is a `k6 run`.
pub fn k6_of_run(command: &ShellCommand) -> Option<&String> {
    let words = &command.words;
    let starts_run = |&position: &usize| {
        is_named_like_k6(&words[position]) && first_argument(words, position) == Some("run")
    };
    let position = (0..words.len()).find(starts_run)?;
    (!only_prints(command)).then_some(&words[position])
}

pub fn only_prints(command: &ShellCommand) -> bool {
    matches!(program_of(command), "echo" | "printf")
}

/// The first word that is neither a keyword nor an assignment. Empty if there is none.
pub fn program_of(command: &ShellCommand) -> &str {
    let mut words = command.words.iter().map(String::as_str);
    words
        .find(|word| !KEYWORDS.contains(word) && !word.contains('='))
        .unwrap_or_default()
}
