//! Simulates a load test against a target with planted troubles, and adds up its requests as an agent does.

use std::collections::BTreeMap;
use std::ops::Range;

use protocol::measurements::{Corners, LoadShape, Scenario};
use protocol::{Interval, LatencyHistogram, LiveMetrics};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use crate::merge::test_load::TestLoad;

#[derive(Debug, Clone)]
pub struct SimulatedTest {
    pub seconds: f64,
    pub load: Load,
    /// For this share of the time, the load rises from zero.
    pub ramp_share: f64,
    /// Whether an iteration requests all endpoints in turn, or one at random.
    pub is_journey: bool,
    /// How many seconds a VU sleeps after each request, at least and at most.
    pub think: (f64, f64),
    pub endpoints: Vec<Endpoint>,
    pub faults: Vec<Fault>,
}

#[derive(Debug, Clone, Copy)]
pub enum Load {
    Vus(u32),
    IterationsPerSecond(f64),
}

#[derive(Debug, Clone, Copy)]
pub struct Endpoint {
    /// The median of a log-normal latency.
    pub milliseconds: f64,
    pub sigma: f64,
    /// The share of requests that a cache answers in 3 ms.
    pub hits: f64,
    pub failed_share: f64,
}

#[derive(Debug, Clone)]
pub struct Fault {
    pub seconds: Range<f64>,
    /// None for all endpoints.
    pub endpoint: Option<usize>,
    pub effect: Effect,
}

#[derive(Debug, Clone, Copy)]
pub enum Effect {
    Freeze,
    FailedShare(f64),
    AddedMs(f64),
    AddedMsPerSecond(f64),
}

struct Simulation<'a> {
    test: &'a SimulatedTest,
    random: StdRng,
    seconds: BTreeMap<usize, Interval>,
    live: LiveMetrics,
}

impl SimulatedTest {
    pub fn run(&self, seed: u64) -> LiveMetrics {
        let mut simulation = Simulation {
            test: self,
            random: StdRng::seed_from_u64(seed),
            seconds: BTreeMap::new(),
            live: LiveMetrics::default(),
        };
        match self.load {
            Load::Vus(vus) => simulation.loop_vus(vus),
            Load::IterationsPerSecond(rate) => simulation.start_at_rate(rate),
        }
        for (second, interval) in &simulation.seconds {
            simulation.live.timeline.add(*second, interval);
        }
        LiveMetrics::from_runners([&simulation.live].into_iter())
    }

    /// The rules look only at its form, and not at its height.
    pub fn planned_load(&self) -> TestLoad {
        let corners = vec![(0.0, 0.0), (self.ramp_share * self.seconds, 1.0), (self.seconds, 1.0)];
        let shape = LoadShape { rate: Corners(corners), ..LoadShape::default() };
        TestLoad {
            shape,
            end: self.seconds,
            was_cut_short: false,
            incomplete_from: f64::INFINITY,
        }
    }

    pub fn scenario(&self) -> Scenario {
        let looping_vus = match self.load {
            Load::Vus(vus) => Some(f64::from(vus)),
            Load::IterationsPerSecond(_) => None,
        };
        Scenario {
            planned_seconds: Some(self.seconds),
            looping_vus,
            end: self.seconds,
            ..Scenario::default()
        }
    }
}

impl Simulation<'_> {
    fn loop_vus(&mut self, vus: u32) {
        let ramp_seconds = self.test.ramp_share * self.test.seconds;
        for vu in 0..vus {
            let mut now = ramp_seconds * f64::from(vu) / f64::from(vus);
            while now < self.test.seconds {
                now = self.iterate(now);
            }
        }
    }

    fn start_at_rate(&mut self, rate: f64) {
        let ramp_seconds = self.test.ramp_share * self.test.seconds;
        let mut now = 0.0;
        while now < self.test.seconds {
            self.iterate(now);
            let share_of_rate =
                if now < ramp_seconds { (now / ramp_seconds).max(0.1) } else { 1.0 };
            now += 1.0 / (share_of_rate * rate);
        }
    }

    /// Returns when the iteration ends.
    fn iterate(&mut self, start: f64) -> f64 {
        let count = self.test.endpoints.len();
        let chosen = self.random.random_range(0..count);
        let endpoints = if self.test.is_journey { 0..count } else { chosen..chosen + 1 };
        let (least, most) = self.test.think;
        let mut now = start;
        for endpoint in endpoints {
            now = self.request(endpoint, now) + self.random.random_range(least..=most);
        }
        for second in start.ceil() as usize..now.ceil() as usize {
            self.seconds.entry(second).or_default().vus += 1;
        }
        self.seconds.entry(now as usize).or_default().iterations += 1;
        now
    }

    /// Returns when the request ends.
    fn request(&mut self, number: usize, start: f64) -> f64 {
        let endpoint = self.test.endpoints[number];
        let mut median = if self.random.random_bool(endpoint.hits) {
            3.0
        } else {
            endpoint.milliseconds
        };
        let mut failed_share = endpoint.failed_share;
        let mut released_at = start;
        for Fault { seconds, endpoint, effect } in &self.test.faults {
            if !seconds.contains(&start) || endpoint.is_some_and(|only| only != number) {
                continue;
            }
            match effect {
                Effect::Freeze => released_at = seconds.end,
                Effect::FailedShare(share) => failed_share = *share,
                Effect::AddedMs(added) => median += added,
                Effect::AddedMsPerSecond(slope) => median += slope * (start - seconds.start),
            }
        }
        let end = released_at + median / 1e3 * (endpoint.sigma * self.normal()).exp();
        let has_failed = self.random.random_bool(failed_share);
        self.count(&format!("GET /{number}"), end, 1e3 * (end - start), has_failed);
        end
    }

    /// A number from the standard normal distribution, by the Box-Muller transform.
    fn normal(&mut self) -> f64 {
        let radius = (-2.0 * (1.0 - self.random.random::<f64>()).ln()).sqrt();
        radius * self.random.random_range(0.0..std::f64::consts::TAU).cos()
    }

    fn count(&mut self, name: &str, end: f64, milliseconds: f64, has_failed: bool) {
        let bucket = LatencyHistogram::bucket_of(milliseconds);
        let second = self.seconds.entry(end as usize).or_default();
        second.count_name(name, bucket);
        if has_failed {
            second.count_failure_of(name);
        }
        for totals in [second, self.live.requests.entry(name.to_owned()).or_default()] {
            totals.count_request(milliseconds, bucket);
            totals.failed += u64::from(has_failed);
        }
    }
}
