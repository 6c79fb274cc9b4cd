//! The load over time with `--start-only`, from k6's counters. It is only shown: no event, step or gate depends on it.

use model::{CountingRunners, Coverage, RunnerState, SMOOTHED_SECONDS};
use protocol::{Interval, RunnerName, Timeline};
use schemars::JsonSchema;
use serde::Serialize;

/// Over this time, k6's counters are within about 1% of what a target sees.
const PEAK_SECONDS: usize = 10;

#[derive(Debug)]
pub struct LoadOverTime {
    /// Has only requests, failures, iterations and dropped iterations.
    pub timeline: Timeline,
    pub coverage: Coverage,
    pub runners: Vec<CountedRunner>,
}

#[derive(Debug)]
pub struct CountedRunner {
    pub name: RunnerName,
    /// How many seconds it has counted.
    pub seconds: u32,
    /// Whether its reports ended before its load did.
    pub is_cut_short: bool,
    /// See [`protocol::WorkOverTime::responded_within`].
    pub responded_within: Option<u32>,
}

/// The highest rate of finished requests, of all runners together, over 10 s or the nearest that the intervals allow.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Peak {
    pub requests_per_second: f64,
    /// In seconds after the start time.
    pub from: usize,
    pub to: usize,
}

/// What k6's counters gained in each interval, without setup(), teardown() and the last, incomplete interval.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CountedSeries {
    /// How many seconds an interval lasts.
    step: usize,
    requests: Vec<u64>,
    failed_requests: Vec<u64>,
    iterations: Vec<u64>,
    dropped_iterations: Vec<u64>,
}

impl LoadOverTime {
    /// None until the runners have counted a second.
    pub fn new(runners: &[RunnerState]) -> Option<Self> {
        let counting = CountingRunners::new(runners)?;
        let runners = counting
            .with_counters
            .iter()
            .map(|(runner, counters)| CountedRunner {
                name: runner.name.clone(),
                seconds: counters.seconds(),
                is_cut_short: !runner.status.is_ready_or_running()
                    && !runner.has_reported_end_of_load(),
                responded_within: counters.responded_within,
            });
        let load = Self {
            timeline: counting.timeline(),
            coverage: counting.coverage,
            runners: runners.collect(),
        };
        (!load.timeline.intervals.is_empty()).then_some(load)
    }

    /// The first of equal peaks. None if the test is too short, or has no requests.
    pub fn peak(&self) -> Option<Peak> {
        let Timeline { step, intervals, .. } = &self.timeline;
        let width = ((PEAK_SECONDS + step / 2) / step).max(1);
        // The time before the first counted request may have had load that was left out with setup().
        let idle = intervals
            .iter()
            .position(|interval| interval.requests > 0)?;
        let rates = intervals
            .windows(width)
            .map(|window| self.rate(window, |interval| interval.requests));
        let (first, rate) = rates
            .enumerate()
            .skip(idle)
            .rev()
            .max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        Some(Peak {
            requests_per_second: rate,
            from: first * step,
            to: (first + width) * step,
        })
    }

    /// For each interval, the rate over the few seconds around it.
    pub fn smoothed_rates(&self, count: fn(&Interval) -> u64) -> Vec<f64> {
        let Timeline { step, intervals, .. } = &self.timeline;
        let neighbours = SMOOTHED_SECONDS as usize / 2 / step;
        let width = (2 * neighbours + 1).min(intervals.len());
        (0..intervals.len())
            .map(|index| {
                index
                    .saturating_sub(neighbours)
                    .min(intervals.len() - width)
            })
            .map(|first| self.rate(&intervals[first..first + width], count))
            .collect()
    }

    pub fn series(&self) -> CountedSeries {
        let each =
            |count: fn(&Interval) -> u64| self.timeline.intervals.iter().map(count).collect();
        CountedSeries {
            step: self.timeline.step,
            requests: each(|interval| interval.requests),
            failed_requests: each(|interval| interval.failed),
            iterations: each(|interval| interval.iterations),
            dropped_iterations: each(|interval| interval.dropped),
        }
    }

    fn rate(&self, intervals: &[Interval], count: fn(&Interval) -> u64) -> f64 {
        let sum: f64 = intervals
            .iter()
            .map(|interval| count(interval) as f64)
            .sum();
        sum / (intervals.len() * self.timeline.step) as f64
    }
}

#[cfg(test)]
mod tests {
    use model::samples::counting;
    use protocol::Phase;

    use super::*;

    /// Each runner has phases with a number of seconds, and the requests in each of them.
    fn load(runners: &[&[(usize, u64)]]) -> LoadOverTime {
        let runners: Vec<_> = runners
            .iter()
            .map(|phases| counting("a", Phase::Finished, phases))
            .collect();
        LoadOverTime::new(&runners).unwrap()
    }

    #[test]
    fn the_peak_is_the_highest_rate_of_all_runners_over_about_ten_seconds() {
        for (case, load, expected) in [
            ("too short", load(&[&[(9, 5)]]), None),
            ("just long enough", load(&[&[(10, 5)]]), Some((5.0, 0, 10))),
            ("no requests", load(&[&[(30, 0)]]), None),
            ("a spike", load(&[&[(20, 0), (1, 90), (9, 0)]]), Some((9.0, 20, 30))),
            ("nine counted seconds", load(&[&[(1, 0), (9, 5)]]), None),
            ("a pack", load(&[&[(2, 0), (45, 48)], &[(250, 24)]]), Some((72.0, 2, 12))),
            ("in turn", load(&[&[(10, 7)], &[(10, 0), (10, 8)]]), Some((8.0, 10, 20))),
            ("intervals of 4 s", load(&[&[(900, 5)]]), Some((5.0, 0, 12))),
            ("intervals of 32 s", load(&[&[(7200, 5)]]), Some((5.0, 0, 32))),
        ] {
            let peak = load
                .peak()
                .map(|peak| (peak.requests_per_second, peak.from, peak.to));
            assert_eq!(peak, expected, "{case}");
        }
    }

    #[test]
    fn a_shown_rate_covers_five_seconds_and_no_partial_interval() {
        let rates = |phases| load(&[phases]).smoothed_rates(|interval| interval.requests);
        assert_eq!(rates(&[(6, 10), (1, 15)]), [10.0, 10.0, 10.0, 10.0, 11.0, 11.0, 11.0]);
        assert_eq!(rates(&[(1, 1), (1, 2)]), [1.5, 1.5]);
        assert_eq!(rates(&[(251, 3)]), [3.0; 125]);
    }
}
