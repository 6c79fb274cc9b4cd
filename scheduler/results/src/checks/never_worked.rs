//! Finds a request that breaks a threshold at any load. If its scenario ramps up from 0 beside another one, the first
//! steps hold only because they have hardly any of it.

use std::ops::Range;

use protocol::{Interval, Kind, Timeline};
use record::{StepRequests, Threshold, ThresholdCourse, are_most};

use crate::steps::request_courses::MIN_SAMPLES_OF_NAME;
use crate::summary::measured::MeasuredStage;

/// The name of a request that missed the threshold in each of its steps, and that breaks it alone in these seconds.
pub(super) fn request_that_never_worked(
    measured: &MeasuredStage,
    threshold: &Threshold,
    seconds: &Range<usize>,
) -> Option<String> {
    let course = threshold.course.as_ref()?;
    let rule = course.rule;
    let is_rate = measured.merged_for(threshold).kind(&threshold.metric) == Some(Kind::Rate);
    // A failure is a 1 in `http_req_failed`, and a 0 in `checks`. No slow request misses a lower limit on a Trend.
    let good_value = if rule.allows(0.0) { 0.0 } else { is_rate.then_some(1.0)? };
    let requests = sum_of(&measured.merged.live_metrics.timeline, seconds);
    let all = course.tallies.sum(seconds);

    for (name, latencies) in &requests.by_name {
        if latencies.count() < MIN_SAMPLES_OF_NAME {
            continue;
        }
        let Some(lowest_median) = lowest_median_if_always_missed(measured, name, course, is_rate)
        else {
            continue;
        };
        let (misses, bad_value) = if is_rate {
            (requests.failed_by_name.get(name).copied().unwrap_or(0), 1.0 - good_value)
        } else {
            // What an overload adds to its time must not break an average.
            (
                rule.tally_of_latencies(latencies, requests.latency_range)
                    .misses,
                lowest_median,
            )
        };
        let misses = misses.min(all.misses);
        let mut alone = rule.tally(misses, bad_value);
        alone.add(rule.tally(all.samples.saturating_sub(misses), good_value));
        if rule.holds(alone) == Some(false) {
            return Some(name.clone());
        }
    }
    None
}

/// None if this request is in no step, or has worked in one.
fn lowest_median_if_always_missed(
    measured: &MeasuredStage,
    name: &str,
    course: &ThresholdCourse,
    is_rate: bool,
) -> Option<f64> {
    let mut medians = Vec::new();
    for step in &measured.steps {
        let Some(&own @ StepRequests { requests, median, .. }) = step.by_request.get(name) else {
            continue;
        };
        let has_missed = if is_rate {
            are_most(own.failed_share())
        } else {
            !course.rule.allows(median)
        };
        // A threshold with tags, or on checks, may be about other requests. It then has too few misses in a light step.
        let misses = course
            .tallies
            .sum(&(step.from as usize..step.to as usize))
            .misses;
        if !has_missed || !are_most(misses as f64 / requests as f64) {
            return None;
        }
        medians.push(median);
    }
    medians.into_iter().reduce(f64::min)
}

/// Adds up the intervals that lie wholly inside these seconds.
fn sum_of(timeline: &Timeline, seconds: &Range<usize>) -> Interval {
    let up_to_end = timeline.intervals.iter().take(seconds.end / timeline.step);
    let mut sum = Interval::default();
    for interval in up_to_end.skip(seconds.start.div_ceil(timeline.step)) {
        sum.add_same_runner(interval);
    }
    sum
}

#[cfg(test)]
mod tests {
    use protocol::LatencyHistogram;
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    /// The misses of `browse` and of `pay` are slow, and fail.
    const SLOW: f64 = 2000.0;
    const QUICK: f64 = 20.0;

