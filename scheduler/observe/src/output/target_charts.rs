//! The charts of what the target did during the test.

use protocol::Timeline;
use results::{EventKind, Reading, TargetActivity, UsageSeries, Workload};

use crate::output::target_lines::event_text;
use crate::output::target_table::most_notable_first;
use report::html::line_chart::{COLOURS, Chart, ChartLine, GREY, LimitLine, Mark};
use report::wording::common::values::{
    GIBIBYTE, MEBIBYTE, cpu_text, memory_text, short_number_text, whole_number_text,
};

/// How many workloads have charts. The table lists all of them.
const MAX_WORKLOADS: usize = 3;
/// More lines or marks in one chart would cover each other.
const MAX_LINES: usize = 50;
const MAX_MARKS: usize = 100;

/// The CPU and memory of the most notable workloads, their numbers of pods, and each `--query`.
pub fn target_charts(target: &TargetActivity, timeline: &Timeline) -> Vec<Chart> {
    let mut charts = Vec::new();
    let mut pod_lines = Vec::new();
    for (colour, workload) in charted(target).enumerate() {
        for part in workload
            .with_containers()
            .filter(|part| has_own_charts(part, workload))
        {
            for chart in usage_charts(part, timeline) {
                charts.push(Chart { marks: marks_of(workload), ..chart });
            }
        }
        let pods_at = |index: usize| {
            let second = (index * timeline.step) as i64;
            let count = workload
                .pods
                .counts
                .iter()
                .rfind(|count| count.second <= second)?;
            Some(count.pods as f64)
        };
        let values = (0..timeline.intervals.len()).map(pods_at).collect();
        pod_lines.push(ChartLine { name: workload.name.clone(), colour, values });
    }
    charts.push(Chart::new("Pods", timeline, pod_lines, whole_number_text));
    for query in &target.queries {
        let series = query
            .series
            .iter()
            .flat_map(|(_labels, series)| &series.by_pod);
        let lines = lines(series, timeline, 1.0);
        charts.push(Chart::new(query.title(), timeline, lines, short_number_text));
    }
    charts
}

/// A mark for each event of the charted workloads.
pub fn marks(target: &TargetActivity) -> Vec<Mark> {
    charted(target).flat_map(marks_of).collect()
}

fn charted(target: &TargetActivity) -> impl Iterator<Item = &Workload> {
    most_notable_first(target).into_iter().take(MAX_WORKLOADS)
}

/// One of several containers has charts only if it reached a limit, which the sum of them would hide.
fn has_own_charts(part: &Workload, workload: &Workload) -> bool {
    part.name == workload.name || part.cpu.at_limit().is_some() || part.memory.at_limit().is_some()
}

fn usage_charts(workload: &Workload, timeline: &Timeline) -> [Chart; 3] {
    let Workload { name, cpu, memory, throttling, .. } = workload;
    let chart = |title: &str, series: &UsageSeries, unit: f64, label| {
        let mut pods: Vec<_> = series.by_pod.iter().collect();
        pods.sort_by(|(_, one), (_, other)| highest(other).total_cmp(&highest(one)));
        let lines = lines(pods.into_iter(), timeline, unit);
        let limits = allowance_lines(series, unit, label);
        Chart {
            limits,
            ..Chart::new(&format!("{title} of {name}"), timeline, lines, label)
        }
    };
    let memory = &with_slopes(memory, timeline.step);
    // An axis has its labels at round numbers, so the values must be in the labels' unit.
    let memory_chart = if memory.peak().is_some_and(|peak| peak.value > GIBIBYTE) {
        chart("Memory", memory, GIBIBYTE, |amount| memory_text(amount * GIBIBYTE))
    } else {
        chart("Memory", memory, MEBIBYTE, |amount| memory_text(amount * MEBIBYTE))
    };
    [
        chart("CPU", cpu, 1.0, cpu_text),
        chart("Throttled periods", throttling, 0.01, |percent| {
            format!("{}%", short_number_text(percent))
        }),
        memory_chart,
    ]
}

