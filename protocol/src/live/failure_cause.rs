//! Writes and reads the reasons in [`LiveMetrics::failures`]. Agents of all versions report them as text.

use std::fmt;

use crate::{LiveMetrics, OTHERS};

const NO_STATUS_TAG: &str = "(systemTags lacks status)";

/// Why a request failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// The response had this status. Those of gRPC are below 100, and all others from 100 on.
    Status(u16),
    /// There was an error instead, such as a refused connection or a timeout.
    NoResponse,
    Unknown,
}

impl FailureCause {
    /// `failure`: such as `GET /orders: status 503`.
    fn parse(failure: &str) -> Self {
        let reason = failure.rsplit(": ").next().unwrap_or_default();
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
        failures.map(|(failure, count)| (FailureCause::parse(failure), count))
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
    fn a_cause_is_read_from_the_end_of_a_failure() {
        for (failure, expected) in [
            ("GET step: 1: status 503", Status(503)),
            ("/shop.Cart/Get: status 5", Status(5)),
            ("GET status 404: dial: connection refused", NoResponse),
            ("WS ws://shop: status 0", NoResponse),
            ("GET /: others", Unknown),
            ("others", Unknown),
        ] {
            assert_eq!(FailureCause::parse(failure), expected, "{failure}");
        }
        for cause in [Status(429), NoResponse, Unknown] {
            assert_eq!(FailureCause::parse(&format!("GET /: {cause}")), cause);
        }
    }
}
