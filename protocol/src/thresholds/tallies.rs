//! A threshold's tallies over time.

use std::collections::BTreeMap;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use crate::Tally;
use crate::clean::{clean_count, clean_number};
use crate::live::timeline::{IMPOSSIBLE_STEP, MAX_INTERVALS, step_to_hold};

/// By the threshold's metric, and then by its expression.
pub type TalliesByThreshold = BTreeMap<String, BTreeMap<String, Tallies>>;

/// A tally for each interval since the start. The intervals grow as those of a [`Timeline`](crate::Timeline) do.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Tallies {
    /// The length of each interval in seconds, a power of two.
    pub step: usize,
    pub intervals: Vec<Tally>,
}

impl Default for Tallies {
    fn default() -> Self {
        Self { step: 1, intervals: Vec::new() }
    }
}

impl Tallies {
    /// The first second after the start has the number 0.
    pub fn add(&mut self, second: usize, tally: Tally) {
        if second >= MAX_INTERVALS * self.step {
            self.lengthen_to(step_to_hold(second));
        }
        // This runs for each sample, and a shift is much faster than a division.
        let index = second >> self.step.trailing_zeros();
        if self.intervals.len() <= index {
            self.intervals.resize(index + 1, Tally::default());
        }
        self.intervals[index].add(tally);
    }

    pub fn add_runner(&mut self, other: &Self) {
        self.lengthen_to(other.step);
        for (seconds, tally) in other.with_times() {
            self.add(seconds.start, tally);
        }
    }

    /// Merges intervals until they last at least `step` seconds, which is a power of two.
    pub fn lengthen_to(&mut self, step: usize) {
        if step <= self.step {
            return;
        }
        let groups = self.intervals.chunks(step / self.step);
        self.intervals = groups.map(sum_of).collect();
        self.step = step;
    }

    /// Each interval's seconds, with its tally.
    pub fn with_times(&self) -> impl Iterator<Item = (Range<usize>, Tally)> {
        let numbered = self.intervals.iter().enumerate();
        numbered.map(|(index, tally)| (index * self.step..(index + 1) * self.step, *tally))
    }

    /// Adds up the intervals that lie wholly inside these seconds.
    pub fn sum(&self, seconds: &Range<usize>) -> Tally {
        let end = self.intervals.len().min(seconds.end / self.step);
        let start = seconds.start.div_ceil(self.step).min(end);
        sum_of(&self.intervals[start..end])
    }

    /// Whether it is safe to calculate with tallies that were received from a runner, once they are [clean](Self::clean).
    pub fn is_sound(&self) -> bool {
        self.step.is_power_of_two()
            && self.step < IMPOSSIBLE_STEP
            && self.intervals.len() <= MAX_INTERVALS
    }

    pub fn clean(&mut self) {
        for tally in &mut self.intervals {
            tally.samples = clean_count(tally.samples);
            tally.sum = clean_number(tally.sum);
            tally.misses = tally.misses.min(tally.samples);
        }
    }
}

fn sum_of(tallies: &[Tally]) -> Tally {
    let mut sum = Tally::default();
    for tally in tallies {
        sum.add(*tally);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunnerResult;

    #[test]
    fn a_day_takes_no_more_room_than_four_minutes() {
        let mut tallies = Tallies::default();
        for second in 0..86_400 {
            tallies.add(second, Tally { samples: 2, sum: 1.0, misses: 1 });
        }
        assert_eq!((tallies.step, tallies.intervals.len()), (512, 169));
        assert_eq!(tallies.sum(&(0..usize::MAX)).samples, 2 * 86_400);
        // Only the second interval lies wholly inside.
        assert_eq!(tallies.sum(&(1..1500)).misses, 512);
    }

    #[test]
    fn forged_tallies_are_left_out_of_their_result() {
        for (step, length, is_kept) in [
            (4, 240, true),
            (4, 241, false),
            (0, 1, false),
            (3, 1, false),
            (1 << 40, 1, false),
        ] {
            let tallies = Tallies { step, intervals: vec![Tally::default(); length] };
            let mut sent = RunnerResult::default();
            sent.tallies
                .insert("checks".to_owned(), [("rate==1".to_owned(), tallies)].into());
            let packed = sent.pack().unwrap();
            let received = RunnerResult::unpack(&packed).unwrap();
            assert_eq!(received.tallies_of("checks", "rate==1").is_some(), is_kept, "{step}");
        }
    }
}
