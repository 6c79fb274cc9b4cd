//! The metrics that each k6 has.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::{Kind, without_tags};

/// k6's built-in metrics. Each row lists a type, what its values are, and names separated by spaces.
pub const BUILT_IN_METRICS: [(Kind, &str, &str); 5] = [
    (Kind::Gauge, "default", "vus vus_max"),
    (Kind::Rate, "default", "checks http_req_failed browser_http_req_failed"),
    (
        Kind::Counter,
        "data",
        "data_sent data_received browser_data_sent browser_data_received",
    ),
    (
        Kind::Counter,
        "default",
        "iterations dropped_iterations http_reqs ws_sessions ws_msgs_sent ws_msgs_received grpc_streams \
         grpc_streams_msgs_sent grpc_streams_msgs_received",
    ),
    (
        Kind::Trend,
        "time",
        "iteration_duration group_duration http_req_duration http_req_blocked http_req_connecting \
         http_req_tls_handshaking http_req_sending http_req_waiting http_req_receiving ws_session_duration \
         ws_connecting ws_ping grpc_req_duration browser_http_req_duration",
    ),
];

/// The type of one of k6's own metrics, which may have tags. None for any other metric.
pub fn built_in_kind(metric: &str) -> Option<Kind> {
    built_in_metric(without_tags(metric)).map(|(kind, _contains)| kind)
}

/// The type of the metric with exactly this name, and what its values are.
pub fn built_in_metric(name: &str) -> Option<(Kind, &'static str)> {
    static BY_NAME: LazyLock<BTreeMap<&str, (Kind, &str)>> = LazyLock::new(|| {
        let mut by_name = BTreeMap::new();
        for (kind, contains, names) in BUILT_IN_METRICS {
            by_name.extend(
                names
                    .split_whitespace()
                    .map(|name| (name, (kind, contains))),
            );
        }
        by_name
    });
    BY_NAME.get(name).copied()
}
