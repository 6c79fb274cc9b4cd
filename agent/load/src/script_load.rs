//! The load that a script asks for. It is read once from the script's options, as k6 writes them to an archive.

use std::collections::BTreeMap;
use std::time::Duration;

use protocol::{LoadTimes, vus_in_part};
use serde::Deserialize;
use serde_json::Value;

use crate::executor::{DEFAULT_GRACE, Executor, RampStage, Seconds};
use crate::segment::Segment;

/// The name of the scenario of a script without `scenarios`.
const DEFAULT_SCENARIO: &str = "default";

/// The default is an unknown load, such as that of a script that k6 cannot read.
#[derive(Debug, Clone, Default)]
pub struct ScriptLoad {
    /// Empty if the load is unknown.
    pub scenarios: Vec<ScenarioLoad>,
    /// The option `executionSegment`, such as `1/4:1/2`.
    pub segment: Option<String>,
    /// The option `executionSegmentSequence`, such as `0,1/4,1/2,1`.
    segment_sequence: Option<String>,
}

/// The load of one scenario. All numbers are those of the whole script, and not of a runner's part.
#[derive(Debug, Clone)]
pub struct ScenarioLoad {
    pub name: String,
    /// Its `exec`. None for the script's default function.
    pub function: Option<String>,
    /// Its `startTime`.
    pub start_seconds: f64,
    /// Whether the test's own tag `scenario` has its name. The samples of setup() and teardown() then have it too.
    pub is_named_by_test_tag: bool,
    /// The tags that the options give to all its samples: the test's, and its own.
    pub tags: BTreeMap<String, String>,
    graceful_stop_seconds: f64,
    graceful_ramp_down_seconds: f64,
    pub(crate) executor: Executor,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct LoadOptions {
    scenarios: Option<BTreeMap<String, Value>>,
    vus: Option<u64>,
    iterations: Option<u64>,
    duration: Option<Seconds>,
    stages: Option<Vec<RampStage>>,
    execution_segment: Option<String>,
    execution_segment_sequence: Option<String>,
}

/// When a scenario starts, and how long its iterations may outlast it.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Timing {
    start_time: Option<Seconds>,
    graceful_stop: Option<Seconds>,
    graceful_ramp_down: Option<Seconds>,
}

impl ScriptLoad {
    pub fn from_options(options: &Value) -> Self {
        let test_tags = &options["tags"];
        let written_scenarios = &options["scenarios"];
        let Ok(options) = LoadOptions::deserialize(options) else {
            return Self::default();
        };
        let mut scenarios: Vec<_> = options
            .scenarios
            .iter()
            .flatten()
            .map(|(name, scenario)| {
                let timing = Timing::deserialize(scenario).unwrap_or_default();
                let executor = Executor::deserialize(scenario).unwrap_or(Executor::Unknown);
                ScenarioLoad::new(name, timing, executor)
            })
            .collect();
        if scenarios.is_empty() {
            let executor = options.executor_of_shortcuts();
            scenarios.push(ScenarioLoad::new(DEFAULT_SCENARIO, Timing::default(), executor));
        }
        for scenario in &mut scenarios {
            let function = written_scenarios[&scenario.name]["exec"].as_str();
            scenario.function = function
                .filter(|name| *name != "default")
                .map(str::to_owned);
            scenario.is_named_by_test_tag = test_tags["scenario"] == scenario.name;
            for tags in [test_tags, &written_scenarios[&scenario.name]["tags"]] {
                scenario
                    .tags
                    .append(&mut BTreeMap::deserialize(tags).unwrap_or_default());
            }
        }
        Self {
            scenarios,
            segment: options.execution_segment,
            segment_sequence: options.execution_segment_sequence,
        }
    }

    /// Whether any scenario starts iterations at its own rate, no matter how long responses take.
    pub fn has_arrival_rate(&self) -> bool {
        self.scenarios.iter().any(ScenarioLoad::has_rate)
    }

    /// Whether any scenario's VUs decide when its iterations start. True if the load is unknown.
    pub fn has_scenario_without_rate(&self) -> bool {
        self.scenarios.is_empty() || !self.scenarios.iter().all(ScenarioLoad::has_rate)
    }

    /// The most VUs that any one scenario can have. None if the load is unknown.
    pub fn vus_of_largest_scenario(&self) -> Option<u64> {
        self.scenarios.iter().map(ScenarioLoad::most_vus).max()
    }

