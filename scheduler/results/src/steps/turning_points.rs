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

impl TurningPoints {
    /// None without steps.
    pub fn of(steps: &[Step]) -> Option<Self> {
        let heights = heights(steps);
        let all = || 0..steps.len();
        let peak = first_highest(all(), &heights)?;
        let highest_held = highest_held(steps, &heights, peak);
        let held_height = highest_held.map_or(f64::NEG_INFINITY, |held| heights[held]);
        let above = || all().filter(|at| heights[*at] > held_height && !steps[*at].is_falling());

        let is_missed = |at: &usize| steps[*at].holds == Some(false);
        let missed_above = above().find(is_missed);
        let missed_later = (highest_held.unwrap_or(0)..steps.len()).find(is_missed);
        let missed_for_load = missed_above.or(missed_later);

        let doubted = match above().find(|at| steps[*at].has_given_way()) {
            Some(first) => Some(first).filter(|first| !is_missed(first)),
            None => {
                let has_failures = |at: &usize| steps[*at].has_unlimited_errors();
                let doubted_peak = Some(peak).filter(|peak| heights[*peak] > held_height);
                all().find(has_failures).or(doubted_peak)
            }
        };
        let last_given_way = all().rfind(|at| steps[*at].has_given_way());
        let after_trouble = last_given_way.filter(|_| missed_for_load.is_some());
        let held_again = after_trouble
            .and_then(|last| (last..steps.len()).find(|at| steps[*at].holds == Some(true)));
        let last_steady = all().rfind(|at| !steps[*at].is_falling());
        let is_lower_and_later = |last: &usize| {
            missed_above.is_some_and(|first| first < *last && heights[*last] < heights[first])
        };
        Some(Self {
            peak,
            highest_held,
            missed: missed_for_load.or(all().find(is_missed)),
            is_missed_above: missed_above.is_some(),
            doubted,
            held_again,
            still_missed: last_steady.filter(is_missed).filter(is_lower_and_later),
        })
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
