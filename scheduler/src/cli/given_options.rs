//! The options for a test as the user wrote them, so that they can be stored with the run and read again.
//!
//! This works on clap's definitions, so a new field of [`TestOptions`] or [`ObserveOptions`] needs nothing here.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;

use clap::parser::ValueSource;
use clap::{Arg, ArgMatches, Args, Command, CommandFactory, FromArgMatches, Parser};
use model::Error;
use observe::ObserveOptions;
use program::terminal::print_error_line;
use protocol::clean::clean_text;
use results::parse_percent;

use super::TestOptions;

/// These say where one command shows the result, and not how the test is run and judged.
const NOT_STORED: [&str; 2] = ["output", "results"];

/// A later command adds its values of these options to the stored ones, because the run's gates depend on them.
const ADDED_UP: [&str; 3] = ["threshold", "stop-if-missed", "observe"];

/// The values of each option, by its name without `--`. A switch has none.
pub type StoredOptions = BTreeMap<String, Vec<String>>;

/// The options that the user set, on the command line or by a variable. It must be the first field that clap fills,
/// because the others remove their values.
#[derive(Debug, Clone, Default)]
pub struct GivenOptions(BTreeMap<String, Vec<OsString>>);

/// All options that [`GivenOptions`] covers.
#[derive(Debug, Parser)]
#[command(no_binary_name = true)]
pub struct AllOptions {
    #[command(flatten)]
    pub test: TestOptions,
    #[command(flatten)]
    pub target: ObserveOptions,
}

impl GivenOptions {
    /// `name`: without `--`.
    pub fn has(&self, name: &str) -> bool {
        self.0.contains_key(name)
    }

    pub fn to_store(&self) -> StoredOptions {
        let mut stored = StoredOptions::new();
        for (name, values) in &self.0 {
            if !NOT_STORED.contains(&name.as_str()) {
                let texts = values
                    .iter()
                    .map(|value| value.to_string_lossy().into_owned());
                stored.insert(name.clone(), texts.collect());
            }
        }
        stored
    }

    /// Adds the `stored` options, and tells the user about them. An option that is given now replaces the stored one,
    /// but cannot remove or loosen a gate.
    pub fn with_stored(&self, stored: &StoredOptions) -> Result<AllOptions, Error> {
        let command = AllOptions::command();
        let mut given = self.0.clone();
        let mut added = Vec::new();
        for (name, values) in stored {
            let values = self.values_to_add(name, values);
            let is_replaced = self.0.contains_key(name) && values.is_empty();
            if is_replaced || NOT_STORED.contains(&name.as_str()) {
                continue;
            }
            let mut options = command.get_arguments();
            let Some(option) = options.find(|option| option.get_long() == Some(name)) else {
                return Err(Error::Usage(format!(
                    "the run was started with --{}, which this tminus does not know: use the version that started it",
                    clean_text(name)
                )));
            };
            let words = words_of(name, &values);
            // Anyone who can write the run's ConfigMap can store options, and must not reach all files of this machine.
            if takes_path(option) && !values.iter().all(is_in_working_directory) {
                print_error_line(format_args!(
                    "warning: the run's {} is left out, because it is missing or outside the working directory: repeat it",
                    words.join(" ".as_ref()).display()
                ));
                continue;
            }
            if !ADDED_UP.contains(&name.as_str()) {
                given.remove(name);
            }
            added.extend(words);
        }
        if !added.is_empty() {
            let words = added.join(" ".as_ref());
            print_error_line(format_args!("using the run's options: {}", words.display()));
        }
        let given_words = given
            .iter()
            .flat_map(|(name, values)| words_of(name, values));
        let mut all = AllOptions::try_parse_from(given_words.chain(added)).map_err(cannot_apply)?;
        all.test.result.check_accept()?;
        all.test.read_baselines()?;
        Ok(all)
    }

    /// The stored values of an option that apply besides, or instead of, those that are given now.
    fn values_to_add(&self, name: &str, stored: &[String]) -> Vec<OsString> {
        let mut values: Vec<_> = stored
            .iter()
            .map(|value| OsString::from(clean_text(value)))
            .collect();
        let Some(given) = self.0.get(name) else {
            return values;
        };
        if ADDED_UP.contains(&name) {
            values.retain(|value| !given.contains(value));
            return values;
        }
        let is_stored_stricter = match name {
            "min-load" | "tests" => share(&values) > share(given),
            "baseline-fail" => share(&values) < share(given),
            _ => false,
        };
        if is_stored_stricter { values } else { Vec::new() }
    }
}

/// The value of an option such as `--min-load 95%` or `--tests 3`, divided by 100.
fn share(values: &[OsString]) -> Option<f64> {
    parse_percent(values.last()?.to_str()?).ok()
}

