//! Where a target's limit lies. Near it, a step's mark flips by chance, so it is a range.
//!
//! | marks at 10, 20, 30, 40, 50 | the limit |
//! |---|---|
//! | ✓ ✓ ✓ ✗ ✗, or ✗ ✓ ✓ ✗ ✗ after a cold start | lies between 30 and 40 |
//! | ✓ ✗ ✗ ✓ ✗ | lies between 10 and 50 |
//! | ✓ ✗ ✓ ✓ ✓ | was not reached |
//! | ✗ ✗ ✗ ✗ ✗ | is unknown |
//!
//! A test has no limit at all if the target gave way just when one of several functions began to run, because that
//! function may fail at any load.

use super::load_measure::LoadMeasure;
use super::step::MIN_SAMPLES;
use super::step::Step;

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
    /// None without steps, if all of them fall, or if [a new function](gave_way_to_new_function) may be the cause.
    pub fn from_steps(steps: &'a [Step]) -> Option<Self> {
        Self::new(steps, has_mark_of_holding)
    }

    /// For steps without marks, which held if the target served their load.
    pub fn without_thresholds(steps: &'a [Step]) -> Option<Self> {
        Self::new(steps, |step| {
            let successes = step.requests.saturating_sub(step.failed);
            successes >= MIN_SAMPLES && !step.has_given_way()
        })
    }

    fn new(steps: &'a [Step], has_held: fn(&Step) -> bool) -> Option<Self> {
        let limit = Self::by_load_alone(steps, has_held)?;
        (!limit.range.begins_with_new_function(steps, has_held)).then_some(limit)
    }

    fn by_load_alone(steps: &'a [Step], has_held: fn(&Step) -> bool) -> Option<Self> {
        let steps = without_preparation(steps);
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

    fn begins_with_new_function(self, steps: &[Step], has_held: fn(&Step) -> bool) -> bool {
        let first_given_way = match self {
            // This passes over a cold start.
            Self::Between { first_given_way, .. } => {
                steps.iter().position(|step| step == first_given_way)
            }
            Self::Unknown { .. } | Self::NotReached { .. } => {
                steps.iter().position(Step::has_given_way)
            }
        };
        let Some(last) = first_given_way else {
            return false;
        };
        // A function's first steps may have too few of its samples for a mark.
        let held_before = steps[..last].iter().rposition(has_held);
        let first = held_before.map_or(last, |position| position + 1);
        steps[first..=last].iter().any(|step| step.starts_function)
    }
}

/// Whether the target first gave way just when one of the test's several functions began to run.
pub fn gave_way_to_new_function(steps: &[Step]) -> bool {
    LoadLimit::by_load_alone(steps, has_mark_of_holding).is_some_and(|limit| {
        limit
            .range
            .begins_with_new_function(steps, has_mark_of_holding)
    })
}

/// Leaves out a constant first load, such as that of a cache warmer, if another function then ramps up from below it.
/// That it held says nothing about the ramp.
fn without_preparation(steps: &[Step]) -> &[Step] {
    let Some(next_function) = steps.iter().skip(1).position(|step| step.starts_function) else {
        return steps;
    };
    let (first_part, rest) = steps.split_at(next_function + 1);
    let is_preparation = !LoadMeasure::any_varies_in(first_part)
        && LoadMeasure::any_varies_in(rest)
        && LoadMeasure::for_steps(steps)
            .order(&first_part[0], &rest[0])
            .is_gt();
    if is_preparation { rest } else { steps }
}

fn has_mark_of_holding(step: &Step) -> bool {
    step.holds == Some(true)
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
    fn a_miss_that_begins_with_a_function_is_no_limit() {
        for (marks, expected) in [
            ("✓10* ✓20 ✗30", Some("20..30")),
            ("✓1* ✓10* ✗20 ✓5*", Some("10..20")),
            ("✓10* ✗20 ✗30*", Some("10..20")),
            ("✗10* ✓20 ✗30", Some("20..30")),
            // A cache warmer, a smoke test before VUs, and a background load.
            ("✓100* ✓10* ✗20 ✗40", Some("10..20")),
            ("✓1* ✓10+* ✗20+ ✓5*", Some("10..20")),
            ("✓5* ✓15* ✗25 ✓5", Some("15..25")),
            ("✓10* ✓20*", Some("20..")),
            ("10* !20", Some("unknown")),
            ("✓6* ✗8*", None),
            ("✓6* !8*", None),
            ("✓6* 7* ✗8", None),
            ("✗6* ✗8*", None),
            ("✗6* ✓8*", None),
            ("✓8* ✗6*", None),
            ("✗6* ✓7* ✗8*", None),
        ] {
            let steps = steps(marks);
            let limit = LoadLimit::from_steps(&steps);
            assert_eq!(limit.map(|_| text(limit)).as_deref(), expected, "{marks}");
            assert_eq!(gave_way_to_new_function(&steps), expected.is_none(), "{marks}");
        }
    }

    #[test]
    fn without_thresholds_a_load_holds_if_it_is_served() {
        let mut steps = steps("10 20 !30");
        steps[0].requests = MIN_SAMPLES;
        assert_eq!(text(LoadLimit::without_thresholds(&steps)), "10..30");
    }
}
