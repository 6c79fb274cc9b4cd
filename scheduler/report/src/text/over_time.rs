//! The whole test as a few charts of one line each:
//!
//! ```text
//!             0:00      0:10      0:20      0:30
//! requests/s  ▄▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▁····↑↑▆▆▇▆▆▆▆▆▆  up to 36, ↑ 147
//! ```

use std::iter::repeat_n;

use program::units::{clock_text, short_duration_text};
use protocol::{Interval, Timeline};
use results::{LoadOverTime, MergedResult, State};
use screen::fit::width;
use screen::{Line, Point, Sparkline, Tone};

use crate::drawn_series::DrawnSeries;
use crate::wording::common::marks::FAILED;
use crate::wording::common::values::rounded_text;

/// The room for a chart's name.
pub(crate) const LABEL_WIDTH: usize = 12;
/// The name of the chart of received messages.
pub(crate) const RECEIVED_LABEL: &str = "msgs in/s";
/// The room for what follows a chart, such as `  up to 332ms, ↑ 4.71s`.
const SCALE_WIDTH: usize = 24;
/// A short test gets at most this many columns for each second.
const MAX_INTERVAL_WIDTH: usize = 4;
/// The times above the charts are at least this many columns apart.
const TICK_DISTANCE: usize = 9;
const ROUND_SECONDS: [usize; 12] = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800];

/// How a series fills the columns of the charts.
struct Columns<'a> {
    series: &'a DrawnSeries,
    /// How many intervals share a column, if there are too many.
    per_column: usize,
    /// How many columns an interval gets, if there are few.
    repeats: usize,
}

impl<'a> Columns<'a> {
    /// None if the test is too short for a chart, if nothing has finished, or without enough room.
    fn new(series: &'a DrawnSeries, room: usize) -> Option<Self> {
        let total = series.timeline.total();
        let has_finished_any = total.responses() > 0 || total.iterations > 0;
        let count = series.timeline.intervals.len();
        (series.has_several_rates() && has_finished_any && room >= TICK_DISTANCE).then(|| Self {
            series,
            per_column: count.div_ceil(room),
            repeats: (room / count).clamp(1, MAX_INTERVAL_WIDTH),
        })
    }

    /// `of_intervals`: a value for each interval. `combine` gets those that share a column.
    fn fit<T, U: Clone>(&self, of_intervals: &[T], combine: impl Fn(&[T]) -> U) -> Vec<U> {
        let combined = of_intervals.chunks(self.per_column).map(combine);
        combined
            .flat_map(|value| repeat_n(value, self.repeats))
            .collect()
    }

    fn sums(&self) -> Vec<Interval> {
        self.fit(&self.series.timeline.intervals, |neighbours| {
            let mut sum = Interval::default();
            neighbours
                .iter()
                .for_each(|interval| sum.add_same_runner(interval));
            sum
        })
    }

    fn rates(&self, count: fn(&Interval) -> u64) -> Vec<Point> {
        self.fit(&self.series.rates(count), |rates| {
            rate_point(rates.iter().sum::<f64>() / rates.len() as f64)
        })
    }

    /// The rate of the requests, or of the iterations if there are none, with its label.
    fn main_rate(&self) -> (&'static str, Vec<Point>) {
        if self.series.timeline.total().requests > 0 {
            ("requests/s", self.rates(|interval| interval.requests))
        } else {
            ("iter./s", self.rates(|interval| interval.iterations))
        }
    }

    fn axis(&self) -> Line {
        let Timeline { step, intervals, .. } = &self.series.timeline;
        let columns = intervals.len().div_ceil(self.per_column) * self.repeats;
        time_axis(columns, (self.per_column * step) as f64 / self.repeats as f64)
    }
}

/// Only the rate, which gets the whole width.
pub fn counted_lines(load: &LoadOverTime, width: usize) -> Vec<Line> {
    let series = DrawnSeries::from_counters(load).smoothed();
    // The last time on the axis may reach beyond the chart.
    let Some(columns) = Columns::new(&series, width.saturating_sub(LABEL_WIDTH + TICK_DISTANCE))
    else {
        return Vec::new();
    };
    let (label, rates) = columns.main_rate();
    // A short peak is what the user looks for, so it is not clipped.
    vec![columns.axis(), with_label(label, &Sparkline::new(&rates).line)]
}

