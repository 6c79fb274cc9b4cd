//! The numbers that people look for first. Add a new one here, and every format shows it.

use program::units::{number_text, percent_text};
use protocol::Protocol;
use record::{MANY_FAILED_REQUESTS, Peak, ScenarioRow};
use results::{CountedStage, Finding, LoadOverTime, MeasuredStage, State, Summary};

use crate::wording::common::values::{GOOD_REQUESTS, failed_share};
use crate::wording::load::counted_text::{failed_share_text, rough_rate_text};
use crate::wording::load::totals_text::{count_text, p95_range_text, share_of_total_text};

pub struct KeyMetric {
    pub name: &'static str,
    pub text: String,
    /// Whether a threshold on it failed.
    pub has_failed: bool,
    /// Whether it is one of k6's own metrics. The log lists those anyway, so it does not repeat them as key metrics.
    pub is_in_k6: bool,
}

/// The key metrics that come from k6's metrics, each as (name to show, metric, statistic).
const METRICS: [(&str, &str, &str); 7] = [
    ("Requests", "http_reqs", "count"),
    ("Request rate", "http_reqs", "rate"),
    ("Failed requests", "http_req_failed", "rate"),
    ("Median", "http_req_duration", "med"),
    ("95th percentile", "http_req_duration", "p(95)"),
    // Shown only if many requests failed, because quick failures make the latency of all requests look too good.
    ("95th percentile of good requests", GOOD_REQUESTS, "p(95)"),
    ("Checks", "checks", "rate"),
];

/// The key metrics of a measured test. Empty until it ends, because the runners report their results only then.
pub fn key_metrics(summary: &Summary) -> Vec<KeyMetric> {
    let mut key_metrics = Vec::new();
    let Some(measured) = summary.measured().filter(|_| summary.state == State::Ended) else {
        return key_metrics;
    };
    for (name, metric, statistic) in METRICS {
        let text = measured.merged.text(metric, statistic);
        let was_measured = !text.is_empty();
        let is_redundant = metric == GOOD_REQUESTS && failed_share(measured) < MANY_FAILED_REQUESTS;
        if !was_measured || is_redundant {
            continue;
        }
        let has_failed = has_failed_threshold(measured, metric, statistic);
        key_metrics.push(KeyMetric { name, text, has_failed, is_in_k6: true });
    }
    for (name, protocol) in [
        ("Failed WebSockets", Protocol::WebSocket),
        ("Failed gRPC calls", Protocol::Grpc),
        ("Failed browser requests", Protocol::Browser),
    ] {
        let attempts = measured.merged.live_metrics.protocols.get(protocol);
        if let Some(share) = attempts.failed_share() {
            let mut text = percent_text(share);
            if protocol == Protocol::Grpc {
                // k6 records nothing for a call that passes its deadline.
                text += &format!(" of {} answered", attempts.requests);
            }
            key_metrics.push(KeyMetric { name, text, has_failed: false, is_in_k6: false });
        }
    }
    // If the script plans a fixed number of iterations, show how many of them completed.
    if let Some(load) = measured.completed_iterations {
        let completed: f64 = measured
            .scenarios
            .iter()
            .map(ScenarioRow::completed_of_plan)
            .sum();
        // Round down, because 99.6% must not look like 100%.
        let percent = (100.0 * completed / load.planned).floor();
        let mut findings = summary.findings.iter();
        let misses_min_load = findings.any(|finding| matches!(finding, Finding::LoadTooSmall(_)));
        let mut text = format!("{percent}% of {}", number_text(load.planned));
        let cut_off = load.made - completed;
        if cut_off >= 1.0 {
            text += &format!(", and {} more ran until the end cut them off", number_text(cut_off));
        }
        // k6 may start one more in each runner, just as the time ends.
        let surplus: f64 = measured
            .scenarios
            .iter()
            .filter_map(ScenarioRow::unplanned_iterations)
            .sum();
        if surplus > 0.0 {
            text += &format!(", plus {surplus}");
        }
        key_metrics.push(KeyMetric {
            name: "Iterations completed",
            text,
            has_failed: misses_min_load,
            is_in_k6: false,
        });
    }
    let interruptions = measured.scenarios.iter().map(|row| row.load.interrupted);
    let interrupted = interruptions.fold(0, u64::saturating_add);
    if interrupted > 0 {
        key_metrics.push(KeyMetric {
            name: "Iterations interrupted",
            text: interrupted.to_string(),
            has_failed: false,
            is_in_k6: false,
        });
    }
    key_metrics
}

/// Whether a threshold on this statistic failed for all runners together.
fn has_failed_threshold(measured: &MeasuredStage, metric: &str, statistic: &str) -> bool {
    for threshold in &measured.thresholds {
        // With several scripts, a threshold that names one of them covers only the runners of that script.
        let covers_all_runners = threshold.script.is_none();
        let is_on_statistic = threshold.metric == metric && threshold.statistic == statistic;
        if covers_all_runners && is_on_statistic && threshold.has_failed() {
            return true;
        }
    }
    false
}

/// The key numbers of `--start-only` that are known of all runners.
pub fn counted_metrics(counted: &CountedStage) -> Vec<KeyMetric> {
    let peak = counted.whole_load().and_then(LoadOverTime::peak);
    let sum = counted.whole_totals();
    let counts = sum.map_or_default(|sum| sum.counts);
    let numbers = [
        ("Peak requests/s", peak.map(peak_text)),
        ("Requests", counts.requests.map(count_text)),
        ("Failed requests", share_of_total_text(counts.failed_requests, counts.requests)),
        ("Failed checks", share_of_total_text(counts.failed_checks, counts.checks)),
        ("Iterations", counts.iterations.map(count_text)),
        ("p(95) of the runners", sum.map(p95_range_text).filter(|text| !text.is_empty())),
    ];
    numbers
        .into_iter()
        .filter_map(|(name, text)| {
            Some(KeyMetric { name, text: text?, has_failed: false, is_in_k6: false })
        })
        .collect()
}

/// `72,000`, or `180 (97.20% failed)`
fn peak_text(peak: Peak) -> String {
    let rate = rough_rate_text(peak.requests_per_second);
    match failed_share_text(peak) {
        Some(share) => format!("{rate} ({share} failed)"),
        None => rate,
    }
}
