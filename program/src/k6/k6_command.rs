//! The command that starts k6, as the user wrote it: which of its words are k6's program, its flags and the script.

mod added_flags;
mod outputs;
mod paths;
mod words;

use std::collections::BTreeSet;
use std::env;
use std::ffi::OsString;

pub use added_flags::{ADDED_FLAGS, add_flags_of_variable};
pub use outputs::{DefaultConfig, outputs_in_config, outputs_without_flag};
pub use paths::{
    Piece, WRITING_FLAGS, WRITING_SETTINGS_WITHOUT_FLAG, is_file, pieces, rewrite_path_in_value,
    with_default_path,
};

use words::{Flag, Words};
pub use words::{first_argument, is_flag_of_k6};

/// The flags of `k6 run` that `k6 archive` does not know, or that would change its output, separated by spaces.
pub const FLAGS_NOT_FOR_ARCHIVE: &str =
    "address console-output features linger log-output no-usage-report out paused";

/// The variable in which `tminus` lists the names of the variables of `-e` that are not flags, for the agents, separated by commas.
pub const NAMES_OF_ENV_FLAGS: &str = "TMINUS_ENV_NAMES";

/// What the command does.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Action {
    /// `k6 run`, which runs a test.
    Run,
    /// Anything else, such as `k6 version`, or no k6 at all.
    Other,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct K6Command {
    pub words: Vec<OsString>,
    pub action: Action,
    /// The position of a `--` in `words`. Added flags must go before it, because k6 reads no flags after it.
    end_of_flags: Option<usize>,
    flags: Vec<Flag>,
    /// The position of k6's program in `words`. There may be another program before it, as in `nice -n 5 k6 run a.js`.
    pub program: usize,
    /// The position of the script in `words`.
    script: Option<usize>,
    /// The positions in `words` of any arguments after the script. They are passed on, so that k6 can reject them.
    surplus: Vec<usize>,
}

impl K6Command {
    /// Reads a command in which the word at the position `program` is k6's program.
    pub fn with_program(words: Vec<OsString>, program: usize) -> Self {
        let is_run = first_argument(&to_strings(&words), program) == Some("run");
        let action = if is_run { Action::Run } else { Action::Other };
        Self::read(words, program, action, &[])
    }

    /// Reads a command that does not seem to run a test with k6.
    pub fn without_run(words: Vec<OsString>) -> Self {
        let first_word = 0;
        Self::read(words, first_word, Action::Other, &[])
    }

    /// Parses the same words again with the installed k6's `switches`, which are the flags that take no value. By
    /// default, only the switches of k6 v1 to v2.4 are known.
    #[must_use]
    pub fn with_switches(self, switches: Vec<String>) -> Self {
        Self::read(self.words, self.program, self.action, &switches)
    }

    fn read(words: Vec<OsString>, program: usize, action: Action, switches: &[String]) -> Self {
        let Words { flags, argument_positions, end_of_flags } =
            Words::read(&to_strings(&words), program, switches);
        let mut script = None;
        let mut surplus = Vec::new();
        if action == Action::Run {
            // The first argument is `run` itself.
            let mut arguments_after_run = argument_positions.into_iter().skip(1);
            script = arguments_after_run.next();
            surplus = arguments_after_run.collect();
        }
        Self { words, action, end_of_flags, flags, program, script, surplus }
    }

    /// Whether this `k6 run` seems to contain a switch of a newer k6. The word after an unknown switch is mistaken for
    /// its value. So `k6 run --new a.js` seems to have no script, and `--new --newer` seems to have the value `--newer`.
    pub fn may_have_unknown_switch(&self) -> bool {
        let lacks_script = self.script.is_none();
        let has_flag_as_value = self.flags().any(|(_name, value)| value.starts_with('-'));
        self.action == Action::Run && (lacks_script || has_flag_as_value)
    }

    /// The command `k6 run --help`, with k6 started in the same way as in this command.
    pub fn help_of_run(&self) -> Vec<OsString> {
        let mut words = self.words[..=self.program].to_vec();
        words.extend(["run".into(), "--help".into()]);
        words
    }

    /// A flag's values. It may be repeated. `values("env")` finds `--env A=1` and `-e A=1`.
    pub fn values(&self, flag: &str) -> Vec<&str> {
        self.flags()
            .filter(|(name, _value)| *name == flag)
            .map(|(_name, value)| value)
            .collect()
    }

    /// The names that `--scenario` selects. k6 ignores their order, and reads the flag from no environment variable.
    pub fn selected_scenarios(&self) -> BTreeSet<&str> {
        let lists = self.values("scenario");
        lists.into_iter().flat_map(|list| list.split(',')).collect()
    }

