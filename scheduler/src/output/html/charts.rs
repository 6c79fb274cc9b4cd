//! The charts of the HTML report: how fast the target responded over time, how much load there was, and whether the
//! runners had enough CPU time.
//!
//! A runner reports metrics for each interval of a few seconds. A [`Timeline`] is the list of these intervals.

use maud::{Markup, html};
use protocol::{FEW_NAMES, Interval, Timeline};

use super::limits::{Figure, is_named, limit};
use super::line_chart::{BLUE, COLOURS, Chart, LimitLine, Line, Mark, RED, YELLOW};
use super::target_charts::{marks, query_charts, usage_chart};
use crate::result::{MergedResult, State, Summary, TargetActivity};
use crate::units::{duration_text, number_text};

/// How much of the last interval may be missing.
const TOLERANCE: f64 = 0.1;

pub fn all_charts(summary: &Summary) -> Markup {
    let timeline = &complete_intervals(summary, &summary.merged);
    let has_results = summary.state == State::Ended && summary.has_results();
    html! {
        @if !timeline.intervals.is_empty() {
            (charts_over_time(summary, timeline))
        } @else if has_results {
            p {
                "There are no metrics over time: k6 generated no load, or the runners' tminus-agent is older than 0.5."
            }
        }
        (waits_for_cpu(summary))
    }
}

fn charts_over_time(summary: &Summary, timeline: &Timeline) -> Markup {
    let no_target = TargetActivity::default();
    let target = summary.target.as_ref().unwrap_or(&no_target);
    let latency = latency(summary, timeline, marks(target));
    let by_script = by_script(summary, timeline.step);
    let by_request = latency_by_request(summary, timeline);
    let load = html! { (requests(timeline)) (vus(timeline)) };
    html! {
        @if let Some(usage) = usage_chart(target, timeline) {
            // Charts normally fill the page row by row. Columns keep the target directly below the latency.
            div.column { (latency) (usage) }
            div.column { (load) }
            (by_script) (by_request)
        } @else {
            (latency) (by_script) (by_request) (load)
        }
        (iterations(timeline))
        (query_charts(target, timeline))
    }
}

/// The timeline without a last interval in which the test ended: its lower number of requests would look as if the
/// target had broken down.
///
/// `merged`: what the runners measured whose timeline it is.
fn complete_intervals(summary: &Summary, merged: &MergedResult) -> Timeline {
    let mut timeline = merged.live_figures.timeline.clone();
    if summary.state == State::Ended && summary.has_results() {
        let intervals = merged.load_seconds / timeline.step as f64;
        let complete = (intervals + TOLERANCE).floor() as usize;
        timeline.intervals.truncate(complete.max(1));
    }
    timeline
}

/// A line with a value for each interval of the timeline.
///
/// `value`: returns the value for an interval. None leaves a gap, for example in the latency if no request ended.
fn line(
    name: &str,
    colour: usize,
    timeline: &Timeline,
    value: impl Fn(&Interval) -> Option<f64>,
) -> Line {
    let values = timeline.intervals.iter().map(value).collect();
    Line { name: name.to_owned(), colour, values }
}

fn latency(summary: &Summary, timeline: &Timeline, marks: Vec<Mark>) -> Markup {
    let percentiles = [
        ("median", BLUE, 50.0),
        ("95th percentile", YELLOW, 95.0),
        ("99th percentile", RED, 99.0),
    ];
    let mut lines = Vec::new();
    for (name, colour, percent) in percentiles {
        lines.push(line(name, colour, timeline, |interval| interval.latency.percentile(percent)));
    }
    let limits = limit_lines(summary, None, timeline, |figure| match figure {
        Figure::Latency { percent, request: None } => {
            let mut shown = percentiles.iter();
            let same = shown.find(|(_, _, shown_percent)| *shown_percent == percent);
            Some(same.map(|(_, colour, _)| *colour))
        }
        _ => None,
    });
    let title = "Latency over time";
    let chart = Chart {
        limits,
        marks,
        ..Chart::new(title, timeline.step, lines, duration_text)
    };
    chart.draw()
}

/// Shows each script's latency and requests, if there are several.
///
/// `seconds_per_value`: the same for all scripts, even if one of them takes longer than the others.
fn by_script(summary: &Summary, seconds_per_value: usize) -> Markup {
    let mut latency = Vec::new();
    let mut requests = Vec::new();
    let mut limits_of_scripts = Vec::new();
    for (colour, script) in summary.scripts.iter().take(COLOURS).enumerate() {
        let name = &script.name;
        let timeline = &complete_intervals(summary, &script.merged).with_step(seconds_per_value);
        latency.push(line(name, colour, timeline, |interval| interval.latency.percentile(95.0)));
        requests.push(line(name, colour, timeline, |interval| {
            Some(interval.requests as f64 / seconds_per_value as f64)
        }));
        limits_of_scripts.extend(limit_lines(
            summary,
            Some(name),
            timeline,
            |figure| match figure {
                Figure::Latency { percent, request: None } => {
                    Some((percent == 95.0).then_some(colour))
                }
                _ => None,
            },
        ));
    }
    let title = "95th percentile by script";
    let latency = Chart {
        limits: limits_of_scripts,
        ..Chart::new(title, seconds_per_value, latency, duration_text)
    };
    let title = "Finished requests per second by script";
    let requests = Chart::new(title, seconds_per_value, requests, number_text);
    html! { (latency.draw()) (requests.draw()) }
}

