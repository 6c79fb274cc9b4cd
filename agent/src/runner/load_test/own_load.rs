//! This runner's part of the script's load, and when its iterations are due.

use std::collections::BTreeMap;
use std::num::NonZeroU64;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use humantime::format_duration;
use load::PlannedScenario;
use protocol::RampFoot;
use protocol::measurements::{Arrivals, LoadShape, Scenarios, UnevenSplit};
use protocol::{LoadPart, ScaledLoad, ScriptPlan};

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::k6::arguments::OwnSegment;
use crate::k6::script::script_facts::fnv_1a;
use crate::pod::count_service_variables;

impl LoadTest {
    /// What the scheduler needs to know about this runner's load before the start.
    pub fn script_plan(&self, options: &RunOptions) -> ScriptPlan {
        let script = &self.script;
        let is_split = options.settings.split;
        ScriptPlan {
            threshold_count: self.thresholds.len(),
            script_file: script.file_name.clone(),
            script_content: script.checksum.map(|sum| format!("{sum:016x}")),
            digests: self.digests(),
            max_duration: script.load.longest_duration().map(format_like_k6),
            planned_duration: self.planned_duration(options),
            planned_iterations: self.planned_iterations(options),
            // If k6 runs setup() itself, the scenarios start whenever that ends.
            script_duration: script
                .load
                .planned_duration()
                .filter(|_| !self.k6_runs_setup()),
            load_times: script.load.times(),
            plans_iterations: script.load.plans_iterations(),
            repeated_number: script.repeated_number(is_split, options.index().is_some()),
            is_split,
            uneven_split: self.uneven_split(options),
            scaled_load: self.scaled_load(options),
            ramp_foot: self.ramp_foot(options),
            skipped: options.settings.skipped().unwrap_or_default(),
            arrivals: self.arrivals(options),
            k6_runs_setup: self.k6_runs_setup(),
            service_variable_copies: self.service_variable_copies(options),
        }
    }

    fn digests(&self) -> BTreeMap<String, String> {
        const DIRECTORIES: [&str; 3] = ["directory", "directory/..", "directory/../.."];
        let digest = |bytes: &[u8]| {
            // The last digits, because the first hardly depend on the last byte.
            let digits = format!("{:016x}", fnv_1a(bytes));
            digits[digits.len() - ScriptPlan::DIGEST_LENGTH..].to_owned()
        };
        let mut digests = BTreeMap::new();
        if let (Some(script), Some(_name)) = (self.command.script(), &self.script.file_name) {
            let path = fs::canonicalize(script).unwrap_or_else(|_| PathBuf::from(script));
            for (key, name) in DIRECTORIES.into_iter().zip(path.iter().rev().skip(1)) {
                digests.insert(key.to_owned(), digest(name.as_bytes()));
            }
        }
        let scenarios: Vec<_> = self.command.selected_scenarios().into_iter().collect();
        if !scenarios.is_empty() {
            let list = scenarios.join(",");
            digests.insert(ScriptPlan::SCENARIO_KEY.to_owned(), digest(list.as_bytes()));
        }
        for variable in self.command.values("env") {
            if let Some((name, value)) = variable.split_once('=')
                && digests.len() < ScriptPlan::MAX_DIGESTS
            {
                digests.insert(format!("-e {name}"), digest(value.as_bytes()));
            }
        }
        digests
    }

    /// k6 copies its environment for each VU that it activates, and does that only after the start time.
    fn service_variable_copies(&self, options: &RunOptions) -> Option<NonZeroU64> {
        if self.command.switch("include-system-env-vars") == Some(false) {
            return None;
        }
        let names: Vec<_> = env::vars_os()
            .filter_map(|(name, _value)| name.into_string().ok())
            .collect();
        let share = OwnSegment::for_runner(options).map_or(1.0, OwnSegment::share);
        let vus = share * self.script.load.most_vus_activated_at_once() as f64;
        NonZeroU64::new((vus * count_service_variables(&names) as f64) as u64)
    }

    pub fn planned_scenarios(&self, options: &RunOptions) -> Vec<PlannedScenario> {
        match OwnSegment::for_runner(options) {
            Some(part) => self.script.load.plan(part.load.share(), part.runners),
            None => self.script.load.plan_as_written(),
        }
    }

