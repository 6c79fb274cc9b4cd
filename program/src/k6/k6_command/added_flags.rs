//! Flags that the user gives to `tminus run` for a k6 command in a manifest. They come after the manifest's flags,
//! because k6 uses the last value.

use std::ffi::OsString;

use super::{Action, K6Command};

/// The environment variable that contains these flags as a JSON list. `tminus` sets it when it cannot edit k6's
/// command, which may be in a shell script or in the image. The agent in the runner then adds the flags.
pub const ADDED_FLAGS: &str = "TMINUS_K6_FLAGS";

/// Adds the flags of the variable [`ADDED_FLAGS`] to a command that begins with `k6`, if it is a `k6 run`.
///
/// `variable_value` is None if the variable is not set. A value that is not a JSON list of strings is ignored.
pub fn add_flags_of_variable(words: &mut Vec<OsString>, variable_value: Option<&str>) {
    let position_of_k6 = 0;
    let command = K6Command::with_program(words.clone(), position_of_k6);
    if let Some(json) = variable_value
        && command.action == Action::Run
        && let Ok(flags) = serde_json::from_str::<Vec<String>>(json)
    {
        *words = command.words_with_flags(flags.into_iter().map(OsString::from));
    }
}

impl K6Command {
    /// Where to add flags so that they override the existing ones: before a `--` if there is one, or else at the end.
    pub fn position_for_flags(&self) -> usize {
        self.end_of_flags.unwrap_or(self.words.len())
    }

    /// The command's words, with `flags` inserted at [`Self::position_for_flags`].
    pub fn words_with_flags(&self, flags: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
        let (before, after) = self.words.split_at(self.position_for_flags());
        let mut words = before.to_vec();
        words.extend(flags);
        words.extend_from_slice(after);
        words
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flags_are_added_to_a_run_alone() {
        for (line, expected) in [
            ("k6 run a.js", "k6 run a.js --vus 3"),
            ("k6 run -u 2 -- a.js", "k6 run -u 2 --vus 3 -- a.js"),
            ("k6 version", "k6 version"),
        ] {
            let mut words: Vec<OsString> = line.split(' ').map(OsString::from).collect();
            add_flags_of_variable(&mut words, Some(r#"["--vus", "3"]"#));
            let expected: Vec<OsString> = expected.split(' ').map(OsString::from).collect();
            assert_eq!(words, expected);
        }
    }
}
