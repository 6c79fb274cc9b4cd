//! Where a target's limit lies. Near it, a step's mark flips by chance, so it is a range.
//!
//! | marks at 10, 20, 30, 40, 50 | the limit |
//! |---|---|
//! | ✓ ✓ ✓ ✗ ✗, or ✗ ✓ ✓ ✗ ✗ after a cold start | lies between 30 and 40 |
//! | ✓ ✗ ✗ ✓ ✗ | lies between 10 and 50 |
//! | ✓ ✗ ✓ ✓ ✓ | was not reached |
//! | ✗ ✗ ✗ ✗ ✗ | is unknown |

use record::{MIN_SAMPLES_OF_STEP, Step};

use super::load_measure::LoadMeasure;

/// Needs only what `summary.json` has. A falling ramp is no load, so it is none of these steps.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct LoadLimit<'a> {
    pub measure: LoadMeasure,
    /// The first step with the highest load.
    pub peak: &'a Step,
    pub range: LimitRange<'a>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum LimitRange<'a> {
    /// No load held, which does not show an overload.
    Unknown { first_given_way: Option<&'a Step> },
    /// The target gave way at no higher load than this.
    NotReached { highest_held: &'a Step },
    Between {
        /// The highest load that held before the marks began to flip.
        low: &'a Step,
        /// The same as `high`, unless the marks flip.
        first_given_way: &'a Step,
        /// The same as `low`, unless the marks flip.
        highest_held: &'a Step,
        /// The first step that gave way at a higher load than any that held.
        high: &'a Step,
    },
}

impl<'a> LoadLimit<'a> {
    /// None without steps, or if all of them fall.
    pub fn from_steps(steps: &'a [Step]) -> Option<Self> {
        Self::new(steps, |step| step.holds == Some(true))
    }

    /// For steps without marks, which held if the target served their load.
    pub fn without_thresholds(steps: &'a [Step]) -> Option<Self> {
        Self::new(steps, |step| {
            let successes = step.requests.saturating_sub(step.failed);
            successes >= MIN_SAMPLES_OF_STEP && !step.has_given_way()
        })
    }

    fn new(steps: &'a [Step], has_held: fn(&Step) -> bool) -> Option<Self> {
        let measure = LoadMeasure::for_steps(steps);
        let loads: Vec<_> = steps.iter().filter(|step| !step.is_falling()).collect();
        let peak = first_highest(loads.iter().copied(), measure)?;
        Some(Self { measure, peak, range: LimitRange::new(&loads, measure, has_held) })
    }

    /// Any load is above none, and a falling ramp is above nothing.
    pub(crate) fn is_above(&self, step: &Step, other: Option<&Step>) -> bool {
        !step.is_falling() && other.is_none_or(|other| self.measure.order(step, other).is_gt())
    }

    /// The highest load that held, unless the target gave way both below and above it.
    pub fn held(&self) -> Option<&'a Step> {
        match self.range {
            LimitRange::Unknown { .. } => None,
            LimitRange::NotReached { highest_held } => Some(highest_held),
            LimitRange::Between { low, .. } => Some(low),
        }
    }
}

impl<'a> LimitRange<'a> {
    fn new(loads: &[&'a Step], measure: LoadMeasure, has_held: fn(&Step) -> bool) -> Self {
        let is_above = |one: &Step, other: &Step| measure.order(one, other).is_gt();
        let highest_held_in = |steps: &[&'a Step]| {
            first_highest(steps.iter().copied().filter(|step| has_held(step)), measure)
        };
        let mut given_way = loads.iter().copied().filter(|step| step.has_given_way());
        let Some(highest_held) = highest_held_in(loads) else {
            return Self::Unknown { first_given_way: given_way.next() };
        };
        let Some(high) = given_way.find(|step| is_above(step, highest_held)) else {
            return Self::NotReached { highest_held };
        };
        for (position, step) in loads.iter().enumerate() {
            if is_above(step, highest_held) {
                // What gives way at a lower load from now on may be the backlog of this one.
                break;
            }
            // Before anything has held, it is a cold start.
            if step.has_given_way()
                && let Some(low) = highest_held_in(&loads[..position])
                && is_above(step, low)
            {
                return Self::Between { low, first_given_way: step, highest_held, high };
            }
        }
        Self::Between { low: highest_held, first_given_way: high, highest_held, high }
    }
}

fn first_highest<'a>(
    steps: impl DoubleEndedIterator<Item = &'a Step>,
    measure: LoadMeasure,
) -> Option<&'a Step> {
    // Of equal ones, `max_by` returns the last.
    steps.rev().max_by(|one, other| measure.order(one, other))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::steps;

    fn text(limit: Option<LoadLimit>) -> String {
        let limit = limit.unwrap();
        let load = |step| limit.measure.top(step);
        match limit.range {
            LimitRange::Unknown { .. } => "unknown".to_owned(),
            LimitRange::NotReached { highest_held } => format!("{}..", load(highest_held)),
            LimitRange::Between { low, high, .. } => format!("{}..{}", load(low), load(high)),
        }
    }

    #[test]
    fn the_limit_is_a_range() {
        for (marks, expected) in [
            ("✓10 ✓20 ✓30 ✗40 ✗50", "30..40"),
            ("✓10 ✗20 ✗30 ✓40 ✗50", "10..50"),
            ("✗10 ✓20 ✓30 ✗40 ✗50", "30..40"),
            ("✗10 ✓20 ✓30 ✓40 ✓50", "50.."),
            ("✓10 ✗20 ✓30 ✓40 ✓50", "50.."),
            ("✗10 ✗20 ✗30", "unknown"),
            ("!10 !20 !30", "unknown"),
            ("10 ✓20 30 ?40 ✗50", "20..40"),
            ("✓10 20", "10.."),
            // Waves, and their backlogs.
            ("✓7 ✓2 ✗20", "7..20"),
            ("✓7 ✗2 ✓9 ✗20", "9..20"),
            ("✓2 ✗20 ✗5 ✓7", "7..20"),
            ("✓0→5 ✓5→9 ✗9→8", "9.."),
            ("✓0→1 ✗1→9 ✓9→0", "1..9"),
            // VUs beside a rate.
            ("✓9+ ✓1 ✓2 ✗3", "2..3"),
            ("✓9+1 ✓9+2 ✗9+3 ✓9+", "2..3"),
            ("✓9 ✓1+ ✓2+ ✗3+", "2..3"),
            ("✓1+9 ✓2+9 ✗3+9 ✓9", "2..3"),
            ("✓2+ ✓1", "1.."),
            ("✓1 ✓50+", "50.."),
        ] {
            assert_eq!(text(LoadLimit::from_steps(&steps(marks))), expected, "{marks}");
        }
    }

    #[test]
    fn without_thresholds_a_load_holds_if_it_is_served() {
        let mut steps = steps("10 20 !30");
        steps[0].requests = MIN_SAMPLES_OF_STEP;
        assert_eq!(text(LoadLimit::without_thresholds(&steps)), "10..30");
    }
}
