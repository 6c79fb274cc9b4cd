//! One value of the new run, beside its numbers in the earlier runs.

use record::Meaning;
use results::{ENOUGH_RUNS, EarlierValues, GateExcuse, Quantity, Topic, median};

use super::chance::{
    has_jumped, have_others_followed, is_beyond_sampling, is_tail_within_sampling, times_chance,
};
use crate::margin::{
    MIN_FACTOR, MIN_TIME_DISTANCE, MIN_TIME_STEP, Margin, SAMPLES_FOR_MEDIAN, are_several,
    has_only_one_side, is_chance, is_within_chance,
};
use crate::percentiles::counted_or_assumed;
use crate::values::{Role, TimeKind, Value};

/// How much of the change of a [median of pauses](Value::is_median_of_pauses) its average must follow.
const SHARE_OF_AVERAGE: f64 = 0.5;
/// Chance puts two medians of n samples up to about this × (p(95) − median) / √n apart, which is three standard errors.
const CHANCE_OF_MEDIAN: f64 = 3.0;

#[derive(Debug, Clone)]
pub struct ComparedValue {
    /// That of the new run, with the margin and the samples that hold for all runs.
    pub now: Value,
    pub before: EarlierValues,
    /// False if a gain would say nothing about the target.
    pub can_gain: bool,
    pub can_lose: bool,
    /// Why no loss of it fails `--baseline-fail`.
    pub excuse: Option<GateExcuse>,
    /// The factor that is enough if several earlier runs show the noise.
    min_factor: f64,
    /// Whether its margin is that of a small test, which must hold against each earlier run.
    has_few_samples: bool,
    /// Whether it is the main percentile of a small test, and far above what is usual.
    has_tail_jumped: bool,
    /// Whether it counts failures or hangs, and those differ only by chance.
    is_chance: bool,
    /// Whether it is a main median that has moved without its average and its p(90).
    pub has_moved_alone: bool,
    /// Only for a part that has enough samples.
    pub part: Option<PartMove>,
}

#[derive(Debug, Clone, Copy)]
pub struct PartMove {
    /// How far it has moved, as a multiple of what chance explains.
    pub times_chance: f64,
    has_changed: bool,
}

