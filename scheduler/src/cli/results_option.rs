//! Finds the directory of a run's results before the options are parsed. A mistake in another option must not leave an
//! earlier result in it, which a pipeline would publish.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;

use protocol::StageName;
use results::OutputDirectory;

/// A command line, and the variables that can stand for its options.
pub struct UnparsedOptions<'a, Variables> {
    /// Without the program's name.
    pub words: &'a [OsString],
    pub variable: Variables,
}

impl<Variables: Fn(String) -> Option<OsString>> UnparsedOptions<'_, Variables> {
    /// Where a new run is going to write its results. Empty if it has no such directory yet, or if there is no new run.
    pub fn results_of_new_run(&self) -> Vec<OutputDirectory> {
        let is_dry_run =
            self.has("--dry-run") || self.variable_of("dry-run") == Some("true".into());
        let subcommand = self.words.first().and_then(|word| word.to_str());
        let path = match subcommand {
            Some("local") => self.value("results").or(self.value("dir")),
            Some("run") if !is_dry_run => self.value("results"),
            Some("start") => self.value("results"),
            _ => None,
        };
        let Some(path) = path.filter(|_| !self.asks_for_help()) else {
            return Vec::new();
        };
        let results = OutputDirectory::named_by_user(path.into());
        if subcommand != Some("start") || self.value("stage").is_none() {
            return vec![results];
        }
        // Earlier commands may have started other stages of the same run.
        let mut lists = self.values("stage");
        if lists.is_empty() {
            lists.extend(self.variable_of("stage"));
        }
        let names = lists.join(",".as_ref()).to_string_lossy().into_owned();
        names
            .split(',')
            .map(StageName::new)
            .filter(StageName::is_valid)
            .map(|stage| results.join(stage.to_string()))
            .collect()
    }

    /// The same for a new comparison.
    pub fn results_of_comparison(&self) -> Option<PathBuf> {
        let is_comparison = *self.words.first()? == "compare" && !self.asks_for_help();
        self.value("results")
            .filter(|_| is_comparison)
            .map(PathBuf::from)
    }

    /// The paths of `--baseline`, which takes all words up to the next option.
    pub fn baselines(&self) -> Vec<PathBuf> {
        let mut paths = self.values("baseline");
        let mut follows_option = false;
        for word in self.own_words() {
            if word.as_bytes().starts_with(b"-") {
                follows_option = word == "--baseline";
            } else if follows_option && !paths.contains(word) {
                paths.push(word.clone());
            }
        }
        paths.extend(self.variable_of("baseline"));
        paths.into_iter().map(PathBuf::from).collect()
    }

    fn asks_for_help(&self) -> bool {
        self.has("--help") || self.has("-h")
    }

    fn has(&self, option: &str) -> bool {
        self.own_words().any(|word| word == option)
    }

    /// The words after `--` are for k6, or for the user's command.
    fn own_words(&self) -> impl Iterator<Item = &OsString> {
        self.words.iter().take_while(|word| *word != "--")
    }

    fn value(&self, name: &str) -> Option<OsString> {
        self.values(name).pop().or(self.variable_of(name))
    }

    /// Reads each `--name VALUE` and `--name=VALUE`.
    fn values(&self, name: &str) -> Vec<OsString> {
        let option = format!("--{name}");
        let with_equals_sign = format!("{option}=");
        let mut values = Vec::new();
        let mut words = self.own_words();
        while let Some(word) = words.next() {
            if *word == *option {
                values.extend(words.next().cloned());
            } else if let Some(value) = word.as_bytes().strip_prefix(with_equals_sign.as_bytes()) {
                values.push(OsStr::from_bytes(value).to_owned());
            }
        }
        values
    }

    fn variable_of(&self, option: &str) -> Option<OsString> {
        (self.variable)(program::variable_of_option(option))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_paths_of_baseline_are_kept() {
        let line = "local a.js --results out --baseline one two --baseline=three --dir logs";
        let words: Vec<_> = line.split(' ').map(OsString::from).collect();
        let found = UnparsedOptions { words: &words, variable: |_| None }.baselines();
        assert_eq!(found, ["one", "three", "two"].map(PathBuf::from));
    }

    #[test]
    fn the_directory_is_found_whatever_else_is_wrong() {
        for (line, variable, expected) in [
            ("run --typo -f job.yaml --results out", "", Some("out")),
            ("run a.js --results=out", "TMINUS_RESULTS", Some("out")),
            ("start --job a", "TMINUS_RESULTS", Some("true")),
            ("local a.js --dir logs", "", Some("logs")),
            ("local a.js --dir logs --results out", "", Some("out")),
            ("local -- ./load.sh --results out", "", None),
            ("local --results out --help", "", None),
            ("run a.js --results out --dry-run", "", None),
            ("run a.js --results out", "TMINUS_DRY_RUN", None),
            ("start --job a --stage main --results out", "", Some("out/main")),
            ("start --job a --stage .. --results out", "", None),
            ("status --job a", "TMINUS_RESULTS", None),
        ] {
            let words: Vec<_> = line.split(' ').map(OsString::from).collect();
            let variable = |name: String| (name == variable).then(|| "true".into());
            let found = UnparsedOptions { words: &words, variable }.results_of_new_run();
            let path = found.first().map(OutputDirectory::path);
            assert_eq!(path, expected.map(PathBuf::from), "{line}");
        }
    }
}
