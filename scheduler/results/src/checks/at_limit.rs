//! `--pass-at-limit` and `failedAtLimit`: a threshold may fail if the overload explains that.
//!
//! The overload is the steps above the load that held, up to and including the peak. A threshold must have samples in
//! it, which that of a smoke test or a recovery has not. Its misses may come later, because a request counts where it
//! ends: the peak's timeouts end in the ramp-down, or after the planned end. A request that never worked is no
//! overload, whatever the steps show.

use std::ops::Range;

use protocol::{Kind, Stop};
use record::{Step, Threshold, ThresholdCourse, ThresholdVerdict};

use super::courses::threshold_of_stop;
use super::never_worked::request_that_never_worked;
use crate::findings::finding::{Finding, Unexcused};
use crate::findings::runner_finding::RunnerFinding;
use crate::steps::load_limit::{LimitRange, LoadLimit};
use crate::summary::Summary;
use crate::summary::measured::MeasuredStage;

/// Applies `--pass-at-limit`. Call this when all else is judged.
pub(crate) fn excuse_limit(mut findings: Vec<Finding>, measured: &MeasuredStage) -> Vec<Finding> {
    for finding in &mut findings {
        if measured.is_due_to_overload(finding) {
            *finding = Finding::AtLimit(Box::new(finding.clone()));
        }
    }
    let unexcused = findings
        .iter()
        .filter_map(|finding| measured.why_unexcused(finding));
    if let Some((why, threshold)) = unexcused.min() {
        findings.push(Finding::NotAtLimit { threshold, why });
    }
    let missed_late: Vec<_> = findings
        .iter()
        .filter(|finding| matches!(finding, Finding::AtLimit(_)))
        .filter_map(Finding::excused_threshold)
        .filter(|threshold| measured.has_held_through_peak(threshold))
        .map(Threshold::name)
        .collect();
    if !missed_late.is_empty() {
        findings.push(Finding::MissedAfterPeak(missed_late));
    }
    findings
}

impl Summary {
    /// Whether `--pass-at-limit` has excused anything. Another failure may still have failed the run.
    pub fn has_excuse_at_limit(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| matches!(finding, Finding::AtLimit(_)))
    }

    /// Whether `--pass-at-limit` turns this run from failed to passed, or would do so.
    pub(crate) fn has_failed_only_at_limit(&self) -> bool {
        let mut failures = self.findings.iter().filter(|finding| finding.is_failure());
        let has_missed = self.has_excuse_at_limit() || self.verdict().has_failed();
        has_missed
            && self.measured().is_some_and(|measured| {
                failures.all(|finding| measured.is_due_to_overload(finding))
            })
    }
}

impl MeasuredStage {
    /// What misses such a threshold may be the peak's timeouts, but also a failed recovery or final check.
    fn has_held_through_peak(&self, threshold: &Threshold) -> bool {
        let overload = overload(&self.steps).unwrap_or_default();
        let (Some(peak), Ok(course)) = (overload.last(), self.course_of(threshold)) else {
            return false;
        };
        let name = threshold.name();
        let mut steps_so_far = self.steps.iter().filter(|step| step.from <= peak.from);
        let is_missed_in_step = steps_so_far.any(|step| step.missed.contains(&name));
        !is_missed_in_step && !course.is_missed_in(&(0..peak.to as usize))
    }

    /// False for any finding that is not about a missed threshold.
    fn is_due_to_overload(&self, finding: &Finding) -> bool {
        match finding {
            Finding::ThresholdFailed(threshold) => self.check_threshold(threshold).is_ok(),
            Finding::Stopped(stop) => self.check_stop(stop).is_ok(),
            Finding::Runner(_, RunnerFinding::EndedByThreshold { thresholds, .. }) => {
                let missed: Vec<_> = self
                    .thresholds
                    .iter()
                    .filter(|threshold| self.check_threshold(threshold).is_ok())
                    .collect();
                let are_all_missed = thresholds
                    .iter()
                    .all(|aborting| missed.iter().any(|threshold| aborting.is(threshold)));
                !missed.is_empty() && are_all_missed
            }
            _ => false,
        }
    }

