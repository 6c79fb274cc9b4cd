//! Says in a few lines what the target did during the test, such as `cart: at its CPU limit of 100m from 0:21; p(95)
//! passed 200ms at 0:25. Killed for memory and restarted at 1:01`.
//!
//! The lines only say what happened at the same time. They never name a cause, which these measurements cannot show.

use program::units::{clock_text, counted, duration_text, number_text};
use results::{
    Event, EventKind, Query, Reading, SAME_MOMENT_SECONDS, Summary, TimeAtLimit, Workload,
};

use crate::threshold_limits::{Limit, LimitedMetric, limit};

/// Comes before the lines.
pub const TARGET_TITLE: &str = "At the same time in the target";

/// How many workloads get a line.
const MOST_WORKLOADS: usize = 8;
/// How many separate times at the CPU limit a line lists.
const MOST_TIMES: usize = 3;
/// Some throttling is normal. Kubernetes' usual alert, CPUThrottlingHigh, begins at this share of the periods.
const MUCH_THROTTLING: f64 = 0.25;

/// Empty without `--observe` and `--query`.
pub fn target_lines(summary: &Summary) -> Vec<String> {
    let Some(target) = &summary.target else {
        return Vec::new();
    };
    // These two always get a line, because it also helps to know that nothing was near its limit. They differ if, for
    // example, a busy application has no CPU limit, and its idle sidecar has one.
    let always_shown = [target.busiest_in_cpu(), target.largest_in_cpu()];
    let mut shown: Vec<&Workload> = Vec::new();
    let others = target
        .workloads
        .iter()
        .filter(|workload| stands_out(workload));
    for workload in always_shown.into_iter().flatten().chain(others) {
        if !shown.iter().any(|other| other.name == workload.name) {
            shown.push(workload);
        }
    }
    // Workloads in trouble come first. `false` is sorted before `true`, and the others keep their order.
    shown.sort_by_key(|workload| !is_in_trouble(workload));

    let mut lines = Vec::new();
    for workload in shown.iter().take(MOST_WORKLOADS) {
        lines.push(workload_line(summary, workload));
    }
    if shown.len() > MOST_WORKLOADS {
        lines.push(format!("and {} more (summary.json lists all)", shown.len() - MOST_WORKLOADS));
    }
    let calm = target.workloads.len() - shown.len();
    if calm > 0 {
        lines.push(format!("nothing notable in {}", counted(calm, "other workload")));
    }
    lines.extend(target.queries.iter().filter_map(query_line));
    lines
}

fn stands_out(workload: &Workload) -> bool {
    let throttling = workload.throttling.highest();
    is_in_trouble(workload)
        || !workload.events.is_empty()
        || workload.memory.count_pods_at_limit() > 0
        || throttling.is_some_and(|highest| highest.value >= MUCH_THROTTLING)
}

/// Whether a container was at its CPU limit, or stopped.
fn is_in_trouble(workload: &Workload) -> bool {
    let has_stopped = workload
        .events
        .iter()
        .any(|event| event.kind.is_stop_of_container());
    has_stopped || workload.cpu.count_pods_at_limit() > 0
}

fn workload_line(summary: &Summary, workload: &Workload) -> String {
    let mut sentences = Vec::new();
    sentences.extend(at_cpu_limit_text(summary, workload));
    sentences.extend(near_memory_limit_text(workload));
    sentences.extend(events_texts(&workload.events));
    if workload.times_at_cpu_limit.is_empty() {
        sentences.extend(below_cpu_limit_text(workload));
    }
    sentences.extend(throttling_text(workload));
    for sentence in sentences.iter_mut().skip(1) {
        // Each sentence begins with an ASCII letter or a digit.
        sentence[..1].make_ascii_uppercase();
    }
    format!("{}: {}", workload.name, sentences.join(". "))
}

/// `at its CPU limit of 100m from 0:21 to 0:52 (2 of 3 pods); p(95) passed 200ms at 0:25`. `None` if it never was.
fn at_cpu_limit_text(summary: &Summary, workload: &Workload) -> Option<String> {
    let Workload { cpu, times_at_cpu_limit: times, .. } = workload;
    let pods = cpu.count_pods_between(times.first()?.from, times.last()?.to);
    let cpu_limit = cpu_text(cpu.highest()?.limit?);
    let mut text = format!("at its CPU limit of {cpu_limit} {}", times_text(times));
    if pods > 1 {
        text += &format!(" ({} of {pods} pods)", cpu.count_pods_at_limit());
    }
    if let Some(missed) = first_threshold_missed_during(summary, times) {
        text += &format!("; {missed}");
    }
    Some(text)
}

