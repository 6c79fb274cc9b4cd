//! What the target did during the test, for `summary.json`.

use results::{Event, EventKind, Series, Summary, TargetActivity, Workload};
use serde_json::{Value, json};

use crate::target_lines::target_lines;

pub fn target_fields(summary: &Summary, target: &TargetActivity) -> Value {
    let mut queries = Vec::new();
    for query in &target.queries {
        let highest = query
            .series
            .first()
            .and_then(|(_labels, series)| series.highest());
        queries.push(json!({"query": query.text, "highest": highest.map(|reading| reading.value)}));
    }
    json!({
        "lines": target_lines(summary),
        "workloads": Vec::from_iter(target.workloads.iter().map(workload_fields)),
        "queries": queries,
    })
}

fn workload_fields(workload: &Workload) -> Value {
    let mut at_cpu_limit = Vec::new();
    for time in &workload.times_at_cpu_limit {
        at_cpu_limit.push(json!({"from": time.from, "to": time.is_end_known.then_some(time.to)}));
    }
    json!({
        "name": workload.name,
        "atCpuLimit": at_cpu_limit,
        "cpu": usage_fields(&workload.cpu),
        "memory": usage_fields(&workload.memory),
        "throttled": workload.throttling.highest().map(|reading| reading.value),
        "events": Vec::from_iter(workload.events.iter().map(event_fields)),
    })
}

/// `None` if nothing was measured.
fn usage_fields(series: &Series) -> Option<Value> {
    let highest = series.highest()?;
    Some(json!({
        "highest": highest.value,
        "limit": highest.limit,
    }))
}

fn event_fields(event: &Event) -> Value {
    let kind = match event.kind {
        EventKind::KilledForMemory => "killedForMemory",
        EventKind::Exited(_) => "exited",
        EventKind::Evicted => "evicted",
        EventKind::NotReady => "notReady",
        EventKind::Added => "added",
        EventKind::Removed => "removed",
    };
    let mut fields = json!({
        "second": event.second,
        "kind": kind,
        "pod": event.pod,
        "recovered": event.recovered_second,
    });
    if let EventKind::Exited(code) = event.kind {
        fields["exitCode"] = code.into();
    }
    fields
}
