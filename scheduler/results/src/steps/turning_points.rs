//! The steps that tell a test's story: those around its [limit](LoadLimit), and those that show whether it recovered.

use record::Step;

use super::load_limit::{LimitRange, LoadLimit};

/// Positions in a test's steps.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TurningPoints {
    pub peak: usize,
    /// If the marks flip below `highest_held`: the step that held before that, and the first that gave way.
    pub first_flip: Option<(usize, usize)>,
    pub highest_held: Option<usize>,
    /// The first missed step with a higher load than that. Or else the next missed step, or else the first of all.
    pub missed: Option<usize>,
    /// Whether `missed` has such a higher load.
    pub is_missed_above: bool,
    /// The step whose doubt says the most about the target's limit.
    pub doubted: Option<usize>,
    /// The first step that holds after the last one that gave way, unless only a cold start did.
    pub held_again: Option<usize>,
    /// The last step, apart from falling ramps, if it is missed although the load has fallen.
    pub still_missed: Option<usize>,
}

impl TurningPoints {
    /// None without steps.
    pub fn from_steps(steps: &[Step]) -> Option<Self> {
        let missed_anywhere = steps.iter().position(is_missed);
        let with_errors = steps.iter().position(Step::has_unlimited_errors);
        let Some(limit) = LoadLimit::from_steps(steps) else {
            let only_falling =
                Self { missed: missed_anywhere, doubted: with_errors, ..Self::default() };
            return (!steps.is_empty()).then_some(only_falling);
        };
        let position = |wanted: &Step| steps.iter().position(|step| step == wanted);
        let mut first_flip = None;
        let (held, given_way) = match limit.range {
            LimitRange::Unknown { first_given_way } => (None, first_given_way),
            LimitRange::NotReached { highest_held } => (Some(highest_held), None),
            LimitRange::Between { low, first_given_way, highest_held, high } => {
                if first_given_way != high {
                    first_flip = position(low).zip(position(first_given_way));
                }
                (Some(highest_held), Some(high))
            }
        };
        let peak = position(limit.peak)?;
        let highest_held = held.and_then(position);

        let missed_above = steps
            .iter()
            .position(|step| is_missed(step) && limit.is_above(step, held));
        let missed_later =
            (highest_held.unwrap_or(0)..steps.len()).find(|at| is_missed(&steps[*at]));
        // Any other miss is a cold start, from which there is no recovery to speak of.
        let missed_for_load = missed_above.or(missed_later);
        let doubted = match given_way {
            Some(step) => step.doubt.and(position(step)),
            None => with_errors.or(limit.is_above(limit.peak, held).then_some(peak)),
        };
        Some(Self {
            peak,
            first_flip,
            highest_held,
            missed: missed_for_load.or(missed_anywhere),
            is_missed_above: missed_above.is_some(),
            doubted,
            held_again: missed_for_load.and(held_after_last_trouble(steps)),
            still_missed: missed_above.and_then(|first| still_missed_after(first, steps, &limit)),
        })
    }
}

fn is_missed(step: &Step) -> bool {
    step.holds == Some(false)
}

fn held_after_last_trouble(steps: &[Step]) -> Option<usize> {
    let last_trouble = steps.iter().rposition(Step::has_given_way)?;
    (last_trouble..steps.len()).find(|position| steps[*position].holds == Some(true))
}

fn still_missed_after(first_missed: usize, steps: &[Step], limit: &LoadLimit) -> Option<usize> {
    let last = steps.iter().rposition(|step| !step.is_falling())?;
    let has_load_fallen = limit.is_above(&steps[first_missed], Some(&steps[last]));
    (has_load_fallen && is_missed(&steps[last])).then_some(last)
}
