//! Finds the times in which no request and no iteration finished, with `--start-only`.
//!
//! k6's counters cannot tell VUs that wait from VUs that sleep. So a silence counts only if neither the plan nor a usual
//! iteration explains it, and is a stall only if nothing succeeds from then until k6 ends.

use std::ops::Range;
use std::time::Duration;

use model::{CountedRunners, RunnerState};
use protocol::{Interval, Report, Timeline, Work, WorkOverTime};

use super::sender::is_cut_short;

/// Something must have finished in each of this many intervals before a silence.
const MIN_BUSY_INTERVALS: usize = 5;
const MIN_SILENT_INTERVALS: usize = 3;
/// A timeout that is shorter than this hardly leaves `MIN_SILENT_INTERVALS` intervals silent.
const MIN_TIMEOUT_MS: f64 = 2000.0;
/// Some scenario must plan to keep up its load for this long after a silence begins.
const MIN_TIME_BEFORE_DROP: Duration = Duration::from_secs(3);
/// A silence must be longer than this many median iterations of every runner.
const MIN_ITERATIONS: f64 = 2.0;
/// The first reading of a silence also finds the messages from before the silence.
const INTERVALS_WITH_OLD_MESSAGES: usize = 2;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Silence {
    /// In seconds after the start time.
    pub time: Range<usize>,
    pub afterwards: Afterwards,
}

/// What finished from the start of a silence until k6 ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Afterwards {
    Nothing,
    /// Requests finished, but each one failed. Their iterations are no successes either.
    OnlyFailures,
    /// Something succeeded, or it is unknown what finished.
    Successes,
}

/// What is known of all runners besides their counts. Times are after the start time.
#[derive(Clone)]
struct Circumstances {
    /// Until when any runner plans to keep up its load. See [`protocol::LoadTimes::kept_up_until`].
    kept_up_until: Duration,
    /// The longest of the runners' median iteration durations.
    median_iteration_seconds: f64,
    /// All that had finished when k6 ended. None if a runner has no totals.
    finished_in_all: Option<Work>,
    /// The seconds in which a runner has no readings.
    unread: Vec<Range<u32>>,
    last_message: u32,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Activity {
    Busy,
    Silent,
    Unknown,
}

impl Silence {
    /// The longest stall, or else the longest silence. `timeline`: the sum of the `counted` runners.
    pub(crate) fn worst(timeline: &Timeline, counted: &CountedRunners) -> Option<Self> {
        let all = silences(timeline, &Circumstances::new(counted)?);
        all.into_iter()
            .max_by_key(|silence| (silence.is_stall(), silence.time.len()))
    }

    pub fn is_stall(&self) -> bool {
        self.afterwards != Afterwards::Successes
    }
}

impl Circumstances {
    /// None if a runner has no counters or no known plan, or if no runner knows how long its iterations take.
    fn new(counted: &CountedRunners) -> Option<Self> {
        if !counted.coverage.is_whole() {
            return None;
        }
        let mut kept_up_until = Duration::ZERO;
        let mut medians = Vec::new();
        let mut finished = Vec::new();
        let mut unread = Vec::new();
        let mut last_message = 0;
        for (runner, work) in &counted.runners {
            let report = runner.report.as_ref()?;
            let times = report.script.load_times?;
            kept_up_until = kept_up_until.max(times.kept_up_until + delay_of_load(work));
            medians.extend(median_iteration(report));
            finished.push(finished_in_all(report, work));
            unread.extend(unread_seconds(runner, work));
            last_message = last_message.max(work.last_message.unwrap_or(0));
        }
        Some(Self {
            kept_up_until,
            median_iteration_seconds: medians.into_iter().reduce(f64::max)?,
            finished_in_all: finished.into_iter().sum(),
            unread,
            last_message,
        })
    }

    fn activity(&self, interval: &Interval, seconds: Range<usize>) -> Activity {
        let overlaps = |unread: &Range<u32>| {
            (unread.start as usize) < seconds.end && seconds.start < unread.end as usize
        };
        if interval.requests > 0 || interval.iterations > 0 {
            Activity::Busy
        } else if self.unread.iter().any(overlaps) {
            Activity::Unknown
        } else {
            Activity::Silent
        }
    }

