//! `--pass-at-limit` and `failedAtLimit`: a threshold may fail if a step missed it above the load that held.

use protocol::Kind;

use crate::{Finding, LimitRange, LoadLimit, RunnerFinding, Step, Summary, Threshold, Unexcused};

impl Summary {
    /// Applies `--pass-at-limit`. Call this when all else is judged.
    pub(crate) fn excuse_limit(&mut self) {
        let overloaded = steps_above_held_load(&self.steps);
        for position in 0..self.findings.len() {
            let finding = &self.findings[position];
            if self.is_missed_in(finding, &overloaded) {
                self.findings[position] = Finding::AtLimit(Box::new(finding.clone()));
            }
        }
        let unexcused = self
            .findings
            .iter()
            .filter_map(|finding| self.why_unexcused(finding, &overloaded));
        if let Some((why, threshold)) = unexcused.min() {
            self.findings.push(Finding::NotAtLimit { threshold, why });
        }
    }

    /// Whether `--pass-at-limit` has excused anything. Another failure may still have failed the run.
    pub fn has_excuse_at_limit(&self) -> bool {
        self.findings
            .iter()
            .any(|finding| matches!(finding, Finding::AtLimit(_)))
    }

    /// Whether `--pass-at-limit` turns this run from failed to passed, or would do so.
    pub(crate) fn has_failed_only_at_limit(&self) -> bool {
        let overloaded = steps_above_held_load(&self.steps);
        let mut failures = self.findings.iter().filter(|finding| finding.is_failure());
        let has_missed = self.has_excuse_at_limit() || self.verdict().has_failed();
        has_missed && failures.all(|finding| self.is_missed_in(finding, &overloaded))
    }

    /// False for any finding that is not about a missed threshold.
    fn is_missed_in(&self, finding: &Finding, steps: &[&Step]) -> bool {
        match finding {
            Finding::ThresholdFailed(threshold) => has_any_missed(steps, threshold),
            Finding::Stopped(stop) => steps
                .iter()
                .any(|step| step.from < stop.at.into() && step.to > stop.missed_from.into()),
            Finding::Runner(_, RunnerFinding::EndedByThreshold { thresholds, .. }) => {
                let mut missed = Vec::from_iter(&self.thresholds);
                missed.retain(|threshold| has_any_missed(steps, threshold));
                let are_all_missed = thresholds
                    .iter()
                    .all(|aborting| missed.iter().any(|threshold| aborting.is(threshold)));
                !missed.is_empty() && are_all_missed
            }
            _ => false,
        }
    }

    /// Returns the reason and the threshold's name. None if the finding is not about a threshold.
    fn why_unexcused(
        &self,
        finding: &Finding,
        overloaded: &[&Step],
    ) -> Option<(Unexcused, String)> {
        let by_steps = if overloaded.is_empty() {
            Unexcused::NoLimit
        } else {
            Unexcused::MissedElsewhere
        };
        match finding {
            Finding::ThresholdFailed(threshold) => {
                let why = self.why_no_step_judges(threshold).unwrap_or(by_steps);
                Some((why, threshold.name()))
            }
            Finding::Stopped(stop) => Some((by_steps, stop.threshold.clone())),
            _ => None,
        }
    }

    /// None if it is known when this threshold failed.
    fn why_no_step_judges(&self, failed: &Threshold) -> Option<Unexcused> {
        // A finding's copy of a threshold lacks its course.
        let mut originals = self
            .thresholds
            .iter()
            .filter(|threshold| threshold.name() == failed.name());
        if !originals.any(Threshold::has_failed_at_unknown_time) {
            None
        } else if self.merged_for(failed).kind(&failed.metric) == Some(Kind::Counter) {
            Some(Unexcused::Counter)
        } else {
            Some(Unexcused::UnknownLoad)
        }
    }
}

fn has_any_missed(steps: &[&Step], threshold: &Threshold) -> bool {
    let name = threshold.name();
    steps.iter().any(|step| step.missed.contains(&name))
}

/// Empty unless the test has found a limit. A ramp-down counts, because the peak's timeouts end in it.
fn steps_above_held_load(steps: &[Step]) -> Vec<&Step> {
    let Some(LoadLimit { measure, range: LimitRange::Between { low, .. }, .. }) =
        LoadLimit::of(steps)
    else {
        return Vec::new();
    };
    let is_above = |step: &&Step| measure.order(step, low).is_gt();
    steps.iter().filter(is_above).collect()
}