/// Memory is not an average over the time before a reading, so its line slopes from one reading to the next.
fn with_slopes(memory: &UsageSeries, step: usize) -> UsageSeries {
    let mut sloped = UsageSeries::default();
    for (pod, readings) in &memory.by_pod {
        let points = sloped.by_pod.entry(pod.clone()).or_default();
        for (index, reading) in readings.iter().enumerate() {
            let next = readings
                .get(index + 1)
                .filter(|next| next.from == reading.to);
            let next = next.unwrap_or(reading);
            let rise = (next.value - reading.value) / (next.to - reading.to).max(1) as f64;
            for to in (reading.to.max(1)..=next.to).step_by(step) {
                let value = reading.value + rise * (to - reading.to) as f64;
                points.push(Reading { from: to - 1, to, value, ..*reading });
            }
        }
    }
    sloped
}

fn highest(readings: &[Reading]) -> f64 {
    readings
        .iter()
        .map(|reading| reading.value)
        .fold(0.0, f64::max)
}

/// A line for each name with its readings. Only the first few get a colour and a name. `unit`: divides the values.
fn lines<'a>(
    all: impl Iterator<Item = (&'a String, &'a Vec<Reading>)>,
    timeline: &Timeline,
    unit: f64,
) -> Vec<ChartLine> {
    let mut lines = Vec::new();
    for (number, (name, readings)) in all.take(MAX_LINES).enumerate() {
        // The highest value in each interval. An interval without a reading stays a gap.
        let mut values = vec![None; timeline.intervals.len()];
        for reading in readings {
            let first = reading.from.max(0) as usize / timeline.step;
            let after_last = (reading.to.max(0) as usize).div_ceil(timeline.step);
            for value in values.iter_mut().take(after_last).skip(first) {
                *value = Some(f64::max(reading.value / unit, value.unwrap_or(f64::MIN)));
            }
        }
        let (name, colour) = if number < COLOURS {
            (name.as_str(), number)
        } else {
            ("others", GREY)
        };
        lines.push(ChartLine { name: name.to_owned(), colour, values });
    }
    lines
}

/// A line for each limit that the pods had, or else for each request.
fn allowance_lines(series: &UsageSeries, unit: f64, label: fn(f64) -> String) -> Vec<LimitLine> {
    let mut lines: Vec<LimitLine> = Vec::new();
    for Reading { allowance, .. } in series.readings() {
        let kind = if allowance.limit.is_some() { "limit" } else { "request" };
        if let Some(amount) = allowance.limit.or(allowance.request)
            && lines.iter().all(|line| line.value != amount / unit)
        {
            let value = amount / unit;
            let name = format!("{kind} {}", label(value));
            lines.push(LimitLine { name, colour: GREY, value, missed: Vec::new() });
        }
    }
    lines
}

fn marks_of(workload: &Workload) -> Vec<Mark> {
    let mut marks = Vec::new();
    for part in workload.with_containers() {
        let mut events: Vec<_> = part
            .events
            .iter()
            .filter(|event| event.second >= 0)
            .collect();
        // If there are too many, keep the most serious ones.
        events.sort_by_key(|event| event.kind);
        for event in events.into_iter().take(MAX_MARKS) {
            let (symbol, meaning, class) = match event.kind {
                EventKind::KilledForMemory => ("✕", "killed", "bad"),
                EventKind::Exited(_) => ("✕", "exited", "bad"),
                EventKind::NotReady => ("!", "not ready", "unsure"),
                EventKind::Added => ("+", "pod added", "other"),
                EventKind::Evicted | EventKind::Removed => ("−", "pod removed", "other"),
            };
            let name = format!("{}: {meaning}", part.name);
            let text = format!("{} {} ({})", part.name, event_text(event), event.pod);
            marks.push(Mark { second: event.second as f64, symbol, name, class, text });
        }
    }
    marks
}