    /// Returns the reason and the threshold's name. None if the finding is not about a threshold.
    fn why_unexcused(&self, finding: &Finding) -> Option<(Unexcused, String)> {
        match finding {
            Finding::ThresholdFailed(threshold) => {
                Some((self.check_threshold(threshold).err()?, threshold.name()))
            }
            Finding::Stopped(stop) => Some((self.check_stop(stop).err()?, stop.threshold.clone())),
            _ => None,
        }
    }

    fn check_threshold(&self, threshold: &Threshold) -> Result<(), Unexcused> {
        let name = threshold.name();
        let course = self.course_of(threshold)?;
        let is_missed = |step: &Step| step.missed.contains(&name);
        let has_samples = |step: &Step| {
            course
                .judge(&(step.from as usize..step.to as usize))
                .is_some()
        };
        // The last step of an aborted test can be missed by samples just after its end.
        let first = overload(&self.steps)?
            .into_iter()
            .find(|step| has_samples(step) || is_missed(step))
            .ok_or(Unexcused::NoSamplesInOverload)?;
        let mut remaining_steps = self.steps.iter().filter(|step| step.from >= first.from);
        if !remaining_steps.any(is_missed) && !course.is_missed_from(first.from as usize) {
            return Err(Unexcused::MissedElsewhere);
        }
        let judged = self.merged.skipped().as_secs() as usize..usize::MAX;
        self.check_requests(self.original_of(threshold), &judged)
    }

    fn check_requests(
        &self,
        threshold: Option<&Threshold>,
        seconds: &Range<usize>,
    ) -> Result<(), Unexcused> {
        match threshold.and_then(|threshold| request_that_never_worked(self, threshold, seconds)) {
            Some(request) => Err(Unexcused::NeverWorked(request)),
            None => Ok(()),
        }
    }

    /// `--stop-if-missed` has conditions of its own, which do not wait for timeouts.
    fn check_stop(&self, stop: &Stop) -> Result<(), Unexcused> {
        let overlaps =
            |step: &Step| step.from < stop.at.into() && step.to > stop.missed_from.into();
        if !steps_above_held_load(&self.steps)?
            .into_iter()
            .any(overlaps)
        {
            return Err(Unexcused::StoppedElsewhere);
        }
        let missed = stop.missed_from as usize..stop.at as usize;
        self.check_requests(threshold_of_stop(stop, &self.merged).as_ref(), &missed)
    }

    /// A finding's copy of a threshold lacks its course.
    fn original_of(&self, copy: &Threshold) -> Option<&Threshold> {
        self.thresholds
            .iter()
            .find(|threshold| threshold.name() == copy.name())
    }

    fn course_of(&self, copy: &Threshold) -> Result<&ThresholdCourse, Unexcused> {
        let original = self.original_of(copy);
        if let Some(course) = original.and_then(|threshold| threshold.course.as_ref()) {
            Ok(course)
        } else if copy.verdict == ThresholdVerdict::NotEvaluated {
            Err(Unexcused::NoSamplesInOverload)
        } else if self.merged_for(copy).kind(&copy.metric) == Some(Kind::Counter) {
            Err(Unexcused::Counter)
        } else {
            Err(Unexcused::UnknownLoad)
        }
    }
}

/// If the test reaches its peak several times, the overload ends with the last one.
fn overload(steps: &[Step]) -> Result<Vec<&Step>, Unexcused> {
    let LoadLimit { measure, peak, .. } = LoadLimit::from_steps(steps).ok_or(Unexcused::NoLimit)?;
    let mut above = steps_above_held_load(steps)?;
    let last_peak = above
        .iter()
        .rposition(|step| !step.is_falling() && measure.order(step, peak).is_eq());
    above.truncate(last_peak.map_or_default(|position| position + 1));
    Ok(above)
}

