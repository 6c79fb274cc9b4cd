//! Makes up a load test from a seed.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tminus_tests::{Random, script};

/// How long k6 waits for an iteration that hangs, in seconds. A busy machine must finish all others within this time.
pub const GRACEFUL_STOP: f64 = 4.0;
/// When the judged scenarios begin with `--skip-first`, in seconds. A busy machine must finish a few requests before.
const SKIPPED: f64 = 4.0;
/// How long each timed scenario runs, in seconds.
const DURATION: f64 = 2.0;

#[derive(Debug)]
pub struct LoadPlan {
    pub scripts: Vec<Script>,
    /// For each script.
    pub runners: usize,
    pub is_split: bool,
    pub setup: &'static str,
    /// For `--threshold 'points: p(90)<…'`.
    pub most_points: f64,
    pub has_min_load: bool,
    pub has_warm_up: bool,
    /// Whether each script begins with a scenario against a cold target, which `--skip-first` leaves out.
    pub skips_first: bool,
}

#[derive(Debug)]
pub struct Script {
    pub name: &'static str,
    pub scenarios: Vec<Scenario>,
    /// What the target does with every fourth request: `quick`, `slow`, `refused` or `hangs`.
    pub trouble: &'static str,
    /// Whether it has the threshold `http_req_failed: rate<0.1`.
    pub limits_failures: bool,
}

#[derive(Debug)]
pub struct Scenario {
    pub name: &'static str,
    options: Value,
    /// How many iterations one k6 plans.
    pub iterations: Option<usize>,
    /// When it stops starting iterations at the latest, in seconds. Without a hang, some end as soon as they are done.
    pub planned_end: f64,
}

impl LoadPlan {
    pub fn new(seed: u64) -> Self {
        let random = &mut Random::new(seed);
        let names = random.one_of(&[&["shop"][..], &["shop"], &["pay", "browse"]]);
        let setups = if names.len() == 1 {
            &["early", "k6", "once"][..]
        } else {
            &["early", "k6"]
        };
        let skips_first = random.below(4) == 0;
        let first_start = if skips_first { SKIPPED } else { 0.0 };
        Self {
            scripts: names
                .iter()
                .map(|name| Script::new(name, first_start, random))
                .collect(),
            skips_first,
            has_warm_up: random.below(5) == 0,
            runners: 1 + random.below(3),
            is_split: random.below(3) == 0,
            setup: random.one_of(setups),
            most_points: random.one_of(&[70.25, 1000.0, 1000.0]),
            has_min_load: random.below(3) == 0,
        }
    }

    /// Writes the scripts, and returns their paths.
    pub fn write(&self, directory: &Path) -> Vec<PathBuf> {
        let template = fs::read_to_string(script("generated.js")).expect("it is part of the tests");
        let mut paths = Vec::new();
        for script in &self.scripts {
            let path = directory.join(format!("{}.js", script.name));
            let code =
                template.replace("= PLAN", &format!("= {}", script.as_json(self.skips_first)));
            fs::write(&path, code).expect("there is room");
            paths.push(path);
        }
        paths
    }

    /// The options of `tminus local`.
    pub fn options(&self) -> Vec<String> {
        let mut options = vec![
            format!("--runners={}", self.runners),
            format!("--setup={}", self.setup),
            format!("--threshold=points: p(90)<{}", self.most_points),
            // A busy machine is no reason to fail.
            "--late-tolerance=1m".to_owned(),
        ];
        options.extend(self.is_split.then(|| "--split".to_owned()));
        options.extend(self.has_min_load.then(|| "--min-load=90%".to_owned()));
        options.extend(self.has_warm_up.then(|| "--warm-up=50%,1s".to_owned()));
        options.extend(
            self.skips_first
                .then(|| format!("--skip-first={}s", SKIPPED - 0.5)),
        );
        options
    }
}

impl Script {
    fn new(name: &'static str, first_start: f64, random: &mut Random) -> Self {
        let trouble = random.one_of(&["quick", "slow", "refused", "hangs"]);
        let names = &["first", "second", "third"][..=random.below(3)];
        let scenarios = names
            .iter()
            .map(|name| Scenario::new(name, first_start, trouble == "hangs", random));
        let scenarios = scenarios.collect();
        Self { name, scenarios, trouble, limits_failures: random.below(2) == 0 }
    }

    fn as_json(&self, begins_cold: bool) -> Value {
        let mut options = json!({});
        if begins_cold {
            options["scenarios"]["cold"] =
                json!({"executor": "shared-iterations", "vus": 3, "iterations": 3});
        }
        for scenario in &self.scenarios {
            options["scenarios"][scenario.name] = scenario.options.clone();
        }
        if self.limits_failures {
            options["thresholds"] = json!({"http_req_failed": ["rate<0.1"]});
        }
        json!({"name": self.name, "trouble": self.trouble, "options": options})
    }
}

impl Scenario {
    pub fn is_ramping_rate(&self) -> bool {
        self.options["executor"] == "ramping-arrival-rate"
    }

    fn new(name: &'static str, first_start: f64, hangs: bool, random: &mut Random) -> Self {
        let vus = 1 + random.below(4);
        let count = 4 + random.below(9);
        let duration = format!("{DURATION}s");
        let max_duration = if hangs { &duration } else { "10m" };
        let graceful_stop = if hangs { format!("{GRACEFUL_STOP}s") } else { "1m".to_owned() };
        let (mut options, iterations) = match random.below(6) {
            0 => (json!({"executor": "constant-vus", "vus": vus, "duration": duration}), None),
            1 => {
                let options = json!({
                    "executor": "ramping-vus", "startVUs": 1, "gracefulRampDown": graceful_stop,
                    "stages": [{"duration": duration, "target": vus}],
                });
                (options, None)
            }
            2 => {
                let options = json!({
                    "executor": "shared-iterations", "vus": vus, "iterations": count, "maxDuration": max_duration,
                });
                (options, Some(count))
            }
            3 => {
                let options = json!({
                    "executor": "per-vu-iterations", "vus": vus, "iterations": count, "maxDuration": max_duration,
                });
                (options, Some(vus * count))
            }
            4 => {
                let options = json!({
                    "executor": "constant-arrival-rate", "rate": count, "duration": duration, "preAllocatedVUs": vus,
                });
                (options, Some(2 * count))
            }
            _ => {
                let options = json!({
                    "executor": "ramping-arrival-rate", "startRate": 2, "preAllocatedVUs": vus,
                    "stages": [{"duration": duration, "target": count}],
                });
                (options, Some(2 + count))
            }
        };
        let start = if name == "first" {
            0.0
        } else {
            random.one_of(&[0.0, 1.0, DURATION])
        };
        let start = first_start + start;
        options["startTime"] = format!("{start}s").into();
        options["gracefulStop"] = graceful_stop.into();
        Self { name, options, iterations, planned_end: start + DURATION }
    }
}
