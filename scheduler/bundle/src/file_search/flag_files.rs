//! Finds and changes the paths of input files in a k6 command. The paths must change if k6 does not run on the user's
//! machine.

use std::ffi::{OsStr, OsString};
use std::path::{Path, PathBuf};

use model::Error;
use program::guessed_k6::read_command;
use program::k6_command::{Piece, pieces, rewrite_path_in_value, variable_for_flag};
use program::{K6Command, warn_once};

use crate::absolute_without_dots;

/// Flags that name an input file.
const READING_FLAGS: [&str; 2] = ["config", "secret-source"];

/// The paths of the files that k6 reads because of flags such as `--config`.
pub fn paths_of_flags(k6: &K6Command) -> Vec<&Path> {
    READING_FLAGS
        .into_iter()
        .flat_map(|flag| paths_of_flag(k6, flag))
        .collect()
}

/// The absolute paths of this machine's files that `--secret-source` names, in the order of the flags.
pub fn secret_source_files(k6: &K6Command) -> Result<Vec<PathBuf>, Error> {
    paths_of_flag(k6, "secret-source")
        .into_iter()
        .filter(|path| path.is_file())
        .map(absolute_without_dots)
        .collect()
}

fn paths_of_flag<'a>(k6: &'a K6Command, flag: &str) -> Vec<&'a Path> {
    let mut paths = Vec::new();
    for value in k6.values(flag) {
        // A value can contain more than a path, as in `--secret-source file=keys.txt`.
        for piece in pieces(flag, value) {
            if let Piece::Path(path) = piece {
                paths.push(Path::new(path));
            }
        }
    }
    paths
}

/// Turns a variable such as `K6_CONFIG` into its flag, so that its file is sent like that of the flag. Warns of a file that
/// no flag can name.
pub fn with_file_of_variable(k6: K6Command, name: &str, value: &str) -> K6Command {
    let Some(flag) = READING_FLAGS
        .into_iter()
        .find(|flag| variable_for_flag(flag) == name)
    else {
        if name.contains("CERTIFICATE") || name.ends_with("CLIENT_KEY") {
            warn_once(format!(
                "the file in {name} is not sent to the runners: mount it from a Secret, with a manifest for `tminus run -f`"
            ));
        }
        return k6;
    };
    let has_path = pieces(flag, value)
        .iter()
        .any(|piece| matches!(piece, Piece::Path(_)));
    // In k6, a flag overrides its variable.
    if !has_path || !k6.values(flag).is_empty() {
        return k6;
    }
    let mut words = k6.words;
    words.push(format!("--{flag}={value}").into());
    read_command(words)
}

/// Changes the paths of the files that k6 reads: the script, and the files of flags such as `--config`.
///
/// `new_path`: returns the replacement for a path, or `None` to keep the path.
pub fn rewrite_paths<P: Into<OsString>>(
    k6: &K6Command,
    new_path: impl Fn(&Path) -> Option<P>,
) -> K6Command {
    let mut rewritten = k6.clone();
    for flag in READING_FLAGS {
        for value in k6.values(flag) {
            if let Some(new_value) = rewrite_path_in_value(flag, value, &new_path) {
                rewritten = replace_value(&rewritten, flag, value, &new_value);
            }
        }
    }
    if let Some(script) = k6.script()
        && let Some(new_script) = new_path(Path::new(script))
    {
        rewritten.set_script(new_script.into());
    }
    rewritten
}

/// Returns the command with a flag's value replaced, or unchanged if the value is not found.
///
/// The value is always at the end of a word: `--config a.json`, `--config=a.json`, `-ca.json`. But an unrelated word
/// can end in the same text. To find the right word, this changes one candidate at a time, parses the command again,
/// and checks whether the flag's value changed.
fn replace_value(k6: &K6Command, flag: &str, old: &str, new: &OsStr) -> K6Command {
    for (position, word) in k6.words.iter().enumerate() {
        let Some(text) = word.to_str() else {
            continue;
        };
        let Some(before_value) = text.strip_suffix(old) else {
            continue;
        };
        let mut new_word = OsString::from(before_value);
        new_word.push(new);
        let mut words = k6.words.clone();
        words[position] = new_word;
        let candidate = read_command(words);
        let is_right_word = candidate.values(flag) != k6.values(flag);
        if is_right_word {
            return candidate;
        }
    }
    k6.clone()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(line: &str) -> K6Command {
        read_command(line.split(' ').map(OsString::from).collect())
    }

    #[test]
    fn only_the_paths_of_files_that_k6_reads_are_rewritten() {
        for (line, expected) in [
            ("k6 run a.js b.js", "k6 run /a.js b.js"),
            ("./k6 run -c smoke.json a.js", "./k6 run -c /smoke.json /a.js"),
            ("k6 run -qcsmoke.json a.js", "k6 run -qc/smoke.json /a.js"),
            ("k6 run --config=a=b.json a.js", "k6 run --config=/a=b.json /a.js"),
            ("k6 run --tag a -c a a.js", "k6 run --tag a -c /a /a.js"),
            (
                "k6 run --secret-source file=keys.txt a.js",
                "k6 run --secret-source file=/keys.txt /a.js",
            ),
            (
                "k6 run -e file=users.csv --out csv=rows.csv a.js",
                "k6 run -e file=users.csv --out csv=rows.csv /a.js",
            ),
        ] {
            let rewritten = rewrite_paths(&command(line), |path| Some(Path::new("/").join(path)));
            assert_eq!(rewritten.words.join(" ".as_ref()), expected);
        }
    }

    #[test]
    fn a_variable_names_a_file_unless_its_flag_does() {
        for (line, name, value, expected) in [
            ("k6 run a.js", "K6_CONFIG", "load.json", Some("load.json")),
            ("k6 run -c own.json a.js", "K6_CONFIG", "load.json", Some("own.json")),
            ("k6 run a.js", "K6_SECRET_SOURCE", "file=keys.txt", Some("keys.txt")),
            ("k6 run a.js", "K6_SECRET_SOURCE", "mock=key=value", None),
        ] {
            let k6 = with_file_of_variable(
                read_command(line.split(' ').map(OsString::from).collect()),
                name,
                value,
            );
            assert_eq!(paths_of_flags(&k6), expected.map(Path::new).as_slice(), "{value}");
        }
    }
}