pub fn measured_lines(merged: &MergedResult, state: State, width: usize) -> Vec<Line> {
    let series = with_last_failures(DrawnSeries::from_samples(merged, state), merged);
    let Some(columns) = Columns::new(&series, width.saturating_sub(LABEL_WIDTH + SCALE_WIDTH))
    else {
        return Vec::new();
    };
    let total = series.timeline.total();
    let sums = columns.sums();
    let (label, rates) = columns.main_rate();
    let mut lines = vec![columns.axis(), rate_line(label, &rates)];
    // The oldest agents report only how many requests there were.
    if total.latency.count() > 0 {
        let p95: Vec<_> = sums.iter().map(p95_point).collect();
        lines.push(chart_line("p(95)", Sparkline::with_clipped_spikes(&p95), short_duration_text));
    }
    if total.messages.received > 0 {
        lines
            .push(rate_line(RECEIVED_LABEL, &columns.rates(|interval| interval.messages.received)));
    }
    if total.vus > 0 {
        let vus: Vec<_> = sums
            .iter()
            .map(|sum| Point::Value(sum.vus as f64))
            .collect();
        lines.push(chart_line("VUs", Sparkline::new(&vus), rounded_text));
    }
    if total.failed > 0 {
        lines.push(failures_line(&sums, total.failed));
    }
    lines
}

/// The last interval gets the failures that came after it, so that none goes unmarked.
fn with_last_failures(mut series: DrawnSeries, merged: &MergedResult) -> DrawnSeries {
    let left_out = &merged.live_metrics.timeline.intervals[series.timeline.intervals.len()..];
    if let Some(last) = series.timeline.intervals.last_mut() {
        last.failed = left_out
            .iter()
            .map(|interval| interval.failed)
            .fold(last.failed, u64::saturating_add);
    }
    series
}

fn time_axis(columns: usize, seconds_per_column: f64) -> Line {
    let shortest_step = (TICK_DISTANCE as f64 * seconds_per_column).ceil() as usize;
    let round_step = ROUND_SECONDS
        .into_iter()
        .find(|step| *step >= shortest_step);
    let step = round_step.unwrap_or(shortest_step.next_multiple_of(3600));
    let mut axis = Line::default();
    for second in (0..).step_by(step) {
        let column = (second as f64 / seconds_per_column) as usize;
        if column >= columns {
            break;
        }
        axis = axis
            .padded_to(LABEL_WIDTH + column)
            .and(Tone::Faint, clock_text(second));
    }
    axis
}

fn rate_line(label: &str, rates: &[Point]) -> Line {
    chart_line(label, Sparkline::with_clipped_spikes(rates), rounded_text)
}

pub(crate) fn rate_point(rate: f64) -> Point {
    if rate > 0.0 { Point::Value(rate) } else { Point::Nothing }
}

pub(crate) fn p95_point(interval: &Interval) -> Point {
    interval
        .percentile(95.0)
        .map_or(Point::Nothing, Point::Value)
}

/// `up to 332ms, ↑ 4.71s`
pub(crate) fn scale_text(chart: &Sparkline, text_of: fn(f64) -> String) -> String {
    let top = format!("up to {}", text_of(chart.top));
    match chart.spike {
        Some(spike) => format!("{top}, ↑ {}", text_of(spike)),
        None => top,
    }
}

fn chart_line(label: &str, chart: Sparkline, text_of: fn(f64) -> String) -> Line {
    with_label_and_scale(label, &chart.line, &scale_text(&chart, text_of))
}

fn failures_line(columns: &[Interval], failed: u64) -> Line {
    let mut marks = Line::default();
    for interval in columns {
        marks = marks.and(Tone::Bad, if interval.failed > 0 { FAILED } else { " " });
    }
    with_label_and_scale("failed", &marks, &format!("{failed} in all"))
}

pub(crate) fn with_label(label: &str, chart: &Line) -> Line {
    Line::new(Tone::Plain, label)
        .padded_to(LABEL_WIDTH)
        .and_line(chart)
}

fn with_label_and_scale(label: &str, chart: &Line, scale: &str) -> Line {
    let line = with_label(label, chart);
    let scale = format!("  {scale}");
    if width(&scale) <= SCALE_WIDTH {
        line.and(Tone::Faint, scale)
    } else {
        line
    }
}

#[cfg(test)]
mod tests {
    use protocol::LatencyHistogram;

    use super::*;

    #[test]
    fn a_last_partial_second_is_no_spike_but_its_failures_count() {
        for (load_seconds, has_spike) in [(10.1, false), (11.0, true)] {
            let mut merged = MergedResult::default();
            merged.load_seconds = load_seconds;
            for second in 0..=10 {
                let milliseconds = if second < 10 { 5.0 } else { 900.0 };
                let mut interval =
                    Interval { failed: u64::from(second == 10), ..Interval::default() };
                interval.count_request(milliseconds, LatencyHistogram::bucket_of(milliseconds));
                merged.live_metrics.timeline.add(second, &interval);
            }
            let text = format!("{:?}", measured_lines(&merged, State::Ended, 80));
            assert_eq!(text.contains('↑'), has_spike, "{text}");
            assert!(text.contains("1 in all"), "{text}");
        }
    }
}
