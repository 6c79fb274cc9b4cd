//! Random load tests, with each result held against what the target saw: executors × scenarios × scripts × runners ×
//! `--split` × `--setup` × `--warm-up` × `--skip-first` × groups × tags × growing VUs × a target that is slow, refuses
//! or hangs.
//! Half of them run twice, with a difference that must not matter. `histories.rs` does the like for `--baseline-fail`.
//! `make test-generated` runs as many as you like.

mod choices;
mod execution;
mod histories;
mod load_plan;
mod pairs;
mod stalls;

use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{env, panic, thread};

use serde_json::Value;
use tminus_tests::{Mode, number, percentile, random};

use choices::{Choices, seeds_for_all_values};
use execution::Execution;
use load_plan::{GRACEFUL_STOP, LoadPlan, SKIPPED};
use pairs::{check_pair, twin_of};

/// How long the target takes for a slow request, in ms.
const SLOW: f64 = 200.0;
/// How many seconds a busy machine may add to a duration.
const LEEWAY: f64 = 2.0;

fn latency(path: &str) -> Duration {
    if path.contains("/hangs/") {
        Duration::from_secs(50)
    } else if path.contains("/crosses/") && path.contains("/main/") {
        Duration::from_secs_f64(SKIPPED)
    } else if path.contains("/slow/") {
        Duration::from_secs_f64(SLOW / 1e3)
    } else {
        Duration::ZERO
    }
}

/// A request that arrived at the target. `generated.js` explains its path.
struct Request {
    path: String,
    at: Instant,
}

impl Request {
    fn is(&self, part_of_path: &str) -> bool {
        self.path.contains(&format!("/{part_of_path}/"))
    }

    fn is_answered(&self) -> bool {
        !self.is("hangs")
    }

    fn points(&self) -> Option<f64> {
        self.path.rsplit('/').next()?.parse().ok()
    }
}

/// A test that has run.
struct Finished {
    plan: LoadPlan,
    /// Those of the judged part.
    requests: Vec<Request>,
    /// Those of the warm-up, and of the part that `--skip-first` leaves out.
    other_requests: Vec<Request>,
    start: Instant,
    summary: Value,
    code: i32,
}

impl Finished {
    fn new(plan: LoadPlan, run: &Execution) -> Self {
        let requests = run.requests.iter().cloned();
        let requests: Vec<_> = requests.map(|(path, at)| Request { path, at }).collect();
        let is_judged_load = |it: &&Request| it.is("main") && it.is("load") && !it.is("warming");
        let first_judged = requests.iter().filter(is_judged_load).map(|it| it.at).min();
        let is_judged = |request: &Request| {
            request.is("main") && (!plan.skips_first || Some(request.at) >= first_judged)
        };
        let (requests, other_requests) = requests.into_iter().partition(is_judged);
        Self {
            plan,
            requests,
            other_requests,
            start: run.start_time(),
            summary: run.summary.clone(),
            code: run.code,
        }
    }

