//! A load test of a shop, for the tests of whole screens. The shop freezes from 0:20 to 0:25, its search grows slower
//! from 0:30 on, and a checkout fails at 0:12.

use std::collections::BTreeMap;
use std::time::Duration;

use chrono::TimeDelta;
use model::{RunnerState, StageOutcome};
use protocol::measurements::Metric;
use protocol::{
    Attempts, Highlights, Interval, LatencyHistogram, LiveMetrics, Phase, Problem, ProblemSource,
    Protocol, Report, RunnerResult, StageName, Start,
};
use results::fixtures;
use serde_json::json;

pub const SECONDS: u32 = 45;
const RUNNERS: [&str; 3] = ["runner-1", "runner-2", "runner-3"];
const CHECKOUT: &str = "POST http://shop.example.com/checkout";
const SEARCH: &str = "GET http://shop.example.com/search";
const LONG_NAME: &str =
    "GET http://shop.example.com/api/v2/catalog/recommendations/for-returning-customers";
const FAILURE: &str = "POST http://shop.example.com/checkout: status 500";
const FAILURE_AT: u32 = 12;

#[derive(Clone, Copy, PartialEq)]
pub enum Shop {
    Healthy,
    Troubled,
}

struct Request {
    name: &'static str,
    milliseconds: f64,
    has_failed: bool,
}

impl Shop {
    /// The test after its end.
    pub fn finished(self) -> StageOutcome {
        outcome(RUNNERS.map(|name| {
            let mut report = running_report(name);
            report.phase = Phase::Finished;
            report.end.exit_code = Some(0);
            let mut result = self.result();
            model::fixtures::complete(&mut result);
            fixtures::measured_in(&mut report).result = Some(result.pack().unwrap());
            fixtures::from_report(report)
        }))
    }

    /// The test when the runners have reported this many seconds.
    pub fn after(self, seconds: u32) -> StageOutcome {
        outcome(RUNNERS.map(|name| {
            let mut report = running_report(name);
            report.clock.written_at =
                Some(fixtures::start_at() + TimeDelta::seconds(seconds.into()));
            let numbers = fixtures::measured_in(&mut report);
            numbers.recent = (0..seconds)
                .map(|second| (second, self.interval(second)))
                .collect();
            let requests = self.totals_by_name(seconds);
            numbers.requests = requests.values().map(|totals| totals.requests).sum();
            numbers.failed_requests = requests.values().map(|totals| totals.failed).sum();
            let failure = Problem {
                source: ProblemSource::Request,
                text: FAILURE.to_owned(),
                first_at: FAILURE_AT.into(),
                failure: Some(FAILURE.to_owned().into()),
            };
            let problems: Vec<_> = (numbers.failed_requests > 0)
                .then_some(failure)
                .into_iter()
                .collect();
            numbers.highlights = Some(Highlights { requests, has_other_requests: false, problems });
            fixtures::from_report(report)
        }))
    }

    fn is_frozen(self, second: u32) -> bool {
        self == Self::Troubled && (20..25).contains(&second)
    }

    /// The requests of one runner that end in this second.
    fn requests(self, second: u32) -> Vec<Request> {
        if self.is_frozen(second) {
            return Vec::new();
        }
        let is_troubled = self == Self::Troubled;
        let search = if is_troubled && second >= 30 { 315.0 } else { 31.0 };
        let mut requests = Vec::new();
        let mut add = |waited: f64, first_fails: bool| {
            for (name, usual) in
                [(CHECKOUT, 66.0), (SEARCH, search), (SEARCH, search), (LONG_NAME, 8.0)]
            {
                let milliseconds = usual + waited + f64::from(second % 5);
                requests.push(Request {
                    name,
                    milliseconds,
                    has_failed: first_fails && name == CHECKOUT,
                });
            }
        };
        add(0.0, is_troubled && second == FAILURE_AT);
        add(2.0, false);
        if is_troubled && second == 25 {
            (1..=5).for_each(|seconds| add(1e3 * f64::from(seconds), false));
        }
        requests
    }

