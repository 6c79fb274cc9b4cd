//! Makes up a load test from a seed.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tminus_tests::{Mode, script};

use super::LEEWAY;
use super::choices::Choices;
use super::pairs::{Variation, Way};

/// How long k6 waits for an iteration that hangs, in seconds. A busy machine must finish all others within this time.
pub const GRACEFUL_STOP: f64 = 4.0;
/// When the judged scenarios begin with `--skip-first`, in seconds. A busy machine must finish a few requests before.
pub const SKIPPED: f64 = 4.0;
/// How long each timed scenario runs, in seconds.
const DURATION: f64 = 2.0;
pub const EXECUTORS: [&str; 6] = [
    "constant-vus",
    "ramping-vus",
    "shared-iterations",
    "per-vu-iterations",
    "constant-arrival-rate",
    "ramping-arrival-rate",
];

#[derive(Debug, Clone)]
pub struct LoadPlan {
    pub scripts: Vec<GeneratedScript>,
    /// For each script.
    pub runners: usize,
    pub is_split: bool,
    pub setup: &'static str,
    /// For `--threshold 'points: p(90)<…'`.
    pub most_points: f64,
    pub has_min_load: bool,
    pub has_warm_up: bool,
    pub mode: Mode,
    /// Whether each script begins with a scenario against a cold target, which `--skip-first` leaves out.
    pub skips_first: bool,
    /// The tag `name` of all requests.
    pub tag: &'static str,
    pub way: Way,
    /// How a second run differs. If there is one, no count depends on timing.
    pub variation: Option<Variation>,
}

#[derive(Debug, Clone)]
pub struct GeneratedScript {
    pub name: &'static str,
    pub scenarios: Vec<Scenario>,
    /// What the target does with every fourth request: `quick`, `slow`, `refused` or `hangs`.
    pub trouble: &'static str,
    /// Whether it has the threshold `http_req_failed: rate<0.1`.
    pub limits_failures: bool,
    /// Whether its requests are in the group `ask`, within `visit`.
    pub has_groups: bool,
    /// Whether its requests have their own tag `scenario`.
    pub tags_scenario: bool,
}

#[derive(Debug, Clone)]
pub struct Scenario {
    pub name: &'static str,
    options: Value,
    /// How many iterations one k6 plans.
    pub iterations: Option<usize>,
    /// When it stops starting iterations at the latest, in seconds. Without a hang, some end as soon as they are done.
    pub planned_end: f64,
}

impl LoadPlan {
    pub fn new(choices: &mut Choices) -> Self {
        let variation = if choices.one_in("pair", 2) {
            let variations = [
                Variation::OrderOfScripts,
                Variation::NumberOfRunners,
                Variation::Names,
                Variation::Way(Way::InCommand),
                Variation::Way(Way::StartedTwice),
            ];
            Some(choices.one_of("variation", &variations))
        } else {
            None
        };
        let (one_script, two_scripts) = (&["shop"][..], &["pay", "browse"][..]);
        let names = match variation {
            Some(Variation::OrderOfScripts) => two_scripts,
            Some(Variation::NumberOfRunners | Variation::Way(_)) => one_script,
            Some(Variation::Names) | None => {
                choices.one_of("scripts", &[one_script, one_script, two_scripts])
            }
        };
        let varies_runners = variation == Some(Variation::NumberOfRunners);
        let setups = if varies_runners {
            &["once"][..]
        } else if names.len() == 1 {
            &["early", "k6", "once"][..]
        } else {
            &["early", "k6"]
        };
        let can_warm_up = variation != Some(Variation::Way(Way::StartedTwice));
        let skips_first = choices.one_in("--skip-first", 4);
        let first_start = if skips_first { SKIPPED } else { 0.0 };
        let has_warm_up = can_warm_up && choices.one_in("--warm-up", 5);
        let mut scripts = Vec::new();
        for name in names {
            let mut script = GeneratedScript::new(name, first_start, variation.is_some(), choices);
            // A short warm-up might make no request at all.
            if !has_warm_up {
                script
                    .scenarios
                    .iter_mut()
                    .for_each(|scenario| scenario.maybe_begin_without_vus(choices));
            }
            scripts.push(script);
        }
        // Otherwise, `--min-load` is refused.
        let mut scenarios = scripts.iter().flat_map(|script| &script.scenarios);
        let plans_iterations = scenarios.any(|scenario| scenario.iterations.is_some());
        Self {
            scripts,
            skips_first,
            has_warm_up,
            runners: choices.one_of("--runners", &[1, 2, 3]),
            is_split: varies_runners || choices.one_in("--split", 3),
            setup: choices.one_of("--setup", setups),
            most_points: choices.one_of("--threshold", &[70.25, 1000.0, 1000.0]),
            has_min_load: plans_iterations && choices.one_in("--min-load", 3),
            tag: "shop",
            way: Way::Local,
            mode: Mode::Measuring,
            variation,
        }
    }

    /// Writes the scripts, and returns their paths.
    pub fn write(&self, directory: &Path) -> Vec<PathBuf> {
        let template = fs::read_to_string(script("generated.js")).unwrap();
        let mut paths = Vec::new();
        for script in &self.scripts {
            let path = directory.join(format!("{}.js", script.name));
            let code = template.replace("= PLAN", &format!("= {}", script.as_json(self)));
            fs::write(&path, code).unwrap();
            paths.push(path);
        }
        paths
    }

    /// The options that both `tminus local` and the agents have.
    pub fn options_of_runners(&self) -> Vec<String> {
        let mut options = words(&format!("--runners {} --setup {}", self.runners, self.setup));
        options.extend(self.is_split.then(|| "--split".to_owned()));
        options.extend(self.skip_first());
        options
    }

