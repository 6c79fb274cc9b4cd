//! Finds the stall of one script or scenario, which the responses to the others hide in the sum.

use protocol::measurements::Scenario;
use protocol::{Interval, LiveMetrics, OTHERS, Timeline};

use crate::events::{TestEvent, Trouble, find_events};
use crate::summary::measured::MeasuredStage;

/// Adds them to the events of the whole test, and keeps these in the order of time.
pub fn add_stalls_of_parts(measured: &MeasuredStage, events: &mut Vec<TestEvent>) {
    for (position, (script, merged)) in measured.merged_by_script().into_iter().enumerate() {
        let rows = measured
            .scenarios
            .iter()
            .filter(|row| row.script.as_deref() == script);
        let scenarios: Vec<_> = rows.map(|row| row.load).collect();
        let mut found = Vec::new();
        if script.is_some() {
            found = stalls(&merged.live_metrics, &scenarios, merged.runners);
        }
        if scenarios.len() > 1 {
            // No runner reports a scenario over time, so the names of its requests stand for it.
            found.extend(stalls_of_names(&merged.live_metrics, merged.runners));
        }
        for mut stall in found {
            if let Trouble::Stall { script: stalled_script, .. }
            | Trouble::Unanswered { script: stalled_script, .. } = &mut stall.trouble
            {
                *stalled_script = script.and(Some(position));
            }
            if !events.iter().any(|known| explains(known, &stall)) {
                events.push(stall);
            }
        }
    }
    events.sort_by_key(|event| event.time.start);
}

fn explains(known: &TestEvent, stall: &TestEvent) -> bool {
    // A single request that suddenly gets slow leaves a gap too.
    known.overlaps(stall) && (known.is_warning() || stall.request.is_some())
}

fn stalls(live: &LiveMetrics, scenarios: &[Scenario], runners: usize) -> Vec<TestEvent> {
    let mut events = find_events(live, scenarios, None, runners);
    events.retain(TestEvent::is_stall);
    events
}

fn stalls_of_names(live: &LiveMetrics, runners: usize) -> Vec<TestEvent> {
    let mut found = Vec::new();
    for name in live.requests.keys().filter(|name| *name != OTHERS) {
        let of_name =
            LiveMetrics { timeline: timeline_of(name, &live.timeline), ..LiveMetrics::default() };
        // Without scenarios, a request that is simply no longer sent is no stall.
        for stall in stalls(&of_name, &[], runners) {
            found.push(TestEvent { request: Some(name.clone()), ..stall });
        }
    }
    found
}

fn timeline_of(name: &str, all: &Timeline) -> Timeline {
    let mut timeline = Timeline { step: all.step, skipped: all.skipped, ..Timeline::default() };
    for interval in &all.intervals {
        let latency = interval.by_name.get(name).cloned().unwrap_or_default();
        timeline.intervals.push(Interval {
            requests: latency.count(),
            latency,
            failed: interval.failed_by_name.get(name).copied().unwrap_or(0),
            milliseconds_without_cpu: interval.milliseconds_without_cpu,
            ..Interval::default()
        });
    }
    timeline
}

#[cfg(test)]
mod tests {
    use protocol::LatencyHistogram;
    use serde_json::json;

    use super::*;
    use crate::fixtures;

    /// `pay` gets no response from 10 s to 17 s, and the next ones have taken this long.
    fn with_gap(milliseconds_after_gap: f64) -> LiveMetrics {
        let mut live = LiveMetrics::default();
        live.requests.insert("pay".to_owned(), Interval::default());
        for second in 0..30 {
            let mut interval = Interval::default();
            let milliseconds = if second == 17 { milliseconds_after_gap } else { 30.0 };
            let requests = if (10..17).contains(&second) { 0 } else { 10 };
            for _ in 0..requests {
                interval.count_request(milliseconds, LatencyHistogram::bucket_of(milliseconds));
            }
            interval
                .by_name
                .insert("pay".to_owned(), interval.latency.clone());
            live.timeline.intervals.push(interval);
        }
        live
    }

    #[test]
    fn the_stall_of_a_script_is_named_once() {
        let runners = ["browse", "buy"].map(|name| fixtures::finished(name, 0, json!({})));
        let mut summary = fixtures::summary(&fixtures::outcome_of_scripts(runners.into()));
        fixtures::measured_mut(&mut summary).scripts[1]
            .merged
            .live_metrics = with_gap(7000.0);
        let trouble = Trouble::Stall { has_successes: false, has_failures: false, script: Some(1) };
        let mut events = Vec::new();
        for _ in 0..2 {
            add_stalls_of_parts(fixtures::measured(&summary), &mut events);
            assert_eq!(events, [TestEvent { trouble, time: 10..17, request: None }]);
        }
    }

    #[test]
    fn a_request_stalled_only_if_it_was_held() {
        assert_eq!(stalls_of_names(&with_gap(7000.0), 1)[0].request.as_deref(), Some("pay"));
        assert_eq!(stalls_of_names(&with_gap(30.0), 1), []);
    }
}
