//! Chooses the request names that a timeline has.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::{FEW_NAMES, Timeline};

/// Only the end of a test shows which names are the most frequent. They are hardly ever missing from the first this many.
pub(super) const MAX_FOLLOWED_NAMES: usize = 100;

/// The names that a runner counts over time. It never replaces one, because a gap would look like a pause.
#[derive(Default)]
pub struct FollowedNames(BTreeSet<String>);

impl FollowedNames {
    /// Adds the name if there is room, and returns whether it is followed.
    pub fn follow(&mut self, name: &str) -> bool {
        self.0.contains(name)
            || (self.0.len() < MAX_FOLLOWED_NAMES && self.0.insert(name.to_owned()))
    }
}

/// The [`FEW_NAMES`] with the most requests in these timelines together.
pub(crate) fn most_frequent_names(timelines: &[&Timeline]) -> BTreeSet<String> {
    let mut counts: BTreeMap<&String, u64> = BTreeMap::new();
    for interval in timelines.iter().flat_map(|timeline| &timeline.intervals) {
        for (name, latency) in &interval.by_name {
            let count = counts.entry(name).or_default();
            *count = count.saturating_add(latency.count());
        }
    }
    let mut ranked: Vec<_> = counts.into_iter().collect();
    ranked.sort_by_key(|(_name, count)| Reverse(*count));
    ranked.truncate(FEW_NAMES);
    ranked
        .into_iter()
        .map(|(name, _count)| name.clone())
        .collect()
}

impl Timeline {
    pub(crate) fn keep_names(&mut self, names: &BTreeSet<String>) {
        for interval in &mut self.intervals {
            interval.by_name.retain(|name, _| names.contains(name));
            interval
                .failed_by_name
                .retain(|name, _| names.contains(name));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Interval, LiveMetrics};

    #[test]
    fn the_most_frequent_of_the_first_names_stay() {
        let mut followed = FollowedNames::default();
        let mut live = LiveMetrics::default();
        let mut interval = Interval::default();
        for number in 0..150 {
            let name = number.to_string();
            if followed.follow(&name) {
                (0..number).for_each(|_| interval.count_name(&name, 0));
            }
            live.requests.insert(name, Interval::default());
        }
        live.timeline.add(0, &interval);
        live.keep_frequent_names();
        let kept: Vec<_> = live.timeline.total().by_name.into_keys().collect();
        assert_eq!(
            kept,
            (80..100)
                .map(|number| number.to_string())
                .collect::<Vec<_>>()
        );
    }
}
