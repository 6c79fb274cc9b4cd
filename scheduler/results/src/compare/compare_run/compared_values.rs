//! Which numbers of a run are compared, and which of them `--baseline-fail` judges.

use std::collections::BTreeSet;

use protocol::clean::clean_text;
use protocol::{Attempts, Protocol, without_tags};

use super::endpoints::{most_important, named_requests};
use super::throughput::{Rates, rates};
use crate::Unit;
use crate::compare::difference::{ComparedValue, Difference, Quantity};
use crate::compare::failed_shares::had_more_failures;
use crate::compare::own_failures::own_failure_differences;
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
/// k6's own Rates.
const SHARES: [&str; 3] = ["http_req_failed", "checks", "browser_http_req_failed"];
/// A time is judged by the first of these that both sides have. k6's own files have only those that the script chose.
const JUDGED_STATISTICS: [&str; 6] = ["p(95)", "p(99)", "p(90)", "p(99.9)", "med", "avg"];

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
        all.extend(own_failure_differences(self.now, self.before, self.allowed_change));
        for metric in main_trends(whole.now) {
            all.extend(self.trend(&whole, metric));
        }
        // `http_req_failed` is among the shares above.
        for protocol in [Protocol::WebSocket, Protocol::Grpc, Protocol::Browser] {
            all.extend(self.failures_of(protocol));
        }
        // A small script hides in the sum.
        for script in self.scripts() {
            all.extend(self.percentile(&script, "http_req_duration", "p(95)", Quantity::Time));
            all.extend(self.share(&script, "http_req_failed"));
            all.extend(self.share(&script, "checks"));
        }
        excuse_rates_of_one_slow_iteration(&mut all);
        let requests = named_requests(self.now, self.before);
        let mut tagged = self.tagged_metrics(&whole);
        tagged.retain(|value| {
            !requests
                .iter()
                .any(|request| request.metric == value.metric)
        });
        all.extend(requests);
        all.extend(tagged);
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
        let base_name = without_tags(metric);
        let earlier_unit = self.before.iter().find_map(|run| run.unit(base_name));
        self.now.unit(base_name).or(earlier_unit)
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
        // Looping VUs send more requests if these fail at once.
        let is_inflated = self
            .before
            .iter()
            .all(|run| had_more_failures(run, self.now));
        let is_judged = self.has_same_plan && !is_inflated;
        let quantity = if self.has_same_plan {
            Quantity::Throughput
        } else {
            Quantity::OtherThroughput
        };
        let value = ComparedValue { metric, statistic: "rate", quantity, is_judged, now, before };
        Difference::new(value, self.allowed_change)
    }

    fn share(&self, part: &Part, metric: &str) -> Option<Difference> {
        let attempts = part.now.value(metric, "passes")? + part.now.value(metric, "fails")?;
        let quantity = if without_tags(metric) == "checks" {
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
        if main != "med" {
            all.extend(self.value(part, metric, "med", quantity, false));
        }
        if main != "p(99)" && !metric.contains('{') {
            all.extend(self.value(part, metric, "p(99)", quantity, false));
        }
        all.extend(self.percentile(part, metric, main, quantity));
        for median in all
            .iter_mut()
            .filter(|value| is_time && value.statistic == "med")
        {
            median.look_for_jump(part.fewest_samples(metric));
        }
        all
    }

    /// A Trend's main statistic. The gate judges it only if the Trend is a time.
    fn percentile(
        &self,
        part: &Part,
        metric: &str,
        statistic: &str,
        quantity: Quantity,
    ) -> Option<Difference> {
        let is_judged = quantity == Quantity::Time;
        let mut percentile = self.value(part, metric, statistic, quantity, is_judged)?;
        if let Some(median) = self.value(part, metric, "med", quantity, false) {
            percentile.doubt_one_sample(part.fewest_samples(metric), &median, self.allowed_change);
        }
        Some(percentile)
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

    /// The times and shares with tags, such as `http_req_duration{name:pay}`, that have a threshold on either side.
    fn tagged_metrics(&self, whole: &Part) -> Vec<Difference> {
        let all_runs = whole.before.iter().chain([&whole.now]);
        let thresholds = all_runs.flat_map(|run| run.thresholds());
        let mut metrics = BTreeSet::from_iter(thresholds.map(|(metric, _expression)| metric));
        metrics.retain(|metric| metric.contains('{'));
        let mut times = Vec::new();
        let mut shares = Vec::new();
        for metric in metrics {
            if SHARES.contains(&without_tags(metric)) {
                shares.extend(self.share(whole, metric).map(|share| vec![share]));
            } else if self.unit(metric) == Some(Unit::Time) {
                times.push(self.trend(whole, metric));
            }
        }
        let mut all = [most_important(times), most_important(shares)].concat();
        all.iter_mut().for_each(Difference::only_show);
        all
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

    /// None if no run says how many samples it has.
    fn fewest_samples(&self, trend: &str) -> Option<f64> {
        let all_runs = self.before.iter().chain([&self.now]);
        let counts = all_runs.filter_map(|run| run.value(trend, "count"));
        counts.reduce(f64::min)
    }

    fn common_statistic(&self, trend: &str) -> Option<&'static str> {
        JUDGED_STATISTICS.into_iter().find(|statistic| {
            self.now.value(trend, statistic).is_some()
                && !self.earlier_values(trend, statistic).is_empty()
        })
    }
}

/// One slow iteration among ten lowers the rate of a VU too.
fn excuse_rates_of_one_slow_iteration(all: &mut [Difference]) {
    let is_slow_iteration =
        |value: &Difference| value.metric == "iteration_duration" && value.rests_on_one_sample;
    if !all.iter().any(is_slow_iteration) {
        return;
    }
    for rate in all {
        if rate.metric == "http_reqs" || rate.metric == "iterations" {
            rate.rests_on_one_sample = true;
            rate.put_down_to_noise();
        }
    }
}

/// Submetrics and the phases of a request, such as `http_req_waiting`, say less than its whole duration.
fn main_trends(metrics: &Metrics) -> impl Iterator<Item = &str> {
    metrics.trends().filter(|metric| {
        let is_phase = metric.starts_with("http_req_") && *metric != "http_req_duration";
        !is_phase && !metric.contains('{')
    })
}
