//! Plays seeded histories of a team that raises its load, tunes its target, and accepts a loss, with `--baseline-fail 10%`.

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use record::{DifferenceFields, Differences, RunRecord};
use results::{Context, ExitReason, Verdict, fixtures};
use serde_json::{Map, Value, json};

use super::{History, PastRun};
use crate::compare;

const SEEDS: u64 = 30;
const EPISODES: usize = 6;
const GATE: Option<f64> = Some(0.1);
/// Each number varies by up to this share from build to build.
const NOISE: f64 = 0.03;

const RED: Verdict = Verdict::Failed(ExitReason::ThresholdFailed);
const AMBER: Verdict = Verdict::Doubtful;

struct Team {
    random: StdRng,
    history: History,
    /// How many requests each endpoint gets.
    load: u64,
    /// The usual median of each endpoint, in ms.
    times: Vec<f64>,
    /// What has happened so far, for the message of a failure.
    story: String,
}

#[derive(Debug, Clone, Copy, Default)]
struct Build {
    /// An endpoint, and how many times as long as usual it takes.
    slower: Option<(usize, f64)>,
    is_outage: bool,
    accepts: bool,
}

impl Build {
    fn with(endpoint: usize, factor: f64) -> Self {
        Self { slower: Some((endpoint, factor)), ..Self::default() }
    }
}

impl Team {
    fn new(seed: u64) -> Self {
        let mut random = StdRng::seed_from_u64(seed);
        let endpoints = random.random_range(1..=6);
        let times = (0..endpoints)
            .map(|_| random.random_range(400.0..900.0))
            .collect();
        Self {
            random,
            history: History::default(),
            load: 200,
            times,
            story: format!("seed {seed}"),
        }
    }

    fn any_endpoint(&mut self) -> usize {
        self.random.random_range(0..self.times.len())
    }

    fn measure(&mut self, build: Build) -> RunRecord {
        let mut medians = self.times.clone();
        if let Some((endpoint, factor)) = build.slower {
            medians[endpoint] *= factor;
        }
        let failed_share = u64::from(build.is_outage);
        let mut by_request = Map::new();
        for (endpoint, median) in medians.iter_mut().enumerate() {
            *median *= 1.0 + self.random.random_range(-NOISE..NOISE);
            let mut fields = trend(self.load, *median);
            fields["failed"] = (failed_share * self.load).into();
            by_request.insert(format!("GET {endpoint}"), fields);
        }
        let requests = self.load * medians.len() as u64;
        let failed = failed_share * requests;
        let start = chrono::DateTime::from_timestamp(86_400 * self.history.runs.len() as i64, 0);
        fixtures::run(json!({
            "metrics": {
                "http_reqs": {"count": requests, "rate": requests as f64 / 60.0},
                "http_req_failed": {"passes": failed, "fails": requests - failed, "value": failed_share},
                "http_req_duration": trend(requests, medians.iter().sum::<f64>() / medians.len() as f64),
            },
            "tminus": {
                "subject": "shop.js", "stage": "main", "startAt": start, "byRequest": by_request,
                "scenarios": [{"name": "shop", "planned": self.load}], "load": {"planned": self.load, "made": self.load},
            },
        }))
    }

    /// Judges a build, and stores it in the history.
    fn run(&mut self, build: Build) -> Verdict {
        let mut file = self.measure(build);
        let baselines = self.history.comparable_runs(&file, GATE);
        // The runner only gives the stage a result without findings of its own.
        let outcome = fixtures::outcome(vec![fixtures::finished("a", 0, json!({}))]);
        let context = Context {
            allowed_change: GATE,
            accepts_regression: build.accepts,
            ..Context::default()
        };
        let summary = fixtures::compared_summary(&context, &outcome, |_of_runner, gate| {
            compare(&file, &baselines, gate)
        });
        let verdict = summary.verdict();
        file.tminus.exit_code = Some(verdict.exit_code());
        file.tminus.accepted_change = summary.accepted_change();
        let rows = summary.differences.iter().map(DifferenceFields::from);
        file.tminus.baseline = Some(Differences::OfRun(rows.collect()));
        self.history.runs.push(PastRun::read(file).unwrap());
        self.story += &format!("\n{:.0?} at {}, {build:?}: {verdict:?}", self.times, self.load);
        verdict
    }

    #[track_caller]
    fn expect(&mut self, build: Build, expected: Verdict) {
        assert_eq!(self.run(build), expected, "{}", self.story);
    }

    #[track_caller]
    fn pass(&mut self, builds: usize) {
        for _ in 0..builds {
            assert!(!self.run(Build::default()).has_failed(), "{}", self.story);
        }
    }

    /// Only the first build at a load has no gate, and what fails after it never becomes the baseline.
    fn raise_load(&mut self) {
        self.load += self.load / 2;
        self.expect(Build::default(), AMBER);
        let broken = Build::with(self.any_endpoint(), 2.0);
        for _ in 0..self.random.random_range(1..=4) {
            self.expect(broken, RED);
        }
    }

    fn tune_and_undo(&mut self) {
        let endpoint = self.any_endpoint();
        self.times[endpoint] /= 2.0;
        let builds = self.random.random_range(3..=5);
        self.pass(builds);
        self.expect(Build::with(endpoint, 2.0), RED);
    }

    fn accept_loss(&mut self) {
        let endpoint = self.any_endpoint();
        self.times[endpoint] *= 2.0;
        let accepted = Build { accepts: true, ..Build::default() };
        self.expect(Build { is_outage: true, ..accepted }, RED);
        self.expect(Build::default(), RED);
        self.expect(accepted, AMBER);
        self.expect(Build::with(endpoint, 2.0), RED);
        // The history has only two runs now, so it takes 30%.
        assert!(!self.run(Build::with(endpoint, 1.2)).has_failed(), "{}", self.story);
    }
}

fn trend(count: u64, median: f64) -> Value {
    json!({
        "count": count, "requests": count, "avg": median, "med": median, "p(90)": 1.2 * median, "p(95)": 1.3 * median,
        "max": 1.6 * median,
    })
}

#[test]
fn the_gate_follows_a_raised_load_a_gain_and_an_accepted_loss() {
    let episodes = [Team::raise_load, Team::tune_and_undo, Team::accept_loss];
    for seed in 0..SEEDS {
        let mut team = Team::new(seed);
        team.raise_load();
        for _ in 0..EPISODES {
            let usual_builds = team.random.random_range(3..=7);
            team.pass(usual_builds);
            let episode = episodes[team.random.random_range(0..episodes.len())];
            episode(&mut team);
        }
    }
}
