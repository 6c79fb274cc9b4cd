//! Finds the steps at which the target gave way and recovered.

use super::step::Step;

/// Positions in a test's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TurningPoints {
    /// The highest load.
    pub peak: usize,
    /// The highest load that holds. A falling ramp counts only if the target never gave way.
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

/// A test's steps, each with its load as a number that can be compared.
struct RankedSteps<'a> {
    steps: &'a [Step],
    heights: Vec<f64>,
}

impl TurningPoints {
    /// None without steps.
    pub fn of(steps: &[Step]) -> Option<Self> {
        let ranked = RankedSteps { steps, heights: heights(steps) };
        let peak = first_highest(0..steps.len(), &ranked.heights)?;
        let highest_held = highest_held(steps, &ranked.heights, peak);
        let above_held = ranked.above(highest_held);

        let missed_above = ranked.first_missed(above_held.iter().copied());
        let missed_later = ranked.first_missed(highest_held.unwrap_or(0)..steps.len());
        let missed_anywhere = ranked.first_missed(0..steps.len());
        // Any other miss is a cold start, from which there is no recovery to speak of.
        let missed_for_load = missed_above.or(missed_later);
        Some(Self {
            peak,
            highest_held,
            missed: missed_for_load.or(missed_anywhere),
            is_missed_above: missed_above.is_some(),
            doubted: ranked.doubted(&above_held, peak, highest_held),
            held_again: missed_for_load.and(ranked.held_after_last_trouble()),
            still_missed: missed_above.and_then(|first| ranked.still_missed_after(first)),
        })
    }
}

impl RankedSteps<'_> {
    fn is_missed(&self, position: usize) -> bool {
        self.steps[position].holds == Some(false)
    }

    /// Any load is higher than none.
    fn is_higher(&self, position: usize, other: Option<usize>) -> bool {
        other.is_none_or(|other| self.heights[position] > self.heights[other])
    }

    /// The steps with a higher load than the one that held, apart from falling ramps.
    fn above(&self, held: Option<usize>) -> Vec<usize> {
        let mut positions = Vec::new();
        for (position, step) in self.steps.iter().enumerate() {
            if self.is_higher(position, held) && !step.is_falling() {
                positions.push(position);
            }
        }
        positions
    }

    fn first_missed(&self, mut positions: impl Iterator<Item = usize>) -> Option<usize> {
        positions.find(|position| self.is_missed(*position))
    }

    fn doubted(&self, above_held: &[usize], peak: usize, held: Option<usize>) -> Option<usize> {
        for &position in above_held {
            if self.is_missed(position) {
                // The miss already shows the limit.
                return None;
            }
            if self.steps[position].has_given_way() {
                return Some(position);
            }
        }
        let with_errors = self.steps.iter().position(Step::has_unlimited_errors);
        with_errors.or(self.is_higher(peak, held).then_some(peak))
    }

    fn held_after_last_trouble(&self) -> Option<usize> {
        let last_trouble = self.steps.iter().rposition(Step::has_given_way)?;
        (last_trouble..self.steps.len()).find(|position| self.steps[*position].holds == Some(true))
    }

    fn still_missed_after(&self, first_missed: usize) -> Option<usize> {
        let last = self.steps.iter().rposition(|step| !step.is_falling())?;
        let has_load_fallen =
            last > first_missed && self.heights[last] < self.heights[first_missed];
        (has_load_fallen && self.is_missed(last)).then_some(last)
    }
}

/// Of equal loads, this is the last one up to the peak, or else the first one after it.
fn highest_held(steps: &[Step], heights: &[f64], peak: usize) -> Option<usize> {
    let has_given_way = steps.iter().any(Step::has_given_way);
    let mut held = Vec::from_iter((0..=peak).rev().chain(peak + 1..steps.len()));
    held.retain(|at| steps[*at].holds == Some(true) && !(has_given_way && steps[*at].is_falling()));
    first_highest(held.into_iter(), heights)
}

fn first_highest(
    positions: impl DoubleEndedIterator<Item = usize>,
    heights: &[f64],
) -> Option<usize> {
    // Of equal ones, `max_by` returns the last.
    positions
        .rev()
        .max_by(|one, other| heights[*one].total_cmp(&heights[*other]))
}

/// Each step's average load. VUs and rates each count as a share of their own highest.
fn heights(steps: &[Step]) -> Vec<f64> {
    let vus = shares_of_highest(steps.iter().map(|step| step.vus));
    let rates = shares_of_highest(steps.iter().map(|step| step.rate));
    vus.iter()
        .zip(rates)
        .map(|(vus, rate)| vus + rate)
        .collect()
}

fn shares_of_highest(loads: impl Iterator<Item = Option<[f64; 2]>>) -> Vec<f64> {
    let averages =
        Vec::from_iter(loads.map(|load| load.map_or(0.0, |[first, last]| first.midpoint(last))));
    let highest = averages.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    averages.iter().map(|average| average / highest).collect()
}
