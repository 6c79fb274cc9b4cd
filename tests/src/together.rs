//! Judges whether runners reach the target together.

use std::fs;
use std::ops::Range;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

const MAX_MEDIAN_WIDTH: Duration = Duration::from_millis(25);
/// If six runners share two slow cores, about one start in eight is wide. So starts are repeated until the narrow ones
/// outnumber the wide ones by this many, or the reverse.
const DECIDING_MARGIN: usize = 3;
const MAX_ROUNDS: usize = 25;
/// The unit of the times in `/proc/stat`.
const TICK: Duration = Duration::from_millis(10);

/// Calls `run_round` until each median is decided. It starts runners in one or more ways, and returns for each the
/// time from the first runner's first request to the last runner's. Nothing else may be using the CPUs.
///
/// The host of a virtual machine can stop its CPUs for a tenth of a second. A wide start is repeated if it would have
/// been narrow without that time.
///
/// # Panics
/// If a median is 25 ms or more, or is still undecided after the last round.
#[track_caller]
pub fn assert_median_start_is_together<const WAYS: usize>(
    mut run_round: impl FnMut() -> [Range<Instant>; WAYS],
) {
    let mut spreads_by_way = [(); WAYS].map(|()| Vec::new());
    let mut disturbed = Vec::new();
    for _round in 0..MAX_ROUNDS {
        let (starts, steal_time) = StealTime::record(&mut run_round);
        for (start, spreads) in starts.iter().zip(&mut spreads_by_way) {
            let spread = start.end - start.start;
            let is_disturbed = spread >= MAX_MEDIAN_WIDTH
                && spread < MAX_MEDIAN_WIDTH + steal_time.most_during(start);
            if is_disturbed {
                disturbed.push(spread);
            } else if judge_median(spreads) == Median::Undecided {
                spreads.push(spread);
            }
        }
        if spreads_by_way
            .iter()
            .all(|spreads| judge_median(spreads) != Median::Undecided)
        {
            break;
        }
    }
    for (way, spreads) in spreads_by_way.iter().enumerate() {
        let seen =
            format!("way {way}: {spreads:?}; disturbed by the machine's host: {disturbed:?}");
        assert_eq!(judge_median(spreads), Median::Narrow, "{seen}");
    }
}

#[derive(Debug, PartialEq, Eq)]
enum Median {
    Narrow,
    Wide,
    /// More starts are needed to tell.
    Undecided,
}

fn judge_median(spreads: &[Duration]) -> Median {
    let narrow = spreads
        .iter()
        .filter(|spread| **spread < MAX_MEDIAN_WIDTH)
        .count();
    let wide = spreads.len() - narrow;
    if narrow >= wide + DECIDING_MARGIN {
        Median::Narrow
    } else if wide >= narrow + DECIDING_MARGIN {
        Median::Wide
    } else {
        Median::Undecided
    }
}

/// Readings of the steal time so far: how long the host has paused this machine's CPUs.
struct StealTime(Vec<(Instant, Duration)>);

impl StealTime {
    /// Takes readings for as long as `work` runs.
    fn record<T>(work: impl FnOnce() -> T) -> (T, Self) {
        let (is_working, has_ended) = mpsc::channel::<()>();
        let reader = thread::spawn(move || {
            let mut readings = Vec::new();
            while has_ended.recv_timeout(2 * TICK) == Err(RecvTimeoutError::Timeout) {
                readings.push((Instant::now(), steal_time_so_far()));
            }
            readings
        });
        let result = work();
        drop(is_working);
        (result, Self(reader.join().unwrap()))
    }

    fn most_during(&self, time: &Range<Instant>) -> Duration {
        // The kernel adds the time that a CPU has lost when that CPU next ticks.
        let counted_at = time.end + TICK;
        let before = self.0.iter().rfind(|(at, _total)| *at <= time.start);
        let after = self.0.iter().find(|(at, _total)| *at >= counted_at);
        match (before, after) {
            // Only whole ticks are counted.
            (Some((_, before)), Some((_, after))) if after > before => *after - *before + TICK,
            _ => Duration::ZERO,
        }
    }
}

/// Zero on a system without `/proc/stat`.
fn steal_time_so_far() -> Duration {
    let statistics = fs::read_to_string("/proc/stat").unwrap_or_default();
    // The first line is `cpu`, followed by the times of all CPUs together. The eighth is the steal time.
    let field = statistics.split_whitespace().nth(8).unwrap_or_default();
    TICK * field.parse().unwrap_or(0)
}
