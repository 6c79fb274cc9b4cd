//! Compares a stage's result with earlier runs (`--baseline`). With `--baseline-fail`, a metric that got too much worse
//! fails the run.

use program::units::counted;
use protocol::{Attempts, Kind, Protocol, duration_metric};
use serde::Serialize;

use crate::baseline::{ENOUGH_RUNS, can_be_judged_by};
use crate::percentile::exact_percentile;
use crate::unit::Unit;
use crate::{Baseline, Finding, MergedResult, RequestRow, Summary};

/// To get a relative change, the difference is divided by the earlier value, but by no less than this. For example, if
/// 0% of the requests failed before and 0.2% fail now, the change is 0.002 / 0.01 = 20%, and not infinite.
const MIN_DIVISOR: f64 = 0.01;

/// A relative change below this is neither better nor worse, even if all earlier runs had exactly the same value.
const SMALLEST_CHANGE: f64 = 0.05;

/// If the latency changed by more than this share, but there are only few earlier runs, a note warns that the change
/// may be chance.
const NOTICEABLE_CHANGE: f64 = 0.1;

const CHECK: &str = "--baseline-fail";
const COMPARED_RATES: [(&str, Worse); 4] = [
    ("http_reqs", Worse::Lower),
    ("http_req_failed", Worse::Higher),
    ("iterations", Worse::Lower),
    ("checks", Worse::Lower),
];

/// How many request names are compared at most.
const MAX_REQUEST_NAMES: usize = 10;
/// If the latencies of the earlier runs differ from each other by more than this percentage, a note warns that they are
/// too noisy to compare with.
const MAX_SPREAD_PERCENT: f64 = 50.0;

/// Compares one number, such as the p(95) of `http_req_duration`, between this run and earlier runs.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Difference {
    pub metric: String,
    /// Such as `p(95)`.
    #[serde(rename = "method")]
    pub statistic: String,
    pub now: f64,
    pub before: EarlierValues,
    /// How much the number changed from the earlier runs' median, as a share of that median: 0.1 for 10% more.
    pub change: f64,
    /// The change in percentage points, if the number is itself a share, such as of failed requests.
    pub points: Option<f64>,
    /// Whether the number is outside the range of several earlier runs. A single run has no range.
    pub is_outside: bool,
    #[serde(skip)]
    pub meaning: Meaning,
    /// Whether the number is so much worse that it fails the run.
    pub fails: bool,
}

/// A number's values in the earlier runs.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(into = "[f64; 3]")]
pub struct EarlierValues {
    pub lowest: f64,
    pub median: f64,
    pub highest: f64,
}

impl From<EarlierValues> for [f64; 3] {
    fn from(values: EarlierValues) -> Self {
        [values.lowest, values.median, values.highest]
    }
}

/// Names a number to compare, such as the p(95) of `http_req_duration`.
pub(super) struct ComparedMetric {
    pub metric: String,
    pub statistic: &'static str,
    /// Whether a higher or a lower value is worse.
    pub worse: Worse,
}

/// What the difference from earlier runs means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Meaning {
    /// As before, or too small a difference to act on.
    Usual,
    Better,
    Worse,
    /// It is unknown whether such a change is good.
    Different,
}

/// Which direction is worse.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Worse {
    Higher,
    Lower,
    /// Neither direction is known to be worse. Such a number is shown, but never fails the run.
    Neither,
}

impl Worse {
    /// What it means that a number changed from `before` to `now`.
    fn meaning_of(self, now: f64, before: f64) -> Meaning {
        let is_higher = now > before;
        let is_worse = match self {
            Self::Higher => is_higher,
            Self::Lower => !is_higher,
            Self::Neither => return Meaning::Different,
        };
        if is_worse { Meaning::Worse } else { Meaning::Better }
    }
}

/// The comparison of a result with earlier runs.
#[derive(Default)]
pub(super) struct Comparison {
    pub differences: Vec<Difference>,
    /// Notes on why the comparison is incomplete or unreliable.
    pub findings: Vec<Finding>,
}