    /// An upper bound for the VUs of all scenarios together. None if the load is unknown.
    pub fn most_vus(&self) -> Option<u64> {
        let vus = self.scenarios.iter().map(ScenarioLoad::most_vus);
        vus.reduce(u64::saturating_add)
    }

    /// The first VUs of the scenarios that start together, at the moment with the most.
    pub fn most_vus_activated_at_once(&self) -> u64 {
        let mut most = 0;
        for scenario in &self.scenarios {
            let together = self
                .scenarios
                .iter()
                .filter(|other| other.start_seconds == scenario.start_seconds);
            most = most.max(together.map(|other| other.executor.first_vus()).sum());
        }
        most
    }

    /// Whether any scenario plans a number of iterations. None if the load is unknown.
    pub fn plans_iterations(&self) -> Option<bool> {
        let plans = self.scenarios.iter().map(ScenarioLoad::iterations);
        plans.map(|count| count.is_some()).reduce(|a, b| a || b)
    }

    /// The iterations of all scenarios together. None if any scenario runs as many as it can, or if the load is unknown.
    pub fn most_iterations(&self) -> Option<f64> {
        let mut sum = None;
        for scenario in &self.scenarios {
            *sum.get_or_insert(0.0) += scenario.iterations()?;
        }
        sum
    }

    /// An upper bound for the test's duration, like the "max duration" that k6 prints. None if a scenario runs until a
    /// user stops it, or if the load is unknown.
    pub fn longest_duration(&self) -> Option<Duration> {
        self.latest(ScenarioLoad::latest_end)
    }

    /// How long k6 keeps starting new iterations. None if any scenario has no fixed duration, because it ends after a
    /// number of iterations, or when a user stops it.
    pub fn planned_duration(&self) -> Option<Duration> {
        self.latest(ScenarioLoad::planned_end)
    }

    /// None if the load is unknown, or has no end.
    pub fn times(&self) -> Option<LoadTimes> {
        let first_drop = |scenario: &ScenarioLoad| {
            Some(scenario.start_seconds + scenario.executor.seconds_until_first_drop())
        };
        Some(LoadTimes { kept_up_until: self.latest(first_drop)? })
    }

    fn latest(&self, end_of: fn(&ScenarioLoad) -> Option<f64>) -> Option<Duration> {
        let mut latest = end_of(self.scenarios.first()?)?;
        for scenario in &self.scenarios {
            latest = latest.max(end_of(scenario)?);
        }
        Duration::try_from_secs_f64(latest).ok()
    }

    /// How long after k6 is resumed its first iteration is due. None if only k6 knows that: the test begins with a ramp
    /// from zero, or has an execution segment.
    pub fn first_iteration_due(&self) -> Option<Duration> {
        if self.segment.is_some() {
            return None;
        }
        let mut first_start = f64::INFINITY;
        let mut first_iteration = f64::INFINITY;
        for scenario in &self.scenarios {
            first_start = first_start.min(scenario.start_seconds);
            if scenario.executor.begins_with_iteration() {
                first_iteration = first_iteration.min(scenario.start_seconds);
            }
        }
        let may_ramp_come_first = first_start < first_iteration;
        if may_ramp_come_first {
            return None;
        }
        Duration::try_from_secs_f64(first_iteration).ok()
    }

    /// The part of the load that the option `executionSegment` makes k6 generate.
    pub(crate) fn users_segment(&self) -> Option<Segment> {
        Segment::parse(self.segment.as_ref()?, self.segment_sequence.as_deref())
    }
}

impl LoadOptions {
    /// The executor that k6 creates for a script without `scenarios`.
    fn executor_of_shortcuts(&self) -> Executor {
        let Self { vus, iterations, duration, .. } = *self;
        let stages = self.stages.clone().unwrap_or_default();
        if iterations.is_some() {
            Executor::SharedIterations { vus, iterations, max_duration: duration }
        } else if let Some(duration) = duration {
            Executor::ConstantVus { vus, duration }
        } else if !stages.is_empty() {
            Executor::RampingVus { start_vus: vus, stages }
        } else {
            Executor::PerVuIterations { vus: None, iterations: None, max_duration: None }
        }
    }
}

