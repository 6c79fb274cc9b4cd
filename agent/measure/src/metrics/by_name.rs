//! Sums by name in a fixed amount of memory, however many names there are: the most frequent, the failing and the
//! slowest keep their names, and the rest is added up as [`OTHERS`].

use std::collections::{BTreeMap, BTreeSet};

use protocol::{OTHERS, take_unimportant_names};

/// How many names a runner reports. Twice as many are counted at a time.
pub const MAX_NAMES: usize = 100;

/// A name whose requests mostly fail is kept as if it were this much slower.
const WEIGHT_OF_FAILING_MS: f64 = 1e9;

pub trait Sums: Default {
    fn add_all(&mut self, other: &Self);

    /// How frequent the name is.
    fn count(&self) -> u64;

    /// How slow it is, in ms.
    fn slowness(&self) -> f64;

    fn has_mostly_failed(&self) -> bool;
}

#[derive(Default)]
pub struct ByName<S> {
    sums: BTreeMap<String, S>,
    /// The names that came after the first merge. Their earlier samples may be in [`OTHERS`].
    pub late_names: BTreeSet<String>,
}

impl<S: Sums> ByName<S> {
    /// Changes the sums of this name. A new name may take the place of others.
    pub fn change(&mut self, name: &str, change: impl FnOnce(&mut S)) {
        if let Some(sums) = self.sums.get_mut(name) {
            change(sums);
            return;
        }
        if self.sums.len() >= 2 * MAX_NAMES {
            self.merge_unimportant_names();
        }
        if self.sums.contains_key(OTHERS) {
            self.late_names.insert(name.to_owned());
        }
        change(self.sums.entry(name.to_owned()).or_default());
    }

    pub fn all(&self) -> &BTreeMap<String, S> {
        &self.sums
    }

    /// Leaves only [`MAX_NAMES`], and [`OTHERS`].
    pub fn merge_unimportant_names(&mut self) {
        let weight =
            |sums: &S| sums.slowness() + WEIGHT_OF_FAILING_MS * f64::from(sums.has_mostly_failed());
        for sums in take_unimportant_names(&mut self.sums, MAX_NAMES, S::count, weight) {
            let others = self.sums.entry(OTHERS.to_owned()).or_default();
            others.add_all(&sums);
        }
        self.late_names.retain(|name| self.sums.contains_key(name));
    }
}
