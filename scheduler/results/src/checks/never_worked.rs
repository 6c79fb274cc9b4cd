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
        let request = Request { measured, name, course, is_rate };
        let Some(lowest_median) = request.lowest_median_if_always_missed() else {
            continue;
        };
        // What an overload adds to its time must not break an average.
        let bad_value = if is_rate { 1.0 - good_value } else { lowest_median };
        let misses = request.misses_in(&requests) as f64 * request.counted_share();
        let misses = all.misses.min(misses.round() as u64);
        let mut alone = rule.tally(misses, bad_value);
        alone.add(rule.tally(all.samples.saturating_sub(misses), good_value));
        if rule.holds(alone) == Some(false) {
            return Some(name.clone());
        }
    }
    None
}

/// The requests of one name, as a threshold judges them.
struct Request<'a> {
    measured: &'a MeasuredStage,
    name: &'a str,
    course: &'a ThresholdCourse,
    is_rate: bool,
}

impl Request<'_> {
    /// None if it is in no step, or has worked in one or before the first, as the logins of a quick ramp do.
    fn lowest_median_if_always_missed(&self) -> Option<f64> {
        let (first, _own) = self.steps().next()?;
        let before = self.during(&(0..first.start));
        let has_worked_before = before.by_name.get(self.name).is_some_and(|latencies| {
            !are_most(self.misses_in(&before) as f64 / latencies.count() as f64)
        });
        let has_missed = |(_seconds, own): (_, StepRequests)| {
            if self.is_rate {
                are_most(own.failed_share())
            } else {
                !self.course.rule.allows(own.median)
            }
        };
        let medians = self.steps().map(|(_seconds, own)| own.median);
        medians
            .reduce(f64::min)
            .filter(|_| !has_worked_before && self.steps().all(has_missed))
    }

    /// The largest share of its misses that can be the threshold's. One with tags, or on checks, may be about other
    /// requests, and then has fewer misses in a light step.
    fn counted_share(&self) -> f64 {
        let share_in = |(seconds, _own)| {
            let own = self.misses_in(&self.during(&seconds));
            (own > 0).then(|| self.course.tallies.sum(&seconds).misses as f64 / own as f64)
        };
        let share = self.steps().filter_map(share_in).fold(1.0, f64::min);
        if are_most(share) { share } else { 0.0 }
    }

    /// The seconds of each step that has any, and what they measured.
    fn steps(&self) -> impl Iterator<Item = (Range<usize>, StepRequests)> {
        self.measured.steps.iter().filter_map(|step| {
            Some((step.from as usize..step.to as usize, *step.by_request.get(self.name)?))
        })
    }

    fn during(&self, seconds: &Range<usize>) -> Interval {
        sum_of(&self.measured.merged.live_metrics.timeline, seconds)
    }

    fn misses_in(&self, requests: &Interval) -> u64 {
        if self.is_rate {
            return requests.failed_by_name.get(self.name).copied().unwrap_or(0);
        }
        requests.by_name.get(self.name).map_or(0, |latencies| {
            self.course
                .rule
                .tally_of_latencies(latencies, requests.latency_range)
                .misses
        })
    }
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
        never_working_with(metric, expression, pay, 0, 0)
    }

    /// `stray`: the misses of `browse` in each light step. `first_step`: the earlier ones are no steps.
    fn never_working_with(
        metric: &str,
        expression: &str,
        pay: [(u64, u64); 3],
        stray: u64,
        first_step: usize,
    ) -> Option<String> {
        let samples = |second: usize| {
            let mut samples = Vec::new();
            if second.is_multiple_of(10) {
                let browse = (100, if second == 20 { 100 } else { stray });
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
        measured.steps.drain(..first_step);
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
    fn a_request_may_have_worked_before_its_first_step() {
        for (metric, expression) in
            [("http_req_failed", "rate<0.05"), ("http_req_duration", "p(95)<500")]
        {
            for (misses, is_found) in [(0, false), (6, true)] {
                let found =
                    never_working_with(metric, expression, [(6, misses), (0, 0), (40, 40)], 0, 1);
                assert_eq!(found.is_some(), is_found, "{metric} {misses}");
            }
        }
    }

    #[test]
    fn the_stray_misses_of_other_requests_are_not_its_own() {
        let found =
            never_working_with("http_req_duration{name:browse}", "p(95)<500", [(7, 7); 3], 4, 0);
        assert_eq!(found, None);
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