    /// The load that this runner planned over time. None if that is unknown, and in a warm-up or a trial.
    ///
    /// `ran`: the scenarios in its result.
    pub fn load_shape(&self, options: &RunOptions, ran: &Scenarios) -> Option<LoadShape> {
        let plans = self.planned_scenarios(options);
        if plans.is_empty() || options.settings.load.is_some() {
            return None;
        }
        let shapes: Vec<_> = plans.iter().map(PlannedScenario::shape).collect();
        let shape = LoadShape::sum(&shapes)?;
        if !self.k6_runs_setup() {
            return Some(shape);
        }
        let planned_start = plans
            .iter()
            .map(|plan| plan.scenario.start)
            .reduce(f64::min)?;
        let start = ran
            .values()
            .map(|scenario| scenario.start)
            .reduce(f64::min)?;
        let has_seen_setup_end = start > planned_start;
        // Several runners would each be delayed by another time.
        (has_seen_setup_end && self.is_only_runner)
            .then(|| shape.delayed((start - planned_start).round()))
    }

    /// Describes this runner's load for `--find-limit`, whose trials each generate a part of the script's load, such as
    /// 3/16. None without `--find-limit`, or if the load cannot be scaled.
    pub fn scaled_load(&self, options: &RunOptions) -> Option<ScaledLoad> {
        let load = &self.script.load;
        if load.segment.is_some() {
            // The agent scales the load with an execution segment, which would replace the user's own.
            return None;
        }
        let part_in_this_trial = options.settings.load?;
        // A script that cannot be read may have thresholds, or an error that k6 has yet to report.
        let are_thresholds_unknown = self.script.unknown_because.is_some();
        Some(ScaledLoad {
            part: part_in_this_trial,
            has_thresholds: !self.thresholds.is_empty() || are_thresholds_unknown,
            has_arrival_rate: load.has_arrival_rate(),
            most_vus: load.vus_of_largest_scenario(),
        })
    }

    /// The options with which a warm-up has at least one VU, however small its part of the load is.
    pub fn options_with_some_load(&self, options: &RunOptions) -> RunOptions {
        let mut changed = options.clone();
        let most_vus = self.script.load.vus_of_largest_scenario();
        if let (true, Some(part), Some(vus)) =
            (options.settings.is_warm_up, options.settings.load, most_vus)
        {
            changed.settings.load =
                Some(LoadPart::from_vus((part.share() * vus as f64).round(), vus));
        }
        changed
    }

    /// For how long k6 starts iterations. None if the test ends after a number of them.
    pub fn planned_duration(&self, options: &RunOptions) -> Option<Duration> {
        let limits = [self.script.load.planned_duration(), options.settings.stop_after];
        limits.into_iter().flatten().min()
    }

    /// About how many iterations this runner plans. None if that is unknown.
    pub fn planned_iterations(&self, options: &RunOptions) -> Option<u64> {
        if self.script.load.segment.is_some() {
            return None;
        }
        let share = OwnSegment::for_runner(options).map_or(1.0, OwnSegment::share);
        Some((share * self.script.load.most_iterations()?).round() as u64)
    }

    /// What goes wrong with `--split`. None if nothing does, or if the runners generate only a part of the load.
    pub fn uneven_split(&self, options: &RunOptions) -> Option<UnevenSplit> {
        let part = OwnSegment::for_runner(options).filter(|part| part.load == LoadPart::WHOLE)?;
        self.script.uneven_split(part.runners)
    }

    /// How far a warm-up with a time gets on the script's ramps. None if that is far enough.
    pub fn ramp_foot(&self, options: &RunOptions) -> Option<RampFoot> {
        let settings = &options.settings;
        self.script
            .load
            .lowest_ramp_foot(settings.load?.share(), settings.stop_after?)
    }

    /// The beat of the arrival rates that must be interleaved with those of other runners.
    pub fn arrivals(&self, options: &RunOptions) -> Arrivals {
        if options.settings.split {
            // k6 interleaves its execution segments itself.
            return Arrivals::default();
        }
        let share_of_load = OwnSegment::for_runner(options).map(OwnSegment::share);
        let mut arrivals = self.script.load.arrivals(share_of_load);
        // The scenarios then start whenever setup() ends.
        arrivals.is_off_beat |= self.k6_runs_setup();
        arrivals
    }

    /// How long after k6 is resumed its first iteration is due. None if only k6 knows that.
    pub fn first_iteration_due(&self, options: &RunOptions) -> Option<Duration> {
        let has_execution_segment = OwnSegment::for_runner(options).is_some();
        if has_execution_segment || self.k6_runs_setup() {
            return None;
        }
        self.script.load.first_iteration_due()
    }
}

/// Formats a duration without spaces, such as `10m30s`.
fn format_like_k6(duration: Duration) -> String {
    format_duration(duration).to_string().replace(' ', "")
}
