//! The answer of `--find-limit`: which load the target sustains, and which one is too much.
//!
//! The search runs *trials*, each with a part of the script's load. A load *holds* if the target sustains it, and the
//! *limit* is the highest such load.

use protocol::LoadPart;
use results::ExitReason;

use crate::bounds::Bounds;
use crate::{Search, Trial, TrialVerdict, Weakness};

/// Why a search ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SearchEnding {
    /// There is no load left that is worth trying.
    Complete,
    /// The search ran this many trials, which is all that `--trials` allows.
    NoTrialsLeft(u32),
    /// The next trial would exceed the time limit of `--for`.
    NoTimeLeft,
    /// The target was still slow under a light load, long after a trial that was too much for it.
    NotRecovered,
    /// The search was stopped, for instance by Ctrl-C.
    Interrupted,
    /// A trial could not be run, for this reason.
    TrialFailed(ExitReason, String),
}

/// What is known about the limit.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer {
    /// The highest load that holds.
    pub holds: Option<Bound>,
    /// The lowest load above `holds` that was too much for the target, or for the runners.
    pub fails: Option<Bound>,
    /// The highest load that held at first, but was ruled out by a later failure.
    pub held_before: Option<Bound>,
    /// The script's full load, extrapolated from `holds`. `None` if no load holds, or a scenario was missing from it.
    pub whole_load: Option<f64>,
    /// How many runners could generate the full load. `None` unless the runners of this search were too weak for it.
    pub runners_needed: Option<u64>,
}

/// One end of the range that contains the limit.
#[derive(Debug, Clone, PartialEq)]
pub struct Bound {
    /// In requests/s, iterations/s or VUs, depending on the script.
    pub load: f64,
    pub verdict: TrialVerdict,
}

impl Search {
    /// The trial with the highest load that holds.
    pub fn best_trial(&self) -> Option<&Trial> {
        let lower_bound = Bounds::from_trials(&self.trials).low;
        // The lower bound may also be a trial that was too small to generate any load, which does not count.
        lower_bound.filter(|trial| trial.verdict == TrialVerdict::Holds)
    }

    /// The scenarios that were missing from the highest load that holds, because their share of it was less than a VU.
    pub fn missing_scenarios(&self) -> &[String] {
        match self.best_trial() {
            Some(best) if best.part != LoadPart::WHOLE => &best.measured.idle_scenarios,
            _ => &[],
        }
    }

    /// Whether the highest load that holds proves too little: no threshold had samples, or one may be about a missing
    /// scenario.
    pub fn holds_unchecked(&self) -> bool {
        let Some(Trial { measured, .. }) = self.best_trial() else {
            return false;
        };
        let may_be_about_missing_scenario =
            measured.has_threshold_without_samples && !self.missing_scenarios().is_empty();
        measured.has_checked_nothing || may_be_about_missing_scenario
    }

    /// The trial with the lowest load that does not hold.
    pub fn failed_trial(&self) -> Option<&Trial> {
        Bounds::from_trials(&self.trials).high
    }

    pub fn answer(&self) -> Answer {
        let bounds = Bounds::from_trials(&self.trials);
        let best_trial = self.best_trial();
        let failed_trial = bounds.high;
        let mut whole_load = None;
        let mut runners_needed = None;
        if let Some(best) = best_trial
            && self.missing_scenarios().is_empty()
        {
            // For example, 0.25 if the trial generated a quarter of the script's load.
            let share_of_whole_load = best.part.share();
            whole_load = Some(self.load(best) / share_of_whole_load);
            if failed_trial.is_some_and(would_more_runners_help) {
                // Assume that each runner can generate as much load as it did in the best trial.
                let needed = (self.runners as f64 / share_of_whole_load).ceil();
                runners_needed = Some(needed as u64);
            }
        }
        Answer {
            holds: best_trial.map(|trial| self.to_bound(trial)),
            fails: failed_trial.map(|trial| self.to_bound(trial)),
            held_before: bounds.held_before.map(|trial| self.to_bound(trial)),
            whole_load,
            runners_needed,
        }
    }

    fn to_bound(&self, trial: &Trial) -> Bound {
        Bound { load: self.load(trial), verdict: trial.verdict.clone() }
    }

    /// The highest load that holds, if the search is complete, and the runners were not what limited it.
    pub fn limit(&self) -> Option<f64> {
        let Answer { holds, fails, .. } = self.answer();
        let is_conclusive =
            fails.is_none_or(|fails| matches!(fails.verdict, TrialVerdict::Fails(_)));
        let is_complete = self.ending == Some(SearchEnding::Complete);
        (is_complete && is_conclusive && !self.holds_unchecked()).then_some(holds?.load)
    }

    /// Whether `--baseline-fail` fails the search.
    pub fn misses_baseline(&self) -> bool {
        self.lacks_baseline || self.difference.as_ref().is_some_and(|change| change.fails)
    }

    /// The reason for the exit code.
    pub fn exit_reason(&self) -> ExitReason {
        let reason = match &self.ending {
            Some(SearchEnding::Complete) => self.reason_of_complete_search(),
            Some(SearchEnding::Interrupted) => ExitReason::Aborted,
            Some(SearchEnding::TrialFailed(reason, _)) => *reason,
            Some(
                SearchEnding::NoTrialsLeft(_)
                | SearchEnding::NoTimeLeft
                | SearchEnding::NotRecovered,
            ) => ExitReason::Incomplete,
            // The search is still running.
            None => ExitReason::Incomplete,
        };
        if self.not_saved.is_some() {
            reason.or_worse(ExitReason::NotSaved)
        } else {
            reason
        }
    }

    /// A search passes if it found the limit, or if the full load holds.
    fn reason_of_complete_search(&self) -> ExitReason {
        let answer = self.answer();
        if let Some(Bound { verdict: TrialVerdict::RunnersTooWeak(_), .. }) = answer.fails {
            // The runners reached their limit before the target did.
            return ExitReason::Incomplete;
        }
        if self.holds_unchecked() {
            return ExitReason::Incomplete;
        }
        if answer.holds.is_none() || self.misses_baseline() {
            ExitReason::ThresholdFailed
        } else {
            ExitReason::Passed
        }
    }
}

/// More runners help if a runner lacked resources or went missing, but not if the script has too few VUs or the target
/// is too slow.
fn would_more_runners_help(failed_trial: &Trial) -> bool {
    matches!(
        failed_trial.verdict,
        TrialVerdict::RunnersTooWeak(Weakness::Shortage(_) | Weakness::Loss(_))
    )
}
