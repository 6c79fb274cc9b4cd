//! The load that is planned for each moment: of a scenario, a runner or a whole test.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::VuRamps;

/// A shape with more corners counts as unknown, because a part of them would be a wrong shape.
const MAX_CORNERS: usize = 1000;
/// No test has more seconds, VUs or iterations per second.
pub(super) const MAX_NUMBER: f64 = 1e9;

/// VUs and rates are kept apart, because they cannot be added up.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct LoadShape {
    /// The VUs that run as many iterations as they can.
    pub vus: Corners,
    /// The iterations per second of arrival rates.
    pub rate: Corners,
    /// The parts of `vus` that k6 rounds.
    #[serde(skip_serializing_if = "VuRamps::is_empty")]
    pub vu_ramps: VuRamps,
}

/// Pairs of a time in seconds after the start and a load, in the order of time. The load changes linearly between two
/// corners, jumps if they have the same time, and is 0 before the first and after the last.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Corners(pub Vec<(f64, f64)>);

impl LoadShape {
    /// None if the sum is not [sound](Self::is_sound).
    pub fn sum<'a>(shapes: impl IntoIterator<Item = &'a Self>) -> Option<Self> {
        let mut sum = Self::default();
        for shape in shapes {
            sum.vus = sum.vus.plus(&shape.vus);
            sum.rate = sum.rate.plus(&shape.rate);
            sum.vu_ramps.add(&shape.vu_ramps);
            if !sum.is_sound() {
                return None;
            }
        }
        Some(sum)
    }

    pub fn scaled(mut self, factor: f64) -> Self {
        for (_second, load) in self.vus.0.iter_mut().chain(&mut self.rate.0) {
            *load *= factor;
        }
        self.vu_ramps.scale(factor);
        self
    }

    pub fn delayed(mut self, seconds: f64) -> Self {
        self.vus.delay(seconds);
        self.rate.delay(seconds);
        self.vu_ramps.delay(seconds);
        self
    }

    /// The VUs that k6 runs at the beginning and at the end of a time that has no corner inside.
    pub fn running_vus(&self, time: &Range<f64>) -> [f64; 2] {
        let [at_start, at_end] = self.vu_ramps.rounding(time);
        [self.vus.after(time.start) + at_start, self.vus.before(time.end) + at_end]
    }

    pub(super) fn all_corners(&self) -> impl Iterator<Item = &Corners> {
        [&self.vus, &self.rate]
            .into_iter()
            .chain(self.vu_ramps.all_corners())
    }

    /// The times of all corners, in order, and each once.
    pub fn times(&self) -> Vec<f64> {
        times_of_both(&self.vus, &self.rate)
    }

    /// Whether it is safe to calculate with a shape that was received from a runner.
    pub fn is_sound(&self) -> bool {
        self.all_corners().all(Corners::is_sound) && self.vu_ramps.is_sound()
    }
}

impl Corners {
    /// The load up to this time. It differs from [`after`](Self::after) only at a jump.
    pub fn before(&self, second: f64) -> f64 {
        self.on_way_to(self.0.partition_point(|(time, _)| *time < second), second)
    }

    /// The load from this time on.
    pub fn after(&self, second: f64) -> f64 {
        self.on_way_to(self.0.partition_point(|(time, _)| *time <= second), second)
    }

    /// The load at a time between the corner with the index `next` and the one before it.
    fn on_way_to(&self, next: usize, second: f64) -> f64 {
        let (Some((from, first)), Some((to, last))) = (self.0[..next].last(), self.0.get(next))
        else {
            return 0.0;
        };
        let share = (second - from) / (to - from);
        (1.0 - share) * first + share * last
    }

    pub(super) fn delay(&mut self, seconds: f64) {
        for (second, _load) in &mut self.0 {
            // With whole ms, a scenario that ends after 0.1 s + 0.2 s meets one that starts at 0.3 s.
            *second = (1e3 * (*second + seconds)).round() / 1e3;
        }
    }

    pub fn highest(&self) -> f64 {
        self.0.iter().map(|(_, load)| *load).fold(0.0, f64::max)
    }

    /// The load of a part of this sum, when the sum first reaches its highest. None if the sum is empty.
    pub fn part_at_top(&self, part: &Self) -> Option<f64> {
        let highest = self.highest();
        let (second, _load) = *self.0.iter().find(|(_second, load)| *load == highest)?;
        let has_jumped = self.before(second) < self.after(second);
        Some(if has_jumped { part.after(second) } else { part.before(second) })
    }

    pub fn plus(&self, other: &Self) -> Self {
        let mut corners = Vec::new();
        for second in times_of_both(self, other) {
            corners.push((second, self.before(second) + other.before(second)));
            corners.push((second, self.after(second) + other.after(second)));
        }
        corners.dedup();
        Self(corners)
    }

    fn is_sound(&self) -> bool {
        let mut numbers = self.0.iter().flat_map(|(second, load)| [second, load]);
        self.0.len() <= MAX_CORNERS
            && self.0.is_sorted_by_key(|(second, _)| *second)
            && numbers.all(|number| (0.0..=MAX_NUMBER).contains(number))
    }
}

fn times_of_both(one: &Corners, other: &Corners) -> Vec<f64> {
    let mut times: Vec<_> = one
        .0
        .iter()
        .chain(&other.0)
        .map(|(second, _)| *second)
        .collect();
    times.sort_by(f64::total_cmp);
    times.dedup();
    times
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::RunnerResult;

    fn vus(corners: &[(f64, f64)]) -> LoadShape {
        LoadShape { vus: Corners(corners.to_vec()), ..LoadShape::default() }
    }

    #[test]
    fn a_sum_has_the_ramps_and_jumps_of_its_parts() {
        let ramp = vus(&[(0.0, 0.0), (8.0, 16.0)]);
        let later = vus(&[(0.0, 1.0), (6.0, 1.0)]).delayed(4.0).scaled(5.0);
        let sum = LoadShape::sum([&ramp, &later]).unwrap().vus;
        for (second, before, after) in
            [(2.0, 4.0, 4.0), (4.0, 8.0, 13.0), (8.0, 21.0, 5.0), (10.0, 5.0, 0.0)]
        {
            assert_eq!((sum.before(second), sum.after(second)), (before, after), "{second}");
        }
    }

    #[test]
    fn a_forged_shape_is_left_out_of_its_result() {
        for (corners, is_kept) in [
            (&[(0.0, 1.0), (0.0, 2.0), (5.0, 2.0)][..], true),
            (&[(5.0, 1.0), (0.0, 1.0)], false),
            (&[(0.0, -1.0)], false),
            (&[(1e300, 1.0)], false),
            (&[(1.0, 1.0); MAX_CORNERS + 1], false),
        ] {
            let sent = RunnerResult { load_shape: Some(vus(corners)), ..RunnerResult::default() };
            let packed = sent.pack().unwrap();
            let received = RunnerResult::unpack(&packed).unwrap();
            assert_eq!(received.load_shape.is_some(), is_kept, "{corners:?}");
        }
    }
}
