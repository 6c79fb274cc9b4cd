//! Finds the times in which far more requests failed than in the rest of the test.

use std::ops::Range;

use protocol::{Attempts, Timeline};

use super::request_series::{RequestSeries, Requests};
use super::scored_stretches::{best_stretch, stretches};
use super::{TestEvent, Trouble, seconds_of};

/// The share of failures that is normal in any test, in addition to twice the share in its better intervals.
const NORMAL_SHARE: f64 = 0.05;
const MAX_NORMAL_SHARE: f64 = 0.9;
const MIN_SCORE: f64 = 8.0;
/// A burst is over after this long without failures, with this many requests, of which this many have a failing name.
const PAUSE_SECONDS: usize = 3;
const PAUSE_REQUESTS: f64 = 20.0;
const PAUSE_REQUESTS_OF_FAILING_NAMES: f64 = 5.0;
/// A burst has at least this many failures, and this many times as many as the rest of the test predicts.
pub const MIN_FAILURES: f64 = 10.0;
const BURST_FACTOR: f64 = 4.0;
/// A name is a *reaction* to a burst if its part of the requests is this many times as large there as elsewhere.
const REACTION_FACTOR: f64 = 2.0;
/// A burst is about one name if that has this share of its failures.
const SHARE_OF_ONE_NAME: f64 = 0.9;

/// The failures in some intervals, and how many there would be if the requests failed as often as elsewhere.
#[derive(Default)]
struct BurstFailures {
    seen: f64,
    predicted: f64,
}

pub fn find_failure_bursts(requests: &Requests) -> Vec<TestEvent> {
    let normal_share = normal_share(&requests.all);
    let scores = scores(requests, normal_share);
    let candidates: Vec<_> = stretches(&scores, 0..scores.len(), MIN_SCORE)
        .into_iter()
        .flat_map(|stretch| split_at_pauses(requests, stretch, normal_share))
        .filter(|candidate| requests.all.failed_in(candidate) >= MIN_FAILURES)
        .collect();
    // One burst must not make another look normal.
    let mut is_elsewhere: Vec<_> = requests
        .is_explained
        .iter()
        .map(|is_explained| !is_explained)
        .collect();
    for candidate in &candidates {
        is_elsewhere[candidate.clone()].fill(false);
    }
    candidates
        .into_iter()
        .map(|candidate| without_stray_failures(requests, candidate, normal_share))
        .filter(|burst| is_unusual(requests, burst, &is_elsewhere))
        .map(|burst| event(requests, &burst, normal_share))
        .collect()
}

fn normal_share(all: &RequestSeries) -> f64 {
    let mut shares: Vec<_> = all
        .failed
        .iter()
        .zip(&all.requests)
        .filter(|(_failed, requests)| **requests > 0.0)
        .map(|(failed, requests)| failed / requests)
        .collect();
    shares.sort_by(f64::total_cmp);
    let of_better_intervals = shares.get(shares.len() / 5).unwrap_or(&0.0);
    MAX_NORMAL_SHARE.min(NORMAL_SHARE + 2.0 * of_better_intervals)
}

fn scores(requests: &Requests, normal_share: f64) -> Vec<f64> {
    let all = &requests.all;
    requests
        .is_explained
        .iter()
        .enumerate()
        .map(|(index, is_explained)| {
            let score = all.failed[index] - normal_share * all.requests[index];
            if *is_explained { 0.0 } else { score }
        })
        .collect()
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

/// Whether far more requests failed in these intervals than the rest of the test predicts.
fn is_unusual(requests: &Requests, burst: &Range<usize>, is_elsewhere: &[bool]) -> bool {
    let failures = if requests.has_named_failures {
        failures_by_name(requests, burst, is_elsewhere)
    } else {
        failures_without_names(requests, burst, is_elsewhere)
    };
    failures.seen >= MIN_FAILURES && failures.are_far_too_many()
}

/// The requests with which a script reacts to an outage, such as a new login, are too rare elsewhere to predict
/// anything. So they do not count against it.
fn failures_by_name(
    requests: &Requests,
    burst: &Range<usize>,
    is_elsewhere: &[bool],
) -> BurstFailures {
    let all_in_burst = requests.all.requests_in(burst);
    let all_elsewhere = sum_where(&requests.all.requests, is_elsewhere).max(1.0);
    let mut sum = BurstFailures::default();
    for series in &requests.by_name {
        let usual_part = sum_where(&series.requests, is_elsewhere) / all_elsewhere;
        let is_reaction = series.requests_in(burst) > REACTION_FACTOR * usual_part * all_in_burst;
        let own = BurstFailures::new(series, burst, is_elsewhere);
        // A failing request gets more frequent too, if the script repeats it.
        if !is_reaction || own.are_far_too_many() {
            sum.seen += own.seen;
            sum.predicted += own.predicted;
        }
    }
    sum
}

/// The burst may be the only time at which the script makes a request that always fails that often.
fn failures_without_names(
    requests: &Requests,
    burst: &Range<usize>,
    is_elsewhere: &[bool],
) -> BurstFailures {
    let mut failures = BurstFailures::new(&requests.all, burst, is_elsewhere);
    let burst_share = failures.seen / requests.all.requests_in(burst).max(1.0);
    for totals in requests.totals_of_frequent_names() {
        if totals.failed_share() >= 0.75 * burst_share {
            failures.seen -= totals.failed as f64;
        }
    }
    failures
}

impl BurstFailures {
    fn new(series: &RequestSeries, burst: &Range<usize>, is_elsewhere: &[bool]) -> Self {
        // Begin with two failures, so that a name that is rare elsewhere counts as one that may always fail.
        let failed = 2.0 + sum_where(&series.failed, is_elsewhere);
        let requests = 2.0 + sum_where(&series.requests, is_elsewhere);
        Self {
            seen: series.failed_in(burst),
            predicted: failed / requests * series.requests_in(burst),
        }
    }

    fn are_far_too_many(&self) -> bool {
        self.seen >= BURST_FACTOR * self.predicted
    }
}

fn sum_where(counts: &[f64], is_counted: &[bool]) -> f64 {
    let counted = counts
        .iter()
        .zip(is_counted)
        .filter(|(_count, is_counted)| **is_counted);
    counted.map(|(count, _)| count).sum()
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
        let trouble = Trouble::Failures { attempts, counts_all_names: true, is_expected: false };
        return TestEvent { trouble, time: seconds_of(&seconds, 1), request };
    }
    let attempts = Attempts {
        requests: series.requests_in(burst) as u64,
        failed: series.failed_in(burst) as u64,
    };
    let trouble =
        Trouble::Failures { attempts, counts_all_names: request.is_none(), is_expected: false };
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
    let mut parts = stretches(&scores, first..after_last, MIN_SCORE);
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
