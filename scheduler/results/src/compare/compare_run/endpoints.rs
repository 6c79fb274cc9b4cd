//! Compares single endpoints: the requests of one name, and the tagged metrics that have a threshold. They never fail
//! the gate, but a quick or a rare one hides in the totals.

use protocol::clean::clean_text;
use protocol::duration_metric;

use crate::compare::difference::{ComparedValue, Difference, Quantity};
use crate::compare::failed_shares::HALF;
use crate::summary_file::{LatencyFields, RequestFields, SummaryFile};

/// How many endpoints of each kind are listed at most.
const MAX_ENDPOINTS: usize = 10;

/// The median and the p(95) of the requests that have changed most, or that are or were the slowest.
pub fn named_requests(now: &SummaryFile, before: &[&SummaryFile]) -> Vec<Difference> {
    let names = now.tminus.run.by_request.keys();
    if names.len() < 2 {
        // With a single request name, this would only repeat the comparison of all requests.
        return Vec::new();
    }
    most_important(names.map(|name| named_request(name, now, before)).collect())
}

/// `endpoints`: the numbers of each one.
pub fn most_important(mut endpoints: Vec<Vec<Difference>>) -> Vec<Difference> {
    let slowness = |values: &[Difference]| {
        let times = values
            .iter()
            .map(|value| value.now.max(value.before.median));
        times.fold(0.0, f64::max)
    };
    endpoints.sort_by(|one, other| slowness(other).total_cmp(&slowness(one)));
    endpoints.sort_by_key(|values| !values.iter().any(|value| value.has_jumped));
    endpoints.truncate(MAX_ENDPOINTS);
    endpoints.concat()
}

fn named_request(name: &str, now: &SummaryFile, before: &[&SummaryFile]) -> Vec<Difference> {
    let Some(requests_now) = now.tminus.run.by_request.get(name) else {
        return Vec::new();
    };
    let earlier = before.iter().map(|run| &run.tminus.run.by_request);
    let requests_before = Vec::from_iter(earlier.filter_map(|requests| requests.get(name)));
    let metric = format!("{}{{name:{name}}}", duration_metric(name, &now.tminus.run.protocols));
    let compare = |statistic, read: fn(&LatencyFields) -> Option<f64>| {
        let earlier = requests_before.iter().map(|requests| &requests.latency);
        let value = ComparedValue {
            metric: &metric,
            statistic,
            quantity: Quantity::Time,
            is_judged: false,
            now: read(&requests_now.latency)?,
            before: earlier.filter_map(read).collect(),
        };
        Some(Difference { request: Some(clean_text(name)), ..Difference::new(value, None)? })
    };
    let all_runs = requests_before.iter().copied().chain([requests_now]);
    let samples = all_runs.map(telling_samples).reduce(f64::min);
    let mut median = compare("med", |latency| latency.med);
    let mut p95 = compare("p(95)", |latency| latency.p95);
    if let Some(median) = &mut median {
        if let Some(p95) = &mut p95 {
            p95.doubt_one_sample(samples, median, None);
        }
        median.look_for_jump(samples);
    }
    median.into_iter().chain(p95).collect()
}

/// None of them tell how slow an endpoint is if most have failed.
fn telling_samples(requests: &RequestFields) -> f64 {
    let all = requests.requests as f64;
    let failed = requests.failed as f64;
    if failed < HALF * all { all - failed } else { 0.0 }
}
