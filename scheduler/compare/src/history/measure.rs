//! The numbers that a history follows from run to run.

use results::{LoadMeasure, are_most};

use super::PastRun;
use super::level::MIN_CHANGE;
use crate::limits::{StressTest, has_limit};
use crate::margin::{CAPACITY_FACTOR, MIN_FACTOR, Margin, ROUGH_MEDIAN_FACTOR, THROUGHPUT_FACTOR};
use crate::values::limit_values::light_requests;

/// A share must change by a tenth of a percentage point, or a stray failure would be news.
const MIN_SHARE: f64 = 0.001;

/// In the order of importance.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Measure {
    /// What `--find-limit` found, in this unit.
    Limit(String),
    /// Good requests per second at the highest load.
    Capacity,
    HeldLoad(LoadMeasure),
    MedianAtLightLoad,
    /// Failures are quick, so they explain a change in the times.
    FailedShare,
    FailedChecks,
    Median,
    P95,
    SlowestP95,
    /// Only for a test without HTTP requests.
    P95OfIterations,
    RequestRate,
    PeakRate,
    /// Only for a test without HTTP requests.
    IterationRate,
    CompletedShare,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Reading {
    pub value: f64,
    /// The load at which the target gave way, if `value` is one that held.
    pub up_to: Option<f64>,
}

impl Measure {
    /// Whether a lasting change between these readings is worth telling.
    pub(super) fn separates(&self, one: Reading, other: Reading) -> bool {
        let margin = match self {
            Self::HeldLoad(_) => return one.lies_above(other) || other.lies_above(one),
            Self::Limit(_) | Self::Capacity => Margin::new(MIN_FACTOR),
            Self::MedianAtLightLoad => Margin::for_time(ROUGH_MEDIAN_FACTOR),
            Self::Median | Self::P95 | Self::SlowestP95 | Self::P95OfIterations => {
                Margin::for_time(1.0 + MIN_CHANGE)
            }
            Self::RequestRate | Self::PeakRate | Self::IterationRate | Self::CompletedShare => {
                Margin::new(1.0 + MIN_CHANGE)
            }
            Self::FailedShare | Self::FailedChecks => {
                Margin { distance: MIN_SHARE, ..Margin::new(MIN_FACTOR) }
            }
        };
        margin.separates(one.value, other.value)
    }

    /// The same for a single run, which varies more.
    pub(super) fn separates_one_run(&self, usual: Reading, run: Reading) -> bool {
        let is_capacity = matches!(self, Self::Limit(_) | Self::Capacity);
        let factor = if is_capacity { CAPACITY_FACTOR } else { THROUGHPUT_FACTOR };
        self.separates(usual, run) && Margin::new(factor).separates(usual.value, run.value)
    }
}

impl Reading {
    fn new(value: f64) -> Self {
        Self { value, up_to: None }
    }

    fn lies_above(self, other: Self) -> bool {
        other
            .up_to
            .is_some_and(|high| self.value > MIN_FACTOR * high)
    }
}

/// The numbers of each of these runs, which have one plan. A bad night does not make a load test a stress test.
pub(super) fn readings(runs: &[&PastRun]) -> Vec<Vec<(Measure, Reading)>> {
    let with_limit = runs.iter().filter(|run| has_limit(&run.file));
    let limits: Vec<_> = with_limit
        .map(|run| Some(StressTest::even_of_outage(&run.file)?.low))
        .collect();
    let is_stress_test = 3 * limits.len() >= runs.len();
    let lowest_limit = limits.into_iter().flatten().fold(f64::INFINITY, f64::min);
    runs.iter()
        .map(|run| {
            if let Some(limit) = &run.file.tminus.limit {
                let reading = run
                    .file
                    .load_to_compare()
                    .map(|value| Reading { value, up_to: limit.fails });
                reading
                    .map(|load| (Measure::Limit(limit.unit.clone()), load))
                    .into_iter()
                    .collect()
            } else if run.file.is_start_only() {
                counts(run)
            } else if is_stress_test {
                stress_test_readings(run, lowest_limit)
            } else {
                totals(run)
            }
        })
        .collect()
}

fn stress_test_readings(run: &PastRun, lowest_limit: f64) -> Vec<(Measure, Reading)> {
    let Some(test) = StressTest::even_of_outage(&run.file) else {
        return Vec::new();
    };
    let held = Reading { value: test.low, up_to: test.high.is_finite().then_some(test.high) };
    let mut all = vec![
        (Measure::Capacity, Reading::new(test.limit.peak.good_per_second)),
        (Measure::HeldLoad(test.limit.measure), held),
    ];
    let light = light_requests(&test, lowest_limit);
    if let Some(median) = light.latency.med
        && !are_most(light.failed as f64 / light.requests as f64)
    {
        all.push((Measure::MedianAtLightLoad, Reading::new(median)));
    }
    all
}

fn totals(run: &PastRun) -> Vec<(Measure, Reading)> {
    let metrics = &run.file.metrics;
    let of_iterations = metrics.value("iteration_duration", "p(95)");
    known([
        (Measure::FailedShare, run.failed_share()),
        (Measure::Median, metrics.value("http_req_duration", "med")),
        (Measure::P95, metrics.value("http_req_duration", "p(95)")),
        (
            Measure::P95OfIterations,
            of_iterations.filter(|_| !metrics.has_samples("http_reqs")),
        ),
        (Measure::RequestRate, metrics.value("http_reqs", "rate")),
        (Measure::CompletedShare, run.made_share()),
    ])
}

fn counts(run: &PastRun) -> Vec<(Measure, Reading)> {
    let metrics = &run.file.metrics;
    let iteration_rate = metrics.value("iterations", "rate");
    known([
        (Measure::FailedShare, run.failed_share()),
        (
            Measure::FailedChecks,
            metrics.value("checks", "rate").map(|passed| 1.0 - passed),
        ),
        (Measure::SlowestP95, metrics.value("http_req_duration", "p(95)")),
        (Measure::RequestRate, metrics.value("http_reqs", "rate")),
        (Measure::PeakRate, run.file.peak_rate()),
        (
            Measure::IterationRate,
            iteration_rate.filter(|_| !metrics.has_samples("http_reqs")),
        ),
        (Measure::CompletedShare, run.made_share()),
    ])
}

fn known(values: impl IntoIterator<Item = (Measure, Option<f64>)>) -> Vec<(Measure, Reading)> {
    values
        .into_iter()
        .filter_map(|(measure, value)| Some((measure, Reading::new(value?))))
        .collect()
}
