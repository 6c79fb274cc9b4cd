//! The record of a request. This is the only place that knows which of k6's samples are requests, and which failed.

use std::sync::Arc;

use program::url_text::{without_ids, without_url_secrets};
use protocol::error_message::shortened;
use protocol::measurements::GroupPath;
use protocol::{FailureCause, Protocol, Shortage};

use super::Tags;
use super::groups::path_of_tag;
use crate::health::shortage_of_error;
use crate::steady_time::SteadyTime;

/// How many characters of a name, and of a reason, are kept.
const MAX_TEXT_LEN: usize = 200;
/// The tags that tell which gRPC method the script called.
const TAGS_OF_CALL: [&str; 3] = ["name", "url", "method"];

/// A request that has finished.
pub struct Request {
    pub tags: Arc<RequestTags>,
    /// The time of its samples.
    pub at: SteadyTime,
    pub milliseconds: f64,
    pub has_failed: bool,
}

/// What all requests with the same tags have in common.
#[derive(Debug)]
pub struct RequestTags {
    /// Such as `GET http://shop/orders/{id}`.
    pub name: String,
    pub protocol: Protocol,
    /// None in setup() and teardown().
    pub scenario: Option<String>,
    /// A [`GroupPath::key`].
    pub group: Option<String>,
    /// Why such a request failed, if it did.
    failure: RequestFailure,
    /// Whether the tags show that it failed. For HTTP, only a later sample does.
    shows_failure: bool,
}

#[derive(Debug)]
pub struct RequestFailure {
    /// Such as `status 503`.
    pub reason: String,
    /// Whether no response came, as after a timeout.
    pub is_unanswered: bool,
    /// The resource that the runner ran out of, such as ports. None if the request failed for another reason.
    pub shortage: Option<Shortage>,
}

impl Request {
    pub fn new(tags: &Arc<RequestTags>, at: SteadyTime, milliseconds: f64) -> Self {
        Self {
            tags: Arc::clone(tags),
            at,
            milliseconds,
            has_failed: tags.shows_failure,
        }
    }

    pub fn failure(&self) -> Option<&RequestFailure> {
        self.has_failed.then_some(&self.tags.failure)
    }
}

impl RequestTags {
    /// None unless the sample is the duration of a request that the script made.
    ///
    /// `scenario`: the one that the sample belongs to. None in setup() and teardown().
    pub fn from_sample(metric: &str, tags: &impl Tags, scenario: Option<&str>) -> Option<Self> {
        let protocol = Protocol::from_duration_metric(metric)?;
        if protocol == Protocol::Grpc && is_call_of_k6(tags) {
            return None;
        }
        Some(Self {
            name: name(protocol, tags),
            protocol,
            scenario: scenario.map(str::to_owned),
            group: scenario.and_then(|scenario| group_key(scenario, tags)),
            failure: failure(protocol, tags),
            shows_failure: shows_failure(protocol, tags),
        })
    }
}

/// The [`GroupPath::key`] of a sample. None outside any group.
pub fn group_key(scenario: &str, tags: &impl Tags) -> Option<String> {
    let names = path_of_tag(tags.get("group"));
    let path = GroupPath::from_tag(scenario, &names)?;
    Some(shortened(&path.key(), MAX_TEXT_LEN))
}

/// k6 makes gRPC calls of its own, such as those for reflection. They have none of the tags of a call.
fn is_call_of_k6(tags: &impl Tags) -> bool {
    let can_tell = TAGS_OF_CALL.iter().any(|tag| tags.is_enabled(tag));
    can_tell && TAGS_OF_CALL.iter().all(|tag| tags.get(tag).is_empty())
}

fn name(protocol: Protocol, tags: &impl Tags) -> String {
    // `k6/ws` sets no name by itself.
    let name = match (tags.get("name"), tags.get("url")) {
        ("", "") => "(systemTags lacks name)".to_owned(),
        ("", url) => without_ids(url),
        (name, _) => without_ids(name),
    };
    shortened(&protocol.request_name(tags.get("method"), &name), MAX_TEXT_LEN)
}

fn shows_failure(protocol: Protocol, tags: &impl Tags) -> bool {
    let status = tags.get("status");
    match protocol {
        // The script decides which statuses it expects.
        Protocol::Http => false,
        Protocol::Browser => status.parse().is_ok_and(|status: u16| status >= 400),
        // 0 is OK. 1 means that the script cancelled the call, for instance by closing the client of an open stream.
        Protocol::Grpc => !matches!(status, "" | "0" | "1"),
        Protocol::WebSocket => tags.is_enabled("status") && status != "101",
    }
}

fn failure(protocol: Protocol, tags: &impl Tags) -> RequestFailure {
    let error = tags.get("error");
    let status = tags.get("status");
    let reason = if !error.is_empty() {
        // A Go error may name the connection: `read tcp 127.0.0.1:40312->127.0.0.1:80: connection reset`. Drop that
        // word, because the local port changes each time, and would give every failure a different reason.
        let mut words: Vec<&str> = error.split_whitespace().collect();
        words.retain(|word| !word.contains("->"));
        shortened(&without_url_secrets(&words.join(" ")), MAX_TEXT_LEN)
    } else if !status.is_empty() || tags.is_enabled("status") {
        match FailureCause::from_status(status) {
            // k6 has no tag for the error of a WebSocket, which may have been refused at once.
            FailureCause::NoResponse if protocol == Protocol::WebSocket => {
                "did not connect".to_owned()
            }
            cause => cause.to_string(),
        }
    } else {
        FailureCause::Unknown.to_string()
    };
    let is_unanswered = !error.is_empty() || status == "0";
    RequestFailure { reason, is_unanswered, shortage: shortage_of_error(error) }
}