impl ScenarioLoad {
    fn new(name: &str, timing: Timing, executor: Executor) -> Self {
        Self {
            name: name.to_owned(),
            function: None,
            start_seconds: timing.start_time.map_or_default(|start| start.0),
            is_named_by_test_tag: false,
            tags: BTreeMap::new(),
            graceful_ramp_down_seconds: timing.graceful_ramp_down.unwrap_or(DEFAULT_GRACE).0,
            graceful_stop_seconds: timing.graceful_stop.unwrap_or(DEFAULT_GRACE).0,
            executor,
        }
    }

    pub fn has_rate(&self) -> bool {
        self.executor.peak_rate().is_some()
    }

    /// The time between two iterations of an arrival rate. A ramp counts with its peak. None without a rate, or if it
    /// starts no iterations.
    ///
    /// `part`: the part of the script's load that the runner generates, such as 0.25.
    pub fn period(&self, part: f64) -> Option<Duration> {
        let rate = self.executor.peak_rate()? * self.share_in_part(part);
        Duration::try_from_secs_f64(1.0 / rate).ok()
    }

    pub fn most_vus(&self) -> u64 {
        self.executor.most_vus()
    }

    /// How many iterations it plans. None if its VUs run as many as they can.
    pub fn iterations(&self) -> Option<f64> {
        Some(self.executor.planned_iterations()?.count)
    }

    /// When it stops starting iterations, in seconds after the start of the test. None if it has no fixed duration.
    fn planned_end(&self) -> Option<f64> {
        Some(self.start_seconds + self.executor.planned_seconds()?)
    }

    /// The latest time at which its last iteration can finish, in seconds after the start of the test. None if it runs
    /// until a user stops it.
    pub fn latest_end(&self) -> Option<f64> {
        Some(self.start_seconds + self.executor.most_seconds()? + self.graceful_stop_seconds)
    }

    /// The share of its load that k6 generates for an execution segment of this size. k6 divides the VUs first, and then
    /// the rate or the iterations in the same proportion. So a sixteenth of four VUs is a quarter of the load.
    pub fn share_in_part(&self, part: f64) -> f64 {
        let all_vus = self.most_vus() as f64;
        vus_in_part(all_vus, part) / all_vus
    }

    /// The least time that k6 gives an iteration to finish before it interrupts it.
    pub fn grace_seconds(&self) -> f64 {
        if self.executor.lowers_vus() {
            self.graceful_stop_seconds
                .min(self.graceful_ramp_down_seconds)
        } else {
            self.graceful_stop_seconds
        }
    }

    /// If it has interrupted iterations and lasted less than this, the test was stopped. None if it never ends by itself.
    pub fn least_seconds_with_interruptions(&self) -> Option<f64> {
        let overrun = if self.executor.lowers_vus() {
            0.0
        } else {
            self.graceful_stop_seconds
        };
        Some(self.executor.most_seconds()? + overrun)
    }

