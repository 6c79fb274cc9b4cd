//! Random choices that are recorded, so that a few seeds can be found which reach every value of every choice.

use std::collections::BTreeSet;
use std::fmt::Debug;

use tminus_tests::Random;

/// How many seeds `seeds_for_all_values` chooses from.
const CANDIDATES: u64 = 500;

pub struct Choices {
    random: Random,
    /// Such as `setup: "once"`.
    chosen: BTreeSet<String>,
    offered: BTreeSet<String>,
}

impl Choices {
    pub fn new(seed: u64) -> Self {
        Self {
            random: Random::new(seed),
            chosen: BTreeSet::new(),
            offered: BTreeSet::new(),
        }
    }

    /// A value that is listed twice is twice as likely.
    pub fn one_of<T: Copy + Debug>(&mut self, name: &str, values: &[T]) -> T {
        let value = self.random.one_of(values);
        self.offered
            .extend(values.iter().map(|value| format!("{name}: {value:?}")));
        self.chosen.insert(format!("{name}: {value:?}"));
        value
    }

    /// True in one of so many cases.
    pub fn one_in(&mut self, name: &str, cases: usize) -> bool {
        self.one_of(name, &(0..cases).map(|case| case == 0).collect::<Vec<_>>())
    }
}

/// A few seeds with which `choose` takes each value that it can take.
pub fn seeds_for_all_values(choose: impl Fn(&mut Choices)) -> Vec<u64> {
    let mut missing = BTreeSet::new();
    let mut candidates = Vec::new();
    for seed in 1..=CANDIDATES {
        let mut choices = Choices::new(seed);
        choose(&mut choices);
        missing.extend(choices.offered);
        candidates.push((seed, choices.chosen));
    }
    let mut seeds = Vec::new();
    while !missing.is_empty() {
        let best = candidates
            .iter()
            .max_by_key(|(_seed, chosen)| chosen.intersection(&missing).count());
        let (seed, chosen) = best.unwrap();
        assert!(!chosen.is_disjoint(&missing), "no seed reaches {missing:?}");
        missing.retain(|value| !chosen.contains(value));
        seeds.push(*seed);
    }
    seeds
}