/// Compares a stage's measurements with earlier runs.
///
/// `allowed_change`: how much worse a number may be, as a share of the earlier value. None if no number can fail the
/// run.
pub(super) fn compare(
    summary: &Summary,
    baselines: &[Baseline],
    allowed_change: Option<f64>,
) -> Comparison {
    let Summary { stage, merged, .. } = summary;
    let mut comparison = Comparison::default();
    let mut baselines_of_stage = Vec::from_iter(baselines);
    baselines_of_stage.retain(|baseline| baseline.is_of_part(stage, merged.skipped()));
    let runs = baselines_of_stage.len();
    let findings = &mut comparison.findings;
    if baselines.is_empty() && allowed_change.is_some() {
        // This must pass, or a history could never begin.
        findings.push(Finding::note(
            "no earlier run of this test passed with the same load, so --baseline-fail has nothing to compare with",
        ));
    } else if runs == 0 && allowed_change.is_some() {
        findings.push(Finding::not_evaluated(
            CHECK,
            "--baseline is from another test or stage, or has another --skip-first",
        ));
    } else if runs < baselines.len() {
        findings.push(Finding::note(
            "some --baseline runs were not compared, because they are from another test or stage, or have another --skip-first",
        ));
    }
    let other_kind = Some(!summary.is_interleaved);
    if baselines
        .iter()
        .any(|baseline| baseline.is_interleaved() == other_kind)
    {
        findings.push(Finding::note(
            "latencies may differ from --baseline because only one of the runs interleaved its runners' arrivals",
        ));
    }
    // With too few earlier runs, a worse number may be chance. It then fails the run only if the user chose those runs.
    let can_fail = can_be_judged_by(&baselines_of_stage);
    let needs_more_runs_to_fail = allowed_change.is_some() && !can_fail;
    let enforced_change = if can_fail { allowed_change } else { None };

    let lost = lost_metrics(merged, &baselines_of_stage);
    if enforced_change.is_some() && !lost.is_empty() {
        let why =
            format!("unlike the earlier runs, this one has no samples of {}", lost.join(", "));
        findings.push(Finding::not_evaluated(CHECK, &why));
    }

    for compared in compared_metrics(merged) {
        let now = merged.value(&compared.metric, compared.statistic);
        let Some(now) = now.filter(|_| merged.has_samples(&compared.metric)) else {
            continue;
        };
        let value_in = |run: &&Baseline| run.value(&compared.metric, compared.statistic);
        let before = Vec::from_iter(baselines_of_stage.iter().filter_map(value_in));
        if before.is_empty() {
            continue;
        }
        // A Rate, such as `http_req_failed`, is a share from 0 to 1.
        let is_share = merged.kind(&compared.metric) == Some(Kind::Rate);
        let difference = Difference::new(compared, now, before, enforced_change);
        comparison
            .differences
            .push(if is_share { difference.with_points() } else { difference });
    }
    for protocol in Protocol::ALL {
        let now = merged.live_metrics.protocols.of(protocol).failed_share();
        let earlier = baselines_of_stage
            .iter()
            .map(|run| run.protocols().of(protocol));
        let before = Vec::from_iter(earlier.filter_map(Attempts::failed_share));
        if let Some(now) = now.filter(|_| !before.is_empty()) {
            let metric = format!("failed {}", protocol.requests_noun());
            let compared = ComparedMetric { metric, statistic: "rate", worse: Worse::Higher };
            let difference = Difference::new(compared, now, before, enforced_change);
            comparison.differences.push(difference.with_points());
        }
    }
    let differences_by_request = compare_requests(&merged.requests, &baselines_of_stage);
    comparison.differences.extend(differences_by_request);

    if enforced_change.is_some() && comparison.differences.is_empty() && lost.is_empty() {
        let why = "--baseline has no metrics to compare with";
        comparison.findings.push(Finding::not_evaluated(CHECK, why));
    }

    if needs_more_runs_to_fail && runs > 0 {
        comparison.findings.push(Finding::note(format!(
            "a change cannot be distinguished from noise with only {}, so --baseline-fail takes effect only with \
             {ENOUGH_RUNS} or more",
            counted(runs, "earlier run")
        )));
    } else if let Some(note) = doubt(&comparison.differences, runs) {
        // The note warns that the comparison is unreliable.
        comparison.findings.push(note);
    }
    comparison
}

