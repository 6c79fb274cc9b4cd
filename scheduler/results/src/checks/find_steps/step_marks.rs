//! Decides whether the script's thresholds held in a part of the test.

use std::collections::BTreeMap;
use std::ops::Range;

use protocol::{Attempts, Interval, Timeline, without_tags};
use record::{
    CHECKS, FailureAllowance, MAX_DROPPED_SHARE, MIN_MISSES, MIN_SAMPLES_OF_STEP, Step, StepDoubt,
    Threshold, ThresholdCourse, are_most, are_too_many_failed,
};

use super::partial_hang::hung_from;
use crate::findings::finding::Finding;
use crate::merge::load_phase::LoadPhase;
use crate::merge::test_load::TestLoad;
use crate::steps::unjudged_step::unjudged_step;
use crate::summary::measured::MeasuredStage;
use crate::thresholds::covered_attempts::covered_attempts;

pub struct StepJudge<'a> {
    load: &'a TestLoad,
    timeline: &'a Timeline,
    thresholds: Vec<WatchedThreshold<'a>>,
    /// Whether a threshold has failed the test at an unknown time.
    has_unplaced_failure: bool,
    /// In seconds after the start.
    stalls: Vec<Range<i64>>,
    /// From this second on, it is plain that a part of the test hung.
    hung_from: Option<usize>,
    are_checks_known: bool,
}

struct WatchedThreshold<'a> {
    threshold: &'a Threshold,
    course: &'a ThresholdCourse,
    /// How many misses a step needs to count as missed.
    fewest_misses: u64,
}

impl<'a> StepJudge<'a> {
    pub fn new(measured: &'a MeasuredStage, findings: &[Finding], load: &'a TestLoad) -> Self {
        let thresholds: Vec<_> = measured
            .thresholds
            .iter()
            .filter_map(|threshold| {
                let course = threshold.course.as_ref()?;
                Some(WatchedThreshold { threshold, course, fewest_misses: MIN_MISSES })
            })
            .collect();
        let stalls = findings
            .iter()
            .filter_map(Finding::event)
            .filter(|event| event.is_stall());
        Self {
            load,
            timeline: &measured.merged.live_metrics.timeline,
            thresholds,
            has_unplaced_failure: measured
                .thresholds
                .iter()
                .any(Threshold::has_failed_at_unknown_time),
            stalls: stalls.map(|stall| stall.time.clone()).collect(),
            hung_from: hung_from(measured, findings),
            are_checks_known: are_checks_known(measured),
        }
    }

    /// A threshold such as `rate==0` can fail the test by a single sample. If it is missed in none of these parts, one
    /// miss is enough from now on.
    pub fn adapt_to(&mut self, parts: &[LoadPhase]) {
        let periods: Vec<_> = parts.iter().map(|part| self.judged_seconds(part)).collect();
        for watched in &mut self.thresholds {
            watched.fewest_misses = MIN_MISSES;
            let is_missed_anywhere = periods.iter().any(|seconds| watched.is_missed_in(seconds));
            if watched.threshold.has_failed() && !is_missed_anywhere {
                watched.fewest_misses = 1;
            }
        }
    }

    pub fn steps(&self, parts: &[LoadPhase]) -> Vec<Step> {
        parts.iter().filter_map(|part| self.step(part)).collect()
    }

