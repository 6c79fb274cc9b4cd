//! Gives each runner with an arrival rate its own offset from the start time.
//!
//! Without offsets, N runners keep the same beat for the whole test. Their requests then arrive in bursts of N and
//! queue at the target, which looks slower than it is. With offsets, they arrive evenly, as from one k6 with N times
//! the rate.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::time::Duration;

use model::{RunnerState, Status};
use program::units::duration_text;
use protocol::measurements::Arrivals;
use protocol::{MAX_OFFSET, Offsets, RunnerName};

/// Fewer iterations at once are common in any real traffic.
const MIN_BURST: usize = 3;
/// How many steps are tried for each runner. It is a prime, so that the steps do not repeat in the beat of a rate that
/// is a round multiple of another.
const STEPS_PER_RUNNER: u64 = 307;
/// The search ends after this many offsets, which takes about 50 ms for each arrival rate.
const MAX_OFFSETS_TRIED: u64 = 2_000_000;
/// An [`evenness`] that only rounding keeps below 1.
const EVEN: f64 = 0.999;
/// From this [`evenness`] on, arrivals count as those of one k6. The start plan rounds offsets to microseconds.
const NEARLY_EVEN: f64 = 0.9;

/// Chooses the offsets of the ready runners that have an arrival rate.
pub fn choose_offsets(runners: &[RunnerState]) -> Offsets {
    let mut offsets = Offsets::default();
    for (pattern, with_this_pattern) in group_by_pattern(ready(runners)) {
        let turns = interleave(pattern.intervals, with_this_pattern.len());
        let start_times = with_this_pattern
            .iter()
            .map(|(_name, start_time)| *start_time);
        let first_start_time = start_times.min().unwrap_or_default();
        for ((name, start_time), turn) in with_this_pattern.into_iter().zip(&turns) {
            let own_delay = start_time - first_start_time;
            offsets.set(name.clone(), wait_for_turn(*turn, own_delay, pattern.range));
        }
    }
    offsets
}

/// The runners that have an arrival rate, each with the `startTime` of that rate.
fn group_by_pattern<'a>(
    runners: impl Iterator<Item = &'a RunnerState>,
) -> BTreeMap<ArrivalPattern<'a>, Vec<(&'a RunnerName, Duration)>> {
    let mut runners_by_pattern: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for runner in runners {
        if let Some(arrivals) = arrivals_of(runner)
            && let Some(range) = arrivals.offset_range()
        {
            let pattern = ArrivalPattern {
                script: &runner.script,
                segment: &arrivals.segment,
                intervals: &arrivals.intervals,
                range,
            };
            runners_by_pattern
                .entry(pattern)
                .or_default()
                .push((&runner.name, arrivals.start_time));
        }
    }
    runners_by_pattern
}

/// What runners have in common if they must take turns.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ArrivalPattern<'a> {
    script: &'a Option<String>,
    segment: &'a Option<String>,
    intervals: &'a [Duration],
    /// The turns repeat after this time.
    range: Duration,
}

/// How long a runner must wait for its turn, if its script already starts `own_delay` later than the other runners'.
fn wait_for_turn(turn: Duration, own_delay: Duration, range: Duration) -> Duration {
    let missing = turn.as_nanos() as i128 - own_delay.as_nanos() as i128;
    Duration::from_nanos(missing.rem_euclid(range.as_nanos() as i128) as u64)
}

/// Tells the user what the offsets achieve. None if all runners start at the start time.
///
/// `has_advised_split`: is set when a line advises `--split`, which later lines then leave out.
pub fn line_about_offsets(
    offsets: &Offsets,
    runners: &[RunnerState],
    has_advised_split: &mut bool,
) -> Option<String> {
    if offsets.largest().is_zero() {
        return None;
    }
    let largest = duration_text(offsets.largest().as_secs_f64() * 1e3);
    let mut arrivals = runners.iter().filter_map(arrivals_of);
    let mut once = |advice| if mem::replace(has_advised_split, true) { "" } else { advice };
    let effect = if !arrivals.all(Arrivals::can_be_even) {
        once("; with a ramp or a rate under 1/s, only --split is as even as one k6")
    } else if !is_like_one_k6(offsets, runners) {
        once("; with this load, only --split is as even as one k6")
    } else {
        ", so the load arrives as from one big k6"
    };
    Some(format!("the runners take turns, up to {largest} apart{effect}"))
}

/// Whether these offsets give the arrivals of each rate equal gaps.
fn is_like_one_k6(offsets: &Offsets, runners: &[RunnerState]) -> bool {
    let is_irregular = |arrivals: &Arrivals| arrivals.is_off_beat || arrivals.has_bursts;
    if runners.iter().filter_map(arrivals_of).any(is_irregular) {
        return false;
    }
    let with_offset = runners
        .iter()
        .filter(|runner| offsets.get(&runner.name).is_some());
    let mut scripts = BTreeSet::new();
    for (pattern, with_this_pattern) in group_by_pattern(with_offset) {
        let is_only_pattern_of_script = scripts.insert(pattern.script);
        let first_arrivals: Vec<_> = with_this_pattern
            .into_iter()
            .map(|(name, start_time)| {
                start_time.saturating_add(offsets.get(name).unwrap_or_default())
            })
            .map(|first_arrival| first_arrival.as_nanos() as u64)
            .collect();
        let is_even = |interval: &Duration| {
            evenness(&first_arrivals, interval.as_nanos() as u64) >= NEARLY_EVEN
        };
        if !is_only_pattern_of_script || !pattern.intervals.iter().all(is_even) {
            return false;
        }
    }
    true
}

