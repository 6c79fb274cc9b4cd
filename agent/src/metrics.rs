//! Adds up k6's measurements by metric, by check, by request, and over time.
//!
//! Many samples have the same metric and tags, and so count towards the same totals. A [`Series`] remembers which
//! totals these are, so that they need not be looked up for every sample.

mod distribution;
mod first_load;
mod groups;
mod judged_part;
mod named_requests;
mod over_time;
mod request_tags;
mod scenario_counts;
mod selection;

use protocol::measurements::PlannedScenario;
use protocol::{Attempts, FEW_NAMES, LatencyHistogram, LiveMetrics, Protocol, ProtocolCounts};

pub use distribution::Distribution;
pub use first_load::FirstLoad;
use first_load::LoadSample;
use groups::Groups;
use judged_part::JudgedSeries;
pub use judged_part::{JudgedPart, complete_judged_scenarios};
use named_requests::NamedRequests;
pub use over_time::OverTime;
use request_tags::{
    Failure, failure, grpc_failure, request_name, websocket_failure, websocket_name,
};
pub use scenario_counts::TestTime;
use scenario_counts::{ScenarioCounts, Source};
pub use selection::{Selection, Tags};

use crate::health::MissingConnections;

/// The one submetric that k6's summary shows even if no threshold uses it.
const EXPECTED_RESPONSES: &str = "http_req_duration{expected_response:true}";

/// What k6 has measured so far.
pub struct Metrics {
    /// All metrics, and the submetrics that thresholds use, such as `http_reqs{status:200}`.
    metrics: Vec<MetricTotals>,
    /// The submetrics to measure. Each is added to `metrics` when its first sample arrives.
    submetrics: Vec<Selection>,
    /// The script's groups, with the results of their checks.
    pub groups: Groups,
    pub scenarios: ScenarioCounts,
    /// None without `--skip-first`.
    pub judged: Option<Box<JudgedPart>>,
    pub requests: NamedRequests,
    /// The requests that are not HTTP requests. They are in `requests` too.
    protocols: ProtocolCounts,
    /// Counts the requests that failed because the runner itself could not open a connection.
    missing_connections: MissingConnections,
    /// The totals for each second of the test.
    pub over_time: OverTime,
    /// When k6 sent its first request, and when it got its first response.
    pub first_load: FirstLoad,
    /// How many iterations have finished.
    pub iterations: u64,
    /// Whether k6 stays alive after the test, for example to run teardown() once all runners have finished. It reports
    /// 0 VUs while it waits, and those samples are not part of the test.
    waits_after_load: bool,
}

/// A metric's numbers. Which of them are used depends on the metric's type.
#[derive(Debug, Clone)]
pub struct MetricTotals {
    /// The metric or submetric that these numbers belong to.
    pub selection: Selection,
    pub count: u64,
    pub last: f64,
    /// When `last` was measured, in ns since 1970.
    pub last_at: i64,
    pub min: f64,
    pub max: f64,
    /// How many samples are not 0. For a Rate, these are the true ones.
    pub nonzero: u64,
    pub distribution: Distribution,
}

/// The totals that a sample counts towards, for one combination of metric and tags.
#[derive(Debug, Clone)]
pub struct Series {
    /// Positions in [`Metrics::metrics`]: first the metric itself, then its submetrics that match the tags.
    metric_positions: Vec<usize>,
    counted_as: CountedAs,
    source: Source,
    judged: Option<JudgedSeries>,
    /// What these samples measure, if they can show when the load began: a request, for example. Otherwise None.
    load_sample: Option<LoadSample>,
}

/// When k6 measured a sample, by this machine's clock.
#[derive(Debug, Clone, Copy)]
pub struct SampleTime {
    pub nanoseconds_since_1970: i64,
    /// False for old k6 versions, which write times in whole seconds.
    pub is_precise: bool,
}

/// What a sample counts as, in addition to being a value of its metric.
#[derive(Debug, Clone)]
enum CountedAs {
    /// A result of the check at this position in [`Groups`].
    Check(usize),
    /// A request with this name.
    HttpRequest(String),
    /// A sample of `http_req_failed`, which counts as a failure unless its value is 0. The request itself is counted
    /// through its sample of `http_req_duration`.
    PossibleHttpFailure {
        name: String,
        failure: Failure,
    },
    /// Both a request and its failure, if any, because these protocols have only one sample for the two.
    OtherRequest {
        protocol: Protocol,
        name: String,
        failure: Option<Failure>,
    },
    Iterations,
    DroppedIterations,
    Vus,
    Nothing,
}

