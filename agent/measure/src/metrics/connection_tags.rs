//! Tells the `data_sent` with which k6 ends an iteration from what an extension sent over a connection of its own.
//!
//! An extension adds the tag `url` or `proto`. But a script may give these tags to its iterations too.

use std::collections::HashSet;
use std::sync::Arc;

use super::Tags;

/// A script that tags each iteration differently must not fill the memory.
const MAX_KNOWN: usize = 1000;

/// A sample's `url` and `proto`.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct ConnectionTags(Option<Arc<[String; 2]>>);

/// The [`ConnectionTags`] that a scenario's iterations are known to have.
#[derive(Debug, Default)]
pub struct TagsOfIterations(HashSet<ConnectionTags>);

impl ConnectionTags {
    pub fn from_tags(tags: &impl Tags) -> Self {
        let values = [tags.get("url"), tags.get("proto")];
        let has_any = values != ["", ""];
        Self(has_any.then(|| Arc::new(values.map(str::to_owned))))
    }
}

impl TagsOfIterations {
    pub fn include(&self, tags: &ConnectionTags) -> bool {
        tags.0.is_none() || self.0.contains(tags)
    }

    pub fn add(&mut self, tags: ConnectionTags) {
        if self.0.len() < MAX_KNOWN {
            self.0.insert(tags);
        }
    }
}
