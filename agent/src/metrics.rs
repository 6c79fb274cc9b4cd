//! Adds up k6's measurements by metric, by check, by request, and over time.
//!
//! Many samples have the same metric and tags, and so count towards the same totals. A [`Series`] remembers which
//! totals these are, so that they need not be looked up for every sample.

mod distribution;
mod first_load;
mod groups;
mod over_time;
mod scenario_counts;
mod selection;

use protocol::measurements::PlannedScenario;
use protocol::{FEW_NAMES, Interval, LatencyHistogram, LiveMetrics, OTHERS, Shortage};

pub use distribution::Distribution;
pub use first_load::FirstLoad;
use first_load::LoadSample;
use groups::Groups;
pub use over_time::OverTime;
pub use scenario_counts::TestTime;
use scenario_counts::{ScenarioCounts, Source};
pub use selection::{Selection, Tags};

use crate::health::{MissingConnections, shortage_of_error};
use crate::url_text::without_ids;

/// The one submetric that k6's summary shows even if no threshold uses it.
const EXPECTED_RESPONSES: &str = "http_req_duration{expected_response:true}";
/// How many request names and how many failure reasons are kept. All others are added up under the name [`OTHERS`].
const MAX_NAMES: usize = 100;
/// How many characters of a request's name are kept.
const MAX_NAME_LENGTH: usize = 200;

