//! Says what changed in the target during the test, in the order in which it happened, such as `cart was killed for
//! memory at 1:01`. The sentences never name a cause, which these measurements cannot show.

use program::units::{clock_text, counted, duration_text};
use results::{
    AtLimit, EventKind, Query, SAME_MOMENT_SECONDS, Summary, TargetActivity, UsageSeries, Workload,
    WorkloadEvent,
};

use report::document::TimedChange;
use report::wording::common::phrases::shown_count;
use report::wording::common::test_names::TestNames;
use report::wording::common::values::{cpu_text, memory_text, short_number_text};
use report::wording::load::threshold_limits::{self, exceeded_text};

/// How many changes get a line.
const MAX_CHANGES: usize = 12;
/// In place of a time, so that these sentences come after all others.
const THROUGHOUT: i64 = i64::MAX - 1;
const BEFORE_TEST: i64 = i64::MAX;

/// The changes that have a time within the test. Empty without `--observe`.
pub fn timed_changes(summary: &Summary) -> Vec<TimedChange> {
    let mut changes = changes_and_miss(summary);
    changes.retain(|change| change.second < THROUGHOUT);
    changes
}

/// The target's changes, and when a threshold was first missed, to compare their times with.
fn changes_and_miss(summary: &Summary) -> Vec<TimedChange> {
    let mut changes = summary
        .target
        .as_ref()
        .map_or_default(|target| changes(&target.workloads));
    if changes.iter().any(|change| change.second != BEFORE_TEST) {
        changes.extend(first_missed_threshold(summary));
    }
    changes
}

/// Empty without `--observe` and `--query`.
pub fn target_lines(summary: &Summary) -> Vec<String> {
    let Some(target) = &summary.target else {
        return Vec::new();
    };
    let mut changes = changes_and_miss(summary);
    let all = changes.len();
    // If there are too many, keep the warnings.
    changes.sort_by_key(|change| (!change.is_warning, change.second));
    changes.truncate(shown_count(all, MAX_CHANGES));
    changes.sort_by_key(|change| change.second);

    let mut lines: Vec<_> = changes.into_iter().map(|change| change.text).collect();
    if lines.len() < all {
        lines.push(format!("and {} more (summary.json has all events)", all - lines.len()));
    }
    lines.extend(target.queries.iter().filter_map(query_line));
    lines.extend(resolution_line(target));
    lines
}

/// For the verdict: the first time that the target was restarted or redeployed, or lost a pod.
pub fn disruption_text(workloads: &[Workload]) -> Option<String> {
    let mut warnings = changes(workloads);
    warnings.retain(|change| change.is_warning);
    let first = warnings.iter().min_by_key(|change| change.second)?;
    match warnings.len() - 1 {
        0 => Some(first.text.clone()),
        more => Some(format!("{} ({} in the target)", first.text, counted(more, "more change"))),
    }
}

/// Whether anything about this workload or its containers is worth a sentence.
pub fn has_changed(workload: &Workload) -> bool {
    let mut changes = workload.with_containers().flat_map(changes_of);
    changes.any(|change| change.second != BEFORE_TEST)
}

fn changes(workloads: &[Workload]) -> Vec<TimedChange> {
    workloads
        .iter()
        .flat_map(Workload::with_containers)
        .flat_map(changes_of)
        .collect()
}

fn changes_of(workload: &Workload) -> Vec<TimedChange> {
    let mut changes = event_changes(workload);
    changes.extend(pods_change(workload));
    changes.extend(limit_change(&workload.cpu, "CPU", cpu_text));
    changes.extend(limit_change(&workload.memory, "memory", memory_text));
    let is_container = workload.pods.counts.is_empty();
    if !is_container && let Some(idle) = workload.cpu.count_idle_pods() {
        let text = format!("had {} while others were busy", counted(idle, "idle pod"));
        changes.push(plain_change(THROUGHOUT, text));
    }
    if let Some(restarts) = workload.earlier_restarts {
        let text = format!("was already crash-looping before the test ({restarts} restarts)");
        changes.push(plain_change(BEFORE_TEST, text));
    }
    for change in &mut changes {
        change.text = format!("{} {}", workload.name, change.text);
    }
    changes
}

/// One that the verdict does not mention.
fn plain_change(second: i64, text: String) -> TimedChange {
    TimedChange { second, text, is_warning: false }
}

/// One change for each kind of event.
fn event_changes(workload: &Workload) -> Vec<TimedChange> {
    let mut changes = Vec::new();
    let unready_before = workload
        .events
        .iter()
        .filter(|event| event.second < 0)
        .count();
    if unready_before > 0 {
        let text =
            format!("already had {} before the test", counted(unready_before, "unready pod"));
        changes.push(plain_change(BEFORE_TEST, text));
    }
    // Scaling and redeploying have sentences of their own.
    let mut events = workload.unexplained_events();
    events.sort_by_key(|event| event.kind);
    for same_kind in events.chunk_by(|one, other| one.kind == other.kind) {
        let first = same_kind[0];
        let count = same_kind.len();
        let text = if count == 1 {
            event_text(first)
        } else {
            let period = period_text(first.second, same_kind[count - 1].second);
            format!("{} ({count} times) {period}", kind_text(first.kind))
        };
        let is_warning = first.kind.is_disruption();
        changes.push(TimedChange { second: first.second, text, is_warning });
    }
    changes
}