impl Metrics {
    /// - `metrics_with_thresholds`: what the thresholds use, such as `http_req_duration{name:login}`.
    /// - `waits_after_load`: whether k6 keeps running after the test, until the agent stops it.
    pub fn new(
        metrics_with_thresholds: impl IntoIterator<Item = Selection>,
        scenarios: Vec<PlannedScenario>,
        waits_after_load: bool,
    ) -> Self {
        let mut submetrics = vec![Selection::parse(EXPECTED_RESPONSES)];
        for selection in metrics_with_thresholds {
            // All whole metrics are measured anyway.
            if !selection.is_whole_metric() && !submetrics.contains(&selection) {
                submetrics.push(selection);
            }
        }
        Self {
            metrics: Vec::new(),
            submetrics,
            groups: Groups::default(),
            scenarios: ScenarioCounts::new(scenarios),
            judged: None,
            requests: NamedRequests::default(),
            protocols: ProtocolCounts::default(),
            missing_connections: MissingConnections::default(),
            over_time: OverTime::default(),
            first_load: FirstLoad::default(),
            iterations: 0,
            waits_after_load,
        }
    }

    /// Finds the totals that a sample with this metric and these tags counts towards, and creates any that are missing.
    pub fn series(&mut self, metric: &str, tags: &impl Tags) -> Series {
        let whole_metric = Selection::parse(metric);
        let mut selections = vec![whole_metric];
        for submetric in &self.submetrics {
            if submetric.includes(metric, tags) {
                selections.push(submetric.clone());
            }
        }
        let mut metric_positions = Vec::new();
        for selection in selections {
            metric_positions.push(self.find_or_add_metric(selection));
        }

        let group = tags.get("group");
        // Only these two metrics reveal a group of the script. Other samples can have a `group` tag that k6's summary
        // does not list, such as `::setup` for the requests in setup().
        if metric == "checks" || metric == "group_duration" {
            self.groups.add_group(group);
        }
        let counted_as = match metric {
            "checks" => CountedAs::Check(self.groups.find_or_add_check(group, tags.get("check"))),
            "http_req_duration" => CountedAs::HttpRequest(request_name(tags)),
            "http_req_failed" => {
                CountedAs::PossibleHttpFailure { name: request_name(tags), failure: failure(tags) }
            }
            "grpc_req_duration" => CountedAs::OtherRequest {
                protocol: Protocol::Grpc,
                name: request_name(tags),
                failure: grpc_failure(tags),
            },
            "ws_connecting" => CountedAs::OtherRequest {
                protocol: Protocol::WebSocket,
                name: websocket_name(tags),
                failure: websocket_failure(tags),
            },
            "iterations" => CountedAs::Iterations,
            "dropped_iterations" => CountedAs::DroppedIterations,
            "vus" => CountedAs::Vus,
            _ => CountedAs::Nothing,
        };
        let judged = self
            .judged
            .as_mut()
            .map(|part| part.metrics.series(metric, tags));
        Series {
            metric_positions,
            counted_as,
            source: self.scenarios.source_of(metric, tags),
            judged: judged.map(|series| JudgedSeries::new(metric, series)),
            load_sample: LoadSample::of(metric, tags),
        }
    }

    /// Returns the position in `self.metrics`.
    fn find_or_add_metric(&mut self, selection: Selection) -> usize {
        let known_position = self
            .metrics
            .iter()
            .position(|metric| metric.selection == selection);
        if let Some(position) = known_position {
            return position;
        }
        self.metrics.push(MetricTotals::new(selection));
        self.metrics.len() - 1
    }

    /// Adds a sample that k6 measured at this time. A sample from before the start time, as in setup(), belongs to no
    /// second of the test, so it is left out of `over_time`.
    pub fn add(&mut self, series: &Series, time: SampleTime, value: f64) {
        if let (Some(part), Some(judged_series)) = (&mut self.judged, &series.judged) {
            part.add(judged_series, time, value);
        }
        // Whole seconds are too coarse to show when the load began.
        if let Some(load_sample) = series.load_sample
            && time.is_precise
        {
            self.first_load
                .add(load_sample, time.nanoseconds_since_1970, value);
        }
        self.scenarios
            .add(series.source, time.nanoseconds_since_1970, value);
        let milliseconds_since_1970 = time.nanoseconds_since_1970 / 1_000_000;
        if let CountedAs::Vus = series.counted_as {
            self.over_time
                .set_vus(milliseconds_since_1970, value as u64);
            if self.is_vus_outside_test(series, value) {
                // Skip this zero. Without tminus, k6 would not report it as the minimum or last value of `vus`.
                return;
            }
        }
        for position in &series.metric_positions {
            self.metrics[*position].add(value, time);
        }
        match &series.counted_as {
            CountedAs::Nothing => {}
            // The number of VUs was recorded above.
            CountedAs::Vus => {}
            CountedAs::Check(position) => {
                let has_passed = value != 0.0;
                self.groups.count_check(*position, has_passed);
            }
            CountedAs::Iterations => {
                self.iterations += 1;
                if let Some(second) = self.over_time.second_of(milliseconds_since_1970) {
                    second.iterations += 1;
                }
            }
            CountedAs::DroppedIterations => {
                if let Some(second) = self.over_time.second_of(milliseconds_since_1970) {
                    second.dropped += value as u64;
                }
            }
            CountedAs::HttpRequest(name) => self.add_request(name, milliseconds_since_1970, value),
            CountedAs::PossibleHttpFailure { name, failure } => {
                let has_failed = value != 0.0;
                if has_failed {
                    self.count_failure(name, failure, milliseconds_since_1970);
                }
            }
            CountedAs::OtherRequest { protocol, name, failure } => {
                self.add_request(name, milliseconds_since_1970, value);
                if let Some(failure) = failure {
                    self.count_failure(name, failure, milliseconds_since_1970);
                }
                let failed = u64::from(failure.is_some());
                self.protocols
                    .add(*protocol, Attempts { requests: 1, failed });
            }
        }
    }

