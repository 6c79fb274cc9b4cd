//! The charts of the HTML report: how fast the target responded over time, how much load there was, and whether the
//! runners had enough CPU time.
//!
//! A runner reports metrics for each interval of a few seconds. A [`Timeline`] is the list of these intervals.

use maud::{Html, html};
use program::units::{duration_text, number_text};
use protocol::measurements::Corners;
use protocol::{Interval, Timeline};
use results::{
    CountedStage, LimitedMetric, MeasuredStage, RequestCourse, StageNumbers, State, Summary,
    TestEvent, is_named, limit,
};

use super::line_chart::{
    BLUE, COLOURS, Chart, ChartLine, GREY, LimitLine, Mark, RED, Shade, VIOLET, YELLOW,
};
use crate::document::TargetParts;
use crate::document::events::shown_events;
use crate::document::requests_by_load::RequestsByLoad;
use crate::document::tables::origin_of_requests;
use crate::drawn_series::DrawnSeries;
use crate::wording::common::request_names::without_origin;
use crate::wording::common::values::whole_number_text;
use crate::wording::load::counted_text::partial_suffix;
use crate::wording::load::threshold_limits::misses;

/// Whether and how a chart draws a threshold.
enum Placement {
    /// The threshold belongs in another chart, if any.
    Elsewhere,
    /// The threshold applies to one of the chart's lines, and is drawn in that line's colour.
    WithLine(usize),
    /// The threshold belongs in this chart, but is about a percentile that has no line.
    WithoutLine,
}

/// A page's charts, by their place. They have the same time axis, so that it is easy to see what happened first.
#[derive(Default)]
pub struct PageCharts {
    /// The latency and the load.
    pub first: Html,
    pub below_requests_by_load: Html,
    pub others: Html,
}

pub fn page_charts(summary: &Summary, target: &TargetParts) -> PageCharts {
    match &summary.numbers {
        StageNumbers::Measured(measured) => measured_charts(summary, measured, target),
        StageNumbers::Counted(counted) => {
            PageCharts { first: counted_charts(summary, counted), ..PageCharts::default() }
        }
    }
}

fn measured_charts(
    summary: &Summary,
    measured: &MeasuredStage,
    target: &TargetParts,
) -> PageCharts {
    let series = DrawnSeries::from_samples(&measured.merged, summary.state);
    let timeline = &series.timeline;
    let has_results = summary.state == State::Ended && summary.has_results();
    if timeline.intervals.is_empty() && has_results {
        let why = "There are no metrics over time: k6 generated no load.";
        return PageCharts { others: html! { p { (why) } }, ..PageCharts::default() };
    }
    let mut first = vec![latency_chart(summary, measured, timeline, target.marks.clone())];
    let mut others = vec![Chart {
        marks: target.marks.clone(),
        clips_spikes: true,
        ..requests(&series, "")
    }];
    others.extend(messages(&series));
    others.extend_from_slice(&target.charts);
    others.extend(charts_by_script(summary, measured, timeline));
    let mut below_table = Vec::new();
    match RequestsByLoad::new(measured) {
        Some(table) => {
            below_table.extend(latency_by_request(summary, measured, timeline, table.changed()))
        }
        None => others.extend(latency_by_request(summary, measured, timeline, &[])),
    }

    let shape = measured.load.as_ref().map(|load| &load.shape);
    let planned_rate = shape.and_then(|shape| planned_line(&shape.rate, timeline));
    let planned_vus = shape.and_then(|shape| planned_line(&shape.vus, timeline));
    // Under an arrival rate, the VUs are an effect of the latency, and not the load.
    let has_only_rates = planned_rate.is_some() && planned_vus.is_none();
    first.extend(iterations(&series, planned_rate));
    let place_of_vus = if has_only_rates { &mut others } else { &mut first };
    place_of_vus.push(vus(timeline, planned_vus));

    others.push(waits_for_cpu(summary, timeline));
    let shades: Vec<_> = shown_events(summary, measured).map(shade).collect();
    PageCharts {
        first: draw_section(summary, first, &shades),
        below_requests_by_load: draw_section(summary, below_table, &shades),
        others: draw_section(summary, others, &shades),
    }
}

