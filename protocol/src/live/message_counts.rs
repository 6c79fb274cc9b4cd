//! What happens on sessions, which are WebSockets and gRPC streams. Their messages are no requests.

use serde::{Deserialize, Serialize};

use crate::report::clean::clean_count;

/// A server may greet each new session with up to this many messages, and then stay silent.
const MAX_GREETING: u64 = 5;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MessageCounts {
    /// How many sessions were opened.
    pub sessions: u64,
    pub sent: u64,
    pub received: u64,
}

impl MessageCounts {
    pub fn sum<'a>(parts: impl IntoIterator<Item = &'a Self>) -> Self {
        let mut sum = Self::default();
        for part in parts {
            sum.add(*part);
        }
        sum
    }

    /// Adds numbers that may come from anyone, and keeps the sums small enough to be added up again.
    pub fn add(&mut self, other: Self) {
        self.sessions = clean_count(self.sessions.saturating_add(other.sessions));
        self.sent = clean_count(self.sent.saturating_add(other.sent));
        self.received = clean_count(self.received.saturating_add(other.received));
    }

    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Whether more messages arrived than the greetings of the new sessions explain.
    pub fn has_more_than_greetings(self) -> bool {
        self.received > self.sessions.saturating_mul(MAX_GREETING)
    }
}