/// Tells the user if runners start the iterations of a rate all at once, because their script has other scenarios too.
pub fn note_on_bursts(runners: &[RunnerState]) -> Option<String> {
    let mut burst_sizes = BTreeMap::new();
    for runner in ready(runners) {
        if let Some(arrivals) = arrivals_of(runner)
            && arrivals.has_bursts
        {
            *burst_sizes
                .entry((&runner.script, &arrivals.segment))
                .or_insert(0) += 1;
        }
    }
    let size = burst_sizes.into_values().max()?;
    (size >= MIN_BURST).then(|| {
        format!(
            "the scenarios without a rate start together in all runners, so a rate under 100/s per runner arrives in \
             bursts of {size}: use --split, or move it to a separate script"
        )
    })
}

fn ready(runners: &[RunnerState]) -> impl Iterator<Item = &RunnerState> {
    runners
        .iter()
        .filter(|runner| runner.status == Status::Ready)
}

fn arrivals_of(runner: &RunnerState) -> Option<&Arrivals> {
    Some(&runner.report.as_ref()?.script.arrivals)
}

/// Returns an offset for each of `runners` runners that all start iterations at these intervals. The first is 0.
///
/// Offsets that suit the shortest interval bunch the arrivals of the longest, and the other way round. So runner `i`
/// gets `i × step` modulo the longest interval, with the step that spreads the worst of the intervals most evenly.
fn interleave(intervals: &[Duration], runners: usize) -> Vec<Duration> {
    // In nanoseconds. Offsets cannot fill an interval that is longer than `MAX_OFFSET`, so they fill that much of it.
    let periods: Vec<_> = intervals
        .iter()
        .map(|interval| MAX_OFFSET.min(*interval).as_nanos() as u64)
        .collect();
    let longest = periods.iter().copied().max().unwrap_or(1);
    let runners = runners as u64;
    let all_steps = STEPS_PER_RUNNER * runners;
    // Always get as far as `longest / runners`, which is the best step for a single rate.
    let affordable_steps = STEPS_PER_RUNNER.max(MAX_OFFSETS_TRIED / runners);

    let mut best_offsets = Vec::new();
    let mut best_evenness = -1.0;
    for step in 1..=all_steps.min(affordable_steps) {
        let offsets: Vec<_> = (0..runners)
            .map(|runner| runner * step % all_steps * longest / all_steps)
            .collect();
        let evenness_by_period = periods.iter().map(|period| evenness(&offsets, *period));
        let worst_evenness = evenness_by_period.fold(1.0, f64::min);
        if worst_evenness > best_evenness {
            best_evenness = worst_evenness;
            best_offsets = offsets;
        }
        if best_evenness >= EVEN {
            break;
        }
    }
    best_offsets.into_iter().map(Duration::from_nanos).collect()
}

/// The gap between the closest two arrivals, as a share of the gap in one k6 with the whole rate: 1 if the arrivals are
/// evenly spread, and 0 if two coincide.
fn evenness(offsets: &[u64], period: u64) -> f64 {
    let mut arrivals: Vec<_> = offsets.iter().map(|offset| offset % period).collect();
    arrivals.sort_unstable();
    // The first arrival of the next period follows the last one of this period.
    arrivals.push(arrivals[0] + period);
    let gaps = arrivals
        .array_windows()
        .map(|[earlier, later]| later - earlier);
    let smallest_gap = gaps.min().unwrap_or(period);
    let even_gap = period as f64 / offsets.len() as f64;
    smallest_gap as f64 / even_gap
}

#[cfg(test)]
mod tests {
    use model::fixtures;
    use protocol::{Phase, Report, StageName};

    use super::*;

    fn intervals_of(rates: &[f64]) -> Vec<Duration> {
        rates
            .iter()
            .map(|rate| Duration::from_secs_f64(1.0 / rate))
            .collect()
    }

    #[test]
    fn one_rate_is_spread_evenly_over_its_interval_or_over_a_second() {
        for (rate, runners, expected) in [
            (2.0, 4, vec![0, 125, 250, 375]),
            (100.0, 2, vec![0, 5]),
            (0.1, 4, vec![0, 250, 500, 750]),
            (2.0, 1, vec![0]),
        ] {
            let expected: Vec<_> = expected.into_iter().map(Duration::from_millis).collect();
            assert_eq!(interleave(&intervals_of(&[rate]), runners), expected, "{rate}/s");
        }
    }