    fn is_explained(&self, silence: &Range<usize>, step: usize) -> bool {
        let start = Duration::from_secs(silence.start as u64);
        let is_planned = start + MIN_TIME_BEFORE_DROP > self.kept_up_until;
        let is_usual = silence.len() as f64 <= MIN_ITERATIONS * self.median_iteration_seconds;
        let has_messages =
            self.last_message as usize >= silence.start + INTERVALS_WITH_OLD_MESSAGES * step;
        is_planned || is_usual || has_messages
    }

    /// What finished after these first intervals of the test.
    fn after(&self, first: &[Interval]) -> Afterwards {
        let Some(all) = self.finished_in_all else {
            return Afterwards::Successes;
        };
        let so_far = |count: fn(&Interval) -> u64| first.iter().map(count).sum();
        let requests = all
            .requests
            .saturating_sub(so_far(|interval| interval.requests));
        let failed = all
            .failed
            .saturating_sub(so_far(|interval| interval.failed));
        let iterations = all
            .iterations
            .saturating_sub(so_far(|interval| interval.iterations));
        if requests == 0 && iterations == 0 {
            Afterwards::Nothing
        } else if requests > 0 && failed >= requests {
            Afterwards::OnlyFailures
        } else {
            Afterwards::Successes
        }
    }
}

/// The runner's median iteration duration, in seconds.
fn median_iteration(report: &Report) -> Option<f64> {
    let details = report.numbers.counted()?.load_details.as_ref()?;
    details.median_iteration_seconds
}

/// All that a runner had finished when k6 ended. Only k6's export has the iterations after the last reading. The
/// export's requests would include setup() and teardown(), so they only show whether each of those iterations can have
/// ended with a timeout.
fn finished_in_all(report: &Report, work: &WorkOverTime) -> Option<Work> {
    let counted = work.total();
    let totals = report.numbers.counted()?.totals.as_ref()?.as_ref().ok()?;
    let exported = totals.counts.or(counted);
    let iterations = exported.iterations.saturating_sub(counted.iterations);
    let has_enough_failures = exported.failed.saturating_sub(counted.failed) >= iterations;
    let longest_ms = totals.request_duration.get("max");
    let has_waited = longest_ms.is_none_or(|time| *time >= MIN_TIMEOUT_MS);
    let timeouts = if has_enough_failures && has_waited { iterations } else { 0 };
    Some(counted.plus(Work { requests: timeouts, failed: timeouts, iterations, dropped: 0 }))
}

/// If k6 runs setup() itself, or is resumed late, its load begins about a second before the first reading.
fn delay_of_load(work: &WorkOverTime) -> Duration {
    let before_load = work.unread().first().filter(|time| time.start == 0);
    Duration::from_secs(
        before_load
            .map_or_default(|time| time.end.saturating_sub(1))
            .into(),
    )
}

fn unread_seconds(runner: &RunnerState, work: &WorkOverTime) -> Vec<Range<u32>> {
    let mut times = work.unread().to_vec();
    times.extend(is_cut_short(runner, work).then_some(work.seconds()..u32::MAX));
    times
}

fn silences(timeline: &Timeline, known: &Circumstances) -> Vec<Silence> {
    let Timeline { step, intervals, .. } = timeline;
    let activities: Vec<_> = intervals
        .iter()
        .enumerate()
        .map(|(index, interval)| known.activity(interval, index * step..(index + 1) * step))
        .collect();
    let stretches: Vec<_> = activities.chunk_by(|one, next| one == next).collect();
    let mut found = Vec::new();
    let mut first = 0;
    for [before, stretch] in stretches.array_windows() {
        first += before.len();
        let end = first + stretch.len();
        let time = first * step..end * step;
        let follows_load = before[0] == Activity::Busy && before.len() >= MIN_BUSY_INTERVALS;
        let is_silence = stretch[0] == Activity::Silent && stretch.len() >= MIN_SILENT_INTERVALS;
        if follows_load && is_silence && !known.is_explained(&time, *step) {
            found.push(Silence { time, afterwards: known.after(&intervals[..first]) });
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each character is an interval with a response, with a failure, or with nothing.
    fn found(intervals: &str, step: usize, known: &Circumstances) -> String {
        let interval = |what| Interval {
            requests: u64::from(what != '.'),
            failed: u64::from(what == 'x'),
            ..Interval::default()
        };
        let timeline = Timeline {
            step,
            intervals: intervals.chars().map(interval).collect(),
            ..Timeline::default()
        };
        let text = |silence: &Silence| {
            format!("{:?}{}", silence.time, if silence.is_stall() { "!" } else { "" })
        };
        let texts: Vec<_> = silences(&timeline, known).iter().map(text).collect();
        texts.join(" ")
    }

    /// The whole test has this many requests, and no iteration.
    fn plan(kept_up_until: u64, requests: u64) -> Circumstances {
        Circumstances {
            kept_up_until: Duration::from_secs(kept_up_until),
            median_iteration_seconds: 0.5,
            finished_in_all: Some(Work { requests, ..Work::default() }),
            unread: Vec::new(),
            last_message: 0,
        }
    }

    #[test]
    fn a_silence_counts_if_nothing_explains_it_and_is_a_stall_if_nothing_succeeds_after_it() {
        let usual = plan(12, 5);
        let unread = |time| Circumstances { unread: vec![time], ..usual.clone() };
        let in_all = |finished_in_all| Circumstances { finished_in_all, ..usual.clone() };
        let last_iteration = Work { requests: 5, iterations: 1, ..Work::default() };
        let with_failures = |requests, failed| {
            in_all(Some(Work { requests, failed, iterations: requests, dropped: 0 }))
        };
        for (case, intervals, known, expected) in [
            ("only timeouts", "rrrrr...x...x", with_failures(7, 2), "5..8!"),
            ("timeouts as k6 ends", "rrrrr....", with_failures(7, 2), "5..9!"),
            ("a success among timeouts", "rrrrr...xrx", with_failures(8, 2), "5..8"),
            ("only earlier failures", "rxxrr...rr", with_failures(7, 2), "5..8"),
            ("cut off", "rrrrr..........", usual.clone(), "5..15!"),
            ("cut off early", "rrrrr...", usual.clone(), "5..8!"),
            ("timeouts", "rrrrr...xrrr", plan(12, 9), "5..8"),
            ("a pause", "rrrrr...rxrr", plan(12, 9), "5..8"),
            ("a pause and a hang", "rrrrr...rrrrr....", plan(20, 10), "5..8 13..17!"),
            (
                "an iteration after the last reading",
                "rrrrr....",
                in_all(Some(last_iteration)),
                "5..9",
            ),
            ("a request in an incomplete interval", "rrrrr....", plan(12, 6), "5..9"),
            ("no totals", "rrrrr....", in_all(None), "5..9"),
            ("too short", "rrrrr..xrrrr", plan(12, 10), ""),
            ("no steady load", "r.rrrr.........", usual.clone(), ""),
            ("just before the end", "rrrrrrrrr......", plan(12, 9), "9..15!"),
            ("at the end", "rrrrrrrrrr.....", plan(12, 10), ""),
            (
                "long iterations",
                "rrrrr..........",
                Circumstances { median_iteration_seconds: 5.0, ..usual.clone() },
                "",
            ),
            (
                "earlier messages",
                "rrrrr..........",
                Circumstances { last_message: 6, ..usual.clone() },
                "5..15!",
            ),
            (
                "held sockets",
                "rrrrr..........",
                Circumstances { last_message: 7, ..usual.clone() },
                "",
            ),
            ("a late runner", "rrrrr..........", unread(0..9), ""),
        ] {
            assert_eq!(found(intervals, 1, &known), expected, "{case}");
        }
    }

    #[test]
    fn a_long_test_has_longer_intervals() {
        assert_eq!(found("rrrrr....", 4, &plan(30, 5)), "20..36!");
        assert_eq!(found("rrrrr..", 4, &plan(30, 5)), "");
    }
}
