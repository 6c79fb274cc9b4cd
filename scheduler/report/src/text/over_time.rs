//! The whole test as a few charts of one line each:
//!
//! ```text
//!             0:00      0:10      0:20      0:30
//! requests/s  ▄▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▆▁····↑↑▆▆▇▆▆▆▆▆▆  up to 36, ↑ 147
//! ```

use std::iter::repeat_n;

use model::SMOOTHED_SECONDS;
use program::units::{clock_text, short_duration_text};
use protocol::{Interval, Timeline};
use results::{LoadOverTime, Summary};
use screen::fit::width;
use screen::{Line, Point, Sparkline, Tone};

use crate::complete_intervals::complete_intervals;
use crate::wording::marks::FAILED;
use crate::wording::values::rounded_text;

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

/// What the columns of the charts show.
struct Columns {
    intervals: Vec<Interval>,
    /// How many seconds each interval has.
    seconds: Vec<usize>,
    seconds_per_column: f64,
}

/// How a timeline's intervals fill a chart.
struct Zoom {
    /// How many intervals share a column, if there are too many.
    per_column: usize,
    /// How many columns an interval gets, if there are few.
    repeats: usize,
    seconds_per_column: f64,
}

impl Zoom {
    fn new(timeline: &Timeline, room: usize) -> Self {
        let per_column = timeline.intervals.len().div_ceil(room);
        let repeats = (room / timeline.intervals.len()).clamp(1, MAX_INTERVAL_WIDTH);
        let seconds_per_column = (per_column * timeline.step) as f64 / repeats as f64;
        Self { per_column, repeats, seconds_per_column }
    }
}

/// The one chart of `--start-only`. Empty if the test is too short for it, or if nothing has finished.
pub fn counted_lines(load: &LoadOverTime, columns: usize) -> Vec<Line> {
    let total = load.timeline.total();
    let (label, rates) = if total.requests > 0 {
        ("requests/s", load.smoothed_rates(|interval| interval.requests))
    } else {
        ("iter./s", load.smoothed_rates(|interval| interval.iterations))
    };
    // The last time on the axis may reach beyond the chart.
    let room = columns.saturating_sub(LABEL_WIDTH + TICK_DISTANCE);
    let has_finished_any = total.requests > 0 || total.iterations > 0;
    if rates.len() <= SMOOTHED_SECONDS as usize || !has_finished_any || room < TICK_DISTANCE {
        return Vec::new();
    }
    let zoom = Zoom::new(&load.timeline, room);
    let points: Vec<_> = rates
        .chunks(zoom.per_column)
        .map(|rates| rates.iter().sum::<f64>() / rates.len() as f64)
        .flat_map(|mean| repeat_n(rate_point(mean), zoom.repeats))
        .collect();
    // A short peak is what the user looks for, so it is not clipped.
    let chart = Line::new(Tone::Plain, label)
        .padded_to(LABEL_WIDTH)
        .and_line(&Sparkline::new(&points).line);
    vec![time_axis(points.len(), zoom.seconds_per_column), chart]
}

/// Empty if the test is too short for a chart, or if nothing was measured over time.
pub fn lines(summary: &Summary, columns: usize) -> Vec<Line> {
    let timeline = &drawn_timeline(summary);
    let total = timeline.total();
    let has_measured = total.responses() > 0 || total.iterations > 0;
    let room = columns.saturating_sub(LABEL_WIDTH + SCALE_WIDTH);
    if timeline.intervals.len() < 2 || !has_measured || room < TICK_DISTANCE {
        return Vec::new();
    }
    let chart = fit(timeline, room);
    let mut lines = vec![time_axis(chart.intervals.len(), chart.seconds_per_column)];
    if total.requests > 0 {
        lines.push(rate_line("requests/s", &chart, |interval| interval.requests));
    } else {
        lines.push(rate_line("iter./s", &chart, |interval| interval.iterations));
    }
    // The oldest agents report only how many requests there were.
    if total.latency.count() > 0 {
        let p95: Vec<_> = chart.intervals.iter().map(p95_point).collect();
        lines.push(chart_line("p(95)", Sparkline::with_clipped_spikes(&p95), short_duration_text));
    }
    if total.messages.received > 0 {
        lines.push(rate_line(RECEIVED_LABEL, &chart, |interval| interval.messages.received));
    }
    if total.vus > 0 {
        let vus: Vec<_> = chart
            .intervals
            .iter()
            .map(|interval| Point::Value(interval.vus as f64))
            .collect();
        lines.push(chart_line("VUs", Sparkline::new(&vus), rounded_text));
    }
    if total.failed > 0 {
        lines.push(failures_line(&chart, total.failed));
    }
    lines
}

