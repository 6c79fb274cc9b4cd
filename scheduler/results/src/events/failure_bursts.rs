//! Finds the times in which far more requests failed than in the rest of the test.

use std::ops::Range;

use protocol::{Attempts, Timeline};

use super::request_series::{RequestSeries, Requests};
use super::scored_stretches::{best_stretch, stretches};
use super::{TestEvent, Trouble, seconds_of};

/// The share of failures that is normal in any test, in addition to twice the share in its better intervals.
const NORMAL_SHARE: f64 = 0.05;
const HIGHEST_NORMAL_SHARE: f64 = 0.9;
const LEAST_SCORE: f64 = 8.0;
/// A burst is over after this long without failures, with this many requests, of which this many have a failing name.
const PAUSE_SECONDS: usize = 3;
const PAUSE_REQUESTS: f64 = 20.0;
const PAUSE_REQUESTS_OF_FAILING_NAMES: f64 = 5.0;
/// A burst has at least this many failures, and this many times as many as the rest of the test predicts.
const FEWEST_FAILURES: f64 = 10.0;
const BURST_FACTOR: f64 = 4.0;
/// A burst is about one name if that has this share of its failures.
const SHARE_OF_ONE_NAME: f64 = 0.9;

pub fn find_failure_bursts(requests: &Requests) -> Vec<TestEvent> {
    let normal_share = normal_share(&requests.all);
    let scores = scores(requests, normal_share);
    let mut candidates = Vec::new();
    for stretch in stretches(&scores, 0..scores.len(), LEAST_SCORE) {
        candidates.extend(split_at_pauses(requests, stretch, normal_share));
    }
    candidates.retain(|candidate| requests.all.failed_in(candidate) >= FEWEST_FAILURES);
    // One burst must not make another look normal.
    let mut is_elsewhere = Vec::from_iter(
        requests
            .is_explained
            .iter()
            .map(|is_explained| !is_explained),
    );
    for candidate in &candidates {
        is_elsewhere[candidate.clone()].fill(false);
    }
    let mut bursts = Vec::new();
    for candidate in candidates {
        let burst = without_stray_failures(requests, candidate, normal_share);
        let failed = requests.all.failed_in(&burst);
        let predicted = predicted_failures(requests, &burst, &is_elsewhere);
        if failed >= FEWEST_FAILURES && failed >= BURST_FACTOR * predicted {
            bursts.push(event(requests, &burst, normal_share));
        }
    }
    bursts
}

fn normal_share(all: &RequestSeries) -> f64 {
    let mut shares = Vec::new();
    for (failed, requests) in all.failed.iter().zip(&all.requests) {
        if *requests > 0.0 {
            shares.push(failed / requests);
        }
    }
    shares.sort_by(f64::total_cmp);
    let of_better_intervals = shares.get(shares.len() / 5).unwrap_or(&0.0);
    HIGHEST_NORMAL_SHARE.min(NORMAL_SHARE + 2.0 * of_better_intervals)
}

fn scores(requests: &Requests, normal_share: f64) -> Vec<f64> {
    let all = &requests.all;
    let mut scores = Vec::new();
    for (index, is_explained) in requests.is_explained.iter().enumerate() {
        let score = all.failed[index] - normal_share * all.requests[index];
        scores.push(if *is_explained { 0.0 } else { score });
    }
    scores
}

fn split_at_pauses(
    requests: &Requests,
    stretch: Range<usize>,
    normal_share: f64,
) -> Vec<Range<usize>> {
    let all = &requests.all;
    let mut parts: Vec<Range<usize>> = Vec::new();
    for index in stretch.clone() {
        let is_clean = all.failed[index] <= normal_share / 2.0 * all.requests[index];
        if is_clean || requests.is_explained[index] {
            continue;
        }
        match parts.last_mut() {
            Some(part) if !is_pause(requests, part, &(part.end..index)) => part.end = index + 1,
            _ => parts.push(index..index + 1),
        }
    }
    parts
}

/// Whether these intervals without failures show that the `burst` before them was over.
fn is_pause(requests: &Requests, burst: &Range<usize>, clean: &Range<usize>) -> bool {
    let is_long = clean.len() * requests.timeline.step >= PAUSE_SECONDS
        && requests.all.requests_in(clean) >= PAUSE_REQUESTS;
    if !is_long || !requests.has_named_failures {
        return is_long;
    }
    // VUs that move in step may all be at other requests.
    let failing = requests
        .by_name
        .iter()
        .filter(|series| series.failed_in(burst) > 0.0);
    failing.map(|series| series.requests_in(clean)).sum::<f64>() >= PAUSE_REQUESTS_OF_FAILING_NAMES
}