/// The metrics that could fail the run, and that all earlier runs have, but this one lacks.
fn lost_metrics<'a>(merged: &MergedResult, baselines: &[&'a Baseline]) -> Vec<&'a str> {
    let mut lost = baselines
        .first()
        .map_or(Vec::new(), |first| first.metric_names());
    lost.retain(|metric| {
        let is_rate = COMPARED_RATES.iter().any(|(name, _)| name == metric);
        let statistic = if is_rate { "rate" } else { "p(95)" };
        let was_measured = baselines
            .iter()
            .all(|run| run.value(metric, statistic).is_some());
        was_measured && !is_detail(metric) && !merged.has_samples(metric)
    });
    lost
}

/// Submetrics and the phases of a request, such as `http_req_waiting`, say less than its whole duration.
fn is_detail(metric: &str) -> bool {
    let is_total = matches!(metric, "http_req_duration" | "http_req_failed");
    metric.contains('{') || (metric.starts_with("http_req_") && !is_total)
}

/// Compares the 95th percentile of the slowest requests, by name. This never fails the run.
fn compare_requests(slowest_first: &[RequestRow], baselines: &[&Baseline]) -> Vec<Difference> {
    const STATISTIC: &str = "p(95)";
    if slowest_first.len() < 2 {
        // With a single request name, this would only repeat the comparison of all requests.
        return Vec::new();
    }
    let mut differences = Vec::new();
    for RequestRow { name, p95, .. } in slowest_first.iter().take(MAX_REQUEST_NAMES) {
        let value_in = |run: &&Baseline| run.value_of_request(name, STATISTIC);
        let before = Vec::from_iter(baselines.iter().filter_map(value_in));
        if !before.is_empty() {
            let metric = format!("{}{{name:{name}}}", duration_metric(name));
            let compared = ComparedMetric { metric, statistic: STATISTIC, worse: Worse::Neither };
            differences.push(Difference::new(compared, *p95, before, None));
        }
    }
    differences
}

/// Returns a note if the comparison is unreliable: the earlier runs differ too much from each other, or the latency
/// changed, but there are too few runs to rule out chance.
fn doubt(differences: &[Difference], runs: usize) -> Option<Finding> {
    let latency = differences
        .iter()
        .find(|difference| difference.is("http_req_duration", "p(95)"))?;
    let EarlierValues { lowest, median, highest } = latency.before;
    let nonzero_median = median.max(f64::MIN_POSITIVE);
    // The spread of the earlier runs, relative to their median.
    let percent = 100.0 * (highest - lowest) / nonzero_median;
    if percent > MAX_SPREAD_PERCENT {
        return Some(Finding::note(format!(
            "the earlier runs vary too much for a comparison: by {percent:.0}% in p(95) of http_req_duration"
        )));
    }
    let has_changed = latency.change.abs() > NOTICEABLE_CHANGE;
    if runs < ENOUGH_RUNS && has_changed {
        return Some(Finding::note(format!(
            "a change cannot be distinguished from noise with only {}: compare with {ENOUGH_RUNS} or more",
            counted(runs, "earlier run")
        )));
    }
    None
}

/// The numbers to compare: the rates of some k6 metrics, and the median, p(95) and p(99) of most Trends.
fn compared_metrics(merged: &MergedResult) -> Vec<ComparedMetric> {
    let mut metrics = Vec::new();
    for (metric, worse) in COMPARED_RATES {
        metrics.push(ComparedMetric { metric: metric.to_owned(), statistic: "rate", worse });
    }
    for (metric, kind) in merged.metrics() {
        if kind != Kind::Trend || is_detail(metric) {
            continue;
        }
        // The median and p(99) are only shown. `Worse::Neither` keeps them from failing the run.
        for statistic in ["med", "p(99)"] {
            metrics.push(ComparedMetric {
                metric: metric.to_owned(),
                statistic,
                worse: Worse::Neither,
            });
        }
        // Only for times is higher known to be worse. In another Trend, such as items sold, higher may be better.
        let is_time = merged.unit(metric) == Unit::Time;
        metrics.push(ComparedMetric {
            metric: metric.to_owned(),
            statistic: "p(95)",
            worse: if is_time { Worse::Higher } else { Worse::Neither },
        });
    }
    metrics
}

