//! Counts the failures of the protocols for which k6 has no metric like `http_req_failed`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::clean::clean_count;

/// A WebSocket connection counts as a request with this method, as in `WS wss://shop/chat`.
pub const WEBSOCKET_METHOD: &str = "WS";

/// k6's metric for the duration of the request with this name, such as `GET /orders`.
pub fn duration_metric(request_name: &str) -> &'static str {
    if request_name.split(' ').next() == Some(WEBSOCKET_METHOD) {
        "ws_connecting"
    } else if request_name.starts_with('/') {
        // A gRPC request without the tag `method` has only a path.
        "grpc_req_duration"
    } else {
        "http_req_duration"
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    WebSocket,
    Grpc,
}

impl Protocol {
    pub const ALL: [Self; 2] = [Self::WebSocket, Self::Grpc];

    /// What people call the requests of this protocol.
    pub fn requests_noun(self) -> &'static str {
        match self {
            Self::WebSocket => "WebSocket connections",
            Self::Grpc => "gRPC calls",
        }
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ProtocolCounts {
    websocket: Attempts,
    grpc: Attempts,
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Attempts {
    pub requests: u64,
    pub failed: u64,
}

impl Attempts {
    /// From 0 to 1. None without requests.
    pub fn failed_share(self) -> Option<f64> {
        (self.requests > 0).then(|| self.failed as f64 / self.requests as f64)
    }
}

impl ProtocolCounts {
    /// The counts in a `summary.json`. They are 0 if it has none.
    pub fn in_summary(summary: &Value) -> Self {
        Self::deserialize(&summary["tminus"]["protocols"]).unwrap_or_default()
    }

    pub fn of(&self, protocol: Protocol) -> Attempts {
        match protocol {
            Protocol::WebSocket => self.websocket,
            Protocol::Grpc => self.grpc,
        }
    }

    /// Adds numbers that may come from anyone, and keeps the sums small enough to be added up again.
    pub fn add(&mut self, protocol: Protocol, attempts: Attempts) {
        let sum = match protocol {
            Protocol::WebSocket => &mut self.websocket,
            Protocol::Grpc => &mut self.grpc,
        };
        sum.requests = clean_count(sum.requests.saturating_add(attempts.requests));
        sum.failed = clean_count(sum.failed.saturating_add(attempts.failed));
    }

    /// The highest share of failed requests in any protocol. None without requests.
    ///
    /// `http_share`: the rate of `http_req_failed`.
    pub fn highest_failed_share(&self, http_share: Option<f64>) -> Option<f64> {
        let shares = [http_share, self.websocket.failed_share(), self.grpc.failed_share()];
        shares.into_iter().flatten().reduce(f64::max)
    }
}
