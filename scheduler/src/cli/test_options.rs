//! The options that `tminus start`, `tminus run` and `tminus local` have in common.

use clap::Args;
use coordinator::{CallerSettings, StageOptions};
use model::{Error, check};
use protocol::{LoadPart, StageSettings};
use report::ADVICE_ON_DROPS;
use results::{ResultOptions, is_about_target};

use super::SharingOptions;
use super::given_options::{AllOptions, GivenOptions, StoredOptions};

/// The options that `--start-only` rules out, besides `--find-limit`.
const NEED_MEASUREMENTS: [&str; 7] = [
    "pass-at-limit",
    "threshold",
    "min-load",
    "skip-first",
    "stop-if-missed",
    "observe",
    "prometheus",
];

/// With these options, a result is compared, now or later.
const FOR_COMPARISON: [&str; 3] = ["history", "baseline", "results"];

#[derive(Debug, Clone, Args)]
pub struct TestOptions {
    #[command(flatten)]
    pub given: GivenOptions,
    #[command(flatten)]
    pub result: ResultOptions,
    #[command(flatten)]
    pub stage: StageOptions,
    /// The fraction of the script's load to generate, set by `--find-limit` for each trial. `None` for the full load.
    #[arg(skip)]
    pub part_of_load: Option<LoadPart>,
    #[arg(skip)]
    pub caller: CallerSettings,
}

impl TestOptions {
    /// Call this once the options are parsed, because the test's result may replace these files.
    pub fn read_baselines(&mut self) -> Result<(), Error> {
        compare::read_baselines(&mut self.result).map_err(|error| Error::Usage(error.to_string()))
    }

    /// See [`GivenOptions::with_stored`]. The options still belong to the same caller and the same build.
    pub fn with_stored(&self, stored: &StoredOptions) -> Result<AllOptions, Error> {
        let mut all = self.given.with_stored(stored)?;
        all.test.caller = self.caller.clone();
        all.test
            .result
            .unfinished_record
            .clone_from(&self.result.unfinished_record);
        Ok(all)
    }

    /// Fails if an option needs measurements, and there will be none. `is_search`: whether `--find-limit` is set.
    pub fn check_start_only(&self, is_search: bool) -> Result<(), Error> {
        let given = NEED_MEASUREMENTS
            .into_iter()
            .find(|name| self.given.has(name));
        let Some(name) = given.or(is_search.then_some("find-limit")) else {
            return Ok(());
        };
        let mut refusal = format!(
            "--{name} needs measurements, and this run has --start-only: leave out one of them"
        );
        if name == "min-load" {
            refusal += &format!(". Or, {ADVICE_ON_DROPS}");
        }
        check(!self.stage.start_only, refusal)
    }

    /// What the agents of the main test have to know.
    pub fn settings(&self) -> StageSettings {
        let mut thresholds = self.result.thresholds.clone();
        thresholds.retain(|threshold| !is_about_target(&threshold.metric));
        StageSettings {
            load: self.part_of_load,
            start_only: self.stage.start_only,
            adds_trend_stats: self.adds_trend_stats(),
            skip_first: self.result.skip_first,
            thresholds,
            ..StageSettings::default()
        }
    }

    /// The same for agents that this program does not start itself.
    pub fn settings_to_hand_over(&self, sharing: SharingOptions, runners: usize) -> StageSettings {
        StageSettings {
            split: sharing.split,
            setup: sharing.setup,
            runners: runners.try_into().ok(),
            ..self.settings()
        }
    }

    /// What the agents of `--warm-up` have to know. They get the thresholds only to find a mistake before any load.
    pub fn settings_of_warm_up(&self, warm_up: &StageSettings) -> StageSettings {
        StageSettings {
            thresholds: self.settings().thresholds,
            start_only: self.stage.start_only,
            adds_trend_stats: self.adds_trend_stats(),
            ..warm_up.clone()
        }
    }

    /// Further statistics also show in k6's own summary, so only a user who keeps or compares results gets them.
    fn adds_trend_stats(&self) -> bool {
        self.stage.start_only && FOR_COMPARISON.iter().any(|name| self.given.has(name))
    }
}
