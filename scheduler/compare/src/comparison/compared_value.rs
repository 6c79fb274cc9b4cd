//! One value of the new run, beside its numbers in the earlier runs.

use results::{EarlierValues, Meaning, median};

use crate::margin::{MIN_FACTOR, Margin, is_chance};
use crate::values::{Role, Value};
use results::ENOUGH_RUNS;

/// How much of a median's change its [average](Value::average) must follow.
const SHARE_OF_AVERAGE: f64 = 0.5;

#[derive(Debug, Clone)]
pub struct ComparedValue {
    /// That of the new run, with the margin and the samples that hold for all runs.
    pub now: Value,
    pub before: EarlierValues,
    /// False if a gain would say nothing about the target.
    pub can_gain: bool,
    pub can_lose: bool,
    /// Whether a single slow sample takes it over the limit of `--baseline-fail`.
    pub rests_on_one_sample: bool,
}

impl ComparedValue {
    /// None without earlier values.
    pub fn new(now: &Value, earlier: &[&Value]) -> Option<Self> {
        let before = EarlierValues::new(earlier.iter().map(|value| value.number).collect())?;
        let all = || earlier.iter().copied().chain([now]);
        let smallest = all().min_by(|one, other| one.samples.total_cmp(&other.samples))?;
        let margin = if now.quantity == results::Quantity::Throughput {
            // A rate that has collapsed has few samples.
            all().find_map(|value| value.margin)
        } else {
            smallest.margin
        };
        let averages: Option<Vec<_>> = earlier.iter().map(|value| value.average).collect();
        let has_only_jumped = now
            .average
            .zip(averages)
            .is_some_and(|(average, averages)| {
                (average - median(&averages)) / (now.number - before.median) < SHARE_OF_AVERAGE
            });
        let margin = margin.filter(|_| !has_only_jumped);
        let counts = all().all(|value| value.role != Role::Shown);
        Some(Self {
            before,
            can_gain: counts && !now.is_time_of_failures && now.role != Role::Alarm,
            can_lose: counts && !earlier.iter().all(|value| value.is_time_of_failures),
            rests_on_one_sample: false,
            now: Value { margin, samples: smallest.samples, ..now.clone() },
        })
    }

    /// What this value says about the target, whatever a gate allows.
    pub fn meaning(&self) -> Meaning {
        if !self.has_changed() {
            Meaning::Usual
        } else if self.is_loss() && self.can_lose {
            Meaning::Worse
        } else if !self.is_loss() && self.can_gain {
            Meaning::Better
        } else {
            Meaning::Different
        }
    }

    pub fn only_show(&mut self) {
        self.can_gain = false;
        self.can_lose = false;
    }

    pub fn is_loss(&self) -> bool {
        self.now
            .quantity
            .is_loss(self.before.median, self.now.number)
    }

    /// Whether the number is 0 in all runs of one side, and in no run of the other side.
    pub fn is_zero_on_one_side(&self) -> bool {
        let has_begun = self.now.number > 0.0 && self.before.highest == 0.0;
        let has_ended = self.now.number == 0.0 && self.before.lowest > 0.0;
        has_begun || has_ended
    }

    /// Whether the new number exceeds the margin against each earlier one. With three or more of those, a smaller
    /// difference can be enough if it lies beyond their noise. For example, a median of 112 ms is a change after 99,
    /// 100 and 101 ms, but not after 101 ms alone.
    pub fn has_changed(&self) -> bool {
        let Some(margin) = self.now.margin.filter(|_| !self.is_chance()) else {
            return false;
        };
        let nearest = self.before.nearest(self.now.number);
        // Three runs often agree better than they should, so the smaller factor must hold against each of them.
        let smallest = Margin { factor: MIN_FACTOR, ..margin };
        let is_outside = margin.can_shrink && self.exceeds(smallest, nearest);
        let is_large = is_outside || self.exceeds(margin, self.before.median);
        let is_unusual =
            self.before.all.len() >= ENOUGH_RUNS && self.before.is_beyond_noise(self.now.number);
        self.exceeds(margin, nearest) || (is_unusual && is_large)
    }

    pub fn exceeds(&self, margin: Margin, earlier: f64) -> bool {
        let quantity = self.now.quantity;
        margin.separates(quantity.judged_part(self.now.number), quantity.judged_part(earlier))
    }

    fn is_chance(&self) -> bool {
        let attempts = self.now.quantity.attempts();
        attempts.is_some_and(|attempts| self.is_chance_among(attempts.min(self.now.samples)))
    }

    /// Whether a share's failures differ only by chance, if each run had this many attempts.
    pub fn is_chance_among(&self, attempts: f64) -> bool {
        let failures = |share| self.now.quantity.judged_part(share) * attempts;
        let earlier: Vec<_> = self.before.all.iter().copied().map(failures).collect();
        is_chance(failures(self.now.number), &earlier, attempts)
    }
}
