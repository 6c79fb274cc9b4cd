//! Random tests that can be repeated: TMINUS_ROUNDS says how many, and TMINUS_SEED which is the first.

use std::env;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::{Duration, SystemTime};

/// The same numbers for the same seed.
pub struct Random {
    seed: u64,
    drawn: u64,
}

impl Random {
    pub fn new(seed: u64) -> Self {
        Self { seed, drawn: 0 }
    }

    pub fn below(&mut self, limit: usize) -> usize {
        self.drawn += 1;
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((self.seed, self.drawn));
        (hash % limit as u64) as usize
    }

    pub fn one_of<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    pub fn seconds(&mut self, at_most: usize) -> Duration {
        Duration::from_millis(self.below(at_most * 1000) as u64)
    }
}

/// A part of a table that is too long for each run: the same each time, unless TMINUS_SEED chooses another.
pub fn sample<T: Copy>(all: &[T], count: usize) -> Vec<T> {
    let mut random = Random::new(seeds_from(1, 1)[0]);
    let mut left = all.to_vec();
    (0..count)
        .map(|_| left.swap_remove(random.below(left.len())))
        .collect()
}

/// One for each round, and others each time.
pub fn seeds(usual_rounds: u64) -> Vec<u64> {
    let now = SystemTime::now()
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    seeds_from(now.as_secs(), usual_rounds)
}

/// One for each round.
///
/// # Panics
/// If a variable is no number.
pub fn seeds_from(usual_first: u64, usual_rounds: u64) -> Vec<u64> {
    let number = |name| Some(env::var(name).ok()?.parse().unwrap());
    let first = number("TMINUS_SEED").unwrap_or(usual_first);
    (first..first + number("TMINUS_ROUNDS").unwrap_or(usual_rounds)).collect()
}