    /// The options that only `tminus` has.
    pub fn options_of_test(&self) -> Vec<String> {
        let threshold = format!("--threshold points:p(90)<{}", self.most_points);
        let mut line = self.mode.choose(threshold, "--start-only".to_owned());
        if self.has_min_load {
            line += " --min-load 90%";
        }
        if self.has_warm_up {
            line += " --warm-up 50%,1s";
        }
        words(&line)
    }

    pub fn skip_first(&self) -> Vec<String> {
        if self.skips_first {
            words(&format!("--skip-first {}s", SKIPPED - 0.5))
        } else {
            Vec::new()
        }
    }
}

fn words(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

impl GeneratedScript {
    fn new(
        name: &'static str,
        first_start: f64,
        is_repeatable: bool,
        choices: &mut Choices,
    ) -> Self {
        let trouble = choices.one_of("trouble", &["quick", "slow", "refused", "hangs"]);
        let hangs = trouble == "hangs";
        let executors = match (is_repeatable, hangs) {
            (true, true) => &["per-vu-iterations"][..],
            (true, false) => &["per-vu-iterations", "shared-iterations"],
            (false, _) => &EXECUTORS,
        };
        let mut scenarios = Vec::new();
        for name in &["first", "second", "third"][..choices.one_of("scenarios", &[1, 2, 3])] {
            let executor = choices.one_of("executor", executors);
            scenarios.push(Scenario::new(name, executor, first_start, hangs, choices));
        }
        Self {
            name,
            scenarios,
            trouble,
            limits_failures: choices.one_in("own threshold", 2),
            has_groups: choices.one_in("groups", 2),
            tags_scenario: choices.one_in("tag scenario", 3),
        }
    }

    fn as_json(&self, plan: &LoadPlan) -> Value {
        let mut options = json!({});
        if plan.skips_first {
            options["scenarios"]["warming"] =
                json!({"executor": "shared-iterations", "vus": 3, "iterations": 3});
        }
        for scenario in &self.scenarios {
            options["scenarios"][scenario.name] = scenario.options.clone();
        }
        if self.limits_failures {
            options["thresholds"] = json!({"http_req_failed": ["rate<0.1"]});
        }
        let mut tags = json!({"name": plan.tag});
        if self.tags_scenario {
            tags["scenario"] = "tagged".into();
        }
        json!({
            "name": self.name, "trouble": self.trouble, "options": options, "tags": tags,
            "hasGroups": self.has_groups, "isRepeatable": plan.variation.is_some(),
        })
    }
}

impl Scenario {
    /// Whether k6 has to add VUs while it runs.
    pub fn adds_vus(&self) -> bool {
        !self.options["maxVUs"].is_null()
    }

    fn maybe_begin_without_vus(&mut self, choices: &mut Choices) {
        if let Some(vus) = self.options["preAllocatedVUs"].as_u64()
            && choices.one_in("growing VUs", 2)
        {
            self.options["preAllocatedVUs"] = 0.into();
            self.options["maxVUs"] = (vus + 4).into();
        }
    }

    /// How many iterations become due in one k6 between the planned end and this second. A constant rate goes on until
    /// k6 notices that its time is over, which a busy machine delays.
    pub fn due_after_end(&self, second: f64) -> f64 {
        let overrun = (second - self.planned_end).clamp(0.0, LEEWAY);
        let constant_rate = self.options["rate"].as_f64().unwrap_or(0.0);
        (constant_rate * overrun).floor()
    }

    pub fn is_ramping_rate(&self) -> bool {
        self.options["executor"] == "ramping-arrival-rate"
    }

    fn new(
        name: &'static str,
        executor: &str,
        first_start: f64,
        hangs: bool,
        choices: &mut Choices,
    ) -> Self {
        let vus = choices.one_of("vus", &[1, 2, 3, 4]);
        let count = choices.one_of("count", &(4..=12).collect::<Vec<_>>());
        let duration = format!("{DURATION}s");
        let max_duration = if hangs { &duration } else { "10m" };
        let graceful_stop = if hangs { format!("{GRACEFUL_STOP}s") } else { "1m".to_owned() };
        let (mut options, iterations) = match executor {
            "constant-vus" => (json!({"vus": vus, "duration": duration}), None),
            "ramping-vus" => {
                let options = json!({
                    "startVUs": 1, "gracefulRampDown": graceful_stop,
                    "stages": [{"duration": duration, "target": vus}],
                });
                (options, None)
            }
            "shared-iterations" => {
                let options = json!({
                    "vus": vus, "iterations": count, "maxDuration": max_duration,
                });
                (options, Some(count))
            }
            "per-vu-iterations" => {
                let options = json!({
                    "vus": vus, "iterations": count, "maxDuration": max_duration,
                });
                (options, Some(vus * count))
            }
            "constant-arrival-rate" => {
                let options = json!({
                    "rate": count, "duration": duration, "preAllocatedVUs": vus,
                });
                (options, Some(2 * count))
            }
            _ => {
                let options = json!({
                    "startRate": 2, "preAllocatedVUs": vus,
                    "stages": [{"duration": duration, "target": count}],
                });
                (options, Some(2 + count))
            }
        };
        let start = if name == "first" {
            0.0
        } else {
            choices.one_of("startTime", &[0.0, 1.0, DURATION])
        };
        let start = first_start + start;
        options["executor"] = executor.into();
        options["startTime"] = format!("{start}s").into();
        options["gracefulStop"] = graceful_stop.into();
        Self { name, options, iterations, planned_end: start + DURATION }
    }
}