/// The complete intervals. The last one gets the failures that came after it, so that none goes unmarked.
fn drawn_timeline(summary: &Summary) -> Timeline {
    let mut timeline = complete_intervals(summary, &summary.merged);
    let left_out = &summary.merged.live_metrics.timeline.intervals[timeline.intervals.len()..];
    if let Some(last) = timeline.intervals.last_mut() {
        last.failed = left_out
            .iter()
            .map(|interval| interval.failed)
            .fold(last.failed, u64::saturating_add);
    }
    timeline
}

/// Adds up neighbouring intervals if there are too many, and repeats them if there are few.
fn fit(timeline: &Timeline, room: usize) -> Columns {
    let Zoom { per_column, repeats, seconds_per_column } = Zoom::new(timeline, room);
    let mut columns = Columns { intervals: Vec::new(), seconds: Vec::new(), seconds_per_column };
    for neighbours in timeline.intervals.chunks(per_column) {
        let mut sum = Interval::default();
        for interval in neighbours {
            sum.add_same_runner(interval);
        }
        for _ in 0..repeats {
            columns.intervals.push(sum.clone());
            columns.seconds.push(neighbours.len() * timeline.step);
        }
    }
    columns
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

fn rate_line(label: &str, chart: &Columns, count: fn(&Interval) -> u64) -> Line {
    let points: Vec<_> = chart
        .intervals
        .iter()
        .zip(&chart.seconds)
        .map(|(interval, seconds)| rate_point(count(interval) as f64 / *seconds as f64))
        .collect();
    chart_line(label, Sparkline::with_clipped_spikes(&points), rounded_text)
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

fn failures_line(chart: &Columns, failed: u64) -> Line {
    let mut marks = Line::default();
    for interval in &chart.intervals {
        marks = marks.and(Tone::Bad, if interval.failed > 0 { FAILED } else { " " });
    }
    with_label_and_scale("failed", &marks, &format!("{failed} in all"))
}

fn with_label_and_scale(label: &str, chart: &Line, scale: &str) -> Line {
    let line = Line::new(Tone::Plain, label)
        .padded_to(LABEL_WIDTH)
        .and_line(chart);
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
    use results::samples;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_last_partial_second_is_no_spike_but_its_failures_count() {
        for (load_seconds, has_spike) in [(10.1, false), (11.0, true)] {
            let mut summary =
                samples::summary(&samples::outcome(vec![samples::finished("a", 0, json!({}))]));
            summary.merged.load_seconds = load_seconds;
            for second in 0..=10 {
                let milliseconds = if second < 10 { 5.0 } else { 900.0 };
                let mut interval =
                    Interval { failed: u64::from(second == 10), ..Interval::default() };
                interval.count_request(milliseconds, LatencyHistogram::bucket_of(milliseconds));
                summary.merged.live_metrics.timeline.add(second, &interval);
            }
            let text = format!("{:?}", lines(&summary, 80));
            assert_eq!(text.contains('↑'), has_spike, "{text}");
            assert!(text.contains("1 in all"), "{text}");
        }
    }
}
