//! Finds what could not be observed of the target during a test.

use std::ops::Range;

use results::TargetNote;

use crate::recording::{ObservedPods, Recording};

/// By default, metrics-server measures once a minute, so a much longer time without any reading is worth a note.
const MAX_USUAL_GAP_SECONDS: i64 = 90;

/// `test`: its start and its end, in Unix time.
pub fn target_notes(recording: &Recording, test: &Range<i64>) -> Vec<TargetNote> {
    let mut notes: Vec<_> = recording
        .observed
        .iter()
        .filter_map(|observed| {
            missing_pods_note(observed).or_else(|| missing_metrics_note(observed, test))
        })
        .collect();
    notes.extend(late_start_note(recording, test));
    notes.extend(
        recording
            .prometheus_problems
            .iter()
            .cloned()
            .map(TargetNote::Problem),
    );
    notes
}

/// Whether all selected pods were watched for the whole test, so that no restart can have gone unseen.
pub fn are_all_events_known(recording: &Recording, test: &Range<i64>) -> bool {
    let mut problems = recording.observed.iter().filter_map(missing_pods_note);
    !recording.observed.is_empty()
        && problems.next().is_none()
        && late_start_note(recording, test).is_none()
}

fn late_start_note(recording: &Recording, test: &Range<i64>) -> Option<TargetNote> {
    if !recording.has_missed_start || recording.observed.is_empty() {
        return None;
    }
    Some(TargetNote::BeganLate { second: recording.seconds_missed(test) })
}

fn missing_pods_note(observed: &ObservedPods) -> Option<TargetNote> {
    if observed.watch_problem.is_some() {
        observed.watch_problem.clone().map(TargetNote::Problem)
    } else if !observed.are_listed {
        Some(TargetNote::NotListed { pods: observed.name.clone() })
    } else {
        observed
            .pods
            .is_empty()
            .then(|| TargetNote::Problem(observed.no_pods_text()))
    }
}

fn missing_metrics_note(observed: &ObservedPods, test: &Range<i64>) -> Option<TargetNote> {
    let pods = observed.name.clone();
    if observed.metrics_problem.is_some() {
        return observed.metrics_problem.clone().map(TargetNote::Problem);
    }
    let gap = longest_gap(observed, test);
    if gap.end - gap.start > MAX_USUAL_GAP_SECONDS {
        let time = gap.start - test.start..gap.end - test.start;
        return Some(TargetNote::MetricsGap { pods, time });
    }
    (gap == *test).then_some(TargetNote::NoMetrics { pods })
}

/// The longest part of the test for which no pod has a reading, in Unix time.
fn longest_gap(observed: &ObservedPods, test: &Range<i64>) -> Range<i64> {
    let readings = observed.pods.values().flat_map(|pod| &pod.total.cpu);
    let mut covered: Vec<_> = readings
        .filter(|reading| reading.overlaps(test))
        .map(|reading| reading.from..reading.to)
        .collect();
    covered.sort_by_key(|time| time.start);
    // This empty time ends the last gap.
    covered.push(test.end..test.end);

    let mut longest = 0..0;
    let mut covered_until = test.start;
    for time in covered {
        if time.start - covered_until > longest.end - longest.start {
            longest = covered_until..time.start;
        }
        covered_until = covered_until.max(time.end);
    }
    longest
}
