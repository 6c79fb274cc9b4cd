//! Finds the times at which a threshold on requests was missed.

use std::ops::Range;

use program::units::{duration_text, number_text};
use protocol::{Interval, Timeline};
use results::{Limit, LimitedMetric, Summary};

/// The times at which the threshold was missed, in seconds after the start.
pub fn misses(limit: &Limit, timeline: &Timeline, summary: &Summary) -> Vec<Range<i64>> {
    // If a threshold passes for the whole test, an occasional slow second does not count.
    if !limit.threshold.has_failed() {
        return Vec::new();
    }
    let mut misses =
        stretches(&timeline.judged_part(), |interval| Some(!limit.holds_in(interval)?));
    for stall in summary.events().filter(|event| event.is_stall()) {
        move_into_stall(&mut misses, &stall.time, timeline.step as i64);
    }
    misses
}

/// `p(95) exceeded 200ms`, `checkout: p(95) of /orders exceeded 1s`, or `failed requests exceeded 1%`
pub fn exceeded_text(limit: &Limit) -> String {
    let statistic = &limit.threshold.statistic;
    let duration = duration_text(limit.value());
    limit.threshold.with_script(&match limit.metric {
        LimitedMetric::Latency { request: None, .. } => {
            format!("{statistic} exceeded {duration}")
        }
        LimitedMetric::Latency { request: Some(name), .. } => {
            format!("{statistic} of {name} exceeded {duration}")
        }
        LimitedMetric::FailedShare => {
            format!("failed requests exceeded {}%", number_text(100.0 * limit.value()))
        }
    })
}

/// The uninterrupted times for which a condition held, in seconds after the start.
///
/// `condition`: returns `None` for an interval without requests, which does not interrupt a time.
fn stretches(
    timeline: &Timeline,
    condition: impl Fn(&Interval) -> Option<bool>,
) -> Vec<Range<i64>> {
    let mut stretches = Vec::new();
    let mut current: Option<Range<i64>> = None;
    for (index, interval) in timeline.intervals.iter().enumerate() {
        let start = (index * timeline.step) as i64;
        let end = start + timeline.step as i64;
        match condition(interval) {
            Some(true) => current.get_or_insert(start..end).end = end,
            Some(false) => stretches.extend(current.take()),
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

    use protocol::{LatencyHistogram, LiveMetrics, Report, RunnerResult};
    use results::{limit, samples};
    use serde_json::json;

    use super::*;
    use crate::wording::stretches::stretches_text;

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
            "count": 3, "avg": 900, "min": 900, "max": 900, "distribution": [900, 900, 900, 900, 900],
            "thresholds": {"med<500": true},
        });
        // A runner reports latencies by name until it has seen too many names.
        let mut timeline = timeline();
        timeline.intervals[1].by_name.clear();
        timeline.intervals[2].by_name.clear();
        timeline.intervals[3].by_name.clear();
        let mut requests = BTreeMap::new();
        for number in 0..30 {
            requests.insert(format!("GET /{number}"), Interval::default());
        }
        let result = RunnerResult {
            metrics: serde_json::from_value(json!({"http_req_duration{name:/orders}": trend}))
                .expect("they are metrics"),
            live: Some(LiveMetrics { timeline, requests, ..LiveMetrics::default() }),
            ..RunnerResult::default()
        };
        let mut runner = samples::finished("a", 99, json!({}));
        let mut report = Report::clone(runner.report.as_ref().expect("it has ended"));
        report.result = Some(result.pack().expect("it is small"));
        runner.report = Some(report.into());
        let summary = samples::summary(&samples::outcome(vec![runner]));
        let limit = limit(&summary.thresholds[0]).expect("it is about latency");
        assert_eq!(misses(&limit, &summary.merged.live_metrics.timeline, &summary), []);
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
            let ranges =
                |ends: &[(i64, i64)]| Vec::from_iter(ends.iter().map(|(from, to)| *from..*to));
            let mut misses = ranges(missed);
            move_into_stall(&mut misses, &(20..25), step);
            assert_eq!(misses, ranges(expected), "{missed:?}");
        }
    }

    #[test]
    fn a_failed_threshold_tells_when_it_was_missed() {
        let trend = |thresholds| {
            json!({
                "count": 3, "avg": 600, "min": 10, "max": 900, "distribution": [10, 900, 900, 900, 900],
                "thresholds": thresholds,
            })
        };
        let metrics = json!({
            "http_req_duration": trend(json!({"p(95)<500": true, "p(95)<5000": false, "max<500": true})),
            "http_req_duration{name:/orders}": trend(json!({"med<500": true})),
            "http_req_failed": {"passes": 1, "fails": 5, "value": 0.16, "thresholds": {"rate<0.01": true}},
        });
        let runner = samples::finished("a", 99, metrics);
        let summary = samples::summary(&samples::outcome(vec![runner]));
        let mut missed = Vec::new();
        for threshold in &summary.thresholds {
            let misses = limit(threshold).map(|limit| misses(&limit, &timeline(), &summary));
            let text = stretches_text(&misses.unwrap_or_default(), &timeline());
            missed.push((threshold.expression.as_str(), text.unwrap_or_default()));
        }
        missed.sort_by_key(|(expression, _)| *expression);
        let expected = [
            // The charts do not show the highest latency.
            ("max<500", ""),
            ("med<500", "from 0:00 to 0:02 and from 0:04 to the end"),
            ("p(95)<500", "from 0:00 to 0:02 and from 0:04 to the end"),
            ("p(95)<5000", ""),
            ("rate<0.01", "from 0:06 to the end"),
        ];
        assert_eq!(missed, expected.map(|(expression, text)| (expression, text.to_owned())));
    }
}
