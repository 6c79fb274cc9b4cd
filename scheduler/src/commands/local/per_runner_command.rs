//! Recognizes a command that is written to run once in each runner, because it asks which runner it is in.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use program::comments::{Comments, has_name, without_comments};
use program::posing::find_real_program;
use program::read_text;
use program::terminal::print_error_line;
use serde_json::Value;

use crate::cli::CommandRuns;

const RUNNER_VARIABLES: [&str; 2] = ["TMINUS_INDEX", "TMINUS_RUNNER"];
/// Programs that read a script which the command does not name.
const SCRIPTS_OF_PROGRAMS: [(&str, &[&str]); 4] = [
    ("make", &["GNUmakefile", "makefile", "Makefile"]),
    ("npm", &["package.json"]),
    ("pnpm", &["package.json"]),
    ("yarn", &["package.json"]),
];
/// The languages whose comments begin with `//` or `/*`.
const EXTENSIONS_WITH_SLASHES: [&str; 9] =
    ["js", "mjs", "cjs", "ts", "mts", "go", "java", "groovy", "kts"];
/// A larger file is a binary or data.
const MAX_SCRIPT_BYTES: u64 = 1 << 20;

/// How often a command runs: as the user has `chosen`, or else as its code suggests.
pub fn how_often(command: &[OsString], chosen: Option<CommandRuns>) -> CommandRuns {
    if let Some(chosen) = chosen {
        return chosen;
    }
    let Some(variable) = mentioned_runner_variable(command) else {
        return CommandRuns::Once;
    };
    print_error_line(format_args!(
        "each runner runs the whole command, because it mentions {variable}. Its output is in runner-*.log. To run \
         it only once: --command-runs once"
    ));
    CommandRuns::PerRunner
}

/// The variable for a single runner that a command mentions, in its words or in a script file that it starts. Comments
/// do not count.
fn mentioned_runner_variable(command: &[OsString]) -> Option<&'static str> {
    let words = command
        .iter()
        .map(|word| without_comments(&word.to_string_lossy(), Comments::Hash));
    let line = words.collect::<Vec<_>>().join(" ");
    let mut files: Vec<_> = command.iter().map(PathBuf::from).collect();
    files.extend(find_real_program(&command[0].to_string_lossy()));
    // One word can be a whole line for a shell.
    for word in line.split([' ', ';']) {
        files.push(word.into());
        for (program, scripts) in SCRIPTS_OF_PROGRAMS {
            if Path::new(word).ends_with(program) {
                files.extend(scripts.iter().map(PathBuf::from));
            }
        }
    }
    let mut texts = vec![line];
    texts.extend(files.iter().filter_map(|file| read_script(file)));
    texts.iter().find_map(|text| variable_in(text))
}

/// A script's code. None if there is no such script, or if it is one for k6, which gets the variables in any case.
fn read_script(file: &Path) -> Option<String> {
    let metadata = fs::metadata(file).ok()?;
    if !metadata.is_file() || metadata.len() > MAX_SCRIPT_BYTES {
        return None;
    }
    let text = read_text(file).ok()?;
    if file.ends_with("package.json") {
        return scripts_of_package(&text);
    }
    let code = without_comments(&text, comments_in(file, &text));
    let is_for_k6 = code.contains("__ENV") && !text.starts_with("#!");
    if is_for_k6 { None } else { Some(code) }
}

fn comments_in(file: &Path, text: &str) -> Comments {
    let extension = file.extension().unwrap_or_default().to_string_lossy();
    let first_line = text.lines().next().unwrap_or_default();
    let is_run_by_node = first_line.starts_with("#!") && first_line.contains("node");
    if is_run_by_node || EXTENSIONS_WITH_SLASHES.contains(&extension.as_ref()) {
        Comments::Slashes
    } else {
        Comments::Hash
    }
}

/// The shell lines in a `package.json`.
fn scripts_of_package(json: &str) -> Option<String> {
    let package: Value = serde_json::from_str(json).ok()?;
    let lines: Vec<_> = package["scripts"]
        .as_object()?
        .iter()
        // JSON has no comments, so people use such names for them.
        .filter(|(name, _line)| !name.starts_with("//"))
        .map(|(_name, line)| without_comments(line.as_str().unwrap_or_default(), Comments::Hash))
        .collect();
    Some(lines.join("\n"))
}

fn variable_in(code: &str) -> Option<&'static str> {
    // Only whole names count: `TMINUS_RUNNERS` is the same in all runners.
    RUNNER_VARIABLES
        .into_iter()
        .find(|variable| has_name(code, variable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_need_not_be_utf_8() {
        let script = tempfile::NamedTempFile::new().unwrap();
        fs::write(&script, b"#!/bin/sh\n# f\xfcr jeden\necho $TMINUS_INDEX\n").unwrap();
        assert_eq!(mentioned_runner_variable(&[script.path().into()]), Some("TMINUS_INDEX"));
    }

    #[test]
    fn only_a_command_that_asks_for_its_runner_runs_in_each() {
        let directory = tempfile::tempdir().unwrap();
        let (index, runner) = (Some("TMINUS_INDEX"), Some("TMINUS_RUNNER"));
        for (line, name, content, expected) in [
            ("k6 run -e PART=${TMINUS_INDEX} a.js", "a", "", index),
            ("echo $TMINUS_RUNNERS", "a", "", None),
            ("k6 run a.js # by $TMINUS_INDEX", "a", "", None),
            ("", "my load", "k6 run a.js >$TMINUS_RUNNER.txt", runner),
            ("", "a.sh", "# By TMINUS_INDEX.\nk6 run a.js", None),
            ("", "a.sh", "# For __ENV.\nk6 run -e PART=$TMINUS_INDEX a.js", index),
            ("", "a.js", "const part = process.env.TMINUS_INDEX;", index),
            ("", "a.js", "const part = __ENV.TMINUS_INDEX;", None),
            ("", "a.js", "/* TMINUS_INDEX */ run(); // TMINUS_RUNNER", None),
            ("", "a", "#!/usr/bin/env node\n// TMINUS_INDEX", None),
            ("", "package.json", r#"{"scripts": {"a": "k6 run $TMINUS_INDEX.js"}}"#, index),
            (
                "",
                "package.json",
                r#"{"scripts": {"//": "TMINUS_INDEX", "a": "k6 # TMINUS_INDEX"}}"#,
                None,
            ),
        ] {
            let file = directory.path().join(name);
            fs::write(&file, content).unwrap();
            let command = ["sh".into(), line.into(), file.clone().into()];
            assert_eq!(mentioned_runner_variable(&command), expected, "{line}{content}");
        }
    }
}