/// What k6 has measured so far.
pub struct Metrics {
    /// All metrics, and the submetrics that thresholds use, such as `http_reqs{status:200}`.
    metrics: Vec<MetricTotals>,
    /// The submetrics to measure. Each is added to `metrics` when its first sample arrives.
    submetrics: Vec<Selection>,
    /// The script's groups, with the results of their checks.
    pub groups: Groups,
    pub scenarios: ScenarioCounts,
    /// The totals for each request name, such as `GET /orders`.
    requests: Vec<(String, RequestTotals)>,
    /// How many requests failed for each reason, such as `GET /orders: status 503`.
    failures: Vec<(String, u64)>,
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

/// The requests with one name.
#[derive(Default)]
struct RequestTotals {
    /// This interval spans the whole test.
    counts: Interval,
    durations: Distribution,
}

/// A metric's numbers. Which of them are used depends on the metric's type.
#[derive(Debug, Clone)]
pub struct MetricTotals {
    /// The metric or submetric that these numbers belong to.
    pub selection: Selection,
    pub count: u64,
    pub last: f64,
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
    /// A request whose name is at this position in [`Metrics::requests`].
    Request(usize),
    /// Both a request and a failure, because gRPC has only one sample for the two.
    FailedGrpcRequest(Failure),
    /// A sample of `http_req_failed`, which counts as a failure unless its value is 0. The request itself is counted
    /// through its sample of `http_req_duration`.
    PossibleHttpFailure(Failure),
    Iterations,
    DroppedIterations,
    Vus,
    Nothing,
}

#[derive(Debug, Clone)]
struct Failure {
    /// The position of the request in [`Metrics::requests`].
    request_position: usize,
    /// Such as `GET /orders: status 503`.
    reason: String,
    /// The resource that the runner ran out of, such as ports. None if the request failed for another reason.
    shortage: Option<Shortage>,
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
            requests: Vec::new(),
            failures: Vec::new(),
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
            "http_req_duration" => CountedAs::Request(self.find_or_add_request(tags)),
            "http_req_failed" => CountedAs::PossibleHttpFailure(self.describe_failure(tags)),
            // k6 has no failure rate for gRPC requests. The status is a gRPC code, and 0 means success.
            "grpc_req_duration" => {
                let status = tags.get("status");
                let is_ok_or_unknown = status == "0" || status.is_empty();
                if is_ok_or_unknown {
                    CountedAs::Request(self.find_or_add_request(tags))
                } else {
                    CountedAs::FailedGrpcRequest(self.describe_failure(tags))
                }
            }
            "iterations" => CountedAs::Iterations,
            "dropped_iterations" => CountedAs::DroppedIterations,
            "vus" => CountedAs::Vus,
            _ => CountedAs::Nothing,
        };
        Series {
            metric_positions,
            counted_as,
            source: self.scenarios.source_of(metric, tags),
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

    /// Returns the position in `self.requests`.
    fn find_or_add_request(&mut self, tags: &impl Tags) -> usize {
        find_or_add(&mut self.requests, &request_name(tags))
    }

    fn describe_failure(&mut self, tags: &impl Tags) -> Failure {
        Failure {
            request_position: self.find_or_add_request(tags),
            reason: failure_reason(tags),
            shortage: shortage_of_error(tags.get("error")),
        }
    }

    /// Adds a sample that k6 measured at this time. A sample from before the start time, as in setup(), belongs to no
    /// second of the test, so it is left out of `over_time`.
    pub fn add(&mut self, series: &Series, time: SampleTime, value: f64) {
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
            self.metrics[*position].add(value);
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
            CountedAs::Request(position) => {
                self.add_request(*position, milliseconds_since_1970, value);
            }
            CountedAs::FailedGrpcRequest(failure) => {
                self.add_request(failure.request_position, milliseconds_since_1970, value);
                self.count_failure(failure, milliseconds_since_1970);
            }
            CountedAs::PossibleHttpFailure(failure) => {
                let has_failed = value != 0.0;
                if has_failed {
                    self.count_failure(failure, milliseconds_since_1970);
                }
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

    fn count_failure(&mut self, failure: &Failure, milliseconds_since_1970: i64) {
        let position = find_or_add(&mut self.failures, &failure.reason);
        let (_reason, count) = &mut self.failures[position];
        *count += 1;
        if let Some(shortage) = failure.shortage {
            self.missing_connections.count(shortage);
        }
        let (_name, totals) = &mut self.requests[failure.request_position];
        totals.counts.failed += 1;
        if let Some(second) = self.over_time.second_of(milliseconds_since_1970) {
            second.failed += 1;
        }
    }

    /// Counts a request in the totals of its name and of its second.
    ///
    /// - `position`: the position of the request's name in `self.requests`.
    /// - `latency`: in milliseconds.
    fn add_request(&mut self, position: usize, milliseconds_since_1970: i64, latency: f64) {
        let bucket = LatencyHistogram::bucket_of(latency);
        // Each second also keeps its latencies by request name, but only while there are few names, because the
        // runner's status reports would get too large otherwise.
        let has_few_names = self.requests.len() <= FEW_NAMES;
        let (request_name, totals) = &mut self.requests[position];
        totals.counts.count_request(latency, bucket);
        totals.durations.add(latency);
        if let Some(second) = self.over_time.second_of(milliseconds_since_1970) {
            second.count_request(latency, bucket);
            if has_few_names {
                let latency_of_name = second.by_name.entry(request_name.clone()).or_default();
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
        for (_name, totals) in &self.requests {
            all += totals.counts.requests;
            failed += totals.counts.failed;
        }
        (all, failed)
    }

    /// How long the requests of each name took.
    pub fn request_durations(&self) -> impl Iterator<Item = (&String, &Distribution)> {
        let requests = self.requests.iter();
        requests.map(|(name, totals)| (name, &totals.durations))
    }

    /// Returns the numbers by request and over time, and forgets them. Call this after k6 exits.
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
        let requests = std::mem::take(&mut self.requests).into_iter();
        LiveMetrics {
            timeline,
            requests: requests
                .map(|(name, totals)| (name, totals.counts))
                .collect(),
            failures: std::mem::take(&mut self.failures).into_iter().collect(),
            remarks,
            ..LiveMetrics::default()
        }
    }
}

impl MetricTotals {
    /// A metric without samples.
    pub fn new(selection: Selection) -> Self {
        Self {
            selection,
            count: 0,
            last: 0.0,
            min: f64::INFINITY,
            max: f64::NEG_INFINITY,
            nonzero: 0,
            distribution: Distribution::default(),
        }
    }

    fn add(&mut self, value: f64) {
        self.count += 1;
        self.last = value;
        self.min = self.min.min(value);
        self.max = self.max.max(value);
        self.nonzero += u64::from(value != 0.0);
        self.distribution.add(value);
    }
}

/// The position of the entry with this name, which is added if it is missing. If there is no room for another name, the
/// position of [`OTHERS`].
fn find_or_add<T: Default>(entries: &mut Vec<(String, T)>, name: &str) -> usize {
    if let Some(position) = position_of(entries, name) {
        return position;
    }
    if entries.len() < MAX_NAMES {
        entries.push((name.to_owned(), T::default()));
        return entries.len() - 1;
    }
    if let Some(position) = position_of(entries, OTHERS) {
        return position;
    }
    entries.push((OTHERS.to_owned(), T::default()));
    entries.len() - 1
}

fn position_of<T>(entries: &[(String, T)], name: &str) -> Option<usize> {
    entries.iter().position(|(known, _)| known == name)
}

/// The method and the name of a request, such as `GET /orders`.
fn request_name(tags: &impl Tags) -> String {
    let name = format!("{} {}", tags.get("method"), without_ids(tags.get("name")));
    // The script's option `systemTags` can omit the method or the name, so a space may be left over.
    name.trim().chars().take(MAX_NAME_LENGTH).collect()
}

/// Why a request failed, such as `GET /orders: status 503`.
fn failure_reason(tags: &impl Tags) -> String {
    let request_name = request_name(tags);
    let error = tags.get("error");
    if error.is_empty() {
        return format!("{request_name}: status {}", tags.get("status"));
    }
    // A Go error may name the connection: `read tcp 127.0.0.1:40312->127.0.0.1:80: connection reset`. Drop that word,
    // because the local port changes each time, and would give every failure a different reason.
    let mut words: Vec<&str> = error.split_whitespace().collect();
    words.retain(|word| !word.contains("->"));
    format!("{request_name}: {}", words.join(" "))
}
