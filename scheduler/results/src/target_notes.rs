//! Says what could not be observed of the target during a test, and what to do about it.

use std::ops::Range;

use program::units::clock_text;

use crate::{ObservedPods, Recording, Series};

/// How far this machine's clock may be ahead of the runners' clocks without causing a note.
const CLOCK_TOLERANCE_SECONDS: i64 = 10;
/// metrics-server measures at least once a minute, so a longer time without any reading is worth a note.
const LONGEST_USUAL_GAP_SECONDS: i64 = 90;

/// `test`: its start and its end, in Unix time.
pub fn target_notes(recording: &Recording, test: &Range<i64>) -> Vec<String> {
    let mut notes = Vec::new();
    for observed in &recording.observed {
        notes.extend(note(observed, test));
    }
    // `start --wait` can attach to a test that is already running.
    let seconds_missed = recording.began_at.min(test.end) - test.start;
    if seconds_missed > CLOCK_TOLERANCE_SECONDS && !recording.observed.is_empty() {
        let began = clock_text(seconds_missed);
        notes.push(format!(
            "the target was not observed before {began}, so earlier events may be missing"
        ));
    }
    notes.extend(recording.prometheus_problems.iter().cloned());
    notes
}

/// Why something is unknown about these pods. `None` if nothing is missing.
fn note(observed: &ObservedPods, test: &Range<i64>) -> Option<String> {
    let name = &observed.name;
    if observed.watch_problem.is_some() {
        return observed.watch_problem.clone();
    }
    if !observed.are_listed {
        return Some(format!("the API server did not list the pods of {name} in time"));
    }
    if observed.pods.is_empty() {
        return Some(observed.no_pods_text());
    }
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
            "metrics-server did not measure {name} during the test. It measures only every 15 to 60 s, so it can miss \
             short tests"
        ));
    }
    None
}

/// The longest part of the test for which no container has a reading, in Unix time.
fn longest_gap(observed: &ObservedPods, test: &Range<i64>) -> Range<i64> {
    let mut covered = Vec::new();
    for reading in observed.containers().flat_map(|container| &container.cpu) {
        if Series::is_during(reading, test) {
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
