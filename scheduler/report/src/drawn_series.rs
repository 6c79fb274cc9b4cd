//! What the charts of a result draw, in the terminal and on the page.

use model::SMOOTHED_SECONDS;
use protocol::{Interval, Timeline};
use results::{LoadOverTime, MergedResult, State};

/// The last interval still counts as complete if the test ended at most this share of an interval too early.
const INTERVAL_TOLERANCE: f64 = 0.1;

pub struct DrawnSeries {
    /// Without a last interval in which the test ended. That has fewer requests, and only the slowest, which would look as
    /// if the target had broken down.
    pub timeline: Timeline,
    /// About how many seconds each rate covers, at least.
    smoothed_seconds: usize,
}

impl DrawnSeries {
    pub fn from_samples(merged: &MergedResult, state: State) -> Self {
        let mut timeline = merged.live_metrics.timeline.clone();
        if state == State::Ended {
            let intervals = merged.load_seconds / timeline.step as f64;
            let complete = (intervals + INTERVAL_TOLERANCE).floor() as usize;
            // Keep one interval even if the test was shorter, so that there is something to draw.
            timeline.intervals.truncate(complete.max(1));
        }
        Self { timeline, smoothed_seconds: 1 }
    }

    pub fn from_counters(load: &LoadOverTime) -> Self {
        Self { timeline: load.timeline.clone(), smoothed_seconds: 1 }
    }

    /// Hides the jitter of k6's counters, which a line of text would show as steps. It also makes an outage lower and
    /// longer than it was, so it suits no chart with a scale.
    pub fn smoothed(self) -> Self {
        Self { smoothed_seconds: SMOOTHED_SECONDS as usize, ..self }
    }

    /// Whether the rates can differ from each other.
    pub fn has_several_rates(&self) -> bool {
        self.timeline.intervals.len() > self.smoothed_seconds
    }

    /// For each interval, how many there were per second around it.
    pub fn rates(&self, count: fn(&Interval) -> u64) -> Vec<f64> {
        let Timeline { step, intervals, .. } = &self.timeline;
        let neighbours = self.smoothed_seconds / 2 / step;
        let width = (2 * neighbours + 1).min(intervals.len());
        (0..intervals.len())
            .map(|index| {
                index
                    .saturating_sub(neighbours)
                    .min(intervals.len() - width)
            })
            .map(|first| self.timeline.rate(&intervals[first..first + width], count))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use model::fixtures::counting;
    use protocol::Phase;

    use super::*;

    #[test]
    fn a_smoothed_rate_covers_five_seconds_and_no_partial_interval() {
        let rates = |phases| {
            let load = LoadOverTime::new(&[counting("a", Phase::Finished, phases)], None).unwrap();
            let series = DrawnSeries::from_counters(&load).smoothed();
            series.rates(|interval| interval.requests)
        };
        assert_eq!(rates(&[(6, 10), (1, 15)]), [10.0, 10.0, 10.0, 10.0, 11.0, 11.0, 11.0]);
        assert_eq!(rates(&[(1, 1), (1, 2)]), [1.5, 1.5]);
        assert_eq!(rates(&[(251, 3)]), [3.0; 125]);
    }
}
