//! The numbers of a step, before any threshold has judged it.

use std::collections::BTreeMap;

use protocol::Interval;
use protocol::measurements::LoadShape;
use record::{Step, StepRequests};

use crate::merge::load_phase::LoadPhase;

/// `total`: the sum of its intervals, which cover `counted_seconds`.
pub(crate) fn unjudged_step(
    part: &LoadPhase,
    shape: &LoadShape,
    total: &Interval,
    counted_seconds: usize,
) -> Step {
    let if_any = |ends: [f64; 2]| (ends != [0.0; 2]).then_some(ends);
    let whole = |vus: f64| vus.round().abs();
    Step {
        from: part.time.start as i64,
        to: part.time.end as i64,
        vus: if_any(shape.running_vus(&part.time).map(whole)),
        rate: if_any([part.first.rate, part.last.rate]),
        requests: total.requests,
        failed: total.failed,
        by_request: requests_by_name(total),
        dropped: total.dropped,
        good_per_second: total.successes() as f64 / counted_seconds as f64,
        median: total.percentile(50.0),
        p95: total.percentile(95.0),
        is_ramp_down: !part.is_plateau() && !part.is_rising(),
        ..Step::default()
    }
}

fn requests_by_name(total: &Interval) -> BTreeMap<String, StepRequests> {
    total
        .by_name
        .iter()
        .filter_map(|(name, latency)| {
            // The range keeps the estimate within what was measured.
            let of_name = Interval {
                latency: latency.clone(),
                latency_range: total.latency_range,
                ..Interval::default()
            };
            let median = of_name.percentile(50.0)?;
            let requests = latency.count();
            let failed = total.failed_by_name.get(name).copied().unwrap_or(0);
            Some((name.clone(), StepRequests { requests, failed, median }))
        })
        .collect()
}