    /// None if no interval lies wholly inside this part, or if its ramp has not reached a whole VU yet.
    pub fn step(&self, part: &LoadPhase) -> Option<Step> {
        let seconds = self.counted_seconds(part);
        if seconds.is_empty() {
            return None;
        }
        let total = self.total(&seconds);
        let mut step = unjudged_step(part, &self.load.shape, &total, seconds.len());
        if step.vus.is_none() && step.rate.is_none() {
            return None;
        }
        if self.are_checks_known {
            step.checks = Some(total.checks);
            step.failed_checks = Some(total.failed_checks);
        }
        let judged = self.judged_seconds(part);
        let mut missed = Vec::new();
        let mut has_enough_samples = false;
        let mut has_unsure_miss = false;
        for watched in &self.thresholds {
            let Some((tally, holds)) = watched.course.judge(&judged) else {
                continue;
            };
            if holds {
                step.held.push(watched.threshold.name());
                has_enough_samples |= tally.samples >= MIN_SAMPLES_OF_STEP;
            } else if watched.is_missed_in(&judged) {
                missed.push(watched);
            } else {
                has_unsure_miss = true;
            }
        }
        missed.sort_by_cached_key(|watched| watched.gave_way_at(&judged));
        step.missed = missed
            .iter()
            .map(|watched| watched.threshold.name())
            .collect();

        if !missed.is_empty() {
            step.holds = Some(false);
        } else if let Some(doubt) = self.doubt(part, &total, &seconds) {
            step.doubt = Some(doubt);
        } else if !has_enough_samples || has_unsure_miss {
            step.doubt = Some(StepDoubt::FewSamples);
        } else {
            step.holds = Some(true);
        }
        Some(step)
    }

    /// Its requests, or the samples of a threshold that has more.
    pub fn samples_in(&self, part: &LoadPhase) -> u64 {
        let seconds = self.counted_seconds(part);
        let mut samples = self.total(&seconds).requests;
        for watched in &self.thresholds {
            samples = samples.max(watched.course.tallies.sum(&seconds).samples);
        }
        samples
    }

    /// When the leading intervals stop missing the thresholds. None if they never begin, or never stop.
    pub fn recovery_in(&self, plateau: &LoadPhase) -> Option<f64> {
        let length = self.timeline.step;
        let mut missed = vec![false; self.thresholds.len()];
        let mut had_backlog = false;
        for index in plateau
            .intervals(length)
            .take_while(|index| *index < self.timeline.intervals.len())
        {
            let seconds = index * length..(index + 1) * length;
            let mut is_judged = false;
            for (watched, is_missed) in self.thresholds.iter().zip(&mut missed) {
                // An interval without a threshold's samples leaves it as it was.
                if let Some((_tally, holds)) = watched.course.judge(&seconds) {
                    *is_missed = !holds;
                    is_judged = true;
                }
            }
            if missed.contains(&true) || self.has_many_failures(&self.total(&seconds), &seconds) {
                had_backlog = true;
            } else if is_judged {
                return had_backlog.then_some(seconds.start as f64);
            }
        }
        None
    }

    /// Why thresholds that hold would not show that the target can take this load.
    fn doubt(
        &self,
        part: &LoadPhase,
        total: &Interval,
        seconds: &Range<usize>,
    ) -> Option<StepDoubt> {
        let Range { start, end } = part.time;
        let overlaps = |stall: &Range<i64>| (stall.start as f64) < end && start < stall.end as f64;
        // Only a rate's own iterations count, or those of looping VUs would hide its drops.
        let due = part.first.rate.midpoint(part.last.rate) * seconds.len() as f64;
        if self.has_many_failures(total, seconds) {
            Some(StepDoubt::Failures)
        } else if are_most_wrong(total.failed_checks, total.checks) && !self.limits_checks() {
            Some(StepDoubt::FailedChecks)
        } else if are_most_wrong(total.exceptions, total.iterations) {
            Some(StepDoubt::Exceptions)
        } else if end > self.load.incomplete_from {
            Some(StepDoubt::MissingRunner)
        } else if self.stalls.iter().any(overlaps) {
            Some(StepDoubt::Stall)
        } else if self.hung_from.is_some_and(|second| second < seconds.end) {
            Some(StepDoubt::Hang)
        } else if due > 0.0 && total.dropped as f64 > MAX_DROPPED_SHARE * due {
            Some(StepDoubt::Dropped)
        } else if self.has_unplaced_failure {
            Some(StepDoubt::UnplacedFailure)
        } else {
            None
        }
    }

