//! Lets an option's text begin with a hyphen, as a commit's message may.
//!
//! With clap's `allow_hyphen_values`, `--note $EMPTY --wait` would lose its `--wait`, and with that its verdict.

use std::ffi::OsString;

use clap::{Arg, Command, CommandFactory};

use super::Cli;

/// The options whose values are free text, PromQL or YAML.
const WITH_FREE_TEXT: [&str; 4] = ["--note", "--history-name", "--query", "--pod"];

/// `--note '- 1.10'` becomes `'--note=- 1.10'`.
pub fn with_texts_attached(arguments: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut attached = Vec::new();
    let mut words = arguments.into_iter().peekable();
    // The words after `--` are for k6, or for the user's command.
    while let Some(mut word) = words.next_if(|word| word != "--") {
        if WITH_FREE_TEXT.iter().any(|option| word == *option)
            && let Some(text) =
                words.next_if(|next| only_looks_like_option(&next.to_string_lossy()))
        {
            word.push("=");
            word.push(text);
        }
        attached.push(word);
    }
    attached.extend(words);
    attached
}

fn only_looks_like_option(word: &str) -> bool {
    let name = word.split_once('=').map_or(word, |(name, _value)| name);
    word.starts_with('-') && word != "--" && !is_option(name)
}

fn is_option(name: &str) -> bool {
    let mut command = Cli::command();
    // This adds `--help`.
    command.build();
    let mut options = command.get_subcommands().flat_map(Command::get_arguments);
    options.any(|option| has_name(option, name))
}

fn has_name(option: &Arg, name: &str) -> bool {
    option
        .get_long()
        .is_some_and(|long| name == format!("--{long}"))
        || option
            .get_short()
            .is_some_and(|short| name == format!("-{short}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_may_begin_with_a_hyphen_unless_it_is_an_option() {
        // A bar separates the words.
        for (line, expected) in [
            ("--note|- 1.10|a.js", "--note=- 1.10|a.js"),
            ("--note|-fix|--history-name|--pay", "--note=-fix|--history-name=--pay"),
            ("--note|--wait is gone", "--note=--wait is gone"),
            (
                "--query|-sum(up{a=1})|--pod|---\nspec: {}",
                "--query=-sum(up{a=1})|--pod=---\nspec: {}",
            ),
            ("--note|pay|-u", "--note|pay|-u"),
            ("--note|--wait", "--note|--wait"),
            ("--note|--baseline-fail=10%", "--note|--baseline-fail=10%"),
            ("--note|-n|shop|--note|--help", "--note|-n|shop|--note|--help"),
            ("--note|--|make|--note|-x", "--note|--|make|--note|-x"),
            ("--results|--typo", "--results|--typo"),
        ] {
            let words = with_texts_attached(line.split('|').map(OsString::from));
            assert_eq!(words.join("|".as_ref()), expected);
        }
    }
}
