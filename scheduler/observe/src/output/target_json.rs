//! What the target did during the test, for `summary.json`.

use record::summary_file::{
    PodCountFields, PodEventFields, QueryFields, TargetFields, TimeAtLimit, UsageFields,
    WorkloadFields,
};
use results::{EventKind, Query, TargetActivity, UsageSeries, Workload, WorkloadEvent};

pub fn target_fields(target: &TargetActivity, lines: Vec<String>) -> TargetFields {
    let queries: Vec<_> = target.queries.iter().map(query_fields).collect();
    TargetFields {
        lines,
        workloads: target
            .workloads_and_containers()
            .map(workload_fields)
            .collect(),
        queries,
    }
}

fn query_fields(query: &Query) -> QueryFields {
    let highest = query
        .series
        .first()
        .and_then(|(_labels, series)| series.peak());
    QueryFields {
        query: query.text.clone(),
        highest: highest.map(|reading| reading.value),
    }
}

fn workload_fields(workload: &Workload) -> WorkloadFields {
    let last_reading = workload.cpu.readings().map(|reading| reading.to).max();
    let at_cpu_limit: Vec<_> = workload
        .cpu
        .times_at_limit()
        .into_iter()
        .map(|time| {
            // If the readings stop there, it may have stayed at its limit.
            let is_end_known = last_reading.is_some_and(|last| time.end < last);
            TimeAtLimit { from: time.start, to: is_end_known.then_some(time.end) }
        })
        .collect();
    let counts = workload.pods.counts.iter();
    let pods = counts.map(|count| PodCountFields { second: count.second, count: count.pods });
    WorkloadFields {
        name: workload.name.clone(),
        pods: pods.collect(),
        restarts: workload.restarts,
        at_cpu_limit,
        cpu: usage_fields(&workload.cpu),
        memory: usage_fields(&workload.memory),
        throttled: workload.throttling.peak().map(|reading| reading.value),
        events: workload.events.iter().map(event_fields).collect(),
    }
}

/// `None` if nothing was measured.
fn usage_fields(series: &UsageSeries) -> Option<UsageFields> {
    let highest = series.peak()?;
    Some(UsageFields {
        highest: highest.value,
        limit: highest.allowance.limit,
        request: highest.allowance.request,
    })
}

fn event_fields(event: &WorkloadEvent) -> PodEventFields {
    let kind = match event.kind {
        EventKind::KilledForMemory => "killedForMemory",
        EventKind::Exited(_) => "exited",
        EventKind::Evicted => "evicted",
        EventKind::NotReady => "notReady",
        EventKind::Added => "added",
        EventKind::Removed => "removed",
    };
    PodEventFields {
        second: event.second.max(0),
        kind: kind.to_owned(),
        pod: event.pod.clone(),
        recovered: event.recovered_second,
        exit_code: if let EventKind::Exited(code) = event.kind {
            Some(code)
        } else {
            None
        },
    }
}