    /// Whether many of the requests failed whose failures no threshold limits.
    fn has_many_failures(&self, total: &Interval, seconds: &Range<usize>) -> bool {
        let limited = limited_requests(&self.thresholds, seconds);
        are_too_many_failed(Attempts {
            requests: total.requests.saturating_sub(limited.requests),
            failed: total.failed.saturating_sub(limited.failed),
        })
    }

    fn limits_checks(&self) -> bool {
        let is_limit = |watched: &WatchedThreshold| {
            watched.threshold.metric == CHECKS
                && watched.threshold.allowance() == FailureAllowance::Limit
        };
        self.thresholds.iter().any(is_limit)
    }

    /// The last step of an aborted test is also judged by its incomplete last interval, whose samples ended the test.
    fn judged_seconds(&self, part: &LoadPhase) -> Range<usize> {
        let counted = self.counted_seconds(part);
        if !self.load.was_cut_short || part.time.end < self.load.end.floor() {
            return counted;
        }
        counted.start..(self.load.end.ceil() as usize).next_multiple_of(self.timeline.step)
    }

    /// Those of the intervals that lie wholly inside this part.
    fn counted_seconds(&self, part: &LoadPhase) -> Range<usize> {
        let length = self.timeline.step;
        let intervals = part.intervals(length);
        intervals.start * length..intervals.end * length
    }

    /// `seconds`: they begin and end with an interval.
    fn total(&self, seconds: &Range<usize>) -> Interval {
        let Timeline { step: length, intervals, .. } = self.timeline;
        let up_to_end = intervals.iter().take(seconds.end / length);
        let mut total = Interval::default();
        for interval in up_to_end.skip(seconds.start / length) {
            total.add_same_runner(interval);
        }
        total
    }
}

impl WatchedThreshold<'_> {
    fn is_missed_in(&self, seconds: &Range<usize>) -> bool {
        let judged = self.course.judge(seconds);
        judged.is_some_and(|(tally, holds)| !holds && tally.misses >= self.fewest_misses)
    }

    /// The first second at which a step that misses it would have done so, had it ended there.
    fn gave_way_at(&self, seconds: &Range<usize>) -> Option<usize> {
        let mut ends = self
            .course
            .tallies
            .with_times()
            .map(|(time, _tally)| time.end);
        ends.find(|end| self.is_missed_in(&(seconds.start..*end)))
    }
}

/// A killed runner's result does not have them over time.
fn are_checks_known(measured: &MeasuredStage) -> bool {
    let has_checks = measured.merged.value("checks", "passes").is_some();
    let intervals = &measured.merged.live_metrics.timeline.intervals;
    !has_checks || intervals.iter().any(|interval| interval.checks > 0)
}

/// A script may check more than it demands, so only half of its checks or iterations show a broken target.
fn are_most_wrong(wrong: u64, all: u64) -> bool {
    wrong >= MIN_MISSES && are_most(wrong as f64 / all as f64)
}

/// The HTTP requests whose failures are limited, by the thresholds of the whole test or by those of each script.
fn limited_requests(thresholds: &[WatchedThreshold], seconds: &Range<usize>) -> Attempts {
    let mut by_script: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for WatchedThreshold { threshold, course, .. } in thresholds {
        let metric = threshold.metric.as_str();
        if without_tags(metric) == "http_req_failed"
            && threshold.allowance() == FailureAllowance::Limit
        {
            let tally = course.tallies.sum(seconds);
            let attempts = Attempts { requests: tally.samples, failed: tally.sum as u64 };
            by_script
                .entry(&threshold.script)
                .or_default()
                .push((metric, attempts));
        }
    }
    let of_test = covered_attempts(&by_script.remove(&None).unwrap_or_default());
    let mut of_scripts = Attempts::default();
    for limits in by_script.values() {
        of_scripts.add(covered_attempts(limits));
    }
    std::cmp::max_by_key(of_test, of_scripts, |limited| (limited.failed, limited.requests))
}