/// `from 0:21 to 0:52 and from 1:30`
fn times_text(times: &[TimeAtLimit]) -> String {
    let mut texts = Vec::new();
    for time in times.iter().take(MOST_TIMES) {
        let from = clock_text(time.from);
        texts.push(if time.is_end_known {
            format!("from {from} to {}", clock_text(time.to))
        } else {
            format!("from {from}")
        });
    }
    if times.len() > MOST_TIMES {
        texts.push(counted(times.len() - MOST_TIMES, "more time"));
    }
    texts.join(" and ")
}

/// `p(95) passed 200ms at 0:25`. `None` if no threshold on latency or failures was missed during these times.
fn first_threshold_missed_during(summary: &Summary, times: &[TimeAtLimit]) -> Option<String> {
    let mut misses = Vec::new();
    for limit in summary.thresholds.iter().filter_map(limit) {
        let timeline = &summary.merged_for(limit.threshold).live_metrics.timeline;
        let Some(missed) = limit.longest_miss(timeline) else {
            continue;
        };
        let missed_from = missed.start as i64;
        let missed_to = missed.end as i64;
        let overlaps = |time: &TimeAtLimit| missed_from < time.to && time.from < missed_to;
        if times.iter().any(overlaps) {
            misses.push((missed_from, limit));
        }
    }
    let (second, limit) = misses.iter().min_by_key(|(second, _limit)| *second)?;
    Some(format!("{} at {}", passed_text(limit), clock_text(*second)))
}

/// `p(95) passed 200ms`, `p(95) of /orders in checkout passed 1s`, or `failed requests passed 1%`
fn passed_text(limit: &Limit) -> String {
    let statistic = &limit.threshold.statistic;
    let (mut what, value) = match limit.metric {
        LimitedMetric::Latency { request: None, .. } => {
            (statistic.clone(), duration_text(limit.value()))
        }
        LimitedMetric::Latency { request: Some(name), .. } => {
            (format!("{statistic} of {name}"), duration_text(limit.value()))
        }
        LimitedMetric::FailedShare => {
            ("failed requests".to_owned(), format!("{}%", number_text(100.0 * limit.value())))
        }
    };
    if let Some(script) = &limit.threshold.script {
        what += &format!(" in {script}");
    }
    format!("{what} passed {value}")
}

/// `CPU at most 40% of its limit of 100m on average; short bursts may still have been throttled`
fn below_cpu_limit_text(workload: &Workload) -> Option<String> {
    let highest = workload.cpu.highest()?;
    let Some(cpu_limit) = highest.limit else {
        return Some(format!("CPU at most {} on average, with no limit", cpu_text(highest.value)));
    };
    let share = percent_text(highest.value / cpu_limit);
    let mut text =
        format!("CPU at most {share} of its limit of {} on average", cpu_text(cpu_limit));
    // With `--prometheus`, the next sentence says whether it was throttled.
    if workload.throttling.is_empty() {
        text += "; short bursts may still have been throttled";
    }
    Some(text)
}

/// `throttled in up to 55% of its CPU periods`. `None` without `--prometheus`.
fn throttling_text(workload: &Workload) -> Option<String> {
    let highest = workload.throttling.highest()?;
    if highest.value <= 0.0 {
        return Some("never throttled".to_owned());
    }
    Some(format!("throttled in up to {} of its CPU periods", percent_text(highest.value)))
}

/// `memory at 96% of its limit of 64Mi at 0:52`. `None` if it stayed well below the limit.
fn near_memory_limit_text(workload: &Workload) -> Option<String> {
    let highest = workload
        .memory
        .highest()
        .filter(|highest| highest.is_at_limit())?;
    let Reading { value, limit, to: measured_at, .. } = *highest;
    let limit = limit?;
    let share = percent_text(value / limit);
    Some(format!(
        "memory at {share} of its limit of {} at {}",
        memory_text(limit),
        clock_text(measured_at)
    ))
}

