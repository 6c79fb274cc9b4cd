//! Which numbers of a run are compared, and which of them `--baseline-fail` judges.

use protocol::clean::clean_text;
use protocol::{Attempts, Protocol, duration_metric};

use super::throughput::{Rates, rates};
use crate::Unit;
use crate::compare::difference::{ComparedValue, Difference, Quantity};
use crate::summary_file::{Metrics, SummaryFile};

/// k6's own Counters of which fewer per second are worse.
const THROUGHPUTS: [&str; 8] = [
    "http_reqs",
    "iterations",
    "grpc_streams",
    "grpc_streams_msgs_received",
    "grpc_streams_msgs_sent",
    "ws_sessions",
    "ws_msgs_received",
    "ws_msgs_sent",
];
/// k6's own Rates. What a script's own Rate counts is unknown.
const SHARES: [&str; 3] = ["http_req_failed", "checks", "browser_http_req_failed"];
/// A time is judged by the first of these that both sides have. k6's own files have only those that the script chose.
const JUDGED_STATISTICS: [&str; 6] = ["p(95)", "p(99)", "p(90)", "p(99.9)", "med", "avg"];
const SHOWN_STATISTICS: [&str; 2] = ["med", "p(99)"];
/// How many request names are compared at most.
const MAX_REQUEST_NAMES: usize = 10;

pub struct ComparedRuns<'a> {
    pub now: &'a SummaryFile,
    pub before: &'a [&'a SummaryFile],
    pub has_same_plan: bool,
    pub allowed_change: Option<f64>,
}

/// The names of the metrics that a gate should judge, but cannot.
#[derive(Default)]
pub struct Gaps {
    /// All earlier runs have them, but this one does not.
    pub lost: Vec<String>,
    /// Only this run has them.
    pub new_times: Vec<String>,
    pub without_common_statistic: Vec<String>,
    pub of_unknown_unit: Vec<String>,
}

/// The metrics of all runners, or of one script's, on both sides.
struct Part<'a> {
    script: Option<&'a str>,
    now: &'a Metrics,
    before: Vec<&'a Metrics>,
}