fn steps_above_held_load(steps: &[Step]) -> Result<Vec<&Step>, Unexcused> {
    let Some(LoadLimit { measure, range: LimitRange::Between { low, .. }, .. }) =
        LoadLimit::from_steps(steps)
    else {
        return Err(Unexcused::NoLimit);
    };
    let is_above = |step: &&Step| measure.order(step, low).is_gt();
    Ok(steps.iter().filter(is_above).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    /// `outcomes` has a character for each 10 s, which is a step: all samples are good (`+`), all are bad (`x`), or
    /// there are none. The last iteration ends at 55 s.
    fn stress_test(marks: &str, outcomes: &str) -> Summary {
        let metrics = json!({"paid": {"passes": 1, "fails": 1, "value": 0.5, "thresholds": {"rate>0.7": true}}});
        let outcomes = outcomes.as_bytes();
        let values = |_metric: &str, second: usize| match outcomes[second / 10] {
            b'+' => vec![1.0],
            b'x' => vec![0.0],
            _ => Vec::new(),
        };
        let runner = fixtures::with_tallies(
            fixtures::finished("a", 0, metrics),
            10 * outcomes.len(),
            values,
        );
        let mut outcome = fixtures::outcome(vec![runner]);
        for result in outcome.reported.results.values_mut().flatten() {
            result.load_seconds = Some(55.0);
        }
        let mut summary = fixtures::summary(&outcome);
        let measured = fixtures::measured_mut(&mut summary);
        measured.steps = fixtures::steps(marks);
        for (step, outcome) in measured.steps.iter_mut().zip(outcomes) {
            if *outcome == b'x' {
                step.missed.push(measured.thresholds[0].name());
            }
        }
        summary
    }

    fn check(marks: &str, outcomes: &str) -> Result<(), Unexcused> {
        let summary = stress_test(marks, outcomes);
        let measured = fixtures::measured(&summary);
        measured.check_threshold(&measured.thresholds[0])
    }

    #[test]
    fn a_miss_only_after_the_peak_is_excused_with_a_warning() {
        use crate::verdict::Verdict::{self, Doubtful, Failed, Passed};
        use crate::verdict::exit_reason::ExitReason::ThresholdFailed;
        for (case, marks, outcomes, expected) in [
            ("at the peak", "✓10 ✗30", "+x", Passed),
            ("at the peak and after it", "✓10 ✗30 ✗10", "+xx", Passed),
            ("at a second peak", "✓10 ✗30 ✓10 ✗30", "+++x", Passed),
            ("a final check", "✓10 ✗30", "++x", Doubtful),
            ("a recovery", "✓10 ✗30 ✗10 ✓10 ✓10", "++x++", Doubtful),
            ("a recovery's own", "✓19→20 ✗50 ✗20", "  x", Failed(ThresholdFailed)),
        ] {
            let summary = stress_test(marks, outcomes);
            let findings = excuse_limit(summary.findings.clone(), fixtures::measured(&summary));
            assert_eq!(Verdict::from_findings(&findings), expected, "{case}");
        }
    }

    #[test]
    fn a_threshold_needs_samples_in_the_overload_and_a_miss_from_then_on() {
        use Unexcused::{MissedElsewhere, NoLimit, NoSamplesInOverload};
        for (case, marks, outcomes, expected) in [
            ("at the peak", "✓10 ✗30", "+x", Ok(())),
            ("only below the peak", "✓10 ✗20 ✗30", "+x ", Ok(())),
            ("timeouts after the last step", "✓10 ✗30", "++x", Ok(())),
            ("timeouts before a long recovery", "✓10 ✗30 ✗10 ✓10 ✓10", "++x++", Ok(())),
            ("a second spike's own", "✓10 ✗30 ✓10 ✗30", "   x", Ok(())),
            ("a recovery's own", "✓19→20 ✗50 ✗20", "  x", Err(NoSamplesInOverload)),
            ("a smoke test's own", "✗1 ✓10 ✗30", "x  ", Err(NoSamplesInOverload)),
            ("a cold start", "✗1 ✓10 ✗30", "x++", Err(MissedElsewhere)),
            ("at every load", "✗10 ✗30", "xx", Err(NoLimit)),
            ("after a peak that held", "✓10 ✓30", "++x", Err(NoLimit)),
        ] {
            assert_eq!(check(marks, outcomes), expected, "{case}");
        }
    }
}