    /// The names and values of all flags that have a value, such as `env` and `A=1`.
    pub fn flags(&self) -> impl Iterator<Item = (&str, &str)> {
        self.flags.iter().filter_map(|flag| {
            let value = flag.value.as_deref()?;
            Some((flag.name.as_str(), value))
        })
    }

    /// The names of all flags, with and without a value.
    pub fn flag_names(&self) -> impl Iterator<Item = &str> {
        self.flags.iter().map(|flag| flag.name.as_str())
    }

    /// The value of a setting such as `summary-mode`. k6 uses the last flag `--summary-mode`, or if there is none, the
    /// environment variable `K6_SUMMARY_MODE`.
    pub fn setting(&self, flag: &str) -> Option<String> {
        match self.values(flag).last() {
            Some(value) => Some((*value).to_owned()),
            None => env::var(variable_for_flag(flag)).ok(),
        }
    }

    /// Whether a switch such as `--no-thresholds` is on. None if neither a flag nor an environment variable sets it.
    pub fn switch(&self, flag: &str) -> Option<bool> {
        let last_flag = self.flags.iter().rfind(|given| given.name == flag);
        let value = match last_flag {
            // `--no-thresholds`
            Some(Flag { value: None, .. }) => return Some(true),
            // `--no-thresholds=false`
            Some(Flag { value: Some(value), .. }) => value.clone(),
            // `K6_NO_THRESHOLDS=false`
            None => env::var(variable_for_flag(flag)).ok()?,
        };
        if value.is_empty() {
            // k6 ignores an empty variable.
            return None;
        }
        Some(!is_false(&value))
    }

    /// The script, as the command names it. None if the command is not a `k6 run`.
    pub fn script(&self) -> Option<&OsString> {
        let position = self.script?;
        Some(&self.words[position])
    }

    /// Changes the script of a `k6 run`. Any other command stays unchanged.
    pub fn set_script(&mut self, script: OsString) {
        if let Some(position) = self.script {
            self.words[position] = script;
        }
    }

    /// Makes k6 run the output of `k6 archive` in place of the script.
    pub fn set_archive(&mut self, path: OsString) {
        self.set_script(path);
        // Drop the user's `--type=js`, which would make k6 read the archive as JavaScript. This affects only the words
        // that `with_action` returns, not `self.words`.
        self.flags.retain(|flag| flag.name != "type");
    }

    /// Adds an `--env` flag for each variable. The new flags do not appear in `self.words`, but only in the words that
    /// [`with_action`](Self::with_action) returns.
    #[must_use]
    pub fn with_env_flags(mut self, variables: &[(&str, String)]) -> Self {
        for (name, value) in variables {
            let value = format!("{name}={value}");
            self.flags
                .push(Flag { name: "env".to_owned(), value: Some(value) });
        }
        self
    }

    /// Rebuilds this `k6 run` with `action` as k6's subcommand, such as `archive`, and with the same flags and script.
    /// Call this only for an [`Action::Run`].
    ///
    /// - `added_words` come right after the action.
    /// - `left_out_flags` are the names of the flags to drop, separated by spaces.
    /// - `new_value(flag_name, old_value)` returns a replacement for a flag's value, or None to keep it. It can also
    ///   replace the path of the script or of a program such as `./my-k6`. For those, `flag_name` is empty.
    pub fn with_action(
        &self,
        action: &str,
        added_words: &[&str],
        left_out_flags: &str,
        new_value: impl Fn(&str, &str) -> Option<String>,
    ) -> Vec<OsString> {
        let no_flag_name = "";
        let new_path = |path: &OsString| match new_value(no_flag_name, &path.to_string_lossy()) {
            Some(replacement) => replacement.into(),
            None => path.clone(),
        };
        let mut words = Vec::new();
        // All words up to k6's program, such as `nice -n 5 ./my-k6`.
        for word in &self.words[..=self.program] {
            // A program without a slash, such as `k6`, is not a path, but is looked up on the PATH.
            let is_path = word.to_string_lossy().contains('/');
            words.push(if is_path { new_path(word) } else { word.clone() });
        }
        words.push(action.into());
        words.extend(added_words.iter().map(OsString::from));

        for Flag { name, value } in &self.flags {
            let is_left_out = left_out_flags.split(' ').any(|left_out| left_out == name);
            if is_left_out {
                continue;
            }
            let word = match value {
                Some(old) => {
                    let value = new_value(name, old).unwrap_or_else(|| old.clone());
                    format!("--{name}={value}")
                }
                None => format!("--{name}"),
            };
            words.push(word.into());
        }

        if let Some(script) = self.script() {
            words.push(new_path(script));
        }
        for position in &self.surplus {
            words.push(self.words[*position].clone());
        }
        words
    }
}

pub(crate) fn to_strings(words: &[OsString]) -> Vec<String> {
    let to_text = |word: &OsString| word.to_string_lossy().into_owned();
    words.iter().map(to_text).collect()
}

