//! Finds the times at which a threshold was missed.

use std::ops::Range;

use program::units::{duration_text, number_text};
use record::{Threshold, ThresholdCourse};
use results::{LimitedMetric, MeasuredStage, Summary, limit};

use crate::wording::common::test_names::TestNames;

/// The times at which the threshold was missed, in seconds after the start.
pub fn misses(
    threshold: &Threshold,
    summary: &Summary,
    measured: &MeasuredStage,
) -> Vec<Range<i64>> {
    // If a threshold passes for the whole test, an occasional slow second does not count.
    let Some(course) = threshold.course.as_ref().filter(|_| threshold.has_failed()) else {
        return Vec::new();
    };
    let mut misses = missed_stretches(course, measured.merged.skipped().as_secs_f64());
    for stall in summary.events().filter(|event| event.is_stall()) {
        move_into_stall(&mut misses, &stall.time, course.tallies.step as i64);
    }
    misses
}

/// `p(95) exceeded 200ms`, `checkout: p(95) of /orders exceeded 1s`, `failed requests exceeded 1%`, or
/// `checks rate>0.99 was missed`
pub fn exceeded_text(threshold: &Threshold, names: &TestNames) -> String {
    let Some(limit) = limit(threshold) else {
        return format!("{} was missed", names.threshold(&threshold.name()));
    };
    let statistic = &threshold.statistic;
    let duration = duration_text(limit.value());
    threshold.with_script(&match limit.metric {
        LimitedMetric::Latency { request: None, .. } => {
            format!("{statistic} exceeded {duration}")
        }
        LimitedMetric::Latency { request: Some(_), .. } => {
            format!("{} exceeded {duration}", names.value(&threshold.metric, statistic))
        }
        LimitedMetric::FailedShare => {
            format!("failed requests exceeded {}%", number_text(100.0 * limit.value()))
        }
    })
}

/// The uninterrupted times in which the threshold did not hold. An interval without samples does not interrupt one.
///
/// `skipped`: the seconds of `--skip-first`.
fn missed_stretches(course: &ThresholdCourse, skipped: f64) -> Vec<Range<i64>> {
    let mut stretches = Vec::new();
    let mut current: Option<Range<i64>> = None;
    for (seconds, tally) in course.tallies.with_times() {
        if (seconds.start as f64) < skipped {
            continue;
        }
        let time = seconds.start as i64..seconds.end as i64;
        match course.rule.holds(tally) {
            Some(false) => current.get_or_insert(time.clone()).end = time.end,
            Some(true) => stretches.extend(current.take()),
            None => {}
        }
    }
    stretches.extend(current);
    stretches
}

