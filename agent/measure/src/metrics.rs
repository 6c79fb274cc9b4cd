//! Adds up k6's measurements by metric, by check, by request, and over time.
//!
//! Many samples have the same metric and tags, and so count towards the same totals. A [`Series`] remembers which
//! totals these are, so that they need not be looked up for every sample.

mod by_name;
mod connection_tags;
mod distribution;
mod first_load;
mod groups;
mod judged_part;
mod over_time;
mod request;
mod request_sums;
mod sample_meaning;
mod scenario_counts;
mod scenario_event;
mod selection;
mod series_count;
mod stuck_iterations;
#[cfg(test)]
mod tests;
mod threshold_tallies;

use load::PlannedScenario;
use protocol::{LiveMetrics, Protocol, RunnerShortage};

use connection_tags::ConnectionTags;
pub use distribution::Distribution;
pub use first_load::FirstLoad;
use first_load::LoadSample;
use groups::Groups;
use judged_part::JudgedSeries;
pub use judged_part::{JudgedPart, complete_judged_scenarios, order_judged_groups};
pub use over_time::{OverTime, RECENT_SECONDS};
use request::Request;
use request_sums::Requests;
use sample_meaning::Meaning;
use scenario_counts::ScenarioCounts;
pub use scenario_counts::{SampleSource, TestTime};
use scenario_event::ScenarioEvent;
pub use selection::{Selection, Tags};
use series_count::SeriesCount;
pub use threshold_tallies::{TalliedThreshold, ThresholdTallies};

use crate::steady_time::SteadyTime;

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
    pub requests: Requests,
    /// The latest request, while a further sample may still say that it failed.
    open_request: Option<Request>,
    /// The time of the previous sample, if that was one of `data_sent`, with its part of the test and its tags.
    data_sent: Option<(SteadyTime, SampleSource, ConnectionTags)>,
    /// The totals for each second of the test.
    pub over_time: OverTime,
    pub tallies: ThresholdTallies,
    /// When k6 sent its first request, and when it got its first response.
    pub first_load: FirstLoad,
    /// How many iterations have finished.
    pub iterations: u64,
    pub series_count: SeriesCount,
    /// Whether k6 stays alive after the test, for example to run teardown() once all runners have finished. It reports
    /// 0 VUs while it waits, and those samples are not part of the test.
    waits_after_load: bool,
}

/// A metric's numbers. Which of them are used depends on the metric's type.
#[derive(Debug, Clone)]
pub struct MetricTotals {
    /// The metric or submetric that these numbers belong to.
    pub selection: Selection,
    pub last: f64,
    /// When `last` was measured.
    pub last_at: SteadyTime,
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
    /// Positions in [`Metrics::tallies`].
    tally_positions: Vec<usize>,
    /// teardown() can begin within the last second of an aborted ramp, but belongs to no load.
    may_be_teardown: bool,
    meaning: Meaning,
    judged: Option<JudgedSeries>,
}