    fn interval(self, second: u32) -> Interval {
        let waiting_vus = if self.is_frozen(second) { 2 * (second - 19) } else { 0 };
        let mut interval = Interval { vus: u64::from(2 + waiting_vus), ..Interval::default() };
        for request in self.requests(second) {
            count(&request, &mut interval);
            interval.count_name(request.name, LatencyHistogram::bucket_of(request.milliseconds));
        }
        interval.iterations = interval.requests / 4;
        interval
    }

    fn totals_by_name(self, seconds: u32) -> BTreeMap<String, Interval> {
        let mut totals = BTreeMap::<String, Interval>::new();
        for request in (0..seconds).flat_map(|second| self.requests(second)) {
            count(&request, totals.entry(request.name.to_owned()).or_default());
        }
        totals
    }

    /// The durations of one runner's requests with this name, or of all.
    fn trend(self, name: Option<&str>) -> Metric {
        let requests: Vec<_> = (0..SECONDS)
            .flat_map(|second| self.requests(second))
            .filter(|request| name.is_none_or(|name| name == request.name))
            .collect();
        let mut sorted: Vec<_> = requests
            .iter()
            .map(|request| request.milliseconds)
            .collect();
        sorted.sort_by(f64::total_cmp);
        let average = sorted.iter().sum::<f64>() / sorted.len() as f64;
        let percentile = |percent: f64| {
            let index = percent / 100.0 * (sorted.len() - 1) as f64;
            let below = sorted[index as usize];
            below + (sorted[index.ceil() as usize] - below) * index.fract()
        };
        Metric::trend(sorted.len() as u64, average, percentile, &[90.0, 95.0])
    }

    fn result(self) -> RunnerResult {
        let mut live =
            LiveMetrics { requests: self.totals_by_name(SECONDS), ..LiveMetrics::default() };
        for second in 0..SECONDS {
            live.timeline.add(second as usize, &self.interval(second));
        }
        let Interval { requests, failed, .. } = live.timeline.total();
        live.protocols
            .add(Protocol::Http, Attempts { requests, failed });
        if failed > 0 {
            live.failures.insert(FAILURE.to_owned().into(), failed);
            live.first_failures
                .insert(FAILURE.to_owned().into(), FAILURE_AT.into());
        }
        let mut durations = self.trend(None);
        durations.thresholds.insert("p(95)<10000".to_owned(), false);
        let metrics = [
            ("http_req_duration", durations),
            ("http_reqs", Metric::counter(requests as f64, SECONDS.into())),
            ("http_req_failed", Metric::rate(failed, requests)),
            ("checks", Metric::rate(requests - failed, requests)),
        ];
        let check =
            json!({"path": "::status is 200", "passes": requests - failed, "fails": failed});
        RunnerResult {
            metrics: metrics
                .map(|(name, metric)| (name.to_owned(), metric))
                .into(),
            root_group: json!({"checks": {"status is 200": check}}),
            request_durations: [CHECKOUT, SEARCH, LONG_NAME]
                .map(|name| (name.to_owned(), self.trend(Some(name))))
                .into(),
            exceptions: Some(0),
            load_seconds: Some(SECONDS.into()),
            live: Some(live),
            ..RunnerResult::default()
        }
    }
}

fn count(request: &Request, interval: &mut Interval) {
    interval.count_request(request.milliseconds, LatencyHistogram::bucket_of(request.milliseconds));
    interval.failed += u64::from(request.has_failed);
}

fn running_report(runner: &str) -> Report {
    let mut report = Report::new(&StageName::main(), &runner.into());
    report.phase = Phase::Running;
    report.start = Some(Start { at: fixtures::start_at(), ..Start::default() });
    report.script.planned_duration = Some(Duration::from_secs(SECONDS.into()));
    report
}

fn outcome(runners: [RunnerState; 3]) -> StageOutcome {
    StageOutcome {
        test_name: "shop.js".to_owned(),
        shows_stage: false,
        ..fixtures::outcome(runners.into())
    }
}