/// The rates from k6's own counters, with `--start-only`.
fn counted_charts(summary: &Summary, counted: &CountedStage) -> Html {
    let Some(load) = &counted.load else {
        return Html::default();
    };
    let series = DrawnSeries::from_counters(load);
    let remark = partial_suffix(load.coverage);
    let mut charts = vec![requests(&series, &remark)];
    let total = series.timeline.total();
    if total.requests == 0 || total.dropped > 0 {
        let lines = vec![dropped_line(&series), completed_line(&series)];
        charts.push(Chart::new(
            &format!("Iterations per second{remark}"),
            &series.timeline,
            lines,
            number_text,
        ));
    }
    draw_section(summary, charts, &[])
}

fn draw_section(summary: &Summary, charts: Vec<Chart>, shades: &[Shade]) -> Html {
    let drawn: Vec<_> = charts
        .into_iter()
        .map(|chart| Chart { shades: shades.to_vec(), ..chart })
        .filter_map(|chart| chart.draw(summary.start_at))
        .collect();
    html! { @if !drawn.is_empty() { section.charts { @for chart in drawn { (chart) } } } }
}

fn shade(event: &TestEvent) -> Shade {
    let class = if event.is_warning() { "unsure" } else { "other" };
    Shade { seconds: event.time.clone(), name: event.trouble.name(), class }
}

/// A line with a value for each interval of the timeline.
///
/// `value`: returns the value for an interval. None leaves a gap, for example in the latency if no request ended.
fn line(
    name: &str,
    colour: usize,
    timeline: &Timeline,
    value: impl Fn(&Interval) -> Option<f64>,
) -> ChartLine {
    let values = timeline.intervals.iter().map(value).collect();
    ChartLine { name: name.to_owned(), colour, values }
}

fn rate_line(
    name: &str,
    colour: usize,
    series: &DrawnSeries,
    count: fn(&Interval) -> u64,
) -> ChartLine {
    let values = series.rates(count).into_iter().map(Some).collect();
    ChartLine { name: name.to_owned(), colour, values }
}

fn latency_chart(
    summary: &Summary,
    measured: &MeasuredStage,
    timeline: &Timeline,
    marks: Vec<Mark>,
) -> Chart {
    let percentiles = [
        ("median", BLUE, 50.0),
        ("95th percentile", YELLOW, 95.0),
        ("99th percentile", VIOLET, 99.0),
    ];
    let lines: Vec<_> = percentiles
        .into_iter()
        .map(|(name, colour, percent)| {
            line(name, colour, timeline, |interval| interval.percentile(percent))
        })
        .collect();
    let limits = limit_lines(summary, measured, None, timeline, |metric| {
        // `request: None` means that the threshold covers all requests, not only those with a certain name.
        let LimitedMetric::Latency { percent, request: None } = metric else {
            return Placement::Elsewhere;
        };
        for (_name, colour, percent_of_line) in percentiles {
            if percent_of_line == percent {
                return Placement::WithLine(colour);
            }
        }
        Placement::WithoutLine
    });
    let title = "Latency over time";
    Chart {
        limits,
        marks,
        ..Chart::for_requests(title, timeline, lines, duration_text)
    }
}

