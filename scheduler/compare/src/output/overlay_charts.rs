//! Charts with a line for each of several finished runs, all from their own start.

use maud::{Html, html};
use program::units::duration_text;
use protocol::Timeline;
use protocol::clean::clean_number;
use record::summary_file::{IntervalFields, RunFields};
use report::html::line_chart::{BLUE, Chart, ChartLine, GREY, VIOLET, YELLOW};
use report::wording::common::values::short_number_text;

use crate::{Baseline, FinishedRuns};

/// A chart has at most this many values, whatever the files say.
const MAX_VALUES: usize = 1000;
/// More earlier runs are all grey.
const COLOURS_OF_EARLIER_RUNS: [usize; 3] = [YELLOW, VIOLET, GREY];

/// Reads a chart's value from an interval of so many seconds.
type ValueOf = fn(&IntervalFields, f64) -> Option<f64>;

/// The latency and the throughput, and then the charts that matter less.
pub fn overlay_charts(runs: &FinishedRuns) -> (Html, Html) {
    let latency = |title, value| chart(runs, title, value, duration_text);
    let rate = |title, value| chart(runs, title, value, short_number_text);
    let first = [
        latency("Latency, p(95)", |interval, _| interval.p95),
        rate("Successful requests per second", |interval, seconds| {
            Some(interval.requests.saturating_sub(interval.failed) as f64 / seconds)
        }),
    ];
    let others = [
        latency("Latency, median", |interval, _| interval.med),
        rate("Failed requests per second", |interval, seconds| {
            Some(interval.failed as f64 / seconds)
        }),
    ];
    (section(first), section(others))
}

fn section(charts: [Option<Html>; 2]) -> Html {
    let drawn: Vec<_> = charts.into_iter().flatten().collect();
    html! { @if !drawn.is_empty() { section.charts { @for chart in drawn { (chart) } } } }
}

/// None if all values are 0, or there are none.
fn chart(
    runs: &FinishedRuns,
    title: &str,
    value: ValueOf,
    label: fn(f64) -> String,
) -> Option<Html> {
    let drawn = drawn_runs(runs);
    let timelines = drawn
        .iter()
        .map(|(run, _name, _colour)| &run.file.tminus.run);
    // A longer run has longer intervals. The chart has those of the shortest.
    let shortest_interval = timelines.clone().map(interval_seconds).min()?;
    let seconds = timelines
        .map(|run| whole_intervals(run).len() * interval_seconds(run))
        .max()?;
    let seconds_per_value = shortest_interval.max(seconds.div_ceil(MAX_VALUES));
    let number_of_values = seconds / seconds_per_value;

    let lines: Vec<_> = drawn
        .into_iter()
        .map(|(run, name, colour)| {
            let times = (0..seconds).step_by(seconds_per_value);
            let values = times
                .map(|second| value_at(&run.file.tminus.run, second, value))
                .collect();
            ChartLine { name, colour, values }
        })
        .collect();
    let chart = Chart {
        seconds_per_value,
        number_of_values,
        skipped_seconds: runs.after.file.skipped().as_secs_f64(),
        ..Chart::for_requests(title, &Timeline::default(), lines, label)
    };
    chart.draw(None)
}

/// The runs that have values over time, each with the name and the colour of its line.
fn drawn_runs(runs: &FinishedRuns) -> Vec<(&Baseline, String, usize)> {
    let before = &runs.before;
    let mut drawn: Vec<_> = before
        .iter()
        .enumerate()
        .map(|(position, run)| {
            if before.len() <= COLOURS_OF_EARLIER_RUNS.len() {
                (run, run.name().to_owned(), COLOURS_OF_EARLIER_RUNS[position])
            } else {
                (run, "earlier runs".to_owned(), GREY)
            }
        })
        .collect();
    drawn.push((&runs.after, runs.after.name().to_owned(), BLUE));
    drawn.retain(|(run, _name, _colour)| !whole_intervals(&run.file.tminus.run).is_empty());
    drawn
}

fn value_at(run: &RunFields, second: usize, value: ValueOf) -> Option<f64> {
    let seconds = interval_seconds(run);
    value(whole_intervals(run).get(second / seconds)?, seconds as f64).map(clean_number)
}

fn interval_seconds(run: &RunFields) -> usize {
    const DAY: usize = 24 * 60 * 60;
    run.seconds_per_interval().clamp(1, DAY)
}

/// A test ends within its last interval, whose rates would look like a collapse.
fn whole_intervals(run: &RunFields) -> &[IntervalFields] {
    run.over_time
        .split_last()
        .map_or(&[], |(_last, others)| others)
}
