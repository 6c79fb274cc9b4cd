//! What a status report contains of a running test: its last seconds, a few requests, and the newest problems.

use std::cmp::Reverse;
use std::ops::Range;
use std::time::Duration;

use program::lock;
use protocol::{
    ErrorSource, Highlights, Interval, LoggedError, MAX_HIGHLIGHTED_REQUESTS, MeasuredNumbers,
    NEWEST_PROBLEMS, Problem, ProblemSource,
};

use crate::metrics::{Metrics, RECENT_SECONDS};
use crate::samples::{Samples, VUS_SAMPLE_INTERVAL};
use crate::steady_time::{MILLISECOND, SteadyTime};

/// The samples of a second have arrived this many seconds after its end, unless k6 lags. It usually needs 0.05 s.
const MAX_SAMPLE_DELAY_SECONDS: f64 = 0.25;
/// A report repeats this many seconds of the one before. That corrects them, and makes up for a report that is missed.
const REPEATED_SECONDS: u32 = 3;

/// `reported_seconds`: how many seconds of the test the earlier reports have covered.
pub fn add_live_numbers(
    numbers: &mut MeasuredNumbers,
    samples: &Samples,
    is_each_second: bool,
    reported_seconds: u32,
) {
    numbers.lag = samples.times().lasting_lag();
    let newest_sample = samples.times().latest();
    let metrics = samples.metrics();
    let complete = complete_seconds(
        metrics.over_time.seconds_after_start(SteadyTime::now()),
        metrics.over_time.seconds_after_start(newest_sample),
        numbers.lag,
    );
    numbers.recent = metrics
        .over_time
        .seconds(seconds_to_report(complete, reported_seconds));
    (numbers.requests, numbers.failed_requests) = metrics.request_counts();
    numbers.iterations = Some(metrics.iterations);
    // With many runners, each byte counts for the API server.
    let most_requests = MAX_HIGHLIGHTED_REQUESTS / if is_each_second { 1 } else { 2 };
    let errors = lock(&samples.newest_errors);
    numbers.highlights = Some(highlights(&metrics, &errors, most_requests));
}

/// How long it takes until another second of the test is complete.
pub fn time_until_next_second(samples: &Samples) -> Duration {
    let now = SteadyTime::now();
    let since_start = samples.metrics().over_time.seconds_after_start(now);
    // The margin keeps rounding from putting the report just before that moment.
    let settled = (since_start - MAX_SAMPLE_DELAY_SECONDS - 0.01).max(0.0);
    Duration::from_secs_f64(1.0 - settled.fract())
}

/// For how many seconds of the test all samples have arrived. The times are in seconds after the start.
fn complete_seconds(now: f64, newest_sample: f64, lag: Duration) -> u32 {
    if lag.as_secs_f64() > MAX_SAMPLE_DELAY_SECONDS {
        return newest_sample as u32;
    }
    // Even if nothing responds, k6 writes a sample each second. If it does not, it is unknown what has happened since.
    let next_sample = newest_sample + VUS_SAMPLE_INTERVAL.as_secs_f64();
    next_sample.min(now - MAX_SAMPLE_DELAY_SECONDS) as u32
}

fn seconds_to_report(complete: u32, reported: u32) -> Range<u32> {
    let oldest_kept = complete.saturating_sub(RECENT_SECONDS);
    let first_repeated = reported.min(complete).saturating_sub(REPEATED_SECONDS);
    oldest_kept.max(first_repeated)..complete
}

fn highlights(metrics: &Metrics, errors: &[LoggedError], most_requests: usize) -> Highlights {
    let mut requests = metrics.requests.totals_by_name();
    let has_other_requests = requests.len() > most_requests;
    requests.sort_by_key(|(_name, totals)| Reverse(importance(totals)));
    let mut highlights = Highlights { has_other_requests, ..Highlights::default() };
    for (name, totals) in requests.into_iter().take(most_requests) {
        highlights.requests.insert(name.clone(), totals.clone());
    }

    let mut add_problem = |source, text: &str, at: SteadyTime| {
        let first_at = metrics.over_time.seconds_after_start(at);
        let problem = Problem { source, text: text.to_owned(), first_at, failure: None };
        highlights.problems.push(problem);
    };
    for (text, at) in newest(metrics.requests.first_failures()) {
        add_problem(ProblemSource::Request, &text, at);
    }
    for (name, at) in newest(metrics.groups.first_failures().collect()) {
        add_problem(ProblemSource::Check, name, at);
    }
    for error in errors {
        let source = match error.source {
            ErrorSource::Exception => ProblemSource::Exception,
            ErrorSource::Console | ErrorSource::K6 => ProblemSource::Log,
        };
        add_problem(source, &error.message, SteadyTime::from_seconds_since_1970(error.first_at));
    }
    highlights
}

/// Failing requests come first, and then the busiest. Similar counts are equal, so that all runners of a script choose
/// the same names, whose numbers can then be added up.
fn importance(totals: &Interval) -> (bool, u32) {
    (totals.failed > 0, totals.requests.max(1).ilog2())
}

/// `problems`: each with the time at which it first happened.
fn newest<T>(mut problems: Vec<(T, SteadyTime)>) -> Vec<(T, SteadyTime)> {
    problems.sort_by_key(|(_problem, first_at)| Reverse(first_at.truncated_to(MILLISECOND)));
    problems.truncate(NEWEST_PROBLEMS);
    problems
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_second_is_complete_soon_after_its_end_unless_k6_is_behind() {
        for (case, now, newest_sample, lag, complete) in [
            ("just over", 7.1, 7.05, 0.05, 6),
            ("settled", 7.3, 7.25, 0.05, 7),
            ("nothing responds", 7.3, 6.4, 0.05, 7),
            ("k6 is paused", 7.3, 3.4, 0.05, 4),
            ("k6 lags", 7.3, 5.9, 1.4, 5),
            ("no sample since the start", 0.1, -1e9, 0.0, 0),
        ] {
            let lag = Duration::from_secs_f64(lag);
            assert_eq!(complete_seconds(now, newest_sample, lag), complete, "{case}");
        }
    }

    #[test]
    fn a_report_has_the_new_seconds_and_repeats_a_few() {
        for (complete, reported, expected) in [
            (1, 0, 0..1),
            (21, 20, 17..21),
            (27, 20, 17..27),
            (60, 20, 48..60),
            (19, 20, 16..19),
        ] {
            assert_eq!(seconds_to_report(complete, reported), expected);
        }
    }
}