/// Whether the value of a switch is one of the spellings of false that Go's `strconv.ParseBool` accepts.
pub fn is_false(value: &str) -> bool {
    ["0", "f", "F", "false", "False", "FALSE"].contains(&value)
}

/// The environment variable that sets the same option as a flag: `K6_SUMMARY_MODE` for `summary-mode`.
pub fn variable_for_flag(flag: &str) -> String {
    format!("K6_{}", flag.to_uppercase().replace('-', "_"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(line: &str) -> K6Command {
        let words: Vec<_> = line.split(' ').map(OsString::from).collect();
        let is_k6 = |word: &OsString| word.to_string_lossy().ends_with("k6");
        let program = words.iter().position(is_k6).unwrap();
        K6Command::with_program(words, program)
    }

    fn line(words: &[OsString]) -> String {
        let words: Vec<_> = words.iter().map(|word| word.to_string_lossy()).collect();
        words.join(" ")
    }

    #[test]
    fn flags_are_read_in_all_spellings() {
        for line in [
            "k6 run --env A=1 script.js",
            "k6 run --env=A=1 script.js",
            "k6 run script.js -e A=1",
            "k6 -eA=1 run script.js",
            "k6 run -qe A=1 script.js",
            "k6 run -qe=A=1 -w script.js",
            "nice -n 5 k6 run script.js --env A=1 --vus 3",
            "nice -n 5 xk6 run script.js --env A=1 --vus 3",
        ] {
            let command = command(line);
            assert_eq!(command.values("env"), ["A=1"], "{line}");
            assert_eq!(command.script(), Some(&"script.js".into()), "{line}");
            assert_eq!(command.action, Action::Run, "{line}");
        }
    }

    #[test]
    fn scenarios_are_selected_with_commas_or_with_several_flags() {
        for flags in ["--scenario a,b", "--scenario=b,a", "--scenario b --scenario a,b"] {
            let command = command(&format!("k6 run {flags} a.js"));
            assert_eq!(command.selected_scenarios(), ["a", "b"].into(), "{flags}");
        }
        assert!(command("k6 run a.js").selected_scenarios().is_empty());
    }

    #[test]
    fn a_switch_may_have_a_value_and_the_last_one_counts() {
        for (flags, expected) in [
            ("-q", None),
            ("--no-summary", Some(true)),
            ("--no-summary=true", Some(true)),
            ("--no-summary=1", Some(true)),
            ("--no-summary --no-summary=false", Some(false)),
        ] {
            let command = command(&format!("k6 run {flags} a.js"));
            assert_eq!(command.switch("no-summary"), expected, "{flags}");
            assert_eq!(command.script(), Some(&"a.js".into()), "{flags}");
        }
    }

    #[test]
    fn no_switch_takes_the_script_or_a_flag_for_its_value() {
        for flags in [
            "-e A=1 --once",
            "-e A=1 --http-debug-redact",
            "-e A=1 --log-ns-timestamps",
            "--once -e A=1",
            "--new -e A=1",
            "--new --env=A=1",
            "--new -1 -e A=1",
            "--user-agent -e -e A=1",
        ] {
            let command = command(&format!("k6 run {flags} a.js"));
            assert_eq!(command.values("env"), ["A=1"], "{flags}");
            assert_eq!(command.script(), Some(&"a.js".into()), "{flags}");
        }
    }

    #[test]
    fn a_switch_of_a_newer_k6_is_read_once_k6_has_named_it() {
        for line in ["k6 run --new a.js", "k6 run --new --newer=3 a.js", "nice k6 run --new a.js"] {
            let guessed = command(line);
            assert!(guessed.may_have_unknown_switch(), "{line}");
            let read = guessed.with_switches(vec!["new".to_owned()]);
            assert!(!read.may_have_unknown_switch(), "{line}");
            assert_eq!(read.script(), Some(&"a.js".into()), "{line}");
            let changed = read.with_action("run", &[], "", |_, _| None);
            assert_eq!(changed.last(), Some(&"a.js".into()), "{line}");
        }
        assert!(!command("k6 run -q --vus 3 a.js").may_have_unknown_switch());
    }

    #[test]
    fn paths_of_programs_and_of_the_script_can_be_replaced() {
        for (old, new) in [
            ("k6 run a.js", "k6 run /test/a.js"),
            ("./k6 run a.js", "/test/./k6 run /test/a.js"),
            ("nice -n 5 bin/my-k6 run a.js", "nice -n 5 /test/bin/my-k6 run /test/a.js"),
        ] {
            let new_path =
                |flag: &str, path: &str| flag.is_empty().then(|| format!("/test/{path}"));
            let moved = command(old).with_action("run", &[], "", new_path);
            assert_eq!(line(&moved), new);
        }
    }
}