    /// Whether a sample of `vus` is one of the zeros that k6 reports while it waits before or after the test.
    fn is_vus_outside_test(&self, series: &Series, vus: f64) -> bool {
        let whole_metric = &self.metrics[series.metric_positions[0]];
        let has_had_active_vus = whole_metric.max > 0.0;
        let may_be_waiting = !has_had_active_vus || self.waits_after_load;
        vus == 0.0 && may_be_waiting
    }

    fn count_failure(&mut self, name: &str, failure: &Failure, milliseconds_since_1970: i64) {
        let totals = self.requests.totals_of(name);
        totals.count_failure(&failure.reason, milliseconds_since_1970);
        if let Some(shortage) = failure.shortage {
            self.missing_connections.count(shortage);
        }
        if let Some(second) = self.over_time.second_of(milliseconds_since_1970) {
            second.failed += 1;
        }
    }

    /// Counts a request in the totals of its name and of its second.
    ///
    /// `latency`: in milliseconds.
    fn add_request(&mut self, name: &str, milliseconds_since_1970: i64, latency: f64) {
        let bucket = LatencyHistogram::bucket_of(latency);
        // Each second also keeps its latencies by request name, but only while there are few names, because the
        // runner's status reports would get too large otherwise.
        let has_few_names = self.requests.all().len() <= FEW_NAMES;
        let totals = self.requests.totals_of(name);
        totals.counts.count_request(latency, bucket);
        totals.durations.add(latency);
        if let Some(second) = self.over_time.second_of(milliseconds_since_1970) {
            second.count_request(latency, bucket);
            if has_few_names {
                let latency_of_name = second.by_name.entry(name.to_owned()).or_default();
                latency_of_name.count_in(bucket);
            }
        }
    }

    /// All metrics that have samples, and their submetrics that thresholds use.
    pub fn totals(&self) -> &[MetricTotals] {
        &self.metrics
    }

    /// How many requests k6 made, and how many of them failed.
    pub fn request_counts(&self) -> (u64, u64) {
        let mut all = 0;
        let mut failed = 0;
        for totals in self.requests.all().values() {
            all += totals.counts.requests;
            failed += totals.counts.failed;
        }
        (all, failed)
    }

    /// Returns the numbers by request and over time, and forgets the timeline. Call this after k6 exits.
    pub fn take_requests_and_timeline(&mut self) -> LiveMetrics {
        let timeline = self.over_time.take();
        // Sentences for the user about what the runner ran short of: CPU, memory or connections.
        let mut remarks = Vec::new();
        if let Some(cpu_and_memory) = &self.over_time.resource_watch {
            remarks = cpu_and_memory.shortages(&timeline);
        }
        let (_requests, failed_requests) = self.request_counts();
        if let Some(remark) = self.missing_connections.shortage(failed_requests) {
            remarks.push(remark);
        }
        let mut live =
            LiveMetrics { timeline, remarks, protocols: self.protocols, ..LiveMetrics::default() };
        self.requests.merge_unimportant_names();
        self.requests
            .write_to(&mut live, |time| self.over_time.seconds_after_start(time));
        live
    }
}

impl MetricTotals {
    /// A metric without samples.
    pub fn new(selection: Selection) -> Self {
        Self {
            selection,
            count: 0,
            last: 0.0,
            last_at: 0,
            min: f64::INFINITY,
            max: f64::NEG_INFINITY,
            nonzero: 0,
            distribution: Distribution::default(),
        }
    }

    fn add(&mut self, value: f64, time: SampleTime) {
        self.count += 1;
        self.last = value;
        self.last_at = time.nanoseconds_since_1970;
        self.min = self.min.min(value);
        self.max = self.max.max(value);
        self.nonzero += u64::from(value != 0.0);
        self.distribution.add(value);
    }
}
