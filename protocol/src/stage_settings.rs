//! What a stage hands to its agents: `tminus` sets these as environment variables, and an agent reads them as options.
//! They are not passed as flags, because an older agent would reject those that it does not know.

use std::time::Duration;

use clap::Args;

use crate::{AddedThreshold, LoadPart};

/// Marks the container that `--warm-up` has added.
pub const WARM_UP_VARIABLE: &str = "TMINUS_IS_WARM_UP";
pub const LOAD_VARIABLE: &str = "TMINUS_LOAD";
pub const SKIP_VARIABLE: &str = "TMINUS_SKIP_FIRST";

#[derive(Debug, Clone, Default, PartialEq, Args)]
pub struct StageSettings {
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

impl StageSettings {
    /// The environment variables from which an agent reads these settings.
    pub fn variables(&self) -> Vec<(&'static str, String)> {
        let mut variables = Vec::new();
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
            variables.push((SKIP_VARIABLE, format!("{}ns", time.as_nanos())));
        }
        if !self.thresholds.is_empty() {
            let lines = Vec::from_iter(self.thresholds.iter().map(ToString::to_string));
            variables.push(("TMINUS_THRESHOLD", lines.join("\n")));
        }
        variables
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