/// A sentence for each kind of event, in the order in which they first happened. `events`: sorted by time.
fn events_texts(events: &[Event]) -> Vec<String> {
    let mut kinds = Vec::new();
    for event in events {
        if !kinds.contains(&event.kind) {
            kinds.push(event.kind);
        }
    }
    let mut texts = Vec::new();
    for kind in kinds {
        let same = Vec::from_iter(events.iter().filter(|event| event.kind == kind));
        texts.push(match same[..] {
            [only] => event_text(only),
            _ => repeated_event_text(&same),
        });
    }
    texts
}

/// `killed for memory and restarted at 1:01`, or `pod added at 0:59, ready at 1:12`
pub fn event_text(event: &Event) -> String {
    let what = kind_text(event.kind);
    let at = clock_text(event.second);
    let recovery = match event.kind {
        EventKind::KilledForMemory | EventKind::Exited(_) => "restarted",
        EventKind::NotReady => "ready again",
        EventKind::Added => "ready",
        EventKind::Evicted | EventKind::Removed => return format!("{what} at {at}"),
    };
    if event.kind == EventKind::NotReady && event.second == 0 {
        let end = event
            .recovered_second
            .map_or("the end".to_owned(), clock_text);
        return format!("not ready from the start to {end}");
    }
    let Some(recovered) = event.recovered_second else {
        return format!("{what} at {at}, and not {recovery} by the end");
    };
    let is_at_once = recovered - event.second <= SAME_MOMENT_SECONDS;
    if is_at_once && event.kind != EventKind::NotReady {
        format!("{what} and {recovery} at {at}")
    } else {
        format!("{what} at {at}, {recovery} at {}", clock_text(recovered))
    }
}

/// `killed for memory 3 times from 1:01 to 2:40`, or `3 pods added at 0:59`. `events`: of one kind, sorted by time.
fn repeated_event_text(events: &[&Event]) -> String {
    let count = events.len();
    let first = events[0];
    let last = events[count - 1];
    let what = match first.kind {
        EventKind::Added => format!("{} added", counted(count, "pod")),
        EventKind::Removed => format!("{} removed", counted(count, "pod")),
        EventKind::Evicted => format!("{} evicted", counted(count, "pod")),
        EventKind::Exited(code) => format!("exited {count} times with code {code}"),
        kind => format!("{} {count} times", kind_text(kind)),
    };
    if first.second == last.second {
        format!("{what} at {}", clock_text(first.second))
    } else {
        format!("{what} from {} to {}", clock_text(first.second), clock_text(last.second))
    }
}

fn kind_text(kind: EventKind) -> String {
    match kind {
        EventKind::KilledForMemory => "killed for memory".to_owned(),
        EventKind::Exited(code) => format!("exited with code {code}"),
        EventKind::Evicted => "pod evicted".to_owned(),
        EventKind::NotReady => "not ready".to_owned(),
        EventKind::Added => "pod added".to_owned(),
        EventKind::Removed => "pod removed".to_owned(),
    }
}

/// `pg_stat_activity_count: highest value 98 at 0:45`. `None` if the query has no values.
fn query_line(query: &Query) -> Option<String> {
    let (labels, highest_series) = query.series.first()?;
    let highest = highest_series.highest()?;
    let value = number_text(highest.value);
    let mut line = format!("{}: highest value {value} at {}", query.text, clock_text(highest.to));
    if query.series.len() > 1 {
        line += &format!(" ({labels})");
    }
    Some(line)
}

fn percent_text(share: f64) -> String {
    format!("{:.0}%", 100.0 * share)
}

/// `100m`, as in a manifest, or `2 cores`.
fn cpu_text(cpus: f64) -> String {
    if cpus == 1.0 {
        "1 core".to_owned()
    } else if cpus < 1.0 {
        format!("{:.0}m", 1e3 * cpus)
    } else {
        format!("{} cores", number_text(cpus))
    }
}

/// As in a manifest: `64Mi` or `2Gi`.
fn memory_text(bytes: f64) -> String {
    let mebibytes = bytes / (1024.0 * 1024.0);
    if mebibytes < 1024.0 {
        format!("{}Mi", number_text(mebibytes))
    } else {
        format!("{}Gi", number_text(mebibytes / 1024.0))
    }
}

#[cfg(test)]
mod tests;
