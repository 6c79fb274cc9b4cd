//! Turns a runner's result into a text that fits into a Lease annotation, and parses that text again.

use std::io::Read;
use std::mem;

use anyhow::ensure;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use flate2::Compression;
use flate2::read::{DeflateDecoder, DeflateEncoder};

use super::trend_stats::{COARSE_PERCENTILES, FEW_SAMPLES, percentiles, quantiles};
use super::{Breakdown, Kind, Metric, RunnerResult, keep_worst_checks};
use crate::built_in_kind;
use crate::store::LEASE_CAPACITY;

/// The maximum size of a result in JSON, before it is compressed. Most are about 20 kB. Without a maximum, a small text
/// in an annotation could fill the memory of `tminus` when it is unpacked.
const MAX_JSON_BYTES: u64 = 1 << 20;
/// If a result is too large, only this many checks keep their names. The others are merged into one.
const MAX_CHECKS: usize = 200;
/// A result with more metrics keeps only k6's own, and those with thresholds.
const MAX_METRICS: usize = 2000;
/// A timeline with at most this many intervals is not made any coarser, even if the result is too large.
const FEW_INTERVALS: usize = 60;

impl RunnerResult {
    /// Turns the result into a text for an annotation. Omits details if the result is too large for that.
    pub fn pack(mut self) -> anyhow::Result<String> {
        while self.metrics.len() <= MAX_METRICS {
            let json = serde_json::to_vec(&self)?;
            let packed = deflate(&json)?;
            let is_small_enough =
                packed.len() <= LEASE_CAPACITY && (json.len() as u64) < MAX_JSON_BYTES;
            if is_small_enough {
                return Ok(packed);
            }
            let was_reduced = self.lower_precision();
            if !was_reduced {
                break;
            }
        }
        self.leave_out_details();
        // If this is still too large, the API server rejects it, and the runner then reports its end without a result.
        deflate(&serde_json::to_vec(&self)?)
    }

    /// Makes the result smaller by one step that leaves it complete, but less precise. Returns false if there is no
    /// such step left.
    pub(super) fn lower_precision(&mut self) -> bool {
        self.halve_interval_count()
            || self.leave_out_tallies()
            || self.coarsen_breakdown()
            || self.leave_out_exact_values()
    }

    /// Returns false if there are none.
    fn leave_out_tallies(&mut self) -> bool {
        !mem::take(&mut self.tallies).is_empty()
    }

    /// Takes the samples from the Trends of scenarios and groups, or else most percentiles. Returns false if they have
    /// neither.
    fn coarsen_breakdown(&mut self) -> bool {
        let Some(breakdown) = &mut self.breakdown else {
            return false;
        };
        let mut has_changed = false;
        for trend in breakdown.detailed_trends() {
            has_changed |= !mem::take(&mut trend.samples).is_empty();
        }
        if has_changed {
            return true;
        }
        for trend in breakdown.detailed_trends() {
            let length = trend.distribution.len();
            trend.leave_out_percentiles();
            has_changed |= trend.distribution.len() < length;
        }
        has_changed
    }

    /// Leaves it to the distributions and the histograms to show percentiles. Returns false if that changes nothing.
    fn leave_out_exact_values(&mut self) -> bool {
        let mut had_any = !mem::take(&mut self.request_durations).is_empty();
        for metric in self.metrics.values_mut() {
            had_any |= !mem::take(&mut metric.samples).is_empty();
        }
        had_any
    }

    /// Merges the timeline's intervals in pairs, so that there are half as many. Returns false if there are too few for
    /// that.
    fn halve_interval_count(&mut self) -> bool {
        let Some(live) = &mut self.live else {
            return false;
        };
        if live.timeline.intervals.len() <= FEW_INTERVALS {
            return false;
        }
        let seconds_per_interval = 2 * live.timeline.step;
        live.timeline = live.timeline.with_step(seconds_per_interval);
        for tallies in self.all_tallies() {
            tallies.lengthen_to(seconds_per_interval);
        }
        true
    }