impl Difference {
    /// For a number that is a share.
    fn with_points(self) -> Self {
        Self { points: Some(100.0 * (self.now - self.before.median)), ..self }
    }

    fn is(&self, metric: &str, statistic: &str) -> bool {
        self.metric == metric && self.statistic == statistic
    }

    /// - `before`: the values of the earlier runs, at least one.
    /// - `allowed_change`: how much worse the number may be, as a share of the earlier value. None if it cannot fail.
    pub(super) fn new(
        compared: ComparedMetric,
        now: f64,
        mut before: Vec<f64>,
        allowed_change: Option<f64>,
    ) -> Self {
        before.sort_by(f64::total_cmp);
        let lowest = before[0];
        let highest = before[before.len() - 1];
        let median = median(&before);
        let change = (now - median) / median.max(MIN_DIVISOR);

        let is_worse_than_all = match compared.worse {
            Worse::Higher => now > highest,
            Worse::Lower => now < lowest,
            Worse::Neither => false,
        };
        let exceeds_allowed_change =
            allowed_change.is_some_and(|allowed_change| change.abs() > allowed_change);
        let is_in_range = lowest <= now && now <= highest;
        // A single earlier run has no range to be outside of.
        let is_outside = before.len() > 1 && !is_in_range;
        let is_negligible = change.abs() < SMALLEST_CHANGE;
        let stands_out = is_outside && !is_negligible;
        let meaning = if stands_out {
            compared.worse.meaning_of(now, median)
        } else {
            Meaning::Usual
        };
        Self {
            metric: compared.metric,
            statistic: compared.statistic.to_owned(),
            now,
            before: EarlierValues { lowest, median, highest },
            change,
            points: None,
            is_outside,
            meaning,
            fails: is_worse_than_all && exceeds_allowed_change,
        }
    }
}

