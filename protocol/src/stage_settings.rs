//! What the agents of a stage must know before they read the script.
//!
//! Settings always travel as `TMINUS_…` variables: in an agent's environment, and in the message with which `tminus`
//! hands them to agents that it did not start.

use std::fmt::{self, Display};
use std::time::Duration;

use clap::{Args, Command, FromArgMatches, ValueEnum};
use humantime::format_duration;
use program::variable_of_option;

use crate::{AddedThreshold, LoadPart, SCRIPT_VARIABLE};

/// Marks the container that `--warm-up` has added.
pub const WARM_UP_VARIABLE: &str = "TMINUS_IS_WARM_UP";
pub const LOAD_VARIABLE: &str = "TMINUS_LOAD";
pub const SKIP_VARIABLE: &str = "TMINUS_SKIP_FIRST";
pub const RUNNERS_VARIABLE: &str = "TMINUS_RUNNERS";
pub const SPLIT_VARIABLE: &str = "TMINUS_SPLIT";
const START_ONLY_VARIABLE: &str = "TMINUS_START_ONLY";
const SETUP_VARIABLE: &str = "TMINUS_SETUP";

#[derive(Debug, Clone, Default, PartialEq, Eq, Args)]
pub struct StageSettings {
    /// Generate only this runner's share of the script's load
    #[arg(long)]
    pub split: bool,
    /// Measure nothing. Set by `tminus --start-only`
    #[arg(long, hide = true)]
    pub start_only: bool,
    /// Make k6 export the statistics of Trends that a comparison needs. Set by `tminus --start-only --history`
    #[arg(long, hide = true)]
    pub adds_trend_stats: bool,
    /// Total number of runners [default: as set by tminus]
    #[arg(value_name = "N", long, value_parser = clap::value_parser!(u32).range(1..))]
    pub runners: Option<u32>,
    /// Number of runners in the clusters before this one, if a load test runs in several [default: as set by tminus]
    #[arg(value_name = "N", long)]
    pub first_index: Option<u32>,
    /// When the script's setup() runs: `early` = before the start time, `k6` = after the start time, `once` = before
    /// the start time, in a single runner that shares the data with the others [default: as set by tminus, or early]
    #[arg(value_name = "WHEN", long)]
    pub setup: Option<Setup>,
    /// The name of this runner's script, if the load test has several. All samples get it as a tag
    #[arg(value_name = "NAME", long, hide = true)]
    pub script: Option<String>,
    /// Run as a stage that the main test follows
    #[arg(long, hide = true)]
    pub is_earlier_stage: bool,
    /// Generate only this part of the load, such as 3/16. Set by --find-limit and --warm-up
    #[arg(value_name = "PART", long, hide = true)]
    pub load: Option<LoadPart>,
    /// Run as the stage of `tminus --warm-up`: without a summary, and without thresholds, except those with abortOnFail
    #[arg(long, hide = true)]
    pub is_warm_up: bool,
    /// End the load after this time
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, hide = true)]
    pub stop_after: Option<Duration>,
    /// Leave this much of the test's beginning out of the result, as `tminus --skip-first` does
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration)]
    pub skip_first: Option<Duration>,
    /// Thresholds in addition to the script's own, one per line, from `tminus --threshold`
    #[arg(
        value_name = "METRIC: CONDITION",
        long = "threshold",
        value_delimiter = '\n',
        hide = true
    )]
    pub thresholds: Vec<AddedThreshold>,
}

/// When the script's setup() runs.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, ValueEnum, serde::Serialize, serde::Deserialize,
)]
#[serde(rename_all = "lowercase")]
pub enum Setup {
    /// In each runner, before the start time.
    #[default]
    Early,
    /// In each runner, after the start time, as k6 does it by itself.
    K6,
    /// In one runner for all, before the start time.
    Once,
}

impl Display for Setup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Early => "early",
            Self::K6 => "k6",
            Self::Once => "once",
        })
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    #[error("{variable} cannot be {value:?}: see `tminus-agent --help`")]
    Invalid { variable: String, value: String },
    #[error(
        "{variable} is {own}, but this test needs {wanted}: remove the variable, because tminus sets it"
    )]
    Contradiction { variable: &'static str, own: String, wanted: String },
    #[error("{START_ONLY_VARIABLE} is set, but tminus expects measurements: give it --start-only")]
    OnlyRunnerIsStartOnly,
    #[error("--start-only measures nothing: remove TMINUS_THRESHOLD and {SKIP_VARIABLE}")]
    NeedsMeasurements,
}