/// Shows each script's latency and requests, if there are several scripts.
///
/// All scripts' timelines are converted to the interval length of `whole_test`, because a script that ran for less time
/// can have shorter intervals.
fn charts_by_script(
    summary: &Summary,
    measured: &MeasuredStage,
    whole_test: &Timeline,
) -> [Chart; 2] {
    let seconds_per_value = whole_test.step;
    let mut latency_lines = Vec::new();
    let mut request_lines = Vec::new();
    let mut limits_of_scripts = Vec::new();
    // A colour is a number below `COLOURS`, so a chart has room for only that many scripts.
    for (colour, script) in measured.scripts.iter().take(COLOURS).enumerate() {
        let name = &script.name;
        let timeline = &DrawnSeries::from_samples(&script.merged, summary.state)
            .timeline
            .with_step(seconds_per_value);
        latency_lines.push(line(name, colour, timeline, |interval| interval.percentile(95.0)));
        request_lines.push(line(name, colour, timeline, |interval| {
            Some(interval.requests as f64 / seconds_per_value as f64)
        }));
        let limits = limit_lines(summary, measured, Some(name), timeline, |metric| match metric {
            LimitedMetric::Latency { percent: 95.0, request: None } => Placement::WithLine(colour),
            LimitedMetric::Latency { request: None, .. } => Placement::WithoutLine,
            _ => Placement::Elsewhere,
        });
        limits_of_scripts.extend(limits);
    }
    let title = "95th percentile by script";
    let latency = Chart {
        limits: limits_of_scripts,
        ..Chart::for_requests(title, whole_test, latency_lines, duration_text)
    };
    let title = "Finished requests per second by script";
    let requests = Chart::for_requests(title, whole_test, request_lines, number_text);
    [latency, requests]
}

/// Draws the requests that `changed` with the load, and then the slowest.
fn latency_by_request(
    summary: &Summary,
    measured: &MeasuredStage,
    timeline: &Timeline,
    changed: &[RequestCourse],
) -> Option<Chart> {
    // Runners report the latencies over time only for the most frequent names.
    let known = timeline.total().by_name;
    // With a single name, this chart would only repeat the first one.
    if known.len() < 2 {
        return None;
    }
    let mut names: Vec<_> = changed.iter().map(|course| course.name).collect();
    for row in &measured.merged.requests {
        if known.contains_key(&row.name) && !names.contains(&row.name.as_str()) {
            names.push(&row.name);
        }
    }
    let mut lines: Vec<_> = names
        .into_iter()
        .take(COLOURS)
        .enumerate()
        .map(|(colour, name)| {
            line(name, colour, timeline, |interval| {
                let latency = interval.by_name.get(name)?;
                latency.percentile(95.0)
            })
        })
        .collect();
    let limits = limit_lines(summary, measured, None, timeline, |metric| {
        let LimitedMetric::Latency { percent: 95.0, request: Some(name) } = metric else {
            return Placement::Elsewhere;
        };
        // A line's name includes the method, as in `GET /orders`, but the threshold only names `/orders`.
        match lines.iter().find(|line| is_named(&line.name, name)) {
            Some(line) => Placement::WithLine(line.colour),
            None => Placement::Elsewhere,
        }
    });
    let origin = origin_of_requests(measured);
    for line in &mut lines {
        line.name = without_origin(&line.name, origin.as_deref());
    }
    let title = "95th percentile by request";
    Some(Chart { limits, ..Chart::for_requests(title, timeline, lines, duration_text) })
}

/// The horizontal lines for the thresholds that belong in a chart.
///
/// - `script`: whose thresholds to show. None for those that apply to all runners.
/// - `placement`: gets what a threshold measures, and returns whether and how this chart draws that threshold.
fn limit_lines(
    summary: &Summary,
    measured: &MeasuredStage,
    script: Option<&str>,
    timeline: &Timeline,
    placement: impl Fn(LimitedMetric) -> Placement,
) -> Vec<LimitLine> {
    let mut lines = Vec::new();
    for threshold in measured.thresholds_of(script) {
        let Some(limit) = limit(threshold) else {
            // No chart shows this threshold's metric.
            continue;
        };
        let colour = match placement(limit.metric) {
            Placement::Elsewhere => continue,
            Placement::WithLine(colour) => colour,
            Placement::WithoutLine => GREY,
        };
        // The chart may end before the test's last, incomplete interval.
        let end = (timeline.intervals.len() * timeline.step) as i64;
        let mut missed = misses(threshold, summary, measured);
        missed.retain(|time| time.start < end);
        if let Some(last) = missed.last_mut() {
            last.end = last.end.min(end);
        }
        lines.push(LimitLine {
            name: threshold.with_script(&threshold.expression),
            colour,
            value: limit.value(),
            // The chart shades the intervals in which the threshold was missed.
            missed,
        });
    }
    lines
}

