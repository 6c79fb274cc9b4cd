//! What the target did during the test, for `summary.json`.

use results::{EventKind, Summary, TargetActivity, UsageSeries, Workload, WorkloadEvent};
use serde_json::{Value, json};

use crate::wording::target_lines::target_lines;

pub fn target_fields(summary: &Summary, target: &TargetActivity) -> Value {
    let mut queries = Vec::new();
    for query in &target.queries {
        let highest = query
            .series
            .first()
            .and_then(|(_labels, series)| series.peak());
        queries.push(json!({"query": query.text, "highest": highest.map(|reading| reading.value)}));
    }
    json!({
        "lines": target_lines(summary),
        "workloads": Vec::from_iter(target.workloads_and_containers().map(workload_fields)),
        "queries": queries,
    })
}

fn workload_fields(workload: &Workload) -> Value {
    let mut at_cpu_limit = Vec::new();
    let last_reading = workload.cpu.readings().map(|reading| reading.to).max();
    for time in workload.cpu.times_at_limit() {
        // If the readings stop there, it may have stayed at its limit.
        let is_end_known = Some(time.end) < last_reading;
        at_cpu_limit.push(json!({"from": time.start, "to": is_end_known.then_some(time.end)}));
    }
    let counts = workload.pods.counts.iter();
    let pods = counts.map(|count| json!({"second": count.second, "count": count.pods}));
    json!({
        "name": workload.name,
        "pods": Vec::from_iter(pods),
        "restarts": workload.restarts,
        "atCpuLimit": at_cpu_limit,
        "cpu": usage_fields(&workload.cpu),
        "memory": usage_fields(&workload.memory),
        "throttled": workload.throttling.peak().map(|reading| reading.value),
        "events": Vec::from_iter(workload.events.iter().map(event_fields)),
    })
}

/// `None` if nothing was measured.
fn usage_fields(series: &UsageSeries) -> Option<Value> {
    let highest = series.peak()?;
    Some(json!({
        "highest": highest.value,
        "limit": highest.allowance.limit,
        "request": highest.allowance.request,
    }))
}

fn event_fields(event: &WorkloadEvent) -> Value {
    let kind = match event.kind {
        EventKind::KilledForMemory => "killedForMemory",
        EventKind::Exited(_) => "exited",
        EventKind::Evicted => "evicted",
        EventKind::NotReady => "notReady",
        EventKind::Added => "added",
        EventKind::Removed => "removed",
    };
    let mut fields = json!({
        "second": event.second.max(0),
        "kind": kind,
        "pod": event.pod,
        "recovered": event.recovered_second,
    });
    if let EventKind::Exited(code) = event.kind {
        fields["exitCode"] = code.into();
    }
    fields
}
