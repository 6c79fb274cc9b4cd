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

#[derive(Debug, Clone, Copy)]
pub struct RunEndings {
    pub of_steps: RunEnding,
    /// The load after the steps, such as a recovery or a short ramp-down, has the last word if it shows anything.
    pub of_load: RunEnding,
}

/// The load after the last step. Times are in seconds after the start.
struct LaterLoad<'a> {
    run: &'a RunFields,
    /// From the end of the steps to that of the last scenario.
    seconds: Range<i64>,
    /// When a stall of all requests began that lasts until then.
    stall: Option<i64>,
    of_steps: RunEnding,
}

impl RunEndings {
    pub fn new(run: &RunRecord) -> Self {
        let fields = &run.tminus.run;
        let of_steps = RunEnding::of_steps(fields);
        let later = LaterLoad::new(fields, of_steps).and_then(|load| load.ending());
        Self { of_steps, of_load: later.unwrap_or(of_steps) }
    }
}

impl RunEnding {
    fn of_steps(fields: &RunFields) -> Self {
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

impl<'a> LaterLoad<'a> {
    fn new(run: &'a RunFields, of_steps: RunEnding) -> Option<Self> {
        let start = run.steps.last()?.to;
        let end = scenario_times(run).map(|time| time.end).max()?;
        Some(Self {
            run,
            seconds: start..end,
            stall: start_of_stall_until(run, end),
            of_steps,
        })
    }

    /// None if it shows neither that the target serves, nor that it is down.
    fn ending(&self) -> Option<RunEnding> {
        // A last scenario that sends no requests says nothing about the target.
        let end = self.end_of_last(|interval| self.stall.is_some() || interval.requests > 0)?;
        let served_until = self.served_until();
        let from = served_until.unwrap_or(self.seconds.start);
        let (failed, duration) = self.own_failures_and_duration(from..end);
        if duration >= DOWN_SECONDS && (failed >= FAILURES_WHILE_DOWN || self.stall.is_some()) {
            let from = match self.of_steps {
                RunEnding::Down { from, .. } if served_until.is_none() => from,
                _ => self.stall.unwrap_or(from),
            };
            Some(RunEnding::Down { from, to: end })
        } else if served_until.is_none() {
            None
        } else if failed < MIN_MISSES {
            Some(RunEnding::ServingUntil(end))
        } else {
            Some(RunEnding::Unclear)
        }
    }

    /// This load can be far lighter than that of the steps, so it is enough if most of its requests succeed.
    fn served_until(&self) -> Option<i64> {
        let is_most_enough = match self.of_steps {
            RunEnding::Down { from, to } => !has_unaffected_load(self.run, from..to),
            RunEnding::ServingUntil(_) | RunEnding::Unclear => true,
        };
        let most_successes = most_successes_while_down(self.run);
        self.end_of_last(|interval| {
            successes(interval) > most_successes
                || (is_most_enough && have_most_succeeded(interval))
        })
    }

    /// Without the intervals in which the peak's timeouts end, because those say nothing about this load.
    fn own_failures_and_duration(&self, seconds: Range<i64>) -> (u64, i64) {
        let mut failed: u64 = 0;
        let mut duration = 0;
        for interval in intervals_in(self.run, seconds) {
            if !were_sent_before(interval, self.seconds.start) {
                failed = failed.saturating_add(interval.failed);
                duration += self.end_of(interval) - interval.second as i64;
            }
        }
        (failed, duration)
    }

    fn end_of_last(&self, is_wanted: impl Fn(&IntervalFields) -> bool) -> Option<i64> {
        let mut intervals = intervals_in(self.run, self.seconds.clone());
        Some(self.end_of(intervals.rfind(|interval| is_wanted(interval))?))
    }

    fn end_of(&self, interval: &IntervalFields) -> i64 {
        let length = self.run.seconds_per_interval() as i64;
        let end = (interval.second as i64).saturating_add(length);
        end.min(self.seconds.end)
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