/// None without messages on WebSockets or gRPC streams.
fn messages(series: &DrawnSeries) -> Option<Chart> {
    let total = series.timeline.total().messages;
    if total.sent == 0 && total.received == 0 {
        return None;
    }
    let lines = vec![
        rate_line("sent", GREY, series, |interval| interval.messages.sent),
        rate_line("received", BLUE, series, |interval| interval.messages.received),
    ];
    Some(Chart::for_requests("Messages per second", &series.timeline, lines, number_text))
}

/// `remark` follows the title.
fn requests(series: &DrawnSeries, remark: &str) -> Chart {
    let lines = vec![
        rate_line("failed", RED, series, |interval| interval.failed),
        rate_line("all", BLUE, series, |interval| interval.requests),
    ];
    Chart::new(
        &format!("Finished requests per second{remark}"),
        &series.timeline,
        lines,
        number_text,
    )
}

fn completed_line(series: &DrawnSeries) -> ChartLine {
    rate_line("completed", BLUE, series, |interval| interval.iterations)
}

fn dropped_line(series: &DrawnSeries) -> ChartLine {
    rate_line("dropped", RED, series, |interval| interval.dropped)
}

/// The planned load in the middle of each interval. None if no such load is planned.
fn planned_line(corners: &Corners, timeline: &Timeline) -> Option<ChartLine> {
    if corners.0.is_empty() {
        return None;
    }
    let values: Vec<_> = (0..timeline.intervals.len())
        .map(|index| Some(corners.after((index as f64 + 0.5) * timeline.step as f64)))
        .collect();
    Some(ChartLine { name: "planned".to_owned(), colour: YELLOW, values })
}

fn vus(timeline: &Timeline, planned: Option<ChartLine>) -> Chart {
    let mut lines = vec![line("VUs", BLUE, timeline, |interval| Some(interval.vus as f64))];
    let mut title = "Active VUs, which can rise when responses slow down";
    if let Some(mut planned) = planned {
        for vus in planned.values.iter_mut().flatten() {
            *vus = vus.round();
        }
        lines.push(planned);
        title = "Active VUs";
    }
    Chart::new(title, timeline, lines, whole_number_text)
}

/// None if no rate is known to be planned, and no iteration was dropped.
fn iterations(series: &DrawnSeries, planned: Option<ChartLine>) -> Option<Chart> {
    let timeline = &series.timeline;
    let has_dropped = timeline
        .intervals
        .iter()
        .any(|interval| interval.dropped > 0);
    if planned.is_none() && !has_dropped {
        return None;
    }
    let mut lines: Vec<_> = planned.into_iter().collect();
    lines.push(completed_line(series));
    let mut title = "Iterations per second";
    if has_dropped {
        lines.push(dropped_line(series));
        title = "Iterations per second: some were dropped, because no VU was free";
    }
    Some(Chart::new(title, timeline, lines, number_text))
}

/// Shows runners that had to wait for a CPU, because their latencies may be too high.
fn waits_for_cpu(summary: &Summary, timeline: &Timeline) -> Chart {
    let waiting = summary
        .runners
        .iter()
        .filter_map(|row| Some((&row.runner, &row.measured.as_ref()?.waits_for_cpu)))
        .filter(|(_runner, waits)| !waits.is_empty());
    let lines: Vec<_> = waiting
        .zip(0..COLOURS)
        .map(|((runner, waits), colour)| ChartLine {
            name: runner.to_string(),
            colour,
            values: waits.iter().copied().map(Some).collect(),
        })
        .collect();
    let title = "Share of the time that runners had to wait for a CPU";
    // `draw` draws nothing if there are no lines, which means that no runner was short of CPU time.
    Chart::new(title, timeline, lines, percent_text)
}

fn percent_text(percent: f64) -> String {
    format!("{}%", number_text(percent))
}