/// The median of some values. 0 if there are no values.
pub fn median(values: &[f64]) -> f64 {
    exact_percentile(values.to_vec(), 50.0)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use protocol::RunnerResult;
    use serde_json::json;

    use super::*;
    use crate::{Context, ExitReason, samples};

    #[test]
    fn only_what_is_worse_than_all_earlier_runs_fails() {
        use Worse::{Higher, Lower, Neither};
        let allowed_change = Some(0.1);
        for (metric, statistic, worse, now, before, fails) in [
            ("http_req_duration", "p(95)", Higher, 115.0, vec![100.0], true),
            ("http_req_duration", "p(95)", Higher, 105.0, vec![100.0], false),
            ("http_req_duration", "p(95)", Higher, 115.0, vec![120.0, 100.0, 90.0], false),
            ("http_req_duration", "med", Neither, 200.0, vec![100.0], false),
            ("http_req_duration", "p(95)", Higher, 50.0, vec![100.0], false),
            ("http_reqs", "rate", Lower, 50.0, vec![100.0], true),
            ("http_reqs", "rate", Lower, 200.0, vec![100.0], false),
            ("http_req_failed", "rate", Higher, 0.0005, vec![0.0], false),
            ("http_req_failed", "rate", Higher, 0.005, vec![0.0], true),
        ] {
            let compared = ComparedMetric { metric: metric.to_owned(), statistic, worse };
            let difference = Difference::new(compared, now, before, allowed_change);
            assert_eq!(difference.fails, fails, "{difference:?}");
        }
    }

    #[test]
    fn the_gate_waits_for_earlier_runs_that_nobody_has_chosen() {
        let requests = |rate: u64| json!({"http_reqs": {"count": 3 * rate, "rate": rate}});
        let before = json!({"metrics": requests(100)});
        let file = tempfile::NamedTempFile::new().expect("there is room");
        fs::write(file.path(), before.to_string()).expect("there is room");
        let path = file.path().to_string_lossy();
        let chosen = || Baseline::read(&path).expect("it is a result");
        let kept = || Baseline::from_history(before.clone());
        for (baselines, fails) in [
            (vec![kept()], false),
            (vec![kept(), kept()], false),
            (vec![kept(), kept(), kept()], true),
            (vec![chosen()], true),
        ] {
            let outcome = samples::outcome(vec![samples::finished("a", 0, requests(80))]);
            let runs = baselines.len();
            let context = Context { baselines, allowed_change: Some(0.1), ..Context::default() };
            let summary = samples::summary_in(&context, &outcome);
            assert_eq!(summary.reason == ExitReason::ThresholdFailed, fails, "{runs}");
            let takes_effect_later = |finding: &Finding| {
                finding
                    .text
                    .contains("--baseline-fail takes effect only with")
            };
            let waits = summary.findings.iter().any(takes_effect_later);
            assert_eq!(waits, !fails, "{runs}");
        }
    }

    #[test]
    fn more_refused_websockets_fail_the_run() {
        let protocols = |failed: u64| json!({"websocket": {"requests": 40, "failed": failed}});
        let outcome = samples::outcome(vec![samples::finished("a", 0, json!({}))]);
        let mut summary = samples::summary(&outcome);
        summary.merged.live_metrics.protocols =
            serde_json::from_value(protocols(20)).expect("they are counts");
        let before = Baseline::from_history(json!({"tminus": {"protocols": protocols(0)}}));
        let differences = compare(&summary, &vec![before; ENOUGH_RUNS], Some(0.1)).differences;
        assert_eq!((differences[0].points, differences[0].fails), (Some(50.0), true));
    }

    #[test]
    fn only_times_and_known_rates_fail_when_they_change() {
        let trend = json!({"avg": 1.0});
        let runner: RunnerResult = serde_json::from_value(json!({
            "metrics": {
                "http_req_duration": trend, "http_req_waiting": trend, "login_time": trend,
                "login_time{page:a}": trend, "items_sold": trend, "orders": {"count": 1, "rate": 1},
            },
            "units": {"http_req_duration": "time", "login_time": "time"},
        }))
        .expect("it is a result");
        let mut directions = BTreeMap::new();
        for compared in compared_metrics(&MergedResult::new(&[&runner])) {
            directions
                .insert(format!("{} {}", compared.metric, compared.statistic), compared.worse);
        }
        let expected = [
            ("checks rate", Worse::Lower),
            ("http_req_duration med", Worse::Neither),
            ("http_req_duration p(95)", Worse::Higher),
            ("http_req_duration p(99)", Worse::Neither),
            ("http_req_failed rate", Worse::Higher),
            ("http_reqs rate", Worse::Lower),
            ("items_sold med", Worse::Neither),
            ("items_sold p(95)", Worse::Neither),
            ("items_sold p(99)", Worse::Neither),
            ("iterations rate", Worse::Lower),
            ("login_time med", Worse::Neither),
            ("login_time p(95)", Worse::Higher),
            ("login_time p(99)", Worse::Neither),
        ];
        let expected = expected.map(|(compared, worse)| (compared.to_owned(), worse));
        assert_eq!(directions, BTreeMap::from(expected));
    }

    #[test]
    fn earlier_runs_that_say_little_are_told() {
        for (now, before, expected) in [
            (100.0, vec![100.0], None),
            (
                150.0,
                vec![100.0],
                Some(
                    "a change cannot be distinguished from noise with only 1 earlier run: compare with 3 or more",
                ),
            ),
            (150.0, vec![100.0, 105.0, 110.0], None),
            (
                100.0,
                vec![100.0, 60.0, 120.0],
                Some(
                    "the earlier runs vary too much for a comparison: by 60% in p(95) of http_req_duration",
                ),
            ),
        ] {
            let runs = before.len();
            let metric = "http_req_duration".to_owned();
            let compared = ComparedMetric { metric, statistic: "p(95)", worse: Worse::Higher };
            let difference = Difference::new(compared, now, before, None);
            assert_eq!(doubt(&[difference], runs), expected.map(Finding::note));
        }
    }
}