fn latency_by_request(summary: &Summary, timeline: &Timeline) -> Markup {
    // If all requests have the same name, this chart would only repeat the first one. Above `FEW_NAMES` names, the
    // runners do not report the latency of each.
    let names = summary.merged.live_figures.requests.len();
    if !(2..=FEW_NAMES).contains(&names) {
        return Markup::default();
    }
    let mut lines = Vec::new();
    for (name, _) in summary
        .merged
        .live_figures
        .slowest()
        .into_iter()
        .take(COLOURS)
    {
        let colour = lines.len();
        lines.push(line(name, colour, timeline, |interval| {
            let latency = interval.by_name.get(name)?;
            latency.percentile(95.0)
        }));
    }
    let limits = limit_lines(summary, None, timeline, |figure| match figure {
        Figure::Latency { percent: 95.0, request: Some(name) } => {
            let line = lines.iter().find(|line| is_named(&line.name, name))?;
            Some(Some(line.colour))
        }
        _ => None,
    });
    let title = "95th percentile by request";
    let chart = Chart { limits, ..Chart::new(title, timeline.step, lines, duration_text) };
    chart.draw()
}

/// The thresholds for a chart.
///
/// - `script`: whose thresholds to show. None for those that apply to all runners.
/// - `colour`: returns the colour of the line that a threshold is for, or `Some(None)` if the chart has no such line.
///   None if the threshold is for another chart.
fn limit_lines(
    summary: &Summary,
    script: Option<&str>,
    timeline: &Timeline,
    colour: impl Fn(Figure) -> Option<Option<usize>>,
) -> Vec<LimitLine> {
    let mut lines = Vec::new();
    for threshold in summary.thresholds_of(script) {
        if let Some(limit) = limit(threshold)
            && let Some(colour) = colour(limit.figure)
        {
            lines.push(LimitLine {
                name: threshold.with_script(&threshold.expression),
                colour,
                value: limit.value(),
                missed: limit.missed(timeline),
            });
        }
    }
    lines
}

fn requests(timeline: &Timeline) -> Markup {
    let seconds = timeline.step as f64;
    let lines = vec![
        line("all", BLUE, timeline, |interval| Some(interval.requests as f64 / seconds)),
        line("failed", RED, timeline, |interval| Some(interval.failed as f64 / seconds)),
    ];
    let title = "Finished requests per second";
    Chart::new(title, timeline.step, lines, number_text).draw()
}

fn vus(timeline: &Timeline) -> Markup {
    let lines = vec![line("VUs", BLUE, timeline, |interval| Some(interval.vus as f64))];
    let title = "Active VUs, which can rise when responses slow down";
    Chart::new(title, timeline.step, lines, number_text).draw()
}

/// Shows when the runners ran fewer iterations than the script plans. Draws nothing if they ran all.
fn iterations(timeline: &Timeline) -> Markup {
    let mut intervals = timeline.intervals.iter();
    if intervals.all(|interval| interval.dropped == 0) {
        return Markup::default();
    }
    let seconds = timeline.step as f64;
    let made = |interval: &Interval| Some(interval.iterations as f64 / seconds);
    // k6 drops an iteration if no VU is free at the planned time.
    let planned =
        |interval: &Interval| Some((interval.iterations + interval.dropped) as f64 / seconds);
    let lines =
        vec![line("planned", RED, timeline, planned), line("completed", BLUE, timeline, made)];
    let title = "Iterations per second: some were dropped, because no VU was free";
    Chart::new(title, timeline.step, lines, number_text).draw()
}

/// Shows runners that had to wait for a CPU, because their latencies may be too high.
fn waits_for_cpu(summary: &Summary) -> Markup {
    let seconds_per_value = summary.merged.live_figures.timeline.step;
    let mut lines = Vec::new();
    for runner in &summary.runners {
        if let Some(measured) = &runner.measured
            && !measured.waits_for_cpu.is_empty()
            && lines.len() < COLOURS
        {
            lines.push(Line {
                name: runner.runner.to_string(),
                colour: lines.len(),
                values: measured.waits_for_cpu.iter().copied().map(Some).collect(),
            });
        }
    }
    let title = "Share of the time that runners had to wait for a CPU";
    Chart::new(title, seconds_per_value, lines, |percent| format!("{}%", number_text(percent)))
        .draw()
}
