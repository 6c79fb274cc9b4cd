//! Finds a script among the arguments, even after `--baseline`.

use std::ffi::OsString;
use std::path::Path;

/// Moves scripts from after `--baseline` to before it. That option takes any number of files, so clap would treat the
/// scripts as baseline files too.
///
/// `run --baseline a.json b.json load.js` becomes `run load.js --baseline a.json b.json`.
pub fn with_script_before_baseline(arguments: impl Iterator<Item = OsString>) -> Vec<OsString> {
    let mut arguments: Vec<OsString> = arguments.collect();
    while let Some(positions) = find_script_after_baseline(&arguments) {
        let script = arguments.remove(positions.script);
        arguments.insert(positions.baseline, script);
    }
    arguments
}

/// The indexes of `--baseline` and of a script in the arguments.
struct Positions {
    baseline: usize,
    script: usize,
}

/// Finds `--baseline`, and a script among the words that clap would treat as its files.
fn find_script_after_baseline(arguments: &[OsString]) -> Option<Positions> {
    let baseline = arguments.iter().position(|word| word == "--baseline")?;
    // Ignore a `--baseline` that comes after `--`, because those words are for k6.
    let is_for_k6 = arguments[..baseline].iter().any(|word| word == "--");
    if is_for_k6 {
        return None;
    }
    for (position, word) in arguments.iter().enumerate().skip(baseline + 1) {
        let is_next_option = word.to_string_lossy().starts_with('-');
        if is_next_option {
            return None;
        }
        if is_script(word) {
            return Some(Positions { baseline, script: position });
        }
    }
    None
}

/// Whether a word is a script, judging by its extension.
pub fn is_script(word: &OsString) -> bool {
    let extension = Path::new(word).extension().unwrap_or_default();
    ["js", "mjs", "cjs", "ts"]
        .iter()
        .any(|known| extension == *known)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_may_stand_anywhere() {
        for (line, expected) in [
            (
                "run --baseline a.json b.json load.js -n x",
                "run load.js --baseline a.json b.json -n x",
            ),
            (
                "run --baseline a.json --runners 2 load.js",
                "run --baseline a.json --runners 2 load.js",
            ),
            ("run load.js --baseline a.json", "run load.js --baseline a.json"),
            ("run --baseline a.json a.js b.js", "run a.js b.js --baseline a.json"),
            ("run load.js -- --out csv=a.js", "run load.js -- --out csv=a.js"),
            (
                "local --baseline a.json -- k6 run load.js",
                "local --baseline a.json -- k6 run load.js",
            ),
        ] {
            let words = with_script_before_baseline(line.split(' ').map(OsString::from));
            let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
            assert_eq!(words.join(" "), expected);
        }
    }
}