/// `--name=value` for each value, or `--name` for a switch.
fn words_of(name: &str, values: &[OsString]) -> Vec<OsString> {
    if values.is_empty() {
        return vec![format!("--{name}").into()];
    }
    let with_name =
        |value: &OsString| [format!("--{name}").into(), value.clone()].join("=".as_ref());
    values.iter().map(with_name).collect()
}

fn takes_path(option: &Arg) -> bool {
    let value_names = option.get_value_names().unwrap_or_default();
    value_names
        .iter()
        .any(|name| name == "FILE" || name == "DIR")
}

/// False if the path does not exist.
fn is_in_working_directory(path: &OsString) -> bool {
    match (fs::canonicalize(path), fs::canonicalize(".")) {
        (Ok(path), Ok(working_directory)) => path.starts_with(working_directory),
        _ => false,
    }
}

fn cannot_apply(error: clap::Error) -> Error {
    // The first paragraph says what is wrong. The others are about a command line that the user did not write.
    let text = error.to_string();
    let mistake = text.split("\n\n").next().unwrap_or_default();
    let words: Vec<_> = mistake
        .trim_start_matches("error: ")
        .split_whitespace()
        .collect();
    Error::Usage(format!("the run's options cannot be applied: {}", words.join(" ")))
}

impl FromArgMatches for GivenOptions {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut given = BTreeMap::new();
        for option in AllOptions::command().get_arguments() {
            let id = option.get_id().as_str();
            // This is an error for the options that the current command does not have.
            if let Ok(Some(values)) = matches.try_get_raw(id)
                && matches.value_source(id) != Some(ValueSource::DefaultValue)
                && let Some(name) = option.get_long()
            {
                let values: Vec<_> = values.map(OsString::from).collect();
                if option.get_action().takes_values() {
                    given.insert(name.to_owned(), values);
                } else if matches.get_flag(id) {
                    given.insert(name.to_owned(), Vec::new());
                }
            }
        }
        Ok(Self(given))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

/// It adds no options of its own.
impl Args for GivenOptions {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::cli::{self, Cli};

    fn given(command: &str) -> GivenOptions {
        match Cli::parse_from(command.split(' ')).command {
            cli::Command::Run(options) => options.test.given,
            cli::Command::Start(options) => options.test.given,
            _ => panic!("{command} starts no Job"),
        }
    }

    #[test]
    fn a_later_command_gets_the_options_that_it_does_not_set() {
        let first = "tminus run a.js --min-load 95% --lead 2s --no-interleave --observe shop --observe db --results r";
        let later = given("tminus start --job a --lead 3s --output json");
        let all = later.with_stored(&given(first).to_store()).unwrap();
        assert_eq!(all.test.result.min_load, Some(0.95));
        assert_eq!(all.test.stage.lead, Duration::from_secs(3));
        assert!(all.test.stage.no_interleave);
        assert_eq!(all.target.observe.len(), 2);
        assert!(all.test.result.results.is_none());
        assert_eq!(all.test.result.output, program::Output::Json);
    }

    #[test]
    fn a_later_command_can_add_gates_but_not_loosen_them() {
        let command =
            |options: &str| given(&format!("tminus start --job a --history src {options}"));
        let first =
            command("--threshold a:count>1 --min-load 90% --baseline-fail 10% --observe shop");
        for (later, thresholds, observed, min_load, baseline_fail) in [
            ("--threshold a:count>1 --observe shop", 1, 1, 0.9, 0.1),
            ("--threshold b:count>1 --observe db", 2, 2, 0.9, 0.1),
            ("--min-load 50% --baseline-fail 50%", 1, 1, 0.9, 0.1),
            ("--min-load 95% --baseline-fail 5%", 1, 1, 0.95, 0.05),
        ] {
            let all = command(later).with_stored(&first.to_store()).unwrap();
            let result = all.test.result;
            assert_eq!((result.thresholds.len(), all.target.observe.len()), (thresholds, observed));
            assert_eq!(
                (result.min_load, result.baseline_fail),
                (Some(min_load), Some(baseline_fail))
            );
        }
    }

    #[test]
    fn stored_options_are_not_trusted() {
        let with = |options: &[(&str, &str)]| {
            let as_stored =
                |(name, value): &(&str, &str)| ((*name).to_owned(), vec![(*value).to_owned()]);
            GivenOptions::default().with_stored(&options.iter().map(as_stored).collect())
        };
        for (path, is_used) in [("src", true), ("..", false), ("/", false), ("missing", false)] {
            let all = with(&[("history", path), ("results", path)]).unwrap();
            assert_eq!(all.test.result.history.is_some(), is_used, "{path}");
            assert!(all.test.result.results.is_none());
        }
        for wrong in [
            &[("from-the-future", "1")][..],
            &[("min-load", "all")],
            &[("baseline", "/a.json"), ("baseline-fail", "5%")],
        ] {
            assert!(with(wrong).is_err(), "{wrong:?}");
        }
    }
}