/// The requests that a stall holds are measured when it is over. So a miss that begins then gets the stall's time.
///
/// `step`: the length of an interval in seconds.
fn move_into_stall(misses: &mut Vec<Range<i64>>, stall: &Range<i64>, step: i64) {
    // They end within two seconds, which may be in two intervals.
    let after_release = (stall.end + 1) / step * step + step;
    let first_interval = stall.start / step * step;
    for miss in misses.iter_mut() {
        if (first_interval..after_release).contains(&miss.start) {
            miss.start = stall.start;
        }
        if miss.start <= stall.start && (stall.start + 1..=after_release).contains(&miss.end) {
            miss.end = stall.end;
        }
    }
    // Of two misses with the same start, keep the later one, which is longer.
    misses.reverse();
    misses.dedup_by_key(|miss| miss.start);
    misses.reverse();
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::{Interval, LatencyHistogram, LiveMetrics, Report, RunnerResult, Timeline};
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::wording::common::stretches::stretches_text;

    fn histogram(milliseconds: f64) -> LatencyHistogram {
        let mut histogram = LatencyHistogram::default();
        histogram.count_in(LatencyHistogram::bucket_of(milliseconds));
        histogram
    }

    /// 2 s per interval. The first order is slow, and later all are. Some fail at the end.
    fn timeline() -> Timeline {
        let mut intervals = Vec::new();
        for (latency, failed) in [(900.0, 0), (10.0, 0), (900.0, 0), (900.0, 1)] {
            intervals.push(Interval {
                requests: 2,
                failed,
                latency: histogram(latency),
                by_name: [("POST /orders".to_owned(), histogram(latency))].into(),
                ..Interval::default()
            });
        }
        Timeline { step: 2, intervals, ..Timeline::default() }
    }

    #[test]
    fn nobody_knows_when_a_request_was_slow_if_there_are_many_names() {
        let trend = json!({
            "count": 3, "avg": 900, "min": 900, "max": 900, "distribution": vec![900; 10],
            "thresholds": {"med<500": true},
        });
        // A runner reports latencies only for its most frequent names.
        let mut timeline = timeline();
        for interval in &mut timeline.intervals {
            interval.by_name.clear();
        }
        let mut requests = BTreeMap::new();
        for number in 0..30 {
            requests.insert(format!("GET /{number}"), Interval::default());
        }
        let result = RunnerResult {
            metrics: serde_json::from_value(json!({"http_req_duration{name:/orders}": trend}))
                .unwrap(),
            live: Some(LiveMetrics { timeline, requests, ..LiveMetrics::default() }),
            ..RunnerResult::default()
        };
        let mut runner = fixtures::finished("a", 99, json!({}));
        let mut report = Report::clone(runner.report.as_ref().unwrap());
        fixtures::measured_in(&mut report).result = Some(result.pack().unwrap());
        runner.report = Some(report.into());
        let summary = fixtures::summary(&fixtures::outcome(vec![runner]));
        assert_eq!(
            misses(
                &fixtures::measured(&summary).thresholds[0],
                &summary,
                fixtures::measured(&summary)
            ),
            []
        );
    }

    #[test]
    fn a_miss_right_after_a_stall_gets_the_time_of_the_stall() {
        for (step, missed, expected) in [
            (1, &[(25, 26)][..], &[(20, 25)][..]),
            (1, &[(21, 22), (25, 40)], &[(20, 40)]),
            (1, &[(10, 26)], &[(10, 25)]),
            (1, &[(10, 20), (28, 30)], &[(10, 20), (28, 30)]),
            (16, &[(16, 32)], &[(20, 25)]),
        ] {
            let ranges = |ends: &[(i64, i64)]| -> Vec<_> {
                ends.iter().map(|(from, to)| *from..*to).collect()
            };
            let mut misses = ranges(missed);
            move_into_stall(&mut misses, &(20..25), step);
            assert_eq!(misses, ranges(expected), "{missed:?}");
        }
    }

    #[test]
    fn a_failed_threshold_tells_when_it_was_missed() {
        let trend = |thresholds| {
            json!({
                "count": 3, "avg": 600, "min": 10, "max": 900, "distribution": [10, 10, 10, 900, 900, 900, 900, 900, 900, 900],
                "thresholds": thresholds,
            })
        };
        let rate = |expression: &str| json!({"passes": 1, "fails": 5, "value": 0.16, "thresholds": {expression: true}});
        let metrics = json!({
            "http_req_duration": trend(json!({"p(95)<500": true, "p(95)<5000": false, "max<500": true})),
            "http_req_duration{name:/orders}": trend(json!({"med<500": true})),
            "http_req_failed": rate("rate<0.01"),
            "errors": rate("rate<0.1"),
        });
        let result = RunnerResult {
            metrics: serde_json::from_value(metrics).unwrap(),
            live: Some(LiveMetrics { timeline: timeline(), ..LiveMetrics::default() }),
            ..RunnerResult::default()
        };
        let finished = fixtures::finished("a", 99, json!({}));
        let mut report = Report::clone(finished.report.as_ref().unwrap());
        fixtures::measured_in(&mut report).result = Some(result.pack().unwrap());
        let without_tallies = fixtures::from_report(report);
        let with_tallies =
            fixtures::with_tallies(without_tallies.clone(), 8, |metric, second| match metric {
                "errors" | "http_req_failed" => vec![f64::from(second >= 6)],
                _ => vec![if (2..4).contains(&second) { 10.0 } else { 900.0 }],
            });
        let slow = "from 0:00 to 0:02 and from 0:04 to the end";
        let failing = "from 0:06 to the end";
        // A timeline has neither the highest latency nor the script's own metrics.
        for (runner, of_max, of_errors) in
            [(without_tallies, "", ""), (with_tallies, slow, failing)]
        {
            let summary = fixtures::summary(&fixtures::outcome(vec![runner]));
            let mut missed = BTreeMap::new();
            for threshold in &fixtures::measured(&summary).thresholds {
                let text = stretches_text(
                    &misses(threshold, &summary, fixtures::measured(&summary)),
                    &timeline(),
                );
                missed.insert(threshold.expression.as_str(), text.unwrap_or_default());
            }
            let expected = [
                ("max<500", of_max),
                ("med<500", slow),
                ("p(95)<500", slow),
                ("p(95)<5000", ""),
                ("rate<0.01", failing),
                ("rate<0.1", of_errors),
            ];
            assert_eq!(
                missed,
                expected
                    .map(|(expression, text)| (expression, text.to_owned()))
                    .into()
            );
        }
    }
}
