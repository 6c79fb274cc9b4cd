//! Makes a runner's result safe when it is read. Runners write their results into Leases, so anyone who can write
//! Leases can forge a result.
//!
//! This module cleans the texts and numbers, and limits the memory that a result takes up: a packed result of 2 kB can
//! become 11 MB, and there may be a thousand results.

use std::collections::BTreeMap;
use std::mem::size_of;

use anyhow::{Result, ensure};
use serde_json::{Map, Value};

use super::{Breakdown, GroupSums, Metric, RequestSums, RunnerResult, Scenario};
use crate::report::clean::{
    clean_count, clean_map, clean_metric_name, clean_names, clean_number, clean_text, clean_texts,
    is_statistic_of_trend,
};
use crate::{
    Failure, Interval, LatencyHistogram, LiveMetrics, LoadDetails, Report, Tallies, WorkOverTime,
};

/// How many scenarios of a runner are kept. Real scripts have far fewer.
const MAX_SCENARIOS: usize = 1000;
/// No test takes longer: about 30 years, in seconds.
const MAX_TEST_SECONDS: f64 = 1e9;
/// A `BTreeMap` stores its entries in nodes. Each node allocates memory for this many entries, even if it has fewer.
const SLOTS_PER_NODE: usize = 11;
/// How many slots of a node are assumed to be in use. Nodes are usually at least about half full.
const USED_SLOTS_PER_NODE: usize = 6;
/// Roughly how many bytes the allocator needs for a string in addition to its characters.
const STRING_OVERHEAD: usize = 16;

impl RunnerResult {
    /// Reads the output of [`pack`](Self::pack). If the result is too large, this drops details, such as most
    /// percentiles. Fails if it is still too large without them.
    ///
    /// `most_memory`: how many bytes the result may take up. This is one runner's share of a budget for all runners.
    pub fn unpack_within(packed: &str, most_memory: usize) -> Result<Self> {
        let mut result = Self::unpack(packed)?;
        while result.memory() > most_memory {
            let was_reduced = result.lower_precision();
            if !was_reduced {
                break;
            }
        }
        if result.memory() > most_memory {
            result.leave_out_details();
        }
        ensure!(result.memory() <= most_memory, "it is too large for this many runners");
        Ok(result)
    }

    /// Makes all texts safe to show, and all numbers safe to calculate with.
    pub(super) fn clean(&mut self) {
        clean_names(&mut self.metrics, clean_metric_name);
        for metric in self.metrics.values_mut() {
            metric.clean();
        }
        clean_map(&mut self.request_durations, Metric::clean);
        self.breakdown.iter_mut().for_each(Breakdown::clean);
        clean_map(&mut self.scenarios, Scenario::clean);
        while self.scenarios.len() > MAX_SCENARIOS {
            self.scenarios.pop_last();
        }
        clean_map(&mut self.functions, |function| clean_texts([function]));
        self.load_shape.take_if(|shape| !shape.is_sound());
        clean_names(&mut self.tallies, clean_metric_name);
        for by_expression in self.tallies.values_mut() {
            by_expression.retain(|_expression, tallies| tallies.is_sound());
            clean_map(by_expression, Tallies::clean);
        }
        clean_texts(&mut self.repeated_thresholds);
        clean_texts(&mut self.skipped_metrics);
        clean_texts(&mut self.teardown_metrics);
        clean_map(&mut self.skipped_failures, |thresholds| clean_texts(thresholds));
        clean_tree(&mut self.root_group);
        clean_names(&mut self.units, clean_metric_name);
        if let Some(statistics) = &mut self.trend_stats {
            // Keep only real statistics such as `p(99)`, because their names become the headings of a table.
            statistics.retain(|statistic| is_statistic_of_trend(statistic));
        }
        // `clean_texts` accepts an `Option` as well as a list.
        clean_texts(&mut self.time_unit);
        self.exceptions = self.exceptions.map(clean_count);
        if let Some(made_with) = &mut self.made_with {
            made_with.clean();
        }
        self.cpu_use = self.cpu_use.map(|share| share.clamp(0.0, 1.0));
        self.setup_seconds = self.setup_seconds.clamp(0.0, MAX_TEST_SECONDS);
        self.load_seconds = self
            .load_seconds
            .map(|seconds| seconds.clamp(0.0, MAX_TEST_SECONDS));
        clean_names(&mut self.aborting_thresholds, clean_metric_name);
        for expressions in self.aborting_thresholds.values_mut() {
            clean_texts(expressions);
        }
        clean_texts(&mut self.missing_metrics);
        if let Some(unknown) = &mut self.unknown_types {
            clean_texts(&mut unknown.metrics);
            clean_texts([&mut unknown.reason]);
        }
        clean_texts(&mut self.thresholds_unknown);
        if let Some(live) = &mut self.live {
            live.clean();
        }
        clean_texts(&mut self.left_out);
    }
}

