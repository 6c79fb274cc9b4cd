//! Which of two steps has the higher load.

use std::cmp::Ordering;

use record::Step;

/// What a test raises. VUs cannot be converted to a rate, so one of them ranks the steps of a test that has both.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LoadMeasure {
    Rate,
    Vus,
}

impl LoadMeasure {
    pub fn for_steps(steps: &[Step]) -> Self {
        for measure in [Self::Rate, Self::Vus] {
            if measure.varies_in(steps) {
                return measure;
            }
        }
        // A smoke test or a warm-up comes first.
        let ends_with_rate = steps.last().is_some_and(|step| step.rate.is_some());
        if ends_with_rate { Self::Rate } else { Self::Vus }
    }

    /// A step's highest load. 0 if it has only the other kind.
    pub fn top(self, step: &Step) -> f64 {
        let [first, last] = self.ends(step).unwrap_or_default();
        first.max(last)
    }

    /// By their average loads. The other kind of load only breaks a tie.
    pub fn order(self, one: &Step, other: &Step) -> Ordering {
        let by = |measure: Self| measure.average(one).total_cmp(&measure.average(other));
        match self {
            Self::Rate => by(Self::Rate).then(by(Self::Vus)),
            Self::Vus => by(Self::Vus).then(by(Self::Rate)),
        }
    }

    fn varies_in(self, steps: &[Step]) -> bool {
        let loads: Vec<_> = steps
            .iter()
            .filter_map(|step| self.ends(step))
            .flatten()
            .collect();
        loads.iter().any(|load| *load != loads[0])
    }

    fn average(self, step: &Step) -> f64 {
        let [first, last] = self.ends(step).unwrap_or_default();
        first.midpoint(last)
    }

    fn ends(self, step: &Step) -> Option<[f64; 2]> {
        match self {
            Self::Rate => step.rate,
            Self::Vus => step.vus,
        }
    }
}