    /// For a load that the agent will stop, which interrupts all iterations at once.
    pub fn remove_grace(&mut self) {
        self.graceful_stop_seconds = 0.0;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_load_is_kept_up_until_the_last_scenario_first_drops() {
        let stages =
            |targets: [u64; 3]| targets.map(|target| json!({"duration": "10s", "target": target}));
        let short = json!({"executor": "constant-vus", "duration": "5s"});
        for (long, expected) in [
            (
                json!({"executor": "constant-vus", "duration": "25s", "gracefulStop": "20s"}),
                (25, 45),
            ),
            (json!({"executor": "ramping-vus", "stages": stages([5, 5, 0])}), (20, 60)),
            (
                json!({"executor": "ramping-vus", "stages": stages([5, 2, 9]), "startTime": "1s"}),
                (11, 61),
            ),
            (json!({"executor": "shared-iterations", "startTime": "7s"}), (7, 637)),
        ] {
            let load =
                ScriptLoad::from_options(&json!({"scenarios": {"short": short, "long": long}}));
            let kept_up_until = load.times().unwrap().kept_up_until;
            let cut_off = load.longest_duration().unwrap();
            assert_eq!((kept_up_until.as_secs(), cut_off.as_secs()), expected, "{long}");
        }
    }

    #[test]
    fn each_kind_of_scenario_has_its_end() {
        let stages = json!([{"duration": "1m0s", "target": 3}, {"duration": "5s", "target": 0}]);
        let by_time = json!({"executor": "constant-vus", "duration": "3s", "gracefulStop": "1s"});
        let by_rate = json!({"executor": "constant-arrival-rate", "rate": 1, "duration": "3s", "startTime": "1m0s"});
        let by_count =
            json!({"executor": "per-vu-iterations", "maxDuration": "10s", "gracefulStop": "0s"});
        let by_stages = json!({"executor": "ramping-vus", "stages": stages, "gracefulStop": "5s"});
        let by_rates =
            json!({"executor": "ramping-arrival-rate", "stages": stages, "gracefulStop": "5s"});
        let by_others = json!({"executor": "externally-controlled", "duration": "0s"});
        for (options, planned, longest) in [
            (json!({}), None, Some(630)),
            (json!({"stages": [], "scenarios": {}}), None, Some(630)),
            (json!({"iterations": 5, "duration": "20s", "stages": []}), None, Some(50)),
            (json!({"vus": 2, "duration": "3s", "scenarios": null}), Some(3), Some(33)),
            (json!({"stages": stages}), Some(65), Some(95)),
            (json!({"scenarios": {"a": by_time}}), Some(3), Some(4)),
            (json!({"scenarios": {"a": by_rate, "b": by_time}}), Some(63), Some(93)),
            (json!({"scenarios": {"a": by_count}}), None, Some(10)),
            (json!({"scenarios": {"a": by_stages}}), Some(65), Some(70)),
            (json!({"scenarios": {"a": by_rates}}), Some(65), Some(70)),
            (json!({"scenarios": {"a": by_time, "b": by_others}}), None, None),
            (json!({"scenarios": {"a": {"executor": "of-an-extension"}}}), None, None),
            (Value::Null, None, None),
        ] {
            let load = ScriptLoad::from_options(&options);
            assert_eq!(load.planned_duration(), planned.map(Duration::from_secs), "{options}");
            assert_eq!(load.longest_duration(), longest.map(Duration::from_secs), "{options}");
        }
    }

    #[test]
    fn a_scenario_has_as_many_vus_as_it_can_reach() {
        let stages = json!([{"target": 900}, {"target": 0}]);
        let rate = json!({"executor": "ramping-arrival-rate", "stages": stages, "preAllocatedVUs": 5, "maxVUs": 20});
        let ramp = json!({"executor": "ramping-vus", "stages": stages});
        for (options, expected) in [
            (json!(null), None),
            (json!({}), Some(1)),
            (json!({"vus": 50, "duration": "1s"}), Some(50)),
            (json!({"stages": stages}), Some(900)),
            (json!({"scenarios": {"a": rate, "b": ramp}}), Some(920)),
        ] {
            assert_eq!(ScriptLoad::from_options(&options).most_vus(), expected, "{options}");
        }
    }

    #[test]
    fn a_part_of_the_load_is_that_of_whole_vus() {
        // The last column is what k6 prints as "max VUs".
        for (vus, part, own_vus) in [
            (4.0, 1.0 / 16.0, 1.0),
            (2.0, 1.0 / 16.0, 1.0),
            (1.0, 1.0 / 4.0, 0.0),
            (17.0, 1.0 / 16.0, 1.0),
            (100.0, 3.0 / 17.0, 18.0),
            (5.0, 1.0 / 2.0, 3.0),
            (4.0, 1.0 / 2.0, 2.0),
            (5.0, 3.0 / 4.0, 4.0),
            (10.0, 5.0 / 7.0, 7.0),
            (7.0, 1.0, 7.0),
        ] {
            assert_eq!(vus_in_part(vus, part), own_vus, "{part} of {vus} VUs");
        }
    }

    #[test]
    fn the_first_iteration_is_due_when_the_first_scenario_starts() {
        let later = json!({"executor": "constant-vus", "duration": "1s", "startTime": "4s"});
        let ramp = json!({"executor": "ramping-vus", "startVUs": 0, "stages": []});
        let rate = json!({"executor": "constant-arrival-rate", "rate": 1, "duration": "1s"});
        for (options, seconds) in [
            (json!({}), Some(0)),
            (json!({"scenarios": {"a": later}}), Some(4)),
            (json!({"scenarios": {"a": later, "b": rate}}), Some(0)),
            (json!({"scenarios": {"a": ramp, "b": rate}}), Some(0)),
            (json!({"scenarios": {"a": ramp, "b": later}}), None),
            (json!({"vus": 0, "stages": [{"duration": "1s", "target": 3}]}), None),
            (json!({"executionSegment": "1/2:1"}), None),
            (Value::Null, None),
        ] {
            let due = ScriptLoad::from_options(&options).first_iteration_due();
            assert_eq!(due, seconds.map(Duration::from_secs), "{options}");
        }
    }
}