impl ComparedValue {
    /// None without earlier values. `reach`: how far chance can move it, if it is a part with enough samples.
    pub fn new(now: &Value, earlier: &[&Value], reach: Option<f64>) -> Option<Self> {
        let before = EarlierValues::new(earlier.iter().map(|value| value.number).collect())?;
        let all = || earlier.iter().copied().chain([now]);
        let smallest = all().min_by(|one, other| one.samples.total_cmp(&other.samples))?;
        let mut margin = if now.quantity == Quantity::Throughput {
            // A rate that has collapsed has few samples.
            all().find_map(|value| value.margin)
        } else if now.time_kind == TimeKind::Part {
            now.margin
        } else {
            smallest.margin
        };
        let has_few_samples = margin.is_none();
        let has_tail_jumped = has_few_samples && has_tail_jumped(now, earlier, &before);
        margin = margin.or_else(|| margin_in_small_test(now, earlier));
        if let Some(margin) = &mut margin {
            margin.distance = margin.distance.max(min_distance(smallest));
        }
        margin = margin.filter(|_| !has_only_jumped_between_pauses(now, earlier, before.median));
        let part = reach.map(|reach| {
            let times_chance = times_chance(now, earlier, reach);
            let is_clear = times_chance > 1.0
                && margin.is_some_and(|margin| margin.separates(now.number, before.median));
            let has_changed =
                (is_clear && have_others_followed(now, earlier)) || has_jumped(now, earlier);
            PartMove { times_chance, has_changed }
        });
        let counts = all().all(|value| value.role != Role::Shown);
        let may_be_luck = now.time_kind == TimeKind::Main && !is_beyond_sampling(now, earlier);
        Some(Self {
            before,
            can_gain: counts && !now.is_time_of_failures && now.role != Role::Alarm && !may_be_luck,
            can_lose: counts && !earlier.iter().all(|value| value.is_time_of_failures),
            excuse: None,
            min_factor: MIN_FACTOR,
            has_few_samples,
            has_tail_jumped,
            is_chance: differs_by_chance(now, earlier, smallest.samples),
            has_moved_alone: now.time_kind == TimeKind::Main && !have_others_followed(now, earlier),
            part,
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

    /// `share`: of the earlier runs' median.
    pub fn has_lost_more_than(&self, share: f64) -> bool {
        let quantity = self.now.quantity;
        self.is_loss() && quantity.size_of_change(self.before.median, self.now.number) > share
    }

    /// Whether it lies beyond the earlier runs' noise, or differs from each of them by more than this share.
    pub fn stands_out(&self, share: f64) -> bool {
        let Value { number, quantity, .. } = self.now;
        self.before.is_beyond_noise(number)
            || quantity.size_of_change(self.before.nearest(number), number) > share
    }

    /// Whether it has moved by only a few stray failures, or by a time that no number of runs would call a change.
    pub fn is_negligible(&self) -> bool {
        let min_step = if self.now.time_kind == TimeKind::Main {
            min_step_of_main_time(&self.now).max(MIN_TIME_DISTANCE)
        } else {
            MIN_TIME_STEP
        };
        let step = (self.now.number - self.before.median).abs();
        self.is_chance || (self.now.quantity == Quantity::Time && step < min_step)
    }

    /// A gate that allows less than the smallest usual change says what counts as one in a main time or a rate.
    pub fn narrow_margin(&mut self, allowed_change: f64) {
        let is_rate =
            self.now.quantity == Quantity::Throughput && self.now.name.topic == Topic::Total;
        if is_rate || self.now.time_kind == TimeKind::Main {
            self.min_factor = MIN_FACTOR.min(1.0 + allowed_change);
        }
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
        if self.now.time_kind == TimeKind::Part {
            return self.part.is_some_and(|part| part.has_changed);
        }
        if self.has_tail_jumped {
            return true;
        }
        let Some(margin) = self.now.margin.filter(|_| !self.is_chance) else {
            return false;
        };
        let nearest = self.before.nearest(self.now.number);
        if self.has_few_samples {
            return self.exceeds(margin, nearest);
        }
        // Three runs often agree better than they should, so the smaller factor must hold against each of them.
        let smallest = Margin { factor: self.min_factor, ..margin };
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
}

/// False unless it is a share of failures, or the hung iterations.
fn differs_by_chance(now: &Value, earlier: &[&Value], fewest_samples: f64) -> bool {
    if now.name.topic == Topic::Hangs {
        return hangs_differ_by_chance(now, earlier, fewest_samples);
    }
    let Some(attempts_now) = now.quantity.attempts() else {
        return false;
    };
    let attempts = attempts_now.min(fewest_samples);
    let failures = |value: &Value| now.quantity.judged_part(value.number) * attempts;
    let before: Vec<_> = earlier.iter().copied().map(failures).collect();
    is_chance(failures(now), &before, attempts)
}

/// Hangs count as a share of their samples. But several after none count, however small their share is.
fn hangs_differ_by_chance(now: &Value, earlier: &[&Value], fewest_samples: f64) -> bool {
    let hangs = |value: &Value| value.number / value.samples * fewest_samples;
    let before: Vec<_> = earlier.iter().copied().map(hangs).collect();
    !has_only_one_side(hangs(now), &before, are_several) && is_within_chance(hangs(now), &before)
}

/// For a value with too few samples for its own margin. A small test has little else than its main percentile and its rate
/// of work, so these count if they move far, unless only the slowest sample has moved.
fn margin_in_small_test(value: &Value, earlier: &[&Value]) -> Option<Margin> {
    if value.quantity == Quantity::Throughput && value.name.topic == Topic::Total {
        return (value.role == Role::Work).then_some(Margin::SMALL_RATE);
    }
    let margin = if earlier.len() >= ENOUGH_RUNS {
        Margin::SMALL_TAIL
    } else {
        Margin::JUMP
    };
    let has_moved = |old: &&Value| {
        Margin::for_time(MIN_FACTOR).separates(without_slowest(value), without_slowest(old))
    };
    (is_main_percentile(value) && earlier.iter().all(has_moved)).then_some(margin)
}

/// One cold run must not hide a large loss from the next ten. If several were as slow, the tail varies that much.
fn has_tail_jumped(value: &Value, earlier: &[&Value], before: &EarlierValues) -> bool {
    let time = without_slowest(value);
    let is_as_slow = |old: &&f64| **old > time || !Margin::SMALL_TAIL.separates(time, **old);
    is_main_percentile(value)
        && before.all.len() >= ENOUGH_RUNS
        && before.all.iter().filter(is_as_slow).count() <= 1
        && time > before.median
        && before.is_beyond_noise(time)
        && Margin::JUMP.separates(time, before.median)
        && !is_tail_within_sampling(value, earlier)
}

fn is_main_percentile(value: &Value) -> bool {
    value.is_watched && value.role != Role::Shown && value.time_kind == TimeKind::Main
}

fn without_slowest(time: &Value) -> f64 {
    time.second_slowest.unwrap_or(time.number)
}

/// How far a time must move because it has few samples, whatever its margin says.
fn min_distance(time: &Value) -> f64 {
    let mut distance = min_step_of_main_time(time);
    if time.is_median_of_pauses
        && let Some(p95) = time.percentiles.p95
    {
        let samples = if time.time_kind == TimeKind::Main {
            time.samples
        } else {
            counted_or_assumed(time.samples)
        };
        distance = distance.max(CHANCE_OF_MEDIAN * (p95 - time.number) / samples.sqrt());
    }
    distance
}

fn min_step_of_main_time(time: &Value) -> f64 {
    let has_few_samples = time.time_kind == TimeKind::Main && time.samples < SAMPLES_FOR_MEDIAN;
    if has_few_samples { MIN_TIME_STEP } else { 0.0 }
}

/// `before`: the median of the earlier numbers.
fn has_only_jumped_between_pauses(now: &Value, earlier: &[&Value], before: f64) -> bool {
    let averages: Option<Vec<_>> = earlier
        .iter()
        .map(|value| value.percentiles.average)
        .collect();
    let (Some(average), Some(averages)) = (now.percentiles.average, averages) else {
        return false;
    };
    now.is_median_of_pauses
        && (average - median(&averages)) / (now.number - before) < SHARE_OF_AVERAGE
}

/// Failures are quick, and a request that is never answered has no time.
pub fn deny_gains_beside_failures(values: &mut [ComparedValue]) {
    let is_breakage = |value: &ComparedValue| {
        value.now.role == Role::Failures && value.meaning() == Meaning::Worse
    };
    if values.iter().any(is_breakage) {
        for value in values {
            value.can_gain &= value.now.role == Role::Failures;
        }
    }
}