    /// In each of three steps, `browse` has 100 requests, which all miss in the last. `pay`: its requests and its misses
    /// in each step. A metric with the tag `name` has only that request's samples.
    fn never_working(metric: &str, expression: &str, pay: [(u64, u64); 3]) -> Option<String> {
        let samples = |second: usize| {
            let mut samples = Vec::new();
            if second.is_multiple_of(10) {
                let browse = (100, if second == 20 { 100 } else { 0 });
                for (name, (requests, misses)) in [("browse", browse), ("pay", pay[second / 10])] {
                    samples.extend((0..requests).map(|number| (name, number < misses)));
                }
            }
            samples
        };
        let time = |is_miss| if is_miss { SLOW } else { QUICK };
        let values = |metric: &str, second| {
            let mut samples = samples(second);
            samples.retain(|(name, _is_miss)| !metric.contains('{') || metric.contains(name));
            let value = |(_name, is_miss): (&str, bool)| match metric {
                "checks" => f64::from(!is_miss),
                _ if expression.starts_with("rate") => f64::from(is_miss),
                _ => time(is_miss),
            };
            samples.into_iter().map(value).collect()
        };
        let mut fields = if expression.starts_with("rate") {
            json!({"passes": 1, "fails": 1, "value": 0.5})
        } else {
            json!({"count": 5, "avg": 1, "min": 1, "max": 1, "p(95)": 1, "distribution": vec![1; 10]})
        };
        fields["thresholds"] = json!({expression: true});
        let runner =
            fixtures::with_tallies(fixtures::finished("a", 0, json!({metric: fields})), 30, values);
        let mut summary = fixtures::summary(&fixtures::outcome(vec![runner]));
        let measured = fixtures::measured_mut(&mut summary);
        measured.steps = fixtures::steps("✓10 ✗20 ✗30");
        for step in &mut measured.steps {
            let mut interval = Interval::default();
            for (name, is_miss) in samples(step.from as usize) {
                interval.count_name(name, LatencyHistogram::bucket_of(time(is_miss)));
                let own = step.by_request.entry(name.to_owned()).or_default();
                own.requests += 1;
                if is_miss {
                    interval.count_failure_of(name);
                    own.failed += 1;
                }
                own.median = time(are_most(own.failed_share()));
            }
            measured
                .merged
                .live_metrics
                .timeline
                .add(step.from as usize, &interval);
        }
        request_that_never_worked(measured, &measured.thresholds[0], &(0..usize::MAX))
    }

    #[test]
    fn a_request_that_missed_in_each_of_its_steps_must_break_the_threshold_alone() {
        for (metric, expression) in [
            ("http_req_failed", "rate<0.05"),
            ("checks", "rate>0.95"),
            ("http_req_duration", "p(95)<500"),
            ("http_req_duration", "avg<100"),
        ] {
            for (case, pay, is_found) in [
                ("broken", [(1, 1), (20, 20), (40, 40)], true),
                ("mostly broken", [(2, 1), (20, 15), (40, 30)], true),
                ("only in the overload", [(0, 0), (0, 0), (40, 40)], true),
                ("worked at first", [(1, 0), (20, 20), (40, 40)], false),
                ("within its threshold", [(4, 4), (4, 4), (4, 4)], false),
                ("never sent", [(0, 0); 3], false),
            ] {
                let found = never_working(metric, expression, pay);
                assert_eq!(found.as_deref(), is_found.then_some("pay"), "{case}: {expression}");
            }
        }
    }

    #[test]
    fn a_request_needs_five_samples() {
        for (last, is_found) in [(2, false), (3, true)] {
            let found = never_working("http_req_failed", "rate==0", [(1, 1), (1, 1), (last, last)]);
            assert_eq!(found.is_some(), is_found, "{last}");
        }
    }

    #[test]
    fn a_request_breaks_no_threshold_on_other_requests() {
        for (metric, is_found) in
            [("http_req_failed{name:pay}", true), ("http_req_failed{name:browse}", false)]
        {
            let found = never_working(metric, "rate<0.05", [(1, 1), (20, 20), (40, 40)]);
            assert_eq!(found.is_some(), is_found, "{metric}");
        }
    }
}