impl StageSettings {
    /// Reads settings by the definitions with which an agent reads its environment.
    pub fn from_variables<'a>(
        value_of: impl Fn(&str) -> Option<&'a str>,
    ) -> Result<Self, SettingsError> {
        let command = Self::augment_args(Command::new("")).no_binary_name(true);
        let mut settings = Self::default();
        let mut flags = Vec::new();
        for option in command.get_arguments() {
            let name = option.get_long().expect("each setting is an option");
            let variable = variable_of_option(name);
            let is_switch = !option.get_action().takes_values();
            let Some(value) = value_of(&variable) else { continue };
            match value {
                "false" if is_switch => continue,
                "true" if is_switch => flags.push(format!("--{name}")),
                _ => flags.push(format!("--{name}={value}")),
            }
            // Parsing after each variable shows which one is invalid.
            let matches = command.clone().try_get_matches_from(&flags);
            let parsed = matches.and_then(|matches| Self::from_arg_matches(&matches));
            settings =
                parsed.map_err(|_| SettingsError::Invalid { variable, value: value.to_owned() })?;
        }
        Ok(settings)
    }

    /// The environment variables from which an agent reads these settings.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = Vec::new();
        if self.split {
            variables.push((SPLIT_VARIABLE, "true".to_owned()));
        }
        if self.start_only {
            variables.push((START_ONLY_VARIABLE, "true".to_owned()));
        }
        if self.adds_trend_stats {
            variables.push(("TMINUS_ADDS_TREND_STATS", "true".to_owned()));
        }
        if let Some(runners) = self.runners {
            variables.push((RUNNERS_VARIABLE, runners.to_string()));
        }
        if let Some(index) = self.first_index {
            variables.push(("TMINUS_FIRST_INDEX", index.to_string()));
        }
        if let Some(when) = self.setup {
            variables.push((SETUP_VARIABLE, when.to_string()));
        }
        if let Some(name) = &self.script {
            variables.push((SCRIPT_VARIABLE, name.clone()));
        }
        if self.is_earlier_stage {
            variables.push(("TMINUS_IS_EARLIER_STAGE", "true".to_owned()));
        }
        if self.is_warm_up {
            variables.push((WARM_UP_VARIABLE, "true".to_owned()));
        }
        if let Some(part) = self.load {
            variables.push((LOAD_VARIABLE, part.to_string()));
        }
        if let Some(time) = self.stop_after {
            variables.push(("TMINUS_STOP_AFTER", format!("{}ms", time.as_millis())));
        }
        if let Some(time) = self.skip_first {
            variables.push((SKIP_VARIABLE, format_duration(time).to_string()));
        }
        if !self.thresholds.is_empty() {
            let lines: Vec<_> = self.thresholds.iter().map(ToString::to_string).collect();
            variables.push(("TMINUS_THRESHOLD", lines.join("\n")));
        }
        variables
    }

    /// A runner's own settings, completed by those that `tminus` has handed over.
    pub fn completed_by(&self, handed: &Self) -> Result<Self, SettingsError> {
        let has_tminus_spoken = *handed != Self::default();
        if self.start_only && !handed.start_only && has_tminus_spoken {
            return Err(SettingsError::OnlyRunnerIsStartOnly);
        }
        if handed.start_only && (self.skipped().is_some() || !self.thresholds.is_empty()) {
            return Err(SettingsError::NeedsMeasurements);
        }
        // Shares that do not add up would lose load. Otherwise, only the script reads the number.
        if (self.split || handed.split) && self.miscounts_runners(handed) {
            check_agreement(RUNNERS_VARIABLE, self.runners, handed.runners)?;
        }
        check_agreement(SETUP_VARIABLE, self.setup, handed.setup)?;
        check_agreement(
            SKIP_VARIABLE,
            self.skip_first.map(humantime::Duration::from),
            handed.skip_first.map(humantime::Duration::from),
        )?;
        Ok(Self {
            split: self.split || handed.split,
            start_only: self.start_only || handed.start_only,
            adds_trend_stats: self.adds_trend_stats || handed.adds_trend_stats,
            runners: self.runners.or(handed.runners),
            first_index: self.first_index.or(handed.first_index),
            setup: self.setup.or(handed.setup),
            script: self.script.clone().or(handed.script.clone()),
            is_earlier_stage: self.is_earlier_stage || handed.is_earlier_stage,
            skip_first: self.skip_first.or(handed.skip_first),
            thresholds: [self.thresholds.clone(), handed.beyond(self).thresholds].concat(),
            ..self.clone()
        })
    }

    /// Whether a runner with these settings counts other runners than `tminus` does.
    pub fn miscounts_runners(&self, handed: &Self) -> bool {
        // Whoever numbers the runners may also count those that another command starts.
        let are_both_counts = self.runners.is_some() && handed.runners.is_some();
        self.first_index.is_none() && are_both_counts && self.runners != handed.runners
    }

    /// Those of these settings that would change something for a runner that has the `known` ones.
    #[must_use]
    pub fn beyond(&self, known: &Self) -> Self {
        let mut thresholds = self.thresholds.clone();
        thresholds.retain(|threshold| !known.thresholds.contains(threshold));
        Self {
            split: self.split && !known.split,
            start_only: self.start_only && !known.start_only,
            runners: self.runners.filter(|_| known.runners.is_none()),
            first_index: self
                .first_index
                .filter(|index| *index > 0 && known.first_index.is_none()),
            setup: self
                .setup
                .filter(|when| *when != known.setup.unwrap_or_default()),
            script: self.script.clone().filter(|_| known.script.is_none()),
            skip_first: self.skipped().filter(|time| Some(*time) != known.skipped()),
            thresholds,
            ..Self::default()
        }
    }

    /// What a stage before the main test shares with it. Only the main test is judged.
    #[must_use]
    pub fn for_earlier_stage(&self) -> Self {
        Self {
            is_earlier_stage: true,
            skip_first: None,
            thresholds: Vec::new(),
            ..self.clone()
        }
    }

    pub fn precedes_main_test(&self) -> bool {
        self.is_earlier_stage || self.is_warm_up
    }

    /// How much of the test's beginning is left out of the result. None if nothing is.
    pub fn skipped(&self) -> Option<Duration> {
        // A warm-up may inherit the variable from the user's shell.
        self.skip_first
            .filter(|time| !time.is_zero() && !self.is_warm_up)
    }

    /// Whether k6's own thresholds and summary would cover more than the user wants to be judged.
    pub fn judges_only_a_part(&self) -> bool {
        self.is_warm_up || self.skipped().is_some()
    }
}

