//! The charts of what the target did during the test. They have the same time axis as the latency.

use maud::{Markup, html};
use program::units::number_text;
use protocol::Timeline;
use results::{EventKind, Reading, TargetActivity, Workload};

use super::line_chart::{BLUE, COLOURS, Chart, GREEN, LimitLine, Line, Mark, PURPLE};
use crate::target_lines::event_text;

/// More marks would cover each other.
const MOST_MARKS: usize = 100;

/// The CPU and memory of the busiest containers. `None` if these are unknown, or have no limits.
pub fn usage_chart(target: &TargetActivity, timeline: &Timeline) -> Option<Markup> {
    let mut lines = Vec::new();
    // Each line shows a single pod. The highest value of all pods would hide that the busiest one's data is missing.
    if let Some(workload) = target.busiest_in_cpu()
        && let Some(pod) = workload.cpu.busiest_pod()
    {
        let cpu = per_interval(workload.cpu.of_pod(pod), timeline, percent_of_limit);
        lines.push(Line { name: legend("CPU", workload, pod), colour: BLUE, values: cpu });
        let throttling =
            per_interval(workload.throttling.of_pod(pod), timeline, percent_of_periods);
        lines.push(Line { name: "throttled".to_owned(), colour: PURPLE, values: throttling });
    }
    if let Some(workload) = target.busiest_in_memory()
        && let Some(pod) = workload
            .pod_killed_for_memory()
            .or(workload.memory.busiest_pod())
    {
        let memory = per_interval(workload.memory.of_pod(pod), timeline, percent_of_limit);
        lines.push(Line { name: legend("memory", workload, pod), colour: GREEN, values: memory });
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
            let values = per_interval(series.readings(), timeline, |reading| Some(reading.value));
            lines.push(Line { name: name.to_owned(), colour, values });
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

/// `CPU of cart`, or `CPU of cart, in cart-5d9c7b-x7k2p` if the workload has several pods.
fn legend(resource: &str, workload: &Workload, pod: &str) -> String {
    let mut legend = format!("{resource} of {}", workload.name);
    if workload.cpu.count_pods() > 1 {
        legend += &format!(", in {pod}");
    }
    legend
}

fn percent_of_limit(reading: &Reading) -> Option<f64> {
    Some(100.0 * reading.share_of_limit()?)
}

fn percent_of_periods(throttling: &Reading) -> Option<f64> {
    Some(100.0 * throttling.value)
}

/// The highest value in each interval of the timeline. `None` for an interval without a reading.
///
/// `value_of`: what to take from a reading. `None` leaves the reading out.
fn per_interval<'a>(
    readings: impl IntoIterator<Item = &'a Reading>,
    timeline: &Timeline,
    value_of: fn(&Reading) -> Option<f64>,
) -> Vec<Option<f64>> {
    let mut highest = vec![None; timeline.intervals.len()];
    for reading in readings {
        let value = value_of(reading);
        let first = reading.from as usize / timeline.step;
        let after_last = (reading.to as usize).div_ceil(timeline.step);
        for so_far in highest.iter_mut().take(after_last).skip(first) {
            // Any value is higher than `None`.
            if value > *so_far {
                *so_far = value;
            }
        }
    }
    highest
}