impl Metric {
    pub(super) fn clean(&mut self) {
        clean_names(&mut self.thresholds, clean_text);
        clean_names(&mut self.misses, clean_text);
        clean_map(&mut self.fields, |value| *value = clean_number(*value));
        for value in self.distribution.iter_mut().chain(&mut self.samples) {
            *value = clean_number(*value);
        }
    }
}

impl LiveMetrics {
    fn clean(&mut self) {
        for interval in &mut self.timeline.intervals {
            interval.clean();
        }
        let seconds = self.timeline.intervals.len() * self.timeline.step;
        self.timeline.successes_by_second.truncate(seconds);
        self.timeline.failures_by_second.truncate(seconds);
        clean_map(&mut self.requests, Interval::clean);
        read_failures(&mut self.failures, &self.requests, clean_count);
        read_failures(&mut self.first_failures, &self.requests, clean_number);
        self.errors.clean();
    }
}

/// Cleans the map, and finds the name of one of the `requests` in each failure. Of two equal ones, the first is kept.
fn read_failures<V>(
    failures: &mut BTreeMap<Failure, V>,
    requests: &BTreeMap<String, Interval>,
    clean_value: impl Fn(V) -> V,
) {
    for (sent, value) in std::mem::take(failures) {
        let failure = Failure::read(clean_text(sent.text()), |name| requests.contains_key(name));
        failures.entry(failure).or_insert(clean_value(value));
    }
}

impl Interval {
    /// Makes all names safe to show, and all counts safe to add up.
    pub(crate) fn clean(&mut self) {
        for count in [
            &mut self.requests,
            &mut self.failed,
            &mut self.unanswered,
            &mut self.messages.sessions,
            &mut self.messages.sent,
            &mut self.messages.received,
            &mut self.vus,
            &mut self.iterations,
            &mut self.exceptions,
            &mut self.checks,
            &mut self.failed_checks,
            &mut self.dropped,
            &mut self.milliseconds_without_cpu,
        ] {
            *count = clean_count(*count);
        }
        self.latency.clean();
        self.latency_range = self.latency_range.filter(|(min, max)| min <= max);
        clean_map(&mut self.by_name, LatencyHistogram::clean);
        clean_map(&mut self.failed_by_name, |count| *count = clean_count(*count));
    }
}

/// Cleans k6's tree of groups and checks. Omits anything that k6 does not write, because it could be of any size.
fn clean_tree(tree: &mut Value) {
    let Value::Object(fields) = tree else {
        *tree = Value::Null;
        return;
    };
    let mut clean_fields = Map::new();
    for (name, mut field) in std::mem::take(fields) {
        if !is_field_of_tree(&name, &field) {
            continue;
        }
        match &mut field {
            Value::String(text) => clean_texts([text]),
            Value::Number(number) => {
                let count = number.as_u64().unwrap_or_default();
                *number = clean_count(count).into();
            }
            // `is_field_of_tree` accepts only one other type: an object.
            subtree => clean_tree(subtree),
        }
        // Two names may become the same when they are cleaned. Then the first field is kept.
        clean_fields.entry(clean_text(&name)).or_insert(field);
    }
    *fields = clean_fields;
}

/// Whether k6 writes this field into its tree of groups and checks.
fn is_field_of_tree(name: &str, field: &Value) -> bool {
    match field {
        // A group, a check, or a map of groups or checks. Their keys are chosen by the script, so any name is valid.
        Value::Object(_) => true,
        Value::String(_) => matches!(name, "name" | "path" | "id"),
        Value::Number(_) => matches!(name, "passes" | "fails"),
        Value::Null | Value::Bool(_) | Value::Array(_) => false,
    }
}