/// `was killed for memory at 1:01 and restarted at 1:20`
pub fn event_text(event: &WorkloadEvent) -> String {
    let text = format!("{} at {}", kind_text(event.kind), clock_text(event.second));
    match event.recovered_second {
        Some(second) if event.kind == EventKind::NotReady => {
            format!("{text}, until {}", clock_text(second))
        }
        Some(second) if event.kind.is_restart() && second > event.second + SAME_MOMENT_SECONDS => {
            format!("{text} and restarted at {}", clock_text(second))
        }
        None if event.kind.is_restart() => format!("{text} and stayed down"),
        _ => text,
    }
}

fn kind_text(kind: EventKind) -> String {
    match kind {
        EventKind::KilledForMemory => "was killed for memory".to_owned(),
        EventKind::Exited(code) => format!("exited with code {code}"),
        EventKind::Evicted => "had a pod evicted".to_owned(),
        EventKind::NotReady => "had an unready pod".to_owned(),
        EventKind::Removed => "had a pod removed".to_owned(),
        EventKind::Added => "had a pod added".to_owned(),
    }
}

/// `was redeployed between 0:26 and 0:36`, or `scaled from 1 to 3 pods at 0:40`
fn pods_change(workload: &Workload) -> Option<TimedChange> {
    let is_warning = workload.pods.was_disrupted();
    if let Some(time) = &workload.pods.redeployed {
        let text = format!("was redeployed {}", period_text(time.start, time.end));
        return Some(TimedChange { second: time.start, text, is_warning });
    }
    let counts = &workload.pods.counts;
    let first_change = counts.get(1)?.second;
    let period = period_text(first_change, counts.last()?.second);
    let numbers = pod_numbers(workload).join(" to ");
    Some(TimedChange {
        second: first_change,
        text: format!("scaled from {numbers} pods {period}"),
        is_warning,
    })
}

/// The number of pods at the start, at its highest or lowest in between, and at the end, without repetitions.
pub fn pod_numbers(workload: &Workload) -> Vec<String> {
    let counts: Vec<_> = workload
        .pods
        .counts
        .iter()
        .map(|count| count.pods)
        .collect();
    let (Some(&first), Some(&last)) = (counts.first(), counts.last()) else {
        return Vec::new();
    };
    let mut numbers = vec![first];
    // The extra pods of a rolling update are not worth showing.
    if workload.pods.redeployed.is_none() {
        let highest = counts
            .iter()
            .filter(|count| **count > first.max(last))
            .max();
        let lowest = counts
            .iter()
            .filter(|count| **count < first.min(last))
            .min();
        numbers.extend(highest.or(lowest));
    }
    numbers.push(last);
    numbers.dedup();
    numbers.iter().map(usize::to_string).collect()
}

/// `reached its CPU limit of 100m by 0:37`
fn limit_change(
    series: &UsageSeries,
    resource: &str,
    amount_text: fn(f64) -> String,
) -> Option<TimedChange> {
    Some(match series.at_limit()? {
        AtLimit::Reached(reading) => {
            let limit = amount_text(reading.allowance.limit?);
            let text =
                format!("reached its {resource} limit of {limit} by {}", clock_text(reading.to));
            // It may have happened at any time since the previous reading.
            plain_change(reading.from, text)
        }
        AtLimit::Already(reading) => {
            let limit = amount_text(reading.allowance.limit?);
            let text = format!("was already at its {resource} limit of {limit} before the test");
            plain_change(BEFORE_TEST, text)
        }
    })
}

/// `p(95) exceeded 200ms at 0:25`
fn first_missed_threshold(summary: &Summary) -> Option<TimedChange> {
    let measured = summary.measured()?;
    let names = TestNames::for_stage(summary);
    let misses = measured.thresholds.iter().filter_map(|threshold| {
        let start = threshold_limits::misses(threshold, summary, measured)
            .first()?
            .start;
        let text = format!("{} at {}", exceeded_text(threshold, &names), clock_text(start));
        Some(plain_change(start, text))
    });
    misses.min_by_key(|miss| miss.second)
}

fn period_text(first: i64, last: i64) -> String {
    if first == last {
        format!("at {}", clock_text(first))
    } else {
        format!("between {} and {}", clock_text(first), clock_text(last))
    }
}

/// `pg_stat_activity_count: highest value 98 at 0:45`. `None` if the query has no values.
fn query_line(query: &Query) -> Option<String> {
    let (labels, highest_series) = query.series.first()?;
    let peak = highest_series.peak()?;
    let value = short_number_text(peak.value);
    let mut line = format!("{}: highest value {value} at {}", query.title(), clock_text(peak.to));
    if !labels.is_empty() {
        line += &format!(" ({labels})");
    }
    Some(line)
}

/// `CPU and memory were measured about every 15s, last at 1:27`. `None` if they were not.
fn resolution_line(target: &TargetActivity) -> Option<String> {
    let mut readings: Vec<_> = target
        .workloads
        .iter()
        .flat_map(|workload| workload.cpu.readings())
        .collect();
    let last = clock_text(readings.iter().map(|reading| reading.to).max()?);
    readings.sort_by_key(|reading| reading.to - reading.from);
    // Take one of the longer readings, because a pod's start and the end of the test cut some short.
    let usual = readings[readings.len() * 3 / 4];
    let seconds = usual.to - usual.from;
    let every = duration_text(1e3 * seconds as f64);
    let mut line = format!("CPU and memory were measured about every {every}, last at {last}");
    if target.window_seconds > 2 * seconds {
        let window = duration_text(1e3 * target.window_seconds as f64);
        line += &format!(". CPU may be an average over {window}");
    }
    Some(line)
}

#[cfg(test)]
mod tests;