/// A few failures that happen all the time must not lengthen a severe burst.
fn without_stray_failures(
    requests: &Requests,
    burst: Range<usize>,
    normal_share: f64,
) -> Range<usize> {
    let scores = scores(requests, stray_share(requests, &burst, normal_share));
    let (core, _score) = best_stretch(&scores, burst);
    core
}

/// Up to this share, failures are no part of this burst.
fn stray_share(requests: &Requests, burst: &Range<usize>, normal_share: f64) -> f64 {
    let own_share = requests.all.failed_in(burst) / requests.all.requests_in(burst).max(1.0);
    normal_share.max(own_share / 4.0)
}

/// How many requests would fail in these intervals if each name failed as often as elsewhere.
fn predicted_failures(requests: &Requests, burst: &Range<usize>, is_elsewhere: &[bool]) -> f64 {
    let predicted =
        |series: &RequestSeries| share_elsewhere(series, is_elsewhere) * series.requests_in(burst);
    if requests.has_named_failures {
        return requests.by_name.iter().map(predicted).sum();
    }
    // The burst may be the only time at which the script makes a request that always fails that often.
    let burst_share = requests.all.failed_in(burst) / requests.all.requests_in(burst).max(1.0);
    let mut of_failing_names = 0.0;
    for totals in requests.totals_of_frequent_names() {
        if totals.failed_share() >= 0.75 * burst_share {
            of_failing_names += totals.failed as f64;
        }
    }
    predicted(&requests.all).max(of_failing_names)
}

fn share_elsewhere(series: &RequestSeries, is_elsewhere: &[bool]) -> f64 {
    // Begin with two failures, so that a name that is rare elsewhere counts as one that may always fail.
    let mut failed = 2.0;
    let mut requests = 2.0;
    for index in (0..is_elsewhere.len()).filter(|index| is_elsewhere[*index]) {
        failed += series.failed[index];
        requests += series.requests[index];
    }
    failed / requests
}

fn event(requests: &Requests, burst: &Range<usize>, normal_share: f64) -> TestEvent {
    let most_failures = SHARE_OF_ONE_NAME * requests.all.failed_in(burst);
    let can_name_one = requests.has_named_failures && requests.by_name.len() > 1;
    let mut named = requests.by_name.iter().filter(|_| can_name_one);
    let series = named
        .find(|series| series.failed_in(burst) >= most_failures)
        .unwrap_or(&requests.all);
    let request = series.name.map(str::to_owned);
    if let Some(seconds) = exact_seconds(requests, burst, normal_share) {
        let attempts = attempts_in(requests.timeline, seconds.clone());
        let trouble = Trouble::Failures { attempts, counts_all_names: true };
        return TestEvent { trouble, time: seconds_of(&seconds, 1), request };
    }
    let attempts = Attempts {
        requests: series.requests_in(burst) as u64,
        failed: series.failed_in(burst) as u64,
    };
    let trouble = Trouble::Failures { attempts, counts_all_names: request.is_none() };
    TestEvent { trouble, time: seconds_of(burst, requests.timeline.step), request }
}

/// When a burst began and ended within long intervals. None if their seconds are unknown.
fn exact_seconds(
    requests: &Requests,
    burst: &Range<usize>,
    normal_share: f64,
) -> Option<Range<usize>> {
    let timeline = requests.timeline;
    let stray_share = stray_share(requests, burst, normal_share);
    // A few of its seconds may be in the interval before or after it, which then looks normal.
    let first = burst.start.saturating_sub(1) * timeline.step;
    let after_last = ((burst.end + 1) * timeline.step).min(timeline.failures_by_second.len());
    let mut scores = vec![0.0; after_last];
    for (second, score) in scores.iter_mut().enumerate().skip(first) {
        if requests.is_explained.get(second / timeline.step) == Some(&false) {
            let attempts = attempts_in(timeline, second..second + 1);
            *score = attempts.failed as f64 - stray_share * attempts.requests as f64;
        }
    }
    let mut parts = stretches(&scores, first..after_last, LEAST_SCORE);
    parts.retain(|part| {
        part.start < burst.end * timeline.step && burst.start * timeline.step < part.end
    });
    Some(parts.first()?.start..parts.last()?.end)
}

fn attempts_in(timeline: &Timeline, seconds: Range<usize>) -> Attempts {
    let sum = |by_second: &[u32]| -> u64 {
        let counts = by_second.get(seconds.clone()).unwrap_or_default();
        counts.iter().copied().map(u64::from).sum()
    };
    let failed = sum(&timeline.failures_by_second);
    Attempts { requests: failed + sum(&timeline.successes_by_second), failed }
}
