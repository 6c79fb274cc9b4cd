//! What the tags of a sample say about its request: its name, and why it failed.

use protocol::error_message::shortened;
use protocol::{Shortage, WEBSOCKET_METHOD};

use super::Tags;
use crate::health::shortage_of_error;
use crate::url_text::{without_ids, without_url_secrets};

/// How many characters of a name, and of a reason, are kept.
const LONGEST_TEXT: usize = 200;

#[derive(Debug, Clone)]
pub struct Failure {
    /// Such as `status 503`.
    pub reason: String,
    /// The resource that the runner ran out of, such as ports. None if the request failed for another reason.
    pub shortage: Option<Shortage>,
}

/// The method and the name of an HTTP or gRPC request, such as `GET http://shop/orders/{id}`.
pub fn request_name(tags: &impl Tags) -> String {
    name_with_method(tags.get("method"), tags)
}

pub fn websocket_name(tags: &impl Tags) -> String {
    name_with_method(WEBSOCKET_METHOD, tags)
}

fn name_with_method(method: &str, tags: &impl Tags) -> String {
    // `k6/ws` sets no name by itself.
    let name = match tags.get("name") {
        "" => tags.get("url"),
        name => name,
    };
    // The script's option `systemTags` can omit the method or the name, so a space may be left over.
    shortened(format!("{method} {}", without_ids(name)).trim(), LONGEST_TEXT)
}

/// Why a request with these tags failed, if it did.
pub fn failure(tags: &impl Tags) -> Failure {
    let error = tags.get("error");
    let reason = if error.is_empty() {
        format!("status {}", tags.get("status"))
    } else {
        // A Go error may name the connection: `read tcp 127.0.0.1:40312->127.0.0.1:80: connection reset`. Drop that
        // word, because the local port changes each time, and would give every failure a different reason.
        let mut words: Vec<&str> = error.split_whitespace().collect();
        words.retain(|word| !word.contains("->"));
        shortened(&without_url_secrets(&words.join(" ")), LONGEST_TEXT)
    };
    Failure { reason, shortage: shortage_of_error(error) }
}

/// None if the call succeeded, or if `systemTags` omits its status.
pub fn grpc_failure(tags: &impl Tags) -> Option<Failure> {
    match tags.get("status") {
        // 0 is OK. 1 means that the script cancelled the call, for instance by closing the client of an open stream.
        "" | "0" | "1" => None,
        _ => Some(failure(tags)),
    }
}

/// None if the handshake succeeded, or if `systemTags` omits its status.
pub fn websocket_failure(tags: &impl Tags) -> Option<Failure> {
    match tags.get("status") {
        "101" => None,
        // k6 has no tag for the error of a WebSocket.
        "" => tags
            .is_enabled("status")
            .then(|| Failure { reason: "no response".to_owned(), shortage: None }),
        _ => Some(failure(tags)),
    }
}
