//! Finds the steps at which the target gave way and recovered.

use super::step::Step;

/// Positions in a test's steps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TurningPoints {
    /// The highest load.
    pub peak: usize,
    /// The last step up to the peak that holds.
    pub last_held: Option<usize>,
    /// The first step after that one that is missed, or else the first of all. It may have a lower load.
    pub first_missed: Option<usize>,
    /// The next step that holds after both the peak and the miss.
    pub held_again: Option<usize>,
}

impl TurningPoints {
    /// None without steps.
    pub fn of(steps: &[Step]) -> Option<Self> {
        let holds = |position: &usize| steps[*position].holds == Some(true);
        let is_missed = |position: &usize| steps[*position].holds == Some(false);
        let peak = peak(steps)?;
        let last_held = (0..=peak).rfind(holds);
        let next_missed = (last_held.unwrap_or(0)..steps.len()).find(is_missed);
        Some(Self {
            peak,
            last_held,
            first_missed: next_missed.or((0..steps.len()).find(is_missed)),
            held_again: next_missed.and_then(|missed| (missed..steps.len()).find(holds)),
        })
    }
}

/// The first step with the highest average load. VUs and rates each count as a share of their own highest.
fn peak(steps: &[Step]) -> Option<usize> {
    let vus = shares_of_highest(steps.iter().map(|step| step.vus));
    let rates = shares_of_highest(steps.iter().map(|step| step.rate));
    let height = |position: &usize| vus[*position] + rates[*position];
    (0..steps.len())
        .rev()
        .max_by(|one, other| height(one).total_cmp(&height(other)))
}

fn shares_of_highest(loads: impl Iterator<Item = Option<[f64; 2]>>) -> Vec<f64> {
    let averages =
        Vec::from_iter(loads.map(|load| load.map_or(0.0, |[first, last]| first.midpoint(last))));
    let highest = averages.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
    averages.iter().map(|average| average / highest).collect()
}