impl LatencyHistogram {
    /// Removes the buckets for impossible latencies, which limits the histogram's size, and cleans the counts.
    fn clean(&mut self) {
        // Bucket n is for latencies up to 2^(n/8) s. These buckets range from far less than a nanosecond to a year.
        let possible_buckets = -400..=200;
        let counts: BTreeMap<i16, u64> = std::mem::take(&mut self.0);
        for (bucket, count) in counts {
            // `NO_TIME` is the bucket for requests that took 0 s, such as those without a connection.
            if bucket == Self::NO_TIME || possible_buckets.contains(&bucket) {
                self.0.insert(bucket, clean_count(count));
            }
        }
    }
}

impl Report {
    /// Roughly how many bytes of memory a status report takes up: its packed result, and its recent metrics.
    pub fn memory(&self) -> usize {
        let mut sum = self.numbers.result().map_or_default(str::len);
        for shortage in self.process.health.iter().flat_map(|all| &all.shortages) {
            sum += shortage.sentence.len();
        }
        if let Some(counted) = self.numbers.counted() {
            sum += counted
                .counters
                .as_ref()
                .map_or_default(WorkOverTime::memory);
            sum += counted
                .load_details
                .as_ref()
                .map_or_default(LoadDetails::memory);
            for threshold in &counted.failure_thresholds {
                sum += size_of_val(threshold) + threshold.metric.len() + threshold.expression.len();
            }
        }
        if let Some(measured) = self.numbers.measured() {
            for interval in measured.recent.values() {
                sum += size_of::<Interval>() + interval.memory();
            }
            for (name, totals) in measured.highlights.iter().flat_map(|all| &all.requests) {
                sum += name.len() + size_of::<Interval>() + totals.memory();
            }
        }
        sum
    }
}

impl RunnerResult {
    /// Roughly how many bytes of memory the result takes up. This counts the parts that can become large.
    fn memory(&self) -> usize {
        let mut sum = tree_memory(&self.root_group)
            + map_memory(&self.metrics, Metric::memory)
            + map_memory(&self.request_durations, Metric::memory)
            + map_memory(&self.scenarios, no_heap_memory)
            + texts_memory(&self.repeated_thresholds)
            + texts_memory(&self.skipped_metrics)
            + texts_memory(&self.teardown_metrics)
            + map_memory(&self.skipped_failures, |texts| texts_memory(texts))
            + map_memory(&self.units, String::len)
            + map_memory(&self.functions, String::len)
            + map_memory(&self.aborting_thresholds, |texts| texts_memory(texts))
            + texts_memory(&self.missing_metrics);
        if let Some(breakdown) = &self.breakdown {
            sum += map_memory(&breakdown.protocols, RequestSums::memory)
                + map_memory(&breakdown.scenarios, RequestSums::memory)
                + map_memory(&breakdown.groups, GroupSums::memory)
                + texts_memory(&breakdown.late_names);
        }
        if let Some(shape) = &self.load_shape {
            for corners in shape.all_corners() {
                sum += size_of_val(&corners.0[..]);
            }
        }
        sum += map_memory(&self.tallies, |by_expression| {
            map_memory(by_expression, |tallies| size_of_val(&tallies.intervals[..]))
        });
        if let Some(unknown) = &self.unknown_types {
            sum += texts_memory(&unknown.metrics);
        }
        if let Some(live) = &self.live {
            sum += map_memory(&live.requests, Interval::memory)
                + failures_memory(&live.failures)
                + failures_memory(&live.first_failures)
                + size_of_val(&live.timeline.successes_by_second[..])
                + size_of_val(&live.timeline.failures_by_second[..]);
            for error in &live.errors.most_frequent {
                sum += size_of_val(error) + STRING_OVERHEAD + error.message.len();
            }
            for interval in &live.timeline.intervals {
                sum += size_of::<Interval>() + interval.memory();
            }
        }
        sum
    }
}

impl Metric {
    fn memory(&self) -> usize {
        map_memory(&self.thresholds, no_heap_memory)
            + map_memory(&self.misses, no_heap_memory)
            + map_memory(&self.fields, no_heap_memory)
            + (self.distribution.len() + self.samples.len()) * size_of::<f64>()
    }
}

impl RequestSums {
    fn memory(&self) -> usize {
        self.durations.memory()
    }
}

