//! Which request failed, and why. Agents of all versions send that as one text, which is taken apart only here.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::{LiveMetrics, OTHERS};

const NO_STATUS_TAG: &str = "(systemTags lacks status)";
const SEPARATOR: &str = ": ";

/// Such as `GET /orders: status 503`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct Failure {
    text: String,
    name_length: Option<usize>,
    pub cause: FailureCause,
}

impl Failure {
    /// `is_name`: whether the runner has requests of this name. Both the name and the reason may have colons.
    pub fn read(text: String, is_name: impl Fn(&str) -> bool) -> Self {
        let mut separators = text.rmatch_indices(SEPARATOR).map(|(position, _)| position);
        let after_known_name = separators.find(|position| is_name(&text[..*position]));
        let name_length = after_known_name.or_else(|| text.find(SEPARATOR));
        let cause = FailureCause::from_reason(text.rsplit(SEPARATOR).next().unwrap_or_default());
        Self { text, name_length, cause }
    }

    /// None for the failures that were added up as [`OTHERS`].
    pub fn name(&self) -> Option<&str> {
        Some(&self.text[..self.name_length?])
    }

    pub fn reason(&self) -> &str {
        let start = self
            .name_length
            .map_or_default(|length| length + SEPARATOR.len());
        &self.text[start..]
    }

    /// k6 says `request timeout`, or `dial: i/o timeout` if the target did not accept the connection.
    pub fn is_timeout(&self) -> bool {
        self.reason().ends_with("timeout")
    }

    pub fn text(&self) -> &str {
        &self.text
    }
}

/// The name ends at the first colon.
impl From<String> for Failure {
    fn from(text: String) -> Self {
        Self::read(text, |_name| false)
    }
}

impl From<Failure> for String {
    fn from(failure: Failure) -> Self {
        failure.text
    }
}

/// Why a request failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum FailureCause {
    /// The response had this status. Those of gRPC are below 100, and all others from 100 on.
    Status(u16),
    /// There was an error instead, such as a refused connection or a timeout.
    NoResponse,
    Unknown,
}

impl FailureCause {
    fn from_reason(reason: &str) -> Self {
        if reason == OTHERS || reason == NO_STATUS_TAG {
            return Self::Unknown;
        }
        Self::from_status(reason.strip_prefix("status ").unwrap_or_default())
    }

    /// `tag`: a failed request's tag `status`, which is 0 or empty without a response.
    pub fn from_status(tag: &str) -> Self {
        match tag.parse() {
            Ok(status @ 1..) => Self::Status(status),
            _ => Self::NoResponse,
        }
    }
}

/// The reason for a request that has no tag `error`.
impl fmt::Display for FailureCause {
    fn fmt(&self, formatter: &mut fmt::Formatter) -> fmt::Result {
        match self {
            Self::Status(status) => write!(formatter, "status {status}"),
            Self::NoResponse => formatter.write_str("no response"),
            Self::Unknown => formatter.write_str(NO_STATUS_TAG),
        }
    }
}

impl LiveMetrics {
    /// The causes with their numbers of requests, the most frequent first. A cause comes once for each request name.
    pub fn failure_causes(&self) -> impl Iterator<Item = (FailureCause, u64)> {
        let failures = self.failures().into_iter();
        failures.map(|(failure, count)| (failure.cause, count))
    }

    /// How many requests failed for such a cause.
    pub fn count_failures(&self, is_counted: impl Fn(FailureCause) -> bool) -> u64 {
        let mut sum: u64 = 0;
        for (cause, count) in self.failure_causes() {
            if is_counted(cause) {
                sum = sum.saturating_add(count);
            }
        }
        sum
    }
}

#[cfg(test)]
mod tests {
    use super::FailureCause::{NoResponse, Status, Unknown};
    use super::*;

    #[test]
    fn a_failure_has_a_name_a_reason_and_a_cause() {
        for (text, name, reason, cause) in [
            ("GET step: 1: status 503", Some("GET step: 1"), "status 503", Status(503)),
            ("/shop.Cart/Get: status 5", Some("/shop.Cart/Get"), "status 5", Status(5)),
            (
                "GET status 404: dial: refused",
                Some("GET status 404"),
                "dial: refused",
                NoResponse,
            ),
            ("WS ws://shop: status 0", Some("WS ws://shop"), "status 0", NoResponse),
            ("GET /: others", Some("GET /"), "others", Unknown),
            ("others", None, "others", Unknown),
        ] {
            let failure = Failure::read(text.to_owned(), |name| name == "GET step: 1");
            assert_eq!((failure.name(), failure.reason(), failure.cause), (name, reason, cause));
            assert_eq!(String::from(failure), text);
        }
        for cause in [Status(429), NoResponse, Unknown] {
            assert_eq!(Failure::from(format!("GET /: {cause}")).cause, cause);
        }
    }
}