impl ComparedRuns<'_> {
    pub fn differences(&self) -> Vec<Difference> {
        let whole = self.whole();
        let mut all = Vec::new();
        all.extend(
            THROUGHPUTS
                .iter()
                .filter_map(|metric| self.throughput(metric)),
        );
        all.extend(
            SHARES
                .iter()
                .filter_map(|metric| self.share(&whole, metric)),
        );
        for metric in main_trends(whole.now) {
            all.extend(self.trend(&whole, metric));
        }
        // `http_req_failed` is among the shares above.
        for protocol in [Protocol::WebSocket, Protocol::Grpc, Protocol::Browser] {
            all.extend(self.failures_of(protocol));
        }
        // A small script hides in the sum.
        for script in self.scripts() {
            all.extend(self.value(&script, "http_req_duration", "p(95)", Quantity::Time, true));
            all.extend(self.share(&script, "http_req_failed"));
            all.extend(self.share(&script, "checks"));
        }
        all.extend(self.slowest_requests());
        all
    }

    pub fn gaps(&self) -> Gaps {
        let whole = self.whole();
        let mut gaps = Gaps { lost: self.lost_metrics(&whole), ..Gaps::default() };
        for script in self.scripts() {
            for metric in self.lost_metrics(&script) {
                if !gaps.lost.contains(&metric) {
                    gaps.lost.push(script.name_of(&metric));
                }
            }
        }
        for metric in main_trends(whole.now) {
            let unit = self.unit(metric);
            let is_time = unit == Some(Unit::Time);
            let is_new = !whole.before.iter().any(|run| run.has_samples(metric));
            if unit.is_none() {
                gaps.of_unknown_unit.push(clean_text(metric));
            } else if is_time && is_new {
                gaps.new_times.push(clean_text(metric));
            } else if is_time && whole.common_statistic(metric).is_none() {
                gaps.without_common_statistic.push(clean_text(metric));
            }
        }
        gaps
    }

    fn whole(&self) -> Part<'_> {
        let before = self.before.iter().map(|run| &run.metrics).collect();
        Part { script: None, now: &self.now.metrics, before }
    }

    fn scripts(&self) -> Vec<Part<'_>> {
        let mut parts = Vec::new();
        for now in &self.now.tminus.run.scripts {
            let earlier = self.before.iter().flat_map(|run| &run.tminus.run.scripts);
            let same = earlier.filter(|before| before.script == now.script);
            let before = same.map(|script| &script.metrics).collect();
            parts.push(Part { script: Some(&now.script), now: &now.metrics, before });
        }
        parts
    }

    /// None if no file says what the metric measures.
    fn unit(&self, metric: &str) -> Option<Unit> {
        let earlier_unit = self.before.iter().find_map(|run| run.unit(metric));
        self.now.unit(metric).or(earlier_unit)
    }

    /// None if this run or all earlier ones have no samples of the metric.
    fn value(
        &self,
        part: &Part,
        metric: &str,
        statistic: &str,
        quantity: Quantity,
        is_judged: bool,
    ) -> Option<Difference> {
        let now = part.now.value(metric, statistic)?;
        let before = part.earlier_values(metric, statistic);
        let metric = &part.name_of(metric);
        let value = ComparedValue { metric, statistic, quantity, is_judged, now, before };
        Difference::new(value, self.allowed_change)
    }

    fn throughput(&self, metric: &str) -> Option<Difference> {
        let Rates { now, before } = rates(metric, self.now, self.before)?;
        let is_judged = self.has_same_plan;
        let quantity = if is_judged {
            Quantity::Throughput
        } else {
            Quantity::OtherThroughput
        };
        let value = ComparedValue { metric, statistic: "rate", quantity, is_judged, now, before };
        Difference::new(value, self.allowed_change)
    }

    fn share(&self, part: &Part, metric: &str) -> Option<Difference> {
        let attempts = part.now.value(metric, "passes")? + part.now.value(metric, "fails")?;
        let quantity = if metric == "checks" {
            Quantity::PassedShare { attempts }
        } else {
            Quantity::FailedShare { attempts }
        };
        self.value(part, metric, "rate", quantity, true)
    }

    fn trend(&self, part: &Part, metric: &str) -> Vec<Difference> {
        let Some(main) = part.common_statistic(metric) else {
            return Vec::new();
        };
        // Only for times is higher known to be worse. In another Trend, such as items sold, higher may be better.
        let is_time = self.unit(metric) == Some(Unit::Time);
        let quantity = if is_time { Quantity::Time } else { Quantity::Other };
        let mut all = Vec::new();
        for statistic in SHOWN_STATISTICS.into_iter().filter(|shown| *shown != main) {
            all.extend(self.value(part, metric, statistic, quantity, false));
        }
        all.extend(self.value(part, metric, main, quantity, is_time));
        all
    }

    fn failures_of(&self, protocol: Protocol) -> Option<Difference> {
        let now = self.now.tminus.run.protocols.of(protocol);
        let earlier = self
            .before
            .iter()
            .map(|run| run.tminus.run.protocols.of(protocol));
        let value = ComparedValue {
            metric: &format!("failed {}", protocol.requests_noun()),
            statistic: "rate",
            quantity: Quantity::FailedShare { attempts: now.requests as f64 },
            is_judged: true,
            now: now.failed_share()?,
            before: earlier.filter_map(Attempts::failed_share).collect(),
        };
        Difference::new(value, self.allowed_change)
    }

    /// The p(95) of the requests that are or were the slowest, by name.
    fn slowest_requests(&self) -> Vec<Difference> {
        let names = self.now.tminus.run.by_request.keys();
        if names.len() < 2 {
            // With a single request name, this would only repeat the comparison of all requests.
            return Vec::new();
        }
        let mut all = Vec::from_iter(names.filter_map(|name| self.request(name)));
        let slowness = |request: &Difference| request.now.max(request.before.median);
        all.sort_by(|one, other| slowness(other).total_cmp(&slowness(one)));
        all.truncate(MAX_REQUEST_NAMES);
        all
    }

    fn request(&self, name: &str) -> Option<Difference> {
        let p95_in = |run: &SummaryFile| run.tminus.run.by_request.get(name)?.latency.p95;
        let duration = duration_metric(name, &self.now.tminus.run.protocols);
        let value = ComparedValue {
            metric: &format!("{duration}{{name:{name}}}"),
            statistic: "p(95)",
            quantity: Quantity::Time,
            is_judged: false,
            now: p95_in(self.now)?,
            before: self.before.iter().copied().filter_map(p95_in).collect(),
        };
        Some(Difference { request: Some(clean_text(name)), ..Difference::new(value, None)? })
    }

    /// The metrics that could fail the run, and that all earlier runs have, but this one lacks.
    fn lost_metrics(&self, part: &Part) -> Vec<String> {
        let Some(first) = part.before.first() else {
            return Vec::new();
        };
        let may_be_time = |metric: &&str| self.unit(metric).is_none_or(|unit| unit == Unit::Time);
        let times = main_trends(first).filter(may_be_time);
        let mut lost = Vec::new();
        for metric in times.chain(SHARES).chain(THROUGHPUTS) {
            let was_measured = part.before.iter().all(|run| run.has_samples(metric));
            if was_measured && !part.now.has_samples(metric) {
                lost.push(clean_text(metric));
            }
        }
        lost
    }
}

impl Part<'_> {
    /// As in a threshold: `checks{script:pay}`.
    fn name_of(&self, metric: &str) -> String {
        match self.script {
            Some(script) => format!("{metric}{{script:{}}}", clean_text(script)),
            None => metric.to_owned(),
        }
    }

    fn earlier_values(&self, metric: &str, statistic: &str) -> Vec<f64> {
        self.before
            .iter()
            .filter_map(|run| run.value(metric, statistic))
            .collect()
    }

    fn common_statistic(&self, trend: &str) -> Option<&'static str> {
        JUDGED_STATISTICS.into_iter().find(|statistic| {
            self.now.value(trend, statistic).is_some()
                && !self.earlier_values(trend, statistic).is_empty()
        })
    }
}

/// Submetrics and the phases of a request, such as `http_req_waiting`, say less than its whole duration.
fn main_trends(metrics: &Metrics) -> impl Iterator<Item = &str> {
    metrics.trends().filter(|metric| {
        let is_phase = metric.starts_with("http_req_") && *metric != "http_req_duration";
        !is_phase && !metric.contains('{')
    })
}
