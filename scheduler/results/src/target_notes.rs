//! Says what could not be observed of the target during a test, and what to do about it.

use std::ops::Range;

use program::units::clock_text;

use crate::{ObservedPods, Recording};

/// By default, metrics-server measures once a minute, so a much longer time without any reading is worth a note.
const LONGEST_USUAL_GAP_SECONDS: i64 = 90;

/// `test`: its start and its end, in Unix time.
pub fn target_notes(recording: &Recording, test: &Range<i64>) -> Vec<String> {
    let mut notes = Vec::new();
    for observed in &recording.observed {
        notes.extend(missing_pods_note(observed).or_else(|| missing_metrics_note(observed, test)));
    }
    notes.extend(late_start_note(recording, test));
    notes.extend(recording.prometheus_problems.iter().cloned());
    notes
}

/// Whether all selected pods were watched for the whole test, so that no restart can have gone unseen.
pub fn are_all_events_known(recording: &Recording, test: &Range<i64>) -> bool {
    let mut problems = recording.observed.iter().filter_map(missing_pods_note);
    !recording.observed.is_empty()
        && problems.next().is_none()
        && late_start_note(recording, test).is_none()
}

/// `start --wait` can attach to a test that is already running.
fn late_start_note(recording: &Recording, test: &Range<i64>) -> Option<String> {
    if !recording.has_missed_start || recording.observed.is_empty() {
        return None;
    }
    let began = clock_text(recording.seconds_missed(test));
    Some(format!(
        "the target was not observed before {began}, so earlier events may be missing"
    ))
}

fn missing_pods_note(observed: &ObservedPods) -> Option<String> {
    if observed.watch_problem.is_some() {
        observed.watch_problem.clone()
    } else if !observed.are_listed {
        Some(format!("the API server did not list the pods of {} in time", observed.name))
    } else {
        observed.pods.is_empty().then(|| observed.no_pods_text())
    }
}

fn missing_metrics_note(observed: &ObservedPods, test: &Range<i64>) -> Option<String> {
    let name = &observed.name;
    if observed.metrics_problem.is_some() {
        return observed.metrics_problem.clone();
    }
    let gap = longest_gap(observed, test);
    if gap.end - gap.start > LONGEST_USUAL_GAP_SECONDS {
        let from = clock_text(gap.start - test.start);
        let to = clock_text(gap.end - test.start);
        return Some(format!(
            "the CPU and memory of {name} are unknown from {from} to {to}: metrics-server had no data, or tminus was \
             not running"
        ));
    }
    if gap == *test {
        return Some(format!(
            "metrics-server did not measure {name} during the test. By default, it measures only once a minute, so it \
             can miss short tests"
        ));
    }
    None
}

/// The longest part of the test for which no pod has a reading, in Unix time.
fn longest_gap(observed: &ObservedPods, test: &Range<i64>) -> Range<i64> {
    let mut covered = Vec::new();
    for reading in observed.pods.values().flat_map(|pod| &pod.total.cpu) {
        if reading.overlaps(test) {
            covered.push(reading.from..reading.to);
        }
    }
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