    /// Omits what is least important, and describes the omissions to the user in `left_out`.
    pub(super) fn leave_out_details(&mut self) {
        let mut left_out = vec!["most percentiles".to_owned()];
        for metric in self.metrics.values_mut() {
            metric.leave_out_percentiles();
        }
        // A submetric such as `http_req_duration{status:200}` is only needed if it has thresholds.
        self.metrics.retain(|name, metric| {
            let is_submetric = name.contains('{');
            !is_submetric || !metric.thresholds.is_empty()
        });
        if self.metrics.len() > MAX_METRICS {
            left_out.push(format!(
                "its own metrics without thresholds (the limit is {MAX_METRICS} metrics)"
            ));
            self.metrics.retain(|name, metric| {
                built_in_kind(name).is_some() || !metric.thresholds.is_empty()
            });
        }

        if let Some(live) = &mut self.live {
            left_out.push("the requests by name".to_owned());
            live.requests.clear();
            for interval in &mut live.timeline.intervals {
                interval.forget_names();
            }
        }

        if let Some(breakdown) = &mut self.breakdown
            && !mem::take(&mut breakdown.groups).is_empty()
        {
            left_out.push("the groups".to_owned());
        }

        // Keep the checks that failed most often, and merge the rest into one.
        let unnamed_checks = keep_worst_checks(&mut self.root_group, MAX_CHECKS);
        if unnamed_checks > 0 {
            left_out.push(format!("the names of {unnamed_checks} checks"));
        }
        self.left_out =
            Some(format!("its result was too large: {} were omitted", left_out.join(" and ")));
    }

    /// Reads the output of [`pack`](Self::pack).
    pub fn unpack(packed: &str) -> anyhow::Result<Self> {
        let json = inflate(packed, MAX_JSON_BYTES)?;
        let mut result: Self = serde_json::from_slice(&json)?;
        let mut metrics = result
            .metrics
            .values()
            .chain(result.request_durations.values());
        let are_metrics_sound =
            metrics.all(Metric::is_sound) && result.breakdown.iter().all(Breakdown::is_sound);
        let is_timeline_sound = result
            .live
            .as_ref()
            .is_none_or(|live| live.timeline.is_sound());
        ensure!(are_metrics_sound && is_timeline_sound, "it is damaged");
        // Runners are not trusted, so make the texts safe to show and the numbers safe to calculate with.
        result.clean();
        Ok(result)
    }
}

impl Metric {
    /// Omits all percentiles except the [`COARSE_PERCENTILES`].
    fn leave_out_percentiles(&mut self) {
        // A distribution lists the minimum, the value at each percentile, and the maximum.
        let [min, percentile_values @ .., max] = &self.distribution[..] else {
            // Only a Trend has a distribution.
            return;
        };
        let all_percentiles: Vec<f64> = percentiles().collect();
        if percentile_values.len() != all_percentiles.len() {
            // This Trend already has only a few percentiles.
            return;
        }
        let mut kept = vec![*min];
        for (percentile, value) in all_percentiles.iter().zip(percentile_values) {
            if COARSE_PERCENTILES.contains(percentile) {
                kept.push(*value);
            }
        }
        kept.push(*max);
        self.distribution = kept;
    }

    /// Whether it is safe to calculate with this metric. It is not if the result is damaged.
    pub(super) fn is_sound(&self) -> bool {
        let distribution = &self.distribution;
        if self.kind() != Kind::Trend {
            return distribution.is_empty();
        }
        // The number of values identifies which percentiles they are. `quantiles` is empty for an unknown number.
        let has_known_percentiles = !quantiles(distribution.len()).is_empty();
        let has_all_samples = self.get("count") == Some(self.samples.len() as f64);
        has_known_percentiles
            && (self.samples.is_empty() || has_all_samples)
            && self.samples.len() as u64 <= FEW_SAMPLES
            && distribution.is_sorted()
            && distribution.first().copied() == self.get("min")
            && distribution.last().copied() == self.get("max")
    }
}

/// Compresses a document, and turns it into ASCII text, because an annotation cannot contain other bytes.
pub fn deflate(json: &[u8]) -> anyhow::Result<String> {
    let mut deflated = Vec::new();
    DeflateEncoder::new(json, Compression::best()).read_to_end(&mut deflated)?;
    Ok(BASE64_STANDARD.encode(deflated))
}

