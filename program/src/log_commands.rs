//! Build servers execute some lines in a program's output: GitHub executes `::error::TEXT` at the beginning of a line,
//! and others `##vso[task.setvariable …]`, `##teamcity[…]` or `##[error]` anywhere. This module disables such commands,
//! because `tminus` prints text that a script controls, such as the names of checks.

use std::borrow::Cow;

/// Disables each such command by inserting a space: `::error` becomes `: :error`, and `##[error]` becomes `# #[error]`.
pub fn without_commands(text: &str) -> Cow<'_, str> {
    if !text.contains("::") && !text.contains("##") {
        return Cow::Borrowed(text);
    }
    let mut harmless = String::new();
    for line in text.split_inclusive('\n') {
        let line_with_colons_split = with_leading_colons_split(line);
        harmless += &with_hashes_split(&line_with_colons_split);
    }
    Cow::Owned(harmless)
}

/// Inserts a space into a `::` at the beginning of a line, even if the line is indented.
fn with_leading_colons_split(line: &str) -> String {
    if line.trim_start().starts_with("::") {
        line.replacen("::", ": :", 1)
    } else {
        line.to_owned()
    }
}

/// Inserts a space into each `##` that begins a command.
fn with_hashes_split(line: &str) -> String {
    let mut harmless = String::new();
    for (index, char) in line.char_indices() {
        let is_second_hash = char == '#' && harmless.ends_with('#');
        if is_second_hash && is_rest_of_command(&line[index + 1..]) {
            harmless.push(' ');
        }
        harmless.push(char);
    }
    harmless
}

/// Whether the text after a `##` makes it a command: it begins with an optional word and a `[`, as in `vso[`.
fn is_rest_of_command(text: &str) -> bool {
    text.trim_start_matches(|char: char| char.is_ascii_alphanumeric())
        .starts_with('[')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn orders_become_text_and_all_else_stays() {
        for (text, harmless) in [
            ("::error::a\n", ": :error::a\n"),
            ("a: b\n  ::set-output name=a::b", "a: b\n  : :set-output name=a::b"),
            ("✗ ##vso[task.setvariable]a", "✗ # #vso[task.setvariable]a"),
            ("##[error]a ##teamcity[b]", "# #[error]a # #teamcity[b]"),
            ("###[error]a", "## #[error]a"),
        ] {
            assert_eq!(without_commands(text), harmless);
        }
        for text in ["a::b ::c", "## a heading [1]", "pay › is paid\n", "\n\n"] {
            assert_eq!(without_commands(text), text);
        }
    }
}
