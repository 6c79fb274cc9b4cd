//! How many requests or checks are under thresholds that have tags.

use std::collections::BTreeMap;

use protocol::{Attempts, tags_of_metric};

/// At least these attempts are under a threshold. Each threshold comes with its metric's name and its own attempts.
pub fn covered_attempts(thresholds: &[(&str, Attempts)]) -> Attempts {
    // Only other values of the same tags are sure to select other requests.
    let mut by_tag_names: BTreeMap<Vec<String>, BTreeMap<_, Attempts>> = BTreeMap::new();
    for (metric, attempts) in thresholds {
        let tags: BTreeMap<_, _> = tags_of_metric(metric).into_iter().collect();
        let names = tags.keys().cloned().collect();
        by_tag_names
            .entry(names)
            .or_default()
            .insert(tags, *attempts);
    }
    let mut most = Attempts::default();
    for disjoint in by_tag_names.values() {
        let mut sum = Attempts::default();
        disjoint.values().for_each(|attempts| sum.add(*attempts));
        if (sum.failed, sum.requests) > (most.failed, most.requests) {
            most = sum;
        }
    }
    most
}