    /// The warm-up comes before the load, and teardown() after it.
    fn check_order(&self) {
        let times = |part: &'static str| {
            self.requests
                .iter()
                .filter(move |it| it.is(part))
                .map(|it| it.at)
        };
        let warm_up = self.other_requests.iter().filter(|it| it.is("warm-up"));
        let end_of_warm_up = warm_up.map(|it| it.at).max();
        let crosses_cut = self
            .other_requests
            .iter()
            .any(|it| it.is("main") && it.is("crosses"));
        assert_eq!(crosses_cut, self.plan.skips_first);
        assert_eq!(end_of_warm_up.is_some(), self.plan.has_warm_up);
        assert!(end_of_warm_up < times("load").min());
        // Otherwise, k6 runs teardown() itself, and the result says so.
        if self.plan.setup != "k6" {
            assert!(times("teardown").min() > times("load").max());
        }
    }

    fn count(&self, is_meant: impl Fn(&Request) -> bool) -> f64 {
        self.requests
            .iter()
            .filter(|request| is_meant(request))
            .count() as f64
    }

    /// In seconds after the start time.
    fn second_of(&self, instant: Instant) -> f64 {
        instant.saturating_duration_since(self.start).as_secs_f64()
    }

    /// When the last request with this part in its path arrived, in seconds after the start time.
    fn last_second_of(&self, part_of_path: &str) -> f64 {
        let requests = self
            .requests
            .iter()
            .filter(|request| request.is(part_of_path));
        highest(requests.map(|request| self.second_of(request.at)))
    }

    fn metric(&self, name: &str, statistic: &str) -> f64 {
        number(&self.summary["metrics"][name][statistic])
    }

    fn scenarios(&self) -> &[Value] {
        self.summary["tminus"]["scenarios"].as_array().unwrap()
    }

    /// The samples of the Trend `points`. An iteration that hangs adds none.
    fn points(&self) -> Vec<f64> {
        let answered = self.requests.iter().filter(|request| request.is_answered());
        answered.filter_map(Request::points).collect()
    }

    fn check_counts(&self) {
        assert_eq!(self.metric("http_reqs", "count"), self.count(Request::is_answered));
        assert_eq!(self.metric("http_req_failed", "passes"), self.count(|it| it.is("refused")));
        assert_eq!(self.metric("iterations", "count"), self.points().len() as f64);
    }

    /// Returns the share of its planned iterations that each script completed, if it plans any.
    fn check_scenarios(&self) -> Vec<f64> {
        let copies = if self.plan.is_split { 1 } else { self.plan.runners };
        let (mut all_completed, mut all_planned) = (0.0, 0.0);
        let mut shares = Vec::new();
        for script in &self.plan.scripts {
            let (mut script_completed, mut script_planned) = (0.0, 0.0);
            for scenario in &script.scenarios {
                let is_row = |row: &&Value| {
                    row["name"] == scenario.name
                        && (row["script"].is_null() || row["script"] == script.name)
                };
                let row = self.scenarios().iter().find(is_row).unwrap();
                let name = format!("{}/{}", script.name, scenario.name);
                let completed = self.count(|it| it.is(&name) && it.is_answered());
                let hanging = self.count(|it| it.is(&name) && !it.is_answered());
                let planned = scenario.iterations.map(|count| (count * copies) as f64);
                assert_eq!(number(&row["completed"]), completed, "{row}");
                assert_eq!(number(&row["interrupted"]), hanging, "{row}");
                assert_eq!(row["planned"].as_f64(), planned, "{row}");
                assert_eq!(number(&row["droppedForNewVUs"]) > 0.0, scenario.adds_vus(), "{row}");
                if !script.tags_scenario {
                    let refused = self.count(|it| it.is(&name) && it.is("refused"));
                    assert_eq!(number(&row["requests"]), completed, "{row}");
                    assert_eq!(row["failed"].as_f64().unwrap_or(0.0), refused, "{row}");
                }
                if let Some(planned) = planned {
                    let most_until = |end: f64| {
                        // Each runner may start one more at the very end.
                        let at_end = self.plan.runners as f64;
                        planned + at_end + scenario.due_after_end(end) * copies as f64
                    };
                    let dropped = number(&row["dropped"]);
                    let due = completed + hanging + dropped;
                    assert!(completed + hanging <= most_until(self.last_second_of(&name)), "{row}");
                    // The target sees no dropped iteration, but teardown() comes after the last one.
                    let latest_end = self.last_second_of("teardown");
                    assert!(due <= most_until(latest_end), "{row}");
                    // The row must also agree with itself.
                    assert!(due <= most_until(number(&row["end"])), "{row}");
                    // The last iteration of a ramp is due just when its time is over, so k6 may not start it.
                    let optional = if scenario.is_ramping_rate() { copies as f64 } else { 0.0 };
                    let judged = due.clamp(planned - optional, planned);
                    script_planned += judged;
                    // What the target has left hanging is no load, and an extra iteration makes up for no dropped one.
                    script_completed += completed.min(judged - dropped).max(0.0);
                }
            }
            all_completed += script_completed;
            all_planned += script_planned;
            if script_planned > 0.0 {
                shares.push(script_completed / script_planned);
            }
        }
        let load = &self.summary["tminus"]["load"];
        assert_eq!(load["planned"].as_f64().unwrap_or(0.0), all_planned);
        assert_eq!(load["made"].as_f64().unwrap_or(0.0), all_completed);
        shares
    }

    /// Each request is in one scenario or has its own tag, and belongs only to its innermost group.
    fn check_groups_and_tags(&self) {
        for script in &self.plan.scripts {
            let sum = |list: &str, name: Option<&str>, field: &str| -> f64 {
                let rows = self.summary["tminus"][list].as_array().unwrap();
                let own_rows = rows
                    .iter()
                    .filter(|row| row["script"].is_null() || row["script"] == script.name);
                let named_rows = own_rows.filter(|row| name.is_none_or(|name| row["name"] == name));
                named_rows.filter_map(|row| row[field].as_f64()).sum()
            };
            let load = format!("load/{}", script.name);
            let answered = self.count(|it| it.is(&load) && it.is_answered());
            let refused = self.count(|it| it.is(&load) && it.is("refused"));
            let share_in_groups = if script.has_groups { 1.0 } else { 0.0 };
            for (field, count) in [("requests", answered), ("failed", refused)] {
                assert_eq!(
                    sum("scenarios", None, field) + sum("scenarioTags", None, field),
                    count,
                    "{field}"
                );
                assert_eq!(
                    sum("groups", Some("visit::ask"), field),
                    share_in_groups * count,
                    "{field}"
                );
                assert_eq!(sum("groups", Some("visit"), field), 0.0, "{field}");
            }
            for group in ["visit", "visit::ask"] {
                assert_eq!(
                    sum("groups", Some(group), "count"),
                    share_in_groups * answered,
                    "{group}"
                );
            }
        }
    }

    fn check_duration_and_rate(&self) {
        let skipped = number(&self.summary["tminus"]["skippedSeconds"]);
        let seconds = highest(self.scenarios().iter().map(|row| number(&row["end"]))) - skipped;
        let load: Vec<_> = self.requests.iter().filter(|it| it.is("load")).collect();
        let first = load.iter().map(|it| it.at).min().unwrap();
        let last = highest(load.iter().map(|it| (it.at - first).as_secs_f64()));
        let runners = self.summary["tminus"]["runners"].as_array().unwrap();
        let of_runners = |field: &str| highest(runners.iter().map(|it| number(&it[field]) / 1e3));
        assert!(
            seconds + of_runners("offset") + 0.01 >= last,
            "{seconds} s, but load until {last} s"
        );

        let scenarios = self
            .plan
            .scripts
            .iter()
            .flat_map(|script| &script.scenarios);
        let planned_end = highest(scenarios.map(|scenario| scenario.planned_end)) - skipped;
        let has_hang = load.iter().any(|it| !it.is_answered());
        let expected = last.max(planned_end + if has_hang { GRACEFUL_STOP } else { 0.0 });
        let first_request = if self.plan.skips_first { 0.5 } else { 0.0 } + of_runners("lateness");
        let most = expected + first_request + LEEWAY;
        assert!(seconds <= most, "{seconds} s, not {expected} s");

        // As in k6, a rate includes the time of setup() and teardown().
        let divisor = self.metric("http_reqs", "count") / self.metric("http_reqs", "rate");
        assert!((seconds - 0.001..seconds + 2.0 * LEEWAY).contains(&divisor), "{divisor} s");
    }

    fn check_percentiles(&self) {
        let points = self.points();
        let mut latencies = Vec::new();
        for request in self.requests.iter().filter(|it| it.is_answered()) {
            latencies.push(if request.is("slow") { SLOW } else { 0.0 });
        }
        let by_name = &self.summary["tminus"]["byRequest"][format!("GET {}", self.plan.tag)];
        for (statistic, percent) in [("med", 50.0), ("p(95)", 95.0), ("p(99)", 99.0)] {
            // With more samples, a runner reports only their percentiles.
            let tolerance = if points.len() <= 200 { 1e-9 } else { 2.0 };
            let error = self.metric("points", statistic) - percentile(&points, percent);
            assert!(error.abs() <= tolerance, "{statistic} of points is off by {error}");
            // k6 also measures the way to the target and back.
            let latency = self.metric("http_req_duration", statistic);
            assert!(latency >= 0.99 * percentile(&latencies, percent - 1.0), "{statistic}");
            assert_eq!(number(&by_name[statistic]), latency, "{statistic}");
        }
    }

    fn check_verdict(&self, completed_shares: &[f64]) {
        let mut has_failed = percentile(&self.points(), 90.0) >= self.plan.most_points;
        for script in self
            .plan
            .scripts
            .iter()
            .filter(|script| script.limits_failures)
        {
            let is_own = |request: &Request| request.path.contains(script.name);
            let refused = self.count(|it| is_own(it) && it.is("refused"));
            has_failed |= refused / self.count(|it| is_own(it) && it.is_answered()) >= 0.1;
        }
        let has_enough_load = completed_shares.iter().all(|share| *share >= 0.9);
        has_failed |= self.plan.has_min_load && !has_enough_load;
        assert_eq!(self.code, if has_failed { 99 } else { 0 });
    }
}

