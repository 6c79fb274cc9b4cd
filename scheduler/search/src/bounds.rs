//! The range that contains the *limit*: the highest load that the target sustains, which `--find-limit` searches for.
//!
//! Each *trial* runs the test with part of the script's load. Its *share* is this part as a number, such as 0.25. A
//! load *holds* if the target sustains it.
//!
//! A single failure may be a hiccup. So a load counts as too much only if it failed twice, or if the target answered
//! far too few requests.

use std::cmp::Ordering;

use crate::{Trial, TrialVerdict};

/// If the target answers less than this share of the requests, the load was far too much. A hiccup would not
/// leave so many unanswered.
const MIN_ANSWERED_SHARE: f64 = 0.75;

/// The trials on either side of the limit. A field is `None` if there is no such trial yet.
#[derive(Debug, Default)]
pub struct Bounds<'a> {
    /// The largest load that holds, or that was too small to give a VU anything to do.
    pub low: Option<&'a Trial>,
    /// The smallest load above `low` that failed, or that the runners could not generate.
    pub high: Option<&'a Trial>,
    /// The largest load that held at first, but was ruled out by a later failure. It is always above `low`.
    pub held_before: Option<&'a Trial>,
}

impl<'a> Bounds<'a> {
    /// `trials`: in the order in which they ran. A later trial overrules earlier ones that contradict it.
    pub fn from_trials(trials: &'a [Trial]) -> Self {
        let mut low_trials: Vec<&Trial> = Vec::new();
        let mut high_trials: Vec<&Trial> = Vec::new();
        for (index, trial) in trials.iter().enumerate() {
            let share = trial.part.share();
            let trials_until_this_one = &trials[..=index];
            if is_within_limit(trial) {
                // Forget earlier failures of this load or a smaller one, because the target is better now.
                high_trials.retain(|high| high.part.share() > share);
                low_trials.push(trial);
            } else if is_last_above_limit(trials_until_this_one) {
                // Forget that this load or a larger one held before, because the target is worse now.
                low_trials.retain(|low| low.part.share() < share);
                high_trials.push(trial);
            }
            // Any other trial failed only once, perhaps by chance, so it sets no bound.
        }
        let low = low_trials.into_iter().max_by(compare_loads);
        let high = high_trials.into_iter().min_by(compare_loads);
        let low_share = low.map_or_default(|trial| trial.part.share());
        let held_before = largest_that_holds(trials).filter(|held| held.part.share() > low_share);
        Self { low, high, held_before }
    }
}

fn compare_loads(a: &&Trial, b: &&Trial) -> Ordering {
    a.part.share().total_cmp(&b.part.share())
}

/// Whether a trial's load is no larger than the limit: it holds, or was too small to give a VU anything to do.
pub fn is_within_limit(trial: &Trial) -> bool {
    matches!(trial.verdict, TrialVerdict::Holds | TrialVerdict::NoLoad)
}

/// Whether the last of these trials certainly had too much load. Call this only if that trial did not hold.
pub fn is_last_above_limit(trials: &[Trial]) -> bool {
    has_failed_twice(trials) || was_far_too_much(trials)
}

/// Whether the target answered far fewer requests than the last of these trials sent.
fn was_far_too_much(trials: &[Trial]) -> bool {
    let (Some(last), Some(held)) = (trials.last(), largest_that_holds(trials)) else {
        return false;
    };
    // `good_rate()` is the number of successful requests per second. k6 counts only requests that were answered, so
    // estimate how many it sent by scaling up the rate of a load that holds.
    let estimated_sent_rate = held.measured.good_rate() * last.part.share() / held.part.share();
    let answered_rate = last.measured.good_rate();
    is_due_to_target(last) && answered_rate < MIN_ANSWERED_SHARE * estimated_sent_rate
}

/// Whether the last trial repeats an earlier failure of the same load, with the same cause: the target or the runners.
/// Only consecutive trials count, because the target may change over time.
fn has_failed_twice(trials: &[Trial]) -> bool {
    let Some((last, earlier)) = trials.split_last() else {
        return false;
    };
    for trial in earlier.iter().rev() {
        let failed_with_same_load = trial.part == last.part && !is_within_limit(trial);
        if !failed_with_same_load {
            return false;
        }
        let has_same_cause = is_due_to_target(trial) == is_due_to_target(last);
        if has_same_cause {
            return true;
        }
    }
    false
}

/// Whether a load failed because of the target, not the runners.
fn is_due_to_target(trial: &Trial) -> bool {
    matches!(trial.verdict, TrialVerdict::Fails(_))
}

/// The trial with the largest load that holds. It is the best basis for estimating the rates of other trials, because
/// k6's rounding distorts a small load more than a large one.
fn largest_that_holds(trials: &[Trial]) -> Option<&Trial> {
    trials.iter().filter(holds).max_by(compare_loads)
}

/// The trial with the smallest load that holds. It shows how fast the target can be.
pub fn lightest_that_holds(trials: &[Trial]) -> Option<&Trial> {
    trials.iter().filter(holds).min_by(compare_loads)
}

fn holds(trial: &&Trial) -> bool {
    trial.verdict == TrialVerdict::Holds
}

#[cfg(test)]
mod tests {
    use protocol::LoadPart;

    use super::*;
    use crate::TrialFailure;
    use crate::calculated_targets::{answers, trial};

    #[test]
    fn a_low_rate_does_not_tell_how_large_others_are() {
        let part = |denominator| LoadPart { numerator: 1, denominator };
        // With a sixteenth of 200 requests per second, k6 sends 20 instead of 12.5.
        let light = trial(part(16), answers(20.0, 20.0), TrialVerdict::Holds);
        let larger = trial(part(2), answers(100.0, 20.0), TrialVerdict::Holds);
        let too_slow = TrialVerdict::Fails(TrialFailure::Hangs);
        for (answered, expected) in [(190.0, false), (120.0, true)] {
            let last = trial(part(1), answers(answered, 900.0), too_slow.clone());
            let trials = [light.clone(), larger.clone(), last];
            assert_eq!(was_far_too_much(&trials), expected, "{answered}");
        }
    }
}
