//! Whether the target was still serving when a stress test's load ended. A target's capacity cannot show that the
//! target fell over afterwards.

use std::ops::Range;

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
    /// The load after the steps, such as a recovery or a short ramp-down, has the last word if it shows anything.
    pub fn from_run(run: &RunRecord) -> Self {
        let fields = &run.tminus.run;
        let of_steps = Self::of_steps(run);
        let later = fields
            .steps
            .last()
            .and_then(|last| Self::after_steps(fields, last.to, of_steps));
        later.unwrap_or(of_steps)
    }

    /// How the last step ended.
    pub fn of_steps(run: &RunRecord) -> Self {
        let fields = &run.tminus.run;
        let Some(end) = fields.steps.last().map(|step| step.to) else {
            return Self::Unclear;
        };
        if let Some(from) = start_of_stall_until(fields, end) {
            return Self::Down { from, to: end };
        }
        let most_successes = most_successes_while_down(fields);
        let mut from = end;
        let mut failed: u64 = 0;
        for interval in intervals_in(fields, 0..end).rev() {
            if successes(interval) > most_successes {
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

    /// None if the load after the steps shows neither that the target serves, nor that it is down.
    fn after_steps(run: &RunFields, end_of_steps: i64, of_steps: Self) -> Option<Self> {
        let end_of_load = scenario_times(run).map(|time| time.end).max()?;
        let stall = start_of_stall_until(run, end_of_load);
        let later = || intervals_in(run, end_of_steps..end_of_load);
        let seconds = run.seconds_per_interval() as i64;
        let end_of = |interval: &IntervalFields| {
            end_of_load.min((interval.second as i64).saturating_add(seconds))
        };
        // A last scenario that sends no requests says nothing about the target.
        let end = end_of(later().rfind(|interval| stall.is_some() || interval.requests > 0)?);

        // This load can be far lighter than that of the steps.
        let is_most_enough =
            !matches!(of_steps, Self::Down { from, to } if has_unaffected_load(run, from..to));
        let most_successes = most_successes_while_down(run);
        let last_serving = later().rfind(|interval| {
            successes(interval) > most_successes
                || (is_most_enough && have_most_succeeded(interval))
        });
        let from = last_serving.map_or(end_of_steps, end_of);

        // The peak's timeouts end after it, and say nothing about this load.
        let own: Vec<_> = intervals_in(run, from..end)
            .filter(|interval| !were_sent_before(interval, end_of_steps))
            .collect();
        let failed = own
            .iter()
            .map(|interval| interval.failed)
            .fold(0, u64::saturating_add);
        let duration: i64 = own
            .iter()
            .map(|interval| end_of(interval) - interval.second as i64)
            .sum();
        if duration >= DOWN_SECONDS && (failed >= FAILURES_WHILE_DOWN || stall.is_some()) {
            let from = match of_steps {
                Self::Down { from, .. } if last_serving.is_none() => from,
                _ => stall.unwrap_or(from),
            };
            Some(Self::Down { from, to: end })
        } else if failed < MIN_MISSES {
            last_serving.map(|_| Self::ServingUntil(end))
        } else {
            last_serving.map(|_| Self::Unclear)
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

/// When each scenario started iterations.
fn scenario_times(run: &RunFields) -> impl Iterator<Item = Range<i64>> {
    let loads = run.scenarios.iter().map(|scenario| scenario.row.load);
    loads.filter(Scenario::has_run).map(|load| {
        let end = load.end.min(load.planned_end().unwrap_or(load.end));
        load.start as i64..end as i64
    })
}

/// Whether some requests succeeded even while the target was `down`, and may go on afterwards. They may be for another
/// service, so they show no recovery.
fn has_unaffected_load(run: &RunFields, down: Range<i64>) -> bool {
    let goes_on = |time: Range<i64>| time.start < down.end && time.end > down.end;
    // The target may have fallen over in the middle of the first interval.
    let mut intervals = intervals_in(run, down.clone()).skip(1);
    scenario_times(run).any(goes_on) && intervals.any(|interval| successes(interval) > 0.0)
}

/// Of a stall of all requests that lasts until this `end`.
fn start_of_stall_until(run: &RunFields, end: i64) -> Option<i64> {
    let mut stalls = run.events.iter().filter(|event| event.is_stall_of_all());
    Some(
        stalls
            .find(|stall| stall.from < end && stall.to >= end)?
            .from,
    )
}

/// In one interval.
fn most_successes_while_down(run: &RunFields) -> f64 {
    let rates = run.steps.iter().map(|step| step.good_per_second);
    DOWN_SHARE * rates.fold(0.0, f64::max) * run.seconds_per_interval() as f64
}

/// Those that begin in these seconds.
fn intervals_in(
    run: &RunFields,
    seconds: Range<i64>,
) -> impl DoubleEndedIterator<Item = &IntervalFields> {
    run.over_time
        .iter()
        .filter(move |interval| seconds.contains(&(interval.second as i64)))
}

fn successes(interval: &IntervalFields) -> f64 {
    interval.requests.saturating_sub(interval.failed) as f64
}

/// Judges by its median time, and by the middle of its first second.
fn were_sent_before(interval: &IntervalFields, second: i64) -> bool {
    interval
        .med
        .is_some_and(|time| interval.second as f64 + 0.5 - time / 1e3 < second as f64)
}

fn have_most_succeeded(interval: &IntervalFields) -> bool {
    interval.requests > 0 && !are_most(interval.failed as f64 / interval.requests as f64)
}