    #[test]
    fn no_rate_of_a_mix_comes_in_bursts() {
        let mixes: [&[f64]; 7] = [
            &[8.0],
            &[8.0, 2.0],
            &[100.0, 1.0],
            &[600.0, 1.0],
            &[7.0, 3.0],
            &[20.0, 5.0, 0.5],
            &[50.0, 12.0, 3.0, 1.0],
        ];
        for rates in mixes {
            for runners in [2, 6, 20] {
                assert_spread(rates, runners);
            }
        }
        assert_spread(&[100.0, 1.0], 1000);
    }

    /// In each scenario, no two arrivals are closer than half of the gap in one k6.
    fn assert_spread(rates: &[f64], runners: usize) {
        let intervals = intervals_of(rates);
        let offsets = interleave(&intervals, runners);
        let longest = MAX_OFFSET.min(intervals[intervals.len() - 1]);
        assert_eq!(offsets.len(), runners);
        assert!(offsets.iter().all(|offset| *offset < longest), "{offsets:?}");
        let nanoseconds: Vec<_> = offsets
            .iter()
            .map(|offset| offset.as_nanos() as u64)
            .collect();
        for interval in intervals {
            let evenness = evenness(&nanoseconds, MAX_OFFSET.min(interval).as_nanos() as u64);
            assert!(evenness >= 0.5, "{runners} runners at {rates:?}: {evenness} at {interval:?}");
        }
    }

    #[test]
    fn a_script_that_delays_some_runners_does_not_change_their_turns() {
        let milliseconds = Duration::from_millis;
        for (own_delay, offset) in [(0, 125), (125, 0), (250, 375), (10_000, 125)] {
            let wait = wait_for_turn(milliseconds(125), milliseconds(own_delay), milliseconds(500));
            assert_eq!(wait, milliseconds(offset), "{own_delay}");
        }
    }

    /// A ready runner whose name begins with its script's.
    fn runner(name: &str, rates: &[f64], segment: Option<&str>) -> RunnerState {
        let mut report = Report::new(&StageName::main(), &name.into());
        report.phase = Phase::Ready;
        report.script.arrivals = Arrivals {
            intervals: intervals_of(rates),
            segment: segment.map(str::to_owned),
            ..Arrivals::default()
        };
        RunnerState { script: Some(name[..1].to_owned()), ..fixtures::from_report(report) }
    }

    #[test]
    fn only_even_arrivals_are_called_those_of_one_big_k6() {
        let even = Arrivals { intervals: intervals_of(&[2.0]), ..Arrivals::default() };
        let with_rates = |rates| Arrivals { intervals: intervals_of(rates), ..even.clone() };
        for (arrivals, is_even, has_bursts) in [
            (even.clone(), true, false),
            (with_rates(&[3.0, 1.0]), true, false),
            (with_rates(&[2.0, 1.0]), false, false),
            (with_rates(&[0.5]), false, false),
            (Arrivals { has_ramp: true, ..even.clone() }, false, false),
            (Arrivals { is_off_beat: true, ..even.clone() }, false, false),
            (Arrivals { has_bursts: true, ..even.clone() }, false, true),
        ] {
            let runners = ["a", "b", "c", "d"].map(|name| {
                let mut report = Report::new(&StageName::main(), &name.into());
                report.phase = Phase::Ready;
                report.script.arrivals = arrivals.clone();
                fixtures::from_report(report)
            });
            let offsets = choose_offsets(&runners);
            let mut has_advised_split = false;
            let line = line_about_offsets(&offsets, &runners, &mut has_advised_split).unwrap();
            let next_line = line_about_offsets(&offsets, &runners, &mut has_advised_split).unwrap();
            assert_eq!(line.contains("--split"), !is_even, "{line}");
            assert!(!next_line.contains("--split"), "{next_line}");
            assert_eq!(line.contains("as from one big k6"), is_even, "{arrivals:?}");
            assert_eq!(note_on_bursts(&runners).is_some(), has_bursts, "{arrivals:?}");
            assert_eq!(note_on_bursts(&runners[..2]), None);
        }
    }

    #[test]
    fn only_ready_runners_with_the_same_beat_take_turns() {
        let by_rate = |name| runner(name, &[1.0], None);
        let by_users = |name| runner(name, &[], None);
        let in_segment = |name, segment| runner(name, &[1.0], Some(segment));
        let not_ready = RunnerState { status: Status::Running, ..by_rate("a9") };
        let cases = [
            (vec![by_rate("a1"), not_ready, by_rate("a2")], vec![Some(0), None, Some(500)]),
            (
                vec![by_rate("a1"), by_rate("b1"), by_rate("b2")],
                vec![Some(0), Some(0), Some(500)],
            ),
            (vec![by_users("a1"), by_users("a2")], vec![None, None]),
            (
                vec![in_segment("a1", "0:1/2"), in_segment("a2", "1/2:1")],
                vec![Some(0), Some(0)],
            ),
            (
                vec![in_segment("a1", "0:1/2"), in_segment("a2", "0:1/2")],
                vec![Some(0), Some(500)],
            ),
        ];
        for (runners, expected) in cases {
            let offsets = choose_offsets(&runners);
            let milliseconds = |runner: &RunnerState| Some(offsets.get(&runner.name)?.as_millis());
            assert_eq!(runners.iter().map(milliseconds).collect::<Vec<_>>(), expected);
        }
    }
}
