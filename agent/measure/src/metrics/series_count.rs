//! Notices that a script makes ever new time series, each of which k6 keeps in memory until it exits.
//!
//! k6 warns of that itself, but only in its own log, and only if it keeps samples for a summary.

use std::hash::BuildHasher;

use protocol::MANY_TIME_SERIES;
use rustc_hash::{FxBuildHasher, FxHashSet};

/// Takes about 1 MB at most, because it stops counting when there are many.
#[derive(Default)]
pub struct SeriesCount {
    hashes: FxHashSet<u64>,
}

impl SeriesCount {
    /// `tags`: the columns of k6's CSV output, of which the last has the script's own, such as `page=cart&kind=a`.
    pub fn add(&mut self, metric: &[u8], tags: &[u8]) {
        if self.has_many() {
            return;
        }
        let last_comma = tags.iter().rposition(|byte| *byte == b',');
        let (system_tags, own_tags) = tags.split_at(last_comma.map_or_default(|comma| comma + 1));
        let mut hash = FxBuildHasher.hash_one((metric, system_tags));
        // k6 writes these in a random order, which a sum ignores.
        for tag in own_tags.split(|byte| *byte == b'&') {
            hash = hash.wrapping_add(FxBuildHasher.hash_one(tag));
        }
        self.hashes.insert(hash);
    }

    pub fn has_many(&self) -> bool {
        self.hashes.len() >= MANY_TIME_SERIES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_series_is_a_metric_with_its_tags_in_any_order() {
        let mut count = SeriesCount::default();
        for (metric, tags, expected) in [
            ("http_reqs", "/a,x=1&y=2", 1),
            ("http_reqs", "/a,y=2&x=1", 1),
            ("http_reqs", "/a,x=2&y=1", 2),
            ("http_reqs", "/b,x=1&y=2", 3),
            ("http_req_failed", "/b,x=1&y=2", 4),
        ] {
            count.add(metric.as_bytes(), tags.as_bytes());
            assert_eq!(count.hashes.len(), expected, "{metric} {tags}");
        }
    }

    #[test]
    fn counting_ends_when_there_are_many() {
        let mut count = SeriesCount::default();
        for id in 0..2 * MANY_TIME_SERIES {
            count.add(b"http_reqs", format!("/orders/{id},").as_bytes());
        }
        assert!(count.has_many());
        assert_eq!(count.hashes.len(), MANY_TIME_SERIES);
    }
}
