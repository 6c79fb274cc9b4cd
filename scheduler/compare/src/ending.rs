//! Whether the target was still serving when a stress test's load ended. A target's capacity cannot show that the
//! target fell over afterwards.

use protocol::measurements::Scenario;
use record::summary_file::{IntervalFields, RunFields};
use record::{MIN_MISSES, RunRecord, are_most};

/// A target is down if its rate of successful requests is at most this share of the rate in its best step.
const DOWN_SHARE: f64 = 0.1;
/// A target has stayed down if it was down for at least this long at the run's end, and at least
/// [`FAILURES_WHILE_DOWN`] requests failed in that time. A stall of all requests that lasts until the end counts too.
const DOWN_SECONDS: i64 = 3;
const FAILURES_WHILE_DOWN: u64 = 10;

/// Times are in seconds after the start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunEnding {
    ServingUntil(i64),
    Down {
        from: i64,
        to: i64,
    },
    /// The run has no steps, or ended too soon after the trouble began.
    Unclear,
}

impl RunEnding {
    pub fn from_run(run: &RunRecord) -> Self {
        let fields = &run.tminus.run;
        let Some(end_of_steps) = fields.steps.last().map(|step| step.to) else {
            return Self::Unclear;
        };
        let end_of_load = end_of_scenarios(fields).max(end_of_steps);
        for event in &fields.events {
            if event.is_stall_of_all() && event.from < end_of_load && event.to >= end_of_load {
                return Self::Down { from: event.from, to: end_of_load };
            }
        }
        // A last scenario that sends no requests says nothing about the target.
        let end = end_of_requests(fields, end_of_load).max(end_of_steps);
        let best_rate = fields
            .steps
            .iter()
            .map(|step| step.good_per_second)
            .fold(0.0, f64::max);
        let most_successes = DOWN_SHARE * best_rate * fields.seconds_per_interval() as f64;
        let is_serving = |interval: &IntervalFields| {
            // A load after the steps, such as that of a recovery, can be far lighter than theirs.
            let is_after_steps = interval.second as i64 >= end_of_steps;
            interval.requests.saturating_sub(interval.failed) as f64 > most_successes
                || (is_after_steps && have_most_succeeded(interval))
        };
        let mut from = end;
        let mut failed: u64 = 0;
        for interval in fields.over_time.iter().rev() {
            if interval.second as i64 >= end {
                continue;
            }
            if is_serving(interval) {
                break;
            }
            from = interval.second as i64;
            failed = failed.saturating_add(interval.failed);
        }
        if failed >= FAILURES_WHILE_DOWN && end.saturating_sub(from) >= DOWN_SECONDS {
            Self::Down { from, to: end }
        } else if failed < MIN_MISSES {
            // Hardly any request failed at the end, so the last seconds are quiet only if the test ramped down.
            Self::ServingUntil(end)
        } else {
            Self::Unclear
        }
    }

    pub fn seconds_down(self) -> i64 {
        match self {
            Self::Down { from, to } => to.saturating_sub(from),
            Self::ServingUntil(_) | Self::Unclear => 0,
        }
    }

    /// Whether this run's target went on serving when the `other` run's target was down.
    pub fn has_outlived(self, other: Self) -> bool {
        matches!((self, other), (Self::ServingUntil(end), Self::Down { from, .. }) if end.saturating_sub(from) >= DOWN_SECONDS)
    }
}

/// When the last scenario stopped starting iterations.
fn end_of_scenarios(run: &RunFields) -> i64 {
    let loads = run.scenarios.iter().map(|scenario| scenario.row.load);
    let ends = loads
        .filter(Scenario::has_run)
        .map(|load| load.end.min(load.planned_end().unwrap_or(load.end)));
    ends.fold(0.0, f64::max) as i64
}

/// The end of the last interval of the load in which a request finished.
fn end_of_requests(run: &RunFields, end_of_load: i64) -> i64 {
    let has_requests = |interval: &&IntervalFields| {
        (interval.second as i64) < end_of_load && interval.requests > 0
    };
    let last = run.over_time.iter().rfind(has_requests);
    let end = last.map_or_default(|last| last.second.saturating_add(run.seconds_per_interval()));
    end_of_load.min(end as i64)
}

fn have_most_succeeded(interval: &IntervalFields) -> bool {
    interval.requests > 0 && !are_most(interval.failed as f64 / interval.requests as f64)
}
