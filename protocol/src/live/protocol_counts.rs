//! The protocols whose requests are counted, and how many of them failed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::report::clean::clean_count;

/// A WebSocket connection counts as a request with this method, as in `WS wss://shop/chat`.
pub const WEBSOCKET_METHOD: &str = "WS";
/// The name of a browser's request begins with this word, as in `browser GET https://shop/`.
const BROWSER: &str = "browser";

/// k6's metric for the duration of the request with this name, such as `GET /orders`.
///
/// `test`: the requests of the test that has made it.
pub fn duration_metric(request_name: &str, test: &ProtocolCounts) -> &'static str {
    let has_requests = |protocol| test.get(protocol).requests > 0;
    let method = request_name.split(' ').next().unwrap_or_default();
    // k6 writes HTTP's methods in capitals, and gRPC's as the service does: `Get`.
    let may_be_http =
        has_requests(Protocol::Http) && method.chars().all(|letter| letter.is_ascii_uppercase());
    let protocol = match method {
        WEBSOCKET_METHOD => Protocol::WebSocket,
        BROWSER => Protocol::Browser,
        _ if has_requests(Protocol::Grpc) && !may_be_http => Protocol::Grpc,
        _ => Protocol::Http,
    };
    protocol.duration_metric()
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protocol {
    Http,
    WebSocket,
    Grpc,
    Browser,
}

impl Protocol {
    pub const ALL: [Self; 4] = [Self::Http, Self::WebSocket, Self::Grpc, Self::Browser];

    pub fn from_duration_metric(metric: &str) -> Option<Self> {
        Self::ALL
            .into_iter()
            .find(|protocol| protocol.duration_metric() == metric)
    }

    /// Its name in JSON.
    pub fn key(self) -> &'static str {
        match self {
            Self::Http => "http",
            Self::WebSocket => "websocket",
            Self::Grpc => "grpc",
            Self::Browser => "browser",
        }
    }

    /// What people call the requests of this protocol.
    pub fn requests_noun(self) -> &'static str {
        match self {
            Self::Http => "requests",
            Self::WebSocket => "WebSocket connections",
            Self::Grpc => "gRPC calls",
            Self::Browser => "browser requests",
        }
    }

    /// k6's Trend with a sample for each request.
    pub fn duration_metric(self) -> &'static str {
        match self {
            Self::Http => "http_req_duration",
            Self::WebSocket => "ws_connecting",
            Self::Grpc => "grpc_req_duration",
            Self::Browser => "browser_http_req_duration",
        }
    }

    /// k6's Rate of failed requests. None if it has none.
    pub fn failure_metric(self) -> Option<&'static str> {
        match self {
            Self::Http => Some("http_req_failed"),
            Self::Browser => Some("browser_http_req_failed"),
            Self::WebSocket | Self::Grpc => None,
        }
    }

    /// The name of a request in tables, such as `GET /orders`. The arguments are its tags, and `method` may be empty.
    pub fn request_name(self, method: &str, name: &str) -> String {
        match self {
            Self::Http => with_method(method, name),
            Self::WebSocket => with_method(WEBSOCKET_METHOD, name),
            Self::Grpc if name.rsplit('/').next() == Some(method) => name.to_owned(),
            Self::Grpc => with_method(method, name),
            Self::Browser => format!("{BROWSER} {}", with_method(method, name)),
        }
    }
}

/// Puts the method before a name, unless the script has done that.
fn with_method(method: &str, name: &str) -> String {
    let first_word = name
        .split(|char: char| !char.is_alphanumeric())
        .next()
        .unwrap_or_default();
    let is_scheme = name[first_word.len()..].starts_with("://");
    if method.is_empty() || (first_word.eq_ignore_ascii_case(method) && !is_scheme) {
        name.to_owned()
    } else {
        format!("{method} {name}")
    }
}

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct ProtocolCounts {
    /// 0 in results up to version 0.7, like `browser`.
    http: Attempts,
    websocket: Attempts,
    grpc: Attempts,
    browser: Attempts,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Attempts {
    pub requests: u64,
    pub failed: u64,
}

impl Attempts {
    /// Adds numbers that may come from anyone, and keeps the sums small enough to be added up again.
    pub fn add(&mut self, other: Self) {
        self.requests = clean_count(self.requests.saturating_add(other.requests));
        self.failed = clean_count(self.failed.saturating_add(other.failed));
    }

    /// From 0 to 1. None without requests.
    pub fn failed_share(self) -> Option<f64> {
        (self.requests > 0).then(|| self.failed as f64 / self.requests as f64)
    }
}

impl ProtocolCounts {
    pub fn get(&self, protocol: Protocol) -> Attempts {
        match protocol {
            Protocol::Http => self.http,
            Protocol::Browser => self.browser,
            Protocol::WebSocket => self.websocket,
            Protocol::Grpc => self.grpc,
        }
    }

    pub fn add(&mut self, protocol: Protocol, attempts: Attempts) {
        let sum = match protocol {
            Protocol::Http => &mut self.http,
            Protocol::Browser => &mut self.browser,
            Protocol::WebSocket => &mut self.websocket,
            Protocol::Grpc => &mut self.grpc,
        };
        sum.add(attempts);
    }

    /// The highest share of failed requests in any protocol. None without requests.
    ///
    /// `http_share`: the rate of `http_req_failed`.
    pub fn highest_failed_share(&self, http_share: Option<f64>) -> Option<f64> {
        let shares = Protocol::ALL.map(|protocol| self.get(protocol).failed_share());
        shares
            .into_iter()
            .chain([http_share])
            .flatten()
            .reduce(f64::max)
    }
}