fn highest(numbers: impl Iterator<Item = f64>) -> f64 {
    numbers.fold(0.0, f64::max)
}

/// Runs a test, and holds its result against what the target saw.
fn run_and_check(plan: LoadPlan) -> Execution {
    let run = Execution::run(&plan, latency);
    let finished = Finished::new(plan, &run);
    let checked = panic::catch_unwind(|| {
        run.check_agreement();
        finished.check_order();
        finished.check_counts();
        let completed_shares = finished.check_scenarios();
        finished.check_groups_and_tags();
        finished.check_duration_and_rate();
        finished.check_stalls();
        finished.check_percentiles();
        finished.check_verdict(&completed_shares);
    });
    assert!(checked.is_ok(), "{:?}\n{}\n", finished.plan, finished.summary["tminus"]);
    run
}

fn check_load(seed: u64) {
    let plan = LoadPlan::new(&mut Choices::new(seed));
    thread::scope(|scope| {
        let twin = twin_of(&plan).map(|twin| scope.spawn(|| run_and_check(twin)));
        let first = run_and_check(plan.clone());
        if let Some(twin) = twin {
            check_pair(&first, &twin.join().expect("the second run is right by itself"));
        }
    });
}

/// Runs the same test with `--start-only`, and without the options that this rules out.
fn check_totals(seed: u64) {
    let measured = LoadPlan::new(&mut Choices::new(seed));
    let plan = LoadPlan {
        mode: Mode::StartOnly,
        skips_first: false,
        has_min_load: false,
        ..measured
    };
    let run = Execution::run(&plan, latency);
    run.check_agreement();
    let finished = Finished::new(plan, &run);
    let total = |key: &str| number(&run.summary["tminus"]["totals"][key]);
    assert_eq!(total("requests"), finished.count(Request::is_answered));
    assert_eq!(total("failedRequests"), finished.count(|request| request.is("refused")));
    assert_eq!(total("iterations"), finished.points().len() as f64);
}

