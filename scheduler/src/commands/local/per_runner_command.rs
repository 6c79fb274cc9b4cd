//! Recognizes a command that is written to run once in each runner, because it asks which runner it is in.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use program::posing::find_real_program;

const RUNNER_VARIABLES: [&str; 2] = ["TMINUS_INDEX", "TMINUS_RUNNER"];
/// Programs that read a script which the command does not name.
const SCRIPTS_OF_PROGRAMS: [(&str, &[&str]); 4] = [
    ("make", &["GNUmakefile", "makefile", "Makefile"]),
    ("npm", &["package.json"]),
    ("pnpm", &["package.json"]),
    ("yarn", &["package.json"]),
];
/// A larger file is a binary or data.
const LARGEST_SCRIPT: u64 = 1 << 20;

/// The variable for a single runner that a command mentions, in its words or in a script file that it starts.
pub fn mentioned_runner_variable(command: &[OsString]) -> Option<&'static str> {
    let line = command.join(" ".as_ref()).to_string_lossy().into_owned();
    let mut files = Vec::from_iter(command.iter().map(PathBuf::from));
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

/// None if there is no such script, or if it is one for k6, which gets the variables in any case.
fn read_script(file: &Path) -> Option<String> {
    let metadata = fs::metadata(file).ok()?;
    if !metadata.is_file() || metadata.len() > LARGEST_SCRIPT {
        return None;
    }
    let text = fs::read_to_string(file).ok()?;
    let is_for_k6 = text.contains("__ENV") && !text.starts_with("#!");
    if is_for_k6 { None } else { Some(text) }
}

fn variable_in(text: &str) -> Option<&'static str> {
    // Only whole names count: `TMINUS_RUNNERS` is the same in all runners.
    let names =
        Vec::from_iter(text.split(|char: char| !char.is_ascii_alphanumeric() && char != '_'));
    RUNNER_VARIABLES
        .into_iter()
        .find(|variable| names.contains(variable))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_command_that_asks_for_its_runner_runs_in_each() {
        let directory = tempfile::tempdir().expect("there is room");
        let file = directory.path().join("my load");
        for (line, content, expected) in [
            ("k6 run -e PART=${TMINUS_INDEX} a.js", "", Some("TMINUS_INDEX")),
            ("echo $TMINUS_RUNNERS", "", None),
            ("", "k6 run a.js >$TMINUS_RUNNER.txt", Some("TMINUS_RUNNER")),
            ("", "const part = process.env.TMINUS_INDEX;", Some("TMINUS_INDEX")),
            ("", "const part = __ENV.TMINUS_INDEX;", None),
        ] {
            fs::write(&file, content).expect("there is room");
            let command = ["sh".into(), line.into(), file.clone().into()];
            assert_eq!(mentioned_runner_variable(&command), expected, "{line}{content}");
        }
    }
}
