//! The charts of what the target did during the test. They have the same time axis as the latency.

use maud::{Markup, html};
use protocol::Timeline;

use super::line_chart::{BLUE, COLOURS, Chart, GREEN, LimitLine, Line, Mark, PURPLE};
use crate::observe::{EventKind, Reading};
use crate::output::target_lines::event_text;
use crate::result::{Series, TargetActivity};
use crate::units::number_text;

/// More marks would cover each other.
const MOST_MARKS: usize = 100;

/// The CPU and memory of the busiest containers. `None` if these are unknown, or have no limits.
pub fn usage_chart(target: &TargetActivity, timeline: &Timeline) -> Option<Markup> {
    let percent_of_limit = |reading: &Reading| Some(100.0 * reading.share_of_limit()?);
    let mut lines = Vec::new();
    if let Some(workload) = target.busiest_in_cpu() {
        let name = format!("CPU of {}", workload.name);
        lines.push(line(name, BLUE, &workload.cpu, timeline, percent_of_limit));
        let percent = |reading: &Reading| Some(100.0 * reading.value);
        lines.push(line("throttled".to_owned(), PURPLE, &workload.throttling, timeline, percent));
    }
    if let Some(workload) = target.busiest_in_memory() {
        let name = format!("memory of {}", workload.name);
        lines.push(line(name, GREEN, &workload.memory, timeline, percent_of_limit));
    }
    lines.retain(|line| line.values.iter().any(Option::is_some));
    if lines.is_empty() {
        return None;
    }
    let limit = LimitLine {
        name: "limit".to_owned(),
        colour: None,
        value: 100.0,
        missed: Vec::new(),
    };
    let title = "The target, in % of its limits";
    let label = |percent: f64| format!("{percent:.0}%");
    let chart = Chart {
        limits: vec![limit],
        marks: marks(target),
        ..Chart::new(title, timeline.step, lines, label)
    };
    Some(chart.draw())
}

/// A chart for each `--query`, with the time series that have the highest values.
pub fn query_charts(target: &TargetActivity, timeline: &Timeline) -> Markup {
    let mut charts = Vec::new();
    for query in &target.queries {
        let mut lines = Vec::new();
        for (colour, (labels, series)) in query.series.iter().take(COLOURS).enumerate() {
            let name = if labels.is_empty() { "value" } else { labels };
            lines.push(line(name.to_owned(), colour, series, timeline, |reading| {
                Some(reading.value)
            }));
        }
        let mut title = query.text.clone();
        if query.series.len() > COLOURS {
            title += &format!(" (the highest {COLOURS} of {})", query.series.len());
        }
        charts.push(Chart::new(&title, timeline.step, lines, number_text).draw());
    }
    html! { @for chart in charts { (chart) } }
}

/// A mark for each event of the target. If there are too many, those for restarts are kept first.
pub fn marks(target: &TargetActivity) -> Vec<Mark> {
    let mut events = Vec::from_iter(
        target
            .workloads
            .iter()
            .flat_map(|workload| &workload.events),
    );
    events.sort_by_key(|event| (event.kind, event.second));
    let mut marks = Vec::new();
    for event in events.into_iter().take(MOST_MARKS) {
        let (symbol, name, class) = match event.kind {
            EventKind::KilledForMemory | EventKind::Exited(_) => ("✕", "restart", "bad"),
            EventKind::NotReady => ("!", "not ready", "unsure"),
            EventKind::Added => ("+", "pod added", "other"),
            EventKind::Evicted | EventKind::Removed => ("−", "pod removed", "other"),
        };
        let text = format!("{}: {}", event.pod, event_text(event));
        marks.push(Mark { second: event.second as f64, symbol, name, class, text });
    }
    marks
}

fn line(
    name: String,
    colour: usize,
    series: &Series,
    timeline: &Timeline,
    value: impl Fn(&Reading) -> Option<f64>,
) -> Line {
    let values = series.highest_per_interval(timeline.intervals.len(), timeline.step, value);
    Line { name, colour, values }
}