/// Those that the user has asked for, or else a few with which `choose` reaches every value of every choice.
fn seeds(choose: impl Fn(&mut Choices)) -> Vec<u64> {
    if env::var_os("TMINUS_SEED").is_some() || env::var_os("TMINUS_ROUNDS").is_some() {
        random::seeds_from(1, 1)
    } else {
        seeds_for_all_values(choose)
    }
}

/// Goes on after `check` has panicked, and names all such seeds in the end.
fn check_seeds(seeds: Vec<u64>, at_once: usize, check: fn(u64)) {
    let seeds = Mutex::new(seeds);
    let wrong = Mutex::new(Vec::new());
    let next_seed = || seeds.lock().unwrap().pop();
    thread::scope(|scope| {
        for _ in 0..at_once {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    if panic::catch_unwind(|| check(seed)).is_err() {
                        eprintln!("TMINUS_SEED={seed} has failed\n");
                        wrong.lock().unwrap().push(seed);
                    }
                }
            });
        }
    });
    assert_eq!(wrong.into_inner().ok(), Some(Vec::new()), "these seeds gave a wrong result");
}

#[test]
fn every_number_is_what_the_target_saw() {
    let at_once = 4;
    check_seeds(seeds(|choices| drop(LoadPlan::new(choices))), at_once, check_load);
}

#[test]
fn the_totals_of_start_only_are_what_the_target_saw() {
    let at_once = 2;
    check_seeds(seeds(|choices| drop(LoadPlan::new(choices))), at_once, check_totals);
}