fn check_agreement<T: PartialEq + Display>(
    variable: &'static str,
    own: Option<T>,
    wanted: Option<T>,
) -> Result<(), SettingsError> {
    match (own, wanted) {
        (Some(own), Some(wanted)) if own != wanted => Err(SettingsError::Contradiction {
            variable,
            own: own.to_string(),
            wanted: wanted.to_string(),
        }),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `SPLIT=true RUNNERS=2`.
    fn read(variables: &str) -> Result<StageSettings, SettingsError> {
        StageSettings::from_variables(|name| {
            let prefix = name.replace("TMINUS_", "") + "=";
            variables
                .split(' ')
                .find_map(|word| word.strip_prefix(&prefix))
        })
    }

    #[test]
    fn each_setting_is_read_as_it_was_written() {
        let settings = StageSettings {
            split: true,
            start_only: true,
            adds_trend_stats: true,
            runners: Some(6),
            first_index: Some(2),
            setup: Some(Setup::Once),
            script: Some("-pay".to_owned()),
            is_earlier_stage: true,
            load: Some(LoadPart::WHOLE),
            is_warm_up: true,
            stop_after: Some(Duration::from_secs(3)),
            skip_first: Some(Duration::from_millis(90_500)),
            thresholds: Vec::from(
                ["a{b:c=d,e:f}: count>1", "g: max<2"].map(|text| text.parse().unwrap()),
            ),
        };
        let variables: std::collections::BTreeMap<_, _> =
            settings.variables().into_iter().collect();
        assert_eq!(
            StageSettings::from_variables(|name| variables.get(name).map(String::as_str)),
            Ok(settings)
        );
    }

    #[test]
    fn own_settings_are_completed_but_never_overruled() {
        for (own, handed, expected) in [
            ("", "RUNNERS=2 SPLIT=true FROM_THE_FUTURE=1", Ok("RUNNERS=2 SPLIT=true")),
            ("SPLIT=true SETUP=k6", "RUNNERS=2", Ok("RUNNERS=2 SPLIT=true SETUP=k6")),
            ("", "ADDS_TREND_STATS=true", Ok("ADDS_TREND_STATS=true")),
            ("SKIP_FIRST=60s", "SKIP_FIRST=1m", Ok("SKIP_FIRST=1m")),
            (
                "THRESHOLD=a:max<1",
                "THRESHOLD=b:max<1\na:max<1",
                Ok("THRESHOLD=a:max<1\nb:max<1"),
            ),
            ("RUNNERS=6 FIRST_INDEX=4", "RUNNERS=2", Ok("RUNNERS=6 FIRST_INDEX=4")),
            ("RUNNERS=6", "RUNNERS=2", Ok("RUNNERS=6")),
            (
                "RUNNERS=6 SPLIT=true",
                "RUNNERS=2",
                Err("TMINUS_RUNNERS is 6, but this test needs 2"),
            ),
            (
                "RUNNERS=1",
                "RUNNERS=2 SPLIT=true",
                Err("TMINUS_RUNNERS is 1, but this test needs 2"),
            ),
            (
                "SETUP=early",
                "SETUP=once",
                Err("TMINUS_SETUP is early, but this test needs once"),
            ),
            (
                "SKIP_FIRST=0s",
                "SKIP_FIRST=5s",
                Err("TMINUS_SKIP_FIRST is 0s, but this test needs 5s"),
            ),
            ("SPLIT=yes", "", Err("TMINUS_SPLIT cannot be \"yes\"")),
            ("SPLIT=true RUNNERS=0", "", Err("TMINUS_RUNNERS cannot be \"0\"")),
        ] {
            let completed = read(own).and_then(|own| own.completed_by(&read(handed)?));
            match expected {
                Ok(variables) => assert_eq!(completed, read(variables)),
                Err(text) => {
                    assert!(completed.expect_err(own).to_string().starts_with(text), "{own}")
                }
            }
        }
    }
}
