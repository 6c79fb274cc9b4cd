//! Compares the rates of Counters. k6 divides a count by the whole test's time, which includes setup(), teardown() and
//! the wait for the last response. That says nothing about throughput, so only the time of sending counts here.

use std::time::Duration;

use crate::{Baseline, CompletedIterations, ScenarioRow, Summary};

/// A Counter's rate in this run, and in the earlier runs that have it.
pub struct Rates {
    pub now: f64,
    pub before: Vec<f64>,
}

/// None if k6's own rates have to be compared, because only those are known of both sides.
pub fn rates_while_sending(metric: &str, summary: &Summary, runs: &[&Baseline]) -> Option<Rates> {
    let skipped = summary.merged.skipped();
    let count_now = summary.merged.value(metric, "count")?;
    let now = count_now / sending_seconds(&summary.scenarios, skipped)?;
    let mut before = Vec::new();
    for run in runs {
        if let Some(seconds) = sending_seconds(&run.scenarios(), skipped) {
            before.extend(run.value(metric, "count").map(|count| count / seconds));
        } else if has_sent_planned_rate(&summary.scenarios) {
            before.extend(run.value(metric, "rate"));
        } else {
            return None;
        }
    }
    Some(Rates { now, before })
}

/// For how long any scenario started iterations after the cut of `--skip-first`. None if that is unknown.
fn sending_seconds(rows: &[ScenarioRow], skipped: Duration) -> Option<f64> {
    let starts = rows.iter().map(|row| row.load.start);
    let first_start = starts.reduce(f64::min)?.max(skipped.as_secs_f64());
    let ends = rows.iter().map(|row| row.load.end - row.load.overrun());
    let seconds = ends.reduce(f64::max)? - first_start;
    (seconds > 0.0).then_some(seconds)
}

fn has_sent_planned_rate(rows: &[ScenarioRow]) -> bool {
    let has_rate =
        |row: &ScenarioRow| row.load.planned.is_some() && row.load.planned_seconds.is_some();
    let iterations = CompletedIterations::of(rows, None);
    rows.iter().all(has_rate) && iterations.is_some_and(CompletedIterations::is_complete)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::samples;

    #[test]
    fn only_the_time_of_sending_counts() {
        let rate = |start: f64, end: f64| json!([{"name": "a", "planned": 100, "completed": 100, "plannedSeconds": 5, "start": start, "end": end}]);
        let users =
            |end: f64| json!([{"name": "a", "loopingVus": 4, "plannedSeconds": 5, "end": end}]);
        let iterations =
            |end: f64| json!([{"name": "a", "planned": 100, "completed": 100, "end": end}]);
        for (before, now, expected) in [
            (rate(0.0, 5.0), rate(0.0, 8.0), Some((20.0, 20.0))),
            (rate(0.0, 8.0), rate(3.0, 8.0), Some((20.0, 20.0))),
            (users(5.1), users(9.0), Some((20.0, 20.0))),
            (iterations(5.0), iterations(10.0), Some((20.0, 10.0))),
            // k6's own file has only its rate.
            (Value::Null, rate(0.0, 8.0), Some((19.0, 20.0))),
            (Value::Null, users(9.0), None),
        ] {
            let metrics = json!({"http_reqs": {"count": 100, "rate": 19}});
            let outcome = samples::outcome(vec![samples::finished("a", 0, metrics.clone())]);
            let mut summary = samples::summary(&outcome);
            summary.scenarios = serde_json::from_value(now.clone()).expect("they are scenarios");
            let earlier = json!({"metrics": metrics, "tminus": {"scenarios": before}});
            let rates =
                rates_while_sending("http_reqs", &summary, &[&Baseline::from_history(earlier)]);
            assert_eq!(rates.map(|rates| (rates.before[0], rates.now)), expected, "{before} {now}");
        }
    }
}