impl GroupSums {
    fn memory(&self) -> usize {
        self.durations.as_ref().map_or_default(Metric::memory)
            + self.requests.as_ref().map_or_default(RequestSums::memory)
    }
}

impl Interval {
    fn memory(&self) -> usize {
        self.latency.memory()
            + map_memory(&self.by_name, LatencyHistogram::memory)
            + map_memory(&self.failed_by_name, no_heap_memory)
    }
}

impl LatencyHistogram {
    fn memory(&self) -> usize {
        // The histogram is a map from bucket to count.
        nodes_memory(self.0.len(), size_of::<(i16, u64)>())
    }
}

/// The memory for a map with its names and values.
///
/// `value_memory`: what a value takes up outside the map itself, such as a text's characters.
fn map_memory<V>(map: &BTreeMap<String, V>, value_memory: impl Fn(&V) -> usize) -> usize {
    let mut sum = nodes_memory(map.len(), size_of::<(String, V)>());
    for (name, value) in map {
        sum += STRING_OVERHEAD + name.len() + value_memory(value);
    }
    sum
}

fn failures_memory<V>(failures: &BTreeMap<Failure, V>) -> usize {
    let texts = failures
        .keys()
        .map(|failure| STRING_OVERHEAD + failure.text().len());
    nodes_memory(failures.len(), size_of::<(Failure, V)>()) + texts.sum::<usize>()
}

/// For values such as numbers, which take up nothing outside their map.
fn no_heap_memory<V>(_value: &V) -> usize {
    0
}

/// The memory for the nodes in which a map stores its entries.
fn nodes_memory(entries: usize, entry_size: usize) -> usize {
    let nodes = entries.div_ceil(USED_SLOTS_PER_NODE);
    nodes * SLOTS_PER_NODE * entry_size
}

/// The memory for a list of texts.
fn texts_memory<'a>(texts: impl IntoIterator<Item = &'a String>) -> usize {
    let mut sum = 0;
    for text in texts {
        sum += size_of::<String>() + STRING_OVERHEAD + text.len();
    }
    sum
}

/// The memory for k6's tree of groups and checks, or for a part of it.
fn tree_memory(tree: &Value) -> usize {
    match tree {
        Value::Null | Value::Bool(_) | Value::Number(_) => 0,
        Value::String(text) => STRING_OVERHEAD + text.len(),
        Value::Array(items) => {
            let mut sum = items.len() * size_of::<Value>();
            for item in items {
                sum += tree_memory(item);
            }
            sum
        }
        Value::Object(fields) => fields_memory(fields),
    }
}

fn fields_memory(fields: &Map<String, Value>) -> usize {
    let mut sum = nodes_memory(fields.len(), size_of::<(String, Value)>());
    for (name, field) in fields {
        sum += STRING_OVERHEAD + name.len() + tree_memory(field);
    }
    sum
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{LiveMetrics, Timeline};

    #[test]
    fn a_large_result_loses_details_and_a_huge_one_is_refused() {
        let latency = LatencyHistogram((-40..0).map(|bucket| (bucket, 1000)).collect());
        let interval = Interval { requests: 40, latency, ..Interval::default() };
        let timeline = Timeline { step: 1, intervals: vec![interval; 240], ..Timeline::default() };
        let live = Some(LiveMetrics { timeline, ..LiveMetrics::default() });
        let mut checks = json!({});
        for number in 0..1000 {
            let path = format!("::order {number}");
            checks[&path] = json!({"path": path, "passes": 1, "fails": 0});
        }
        let root_group = json!({"checks": checks});
        let result = RunnerResult { live, root_group, ..RunnerResult::default() };
        let packed = result.pack().unwrap();

        // With less memory, first the timeline gets fewer intervals, and then checks lose their names.
        for (most_memory, intervals, checks) in
            [(10_000_000, 240, 1000), (1_100_000, 120, 1000), (400_000, 60, 201)]
        {
            let result = RunnerResult::unpack_within(&packed, most_memory).unwrap();
            assert!(result.memory() <= most_memory);
            let live = result.live.unwrap();
            assert_eq!(live.timeline.intervals.len(), intervals, "{most_memory}");
            assert_eq!(crate::checks(&result.root_group).len(), checks, "{most_memory}");
        }
        let error = RunnerResult::unpack_within(&packed, 10_000).unwrap_err();
        assert_eq!(error.to_string(), "it is too large for this many runners");
    }
}