/// Returns the document that [`deflate`] compressed, cut off after `most_bytes`, so that a damaged one cannot fill the
/// memory.
pub fn inflate(packed: &str, most_bytes: u64) -> anyhow::Result<Vec<u8>> {
    let deflated = BASE64_STANDARD.decode(packed)?;
    let mut document = Vec::new();
    DeflateDecoder::new(deflated.as_slice())
        .take(most_bytes)
        .read_to_end(&mut document)?;
    Ok(document)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use serde_json::json;

    use super::*;
    use crate::{Check, Interval, LatencyHistogram, LiveMetrics, Timeline, checks};

    #[test]
    fn a_long_test_of_many_requests_has_longer_intervals() {
        let latency = LatencyHistogram((-40..0).map(|bucket| (bucket, 1000)).collect());
        let mut by_name = BTreeMap::new();
        for number in 0..20 {
            by_name.insert(format!("GET /{number}"), latency.clone());
        }
        let interval = Interval { requests: 40_000, by_name, ..Interval::default() };
        let timeline = Timeline { step: 8, intervals: vec![interval; 240], ..Timeline::default() };
        let live = Some(LiveMetrics { timeline, ..LiveMetrics::default() });
        let result = RunnerResult { live, ..RunnerResult::default() };

        let packed = result.pack().unwrap();
        let result = RunnerResult::unpack(&packed).unwrap();

        let timeline = result.live.unwrap().timeline;
        assert!(result.left_out.is_none() && timeline.step > 8, "{}", timeline.step);
        let requests = timeline.intervals.iter().map(|interval| interval.requests);
        assert_eq!(requests.sum::<u64>(), 240 * 40_000);
        assert_eq!(timeline.intervals[0].by_name.len(), 20);
    }

    #[test]
    fn a_result_with_too_many_checks_keeps_those_that_fail() {
        let mut checks_of_k6 = json!({});
        for number in 0..20_000_u64 {
            let path = format!("::order {number} is paid");
            checks_of_k6[&path] = json!({"path": path, "passes": 1, "fails": number % 2});
        }
        let mut trend = json!({"avg": 2, "min": 1, "max": 4, "count": 9});
        trend["distribution"] =
            json!([&[1.0][..], &vec![2.0; percentiles().count()], &[4.0]].concat());
        let result: RunnerResult = serde_json::from_value(json!({
            "root_group": {"groups": {}, "checks": checks_of_k6},
            "metrics": {"took": trend, "took{a:b}": trend},
        }))
        .unwrap();

        let packed = result.pack().unwrap();
        let result = RunnerResult::unpack(&packed).unwrap();

        let all = checks(&result.root_group);
        assert_eq!(all.len(), MAX_CHECKS + 1);
        assert_eq!(all.iter().map(Check::total).sum::<u64>(), 30_000);
        assert_eq!(all.iter().filter(|check| check.fails > 0).count(), MAX_CHECKS + 1);
        assert_eq!(result.metrics.len(), 1);
        assert_eq!(result.metrics["took"].distribution.len(), COARSE_PERCENTILES.len() + 2);
        let left_out = result.left_out.unwrap();
        assert!(left_out.ends_with("most percentiles and the names of 19800 checks were omitted"));
    }

    #[test]
    fn a_result_with_too_many_metrics_keeps_those_of_k6_and_those_with_thresholds() {
        let counter = Metric::counter(1.0, 1.0);
        let mut metrics: BTreeMap<_, _> = (0..MAX_METRICS)
            .map(|number| (format!("own_{number}"), counter.clone()))
            .collect();
        let thresholds = [("count>0".to_owned(), false)].into();
        metrics.insert("http_reqs".to_owned(), counter.clone());
        metrics.insert("orders".to_owned(), Metric { thresholds, ..counter });
        let packed = RunnerResult { metrics, ..RunnerResult::default() }
            .pack()
            .unwrap();
        let result = RunnerResult::unpack(&packed).unwrap();
        assert_eq!(result.metrics.keys().collect::<Vec<_>>(), ["http_reqs", "orders"]);
        assert!(result.left_out.unwrap().contains("2000 metrics"));
    }
}