/// When k6 measured a sample.
#[derive(Debug, Clone, Copy)]
pub struct SampleTime {
    pub at: SteadyTime,
    /// Whether the sample can show when its request began. It cannot after a step of the clock, which may be part of its
    /// duration.
    pub is_precise: bool,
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
            requests: Requests::default(),
            open_request: None,
            data_sent: None,
            over_time: OverTime::default(),
            tallies: ThresholdTallies::default(),
            first_load: FirstLoad::default(),
            iterations: 0,
            series_count: SeriesCount::default(),
            waits_after_load,
        }
    }

    /// Whether the tags make a difference for the samples of this metric. If not, they can all share one [`Series`].
    pub fn uses_tags(&self, metric: &str) -> bool {
        let mut submetrics = self.submetrics.iter();
        let is_judged_by_part = self
            .judged
            .as_ref()
            .is_some_and(|judged| judged.uses_tags(metric));
        Meaning::depends_on_tags(metric)
            || is_judged_by_part
            || self.tallies.judges(metric)
            || submetrics.any(|submetric| submetric.metric == metric)
    }

    /// Finds the totals that a sample with this metric and these tags counts towards, and creates any that are missing.
    pub fn series(&mut self, metric: &str, tags: &impl Tags) -> Series {
        let mut metric_positions = vec![find_or_add(&mut self.metrics, &Selection::parse(metric))];
        for submetric in &self.submetrics {
            if submetric.includes(metric, tags) {
                metric_positions.push(find_or_add(&mut self.metrics, submetric));
            }
        }
        Series {
            metric_positions,
            tally_positions: self.tallies.positions(metric, tags),
            may_be_teardown: matches!(
                self.scenarios.part_of(tags),
                SampleSource::Teardown | SampleSource::SetupOrTeardown
            ),
            meaning: Meaning::new(metric, tags, &self.scenarios, &mut self.groups),
            judged: self
                .judged
                .as_mut()
                .map(|judged| judged.series(metric, tags)),
        }
    }

    /// Adds a sample that k6 measured at this time. A sample from before the start time, as in setup(), belongs to no
    /// second of the test, so it is left out of `over_time`.
    pub fn add(&mut self, series: &Series, time: SampleTime, value: f64) {
        if let (Some(part), Some(judged_series)) = (&mut self.judged, &series.judged) {
            part.add(judged_series, time, value);
        }
        // Without tminus, k6 would not report such a zero as the minimum or last value of `vus`.
        let is_outside_test =
            matches!(series.meaning, Meaning::Vus) && self.is_vus_outside_test(series, value);
        if !is_outside_test {
            for position in &series.metric_positions {
                self.metrics[*position].add(value, time);
            }
        }
        if !series.tally_positions.is_empty() {
            let second = self
                .over_time
                .number_of_second(time.at)
                .filter(|_| !series.may_be_teardown);
            self.tallies.add(&series.tally_positions, second, value);
        }
        if matches!(series.meaning, Meaning::OnlyValue) {
            self.data_sent = None;
        } else {
            self.add_meaning(&series.meaning, time, value);
        }
    }

    fn add_meaning(&mut self, meaning: &Meaning, time: SampleTime, value: f64) {
        let at = time.at;
        let data_sent = self.data_sent.take();
        // k6 writes the samples of a request together, with the same time, and the one about its failure last.
        if let Some(mut request) = self.open_request.take() {
            let is_about_request = matches!(meaning, Meaning::WhetherFailed) && request.at == at;
            request.has_failed |= is_about_request && value != 0.0;
            self.add_request(&request);
        }
        match meaning {
            Meaning::OnlyValue | Meaning::WhetherFailed => {}
            Meaning::Request { tags, part, load_sample } => {
                let request = Request::new(tags, at, value);
                self.add_request_to_part(&request, *part);
                self.add_to_first_load(*load_sample, time, value);
                if tags.protocol.failure_metric().is_some() {
                    self.open_request = Some(request);
                } else {
                    self.add_request(&request);
                }
            }
            Meaning::GroupDuration(group) => self.requests.add_group_duration(group, at, value),
            Meaning::Check(position) => {
                let has_passed = value != 0.0;
                self.groups.count_check(*position, has_passed, at);
                if let Some(second) = self.over_time.second_of(at) {
                    second.checks += 1;
                    second.failed_checks += u64::from(!has_passed);
                }
            }
            Meaning::DataSent(part, tags) => self.data_sent = Some((at, *part, tags.clone())),
            Meaning::DataReceived => {
                if let Some((sent_at, part, tags)) = data_sent
                    && sent_at == at
                {
                    self.scenarios.add_transfer(part, &tags, at);
                }
            }
            Meaning::IterationDuration { tags, part, load_sample } => {
                self.scenarios.learn_tags(*part, tags, at);
                self.scenarios.add(
                    *part,
                    ScenarioEvent::IterationCompleted { milliseconds: value },
                    at,
                );
                self.add_to_first_load(*load_sample, time, value);
            }
            Meaning::Iterations => {
                self.iterations += 1;
                if let Some(second) = self.over_time.second_of(at) {
                    second.iterations += 1;
                }
            }
            Meaning::DroppedIterations(part) => {
                let dropped = capped_count(value);
                self.scenarios
                    .add(*part, ScenarioEvent::IterationsDropped(dropped), at);
                if let Some(second) = self.over_time.second_of(at) {
                    second.dropped += dropped;
                }
            }
            Meaning::StreamOpened(part) => self.open_session(*part, at),
            Meaning::MessageSent => {
                if let Some(second) = self.over_time.second_of(at) {
                    second.messages.sent += 1;
                }
            }
            Meaning::MessageReceived(part) => {
                self.scenarios
                    .add(*part, ScenarioEvent::MessageReceived, at);
                if let Some(second) = self.over_time.second_of(at) {
                    second.messages.received += 1;
                }
            }
            Meaning::Vus => self.over_time.set_vus(at, capped_count(value)),
            Meaning::InitializedVus => self.scenarios.set_initialized_vus(value),
        }
    }

    fn add_request(&mut self, request: &Request) {
        let second = self.over_time.second_of(request.at);
        self.requests.add(request, second);
    }

    fn add_request_to_part(&mut self, request: &Request, part: SampleSource) {
        self.scenarios.add(part, ScenarioEvent::Request, request.at);
        match request.tags.protocol {
            Protocol::WebSocket | Protocol::Grpc if request.has_failed => {
                self.scenarios
                    .add(part, ScenarioEvent::SessionRefused, request.at);
            }
            Protocol::WebSocket => self.open_session(part, request.at),
            Protocol::Grpc | Protocol::Http | Protocol::Browser => {}
        }
    }

    fn open_session(&mut self, part: SampleSource, at: SteadyTime) {
        self.scenarios.add(part, ScenarioEvent::SessionOpened, at);
        if let Some(second) = self.over_time.second_of(at) {
            second.messages.sessions += 1;
        }
    }

    fn add_to_first_load(&mut self, sample: Option<LoadSample>, time: SampleTime, value: f64) {
        if let Some(sample) = sample
            && time.is_precise
        {
            self.first_load.add(sample, time.at, value);
        }
    }

    /// Whether a sample of `vus` is one of the zeros that k6 reports while it waits before or after the test.
    fn is_vus_outside_test(&self, series: &Series, vus: f64) -> bool {
        let whole_metric = &self.metrics[series.metric_positions[0]];
        let has_had_active_vus = whole_metric.max > 0.0;
        let may_be_waiting = !has_had_active_vus || self.waits_after_load;
        vus == 0.0 && may_be_waiting
    }

    /// All metrics that have samples, and their submetrics that thresholds use.
    pub fn totals(&self) -> &[MetricTotals] {
        &self.metrics
    }

    /// How many requests k6 made, and how many of them failed.
    pub fn request_counts(&self) -> (u64, u64) {
        let attempts = self.requests.attempts();
        (attempts.requests, attempts.failed)
    }

    /// Set if most failed requests failed because the runner could not open a connection.
    pub fn shortage_of_connections(&self) -> Option<RunnerShortage> {
        self.requests.shortage_of_connections()
    }

    /// Returns the numbers by request and over time, and forgets the timeline. Call this after k6 exits.
    pub fn take_requests_and_timeline(&mut self) -> LiveMetrics {
        let timeline = self.over_time.take();
        let mut live = LiveMetrics { timeline, ..LiveMetrics::default() };
        self.requests.merge_unimportant_names();
        self.requests
            .write_to(&mut live, |time| self.over_time.seconds_after_start(time));
        live
    }
}

/// A sample's number of VUs or iterations, capped so that no sum of them overflows.
fn capped_count(value: f64) -> u64 {
    let count = value as u64;
    count.min(u64::from(u32::MAX))
}

/// Returns the position in `metrics`.
fn find_or_add(metrics: &mut Vec<MetricTotals>, selection: &Selection) -> usize {
    if let Some(position) = metrics
        .iter()
        .position(|metric| metric.selection == *selection)
    {
        return position;
    }
    metrics.push(MetricTotals::new(selection.clone()));
    metrics.len() - 1
}

impl MetricTotals {
    /// A metric without samples.
    pub fn new(selection: Selection) -> Self {
        Self {
            selection,
            last: 0.0,
            last_at: SteadyTime::EPOCH,
            min: f64::INFINITY,
            max: f64::NEG_INFINITY,
            nonzero: 0,
            distribution: Distribution::precise(),
        }
    }

    fn add(&mut self, value: f64, time: SampleTime) {
        self.last = value;
        self.last_at = time.at;
        self.min = self.min.min(value);
        self.max = self.max.max(value);
        self.nonzero += u64::from(value != 0.0);
        self.distribution.add(value);
    }
}
