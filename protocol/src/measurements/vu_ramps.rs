//! k6 runs only whole VUs, so within a ramp each of its scenarios is up to one VU away from its plan.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::Corners;
use super::load_shape::MAX_NUMBER;

/// Further ramps count as planned, without rounding.
const MAX_RAMPS: usize = 100;
/// Less than any part of a VU that matters, and more than any error of floating point.
const TINY: f64 = 1e-6;

/// The different ramps of VUs in a runner, or in a whole test.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct VuRamps(Vec<VuRamp>);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct VuRamp {
    /// One scenario's VUs, as its script plans them.
    corners: Corners,
    /// How many runners run it. One of three that split it counts as a third.
    copies: f64,
}

impl VuRamps {
    /// Empty if these VUs only jump from plateau to plateau.
    pub fn for_scenario(corners: &Corners) -> Self {
        let mut neighbours = corners.0.array_windows();
        if !neighbours.any(|[from, to]| from.0 != to.0 && from.1 != to.1) {
            return Self::default();
        }
        Self(vec![VuRamp { corners: corners.clone(), copies: 1.0 }])
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, other: &Self) {
        for ramp in &other.0 {
            if let Some(same) = self.0.iter_mut().find(|own| own.corners == ramp.corners) {
                same.copies += ramp.copies;
            } else if self.0.len() < MAX_RAMPS {
                self.0.push(ramp.clone());
            }
        }
    }

    pub(super) fn scale(&mut self, factor: f64) {
        for ramp in &mut self.0 {
            ramp.copies *= factor;
        }
    }

    pub(super) fn delay(&mut self, seconds: f64) {
        for ramp in &mut self.0 {
            ramp.corners.delay(seconds);
        }
    }

    /// How many more VUs run than are planned, at the beginning and at the end of a time that has no corner inside.
    pub(super) fn rounding(&self, time: &Range<f64>) -> [f64; 2] {
        let mut at_start = 0.0;
        let mut at_end = 0.0;
        for VuRamp { corners, copies } in &self.0 {
            let first = corners.after(time.start);
            let last = corners.before(time.end);
            // k6 adds or removes a VU when the plan reaches the next whole number. If that is at the very end, the
            // change belongs to the time after it.
            let (running_first, running_last) = if last > first + TINY {
                ((first + TINY).floor(), (last - TINY).floor())
            } else if last < first - TINY {
                ((first - TINY).ceil(), (last + TINY).ceil())
            } else {
                continue;
            };
            at_start += copies * (running_first - first);
            at_end += copies * (running_last - last);
        }
        [at_start, at_end]
    }

    pub(super) fn all_corners(&self) -> impl Iterator<Item = &Corners> {
        self.0.iter().map(|ramp| &ramp.corners)
    }

    pub(super) fn is_sound(&self) -> bool {
        let mut copies = self.0.iter().map(|ramp| ramp.copies);
        self.0.len() <= MAX_RAMPS && copies.all(|copies| (0.0..=MAX_NUMBER).contains(&copies))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measurements::LoadShape;

    /// Up to these VUs in 20 s, held for 10 s, and down in 20 s.
    fn scenario(top: f64) -> LoadShape {
        let vus = Corners(vec![(0.0, 0.0), (20.0, top), (30.0, top), (50.0, 0.0)]);
        LoadShape { vu_ramps: VuRamps::for_scenario(&vus), vus, ..LoadShape::default() }
    }

    #[test]
    fn each_scenario_of_each_runner_runs_whole_vus() {
        let three_runners = vec![scenario(2.0); 3];
        let split = vec![scenario(6.0).scaled(1.0 / 3.0); 3];
        let two_scenarios = vec![scenario(2.0), scenario(3.0)];
        for (parts, time, expected) in [
            (&three_runners, 0.0..10.0, [0.0, 0.0]),
            (&three_runners, 8.0..12.0, [0.0, 3.0]),
            (&three_runners, 10.0..20.0, [3.0, 3.0]),
            (&three_runners, 20.0..30.0, [6.0, 6.0]),
            (&three_runners, 30.0..50.0, [6.0, 3.0]),
            (&split, 10.0..20.0, [3.0, 5.0]),
            (&two_scenarios, 6.0..19.0, [0.0, 3.0]),
        ] {
            let sum = LoadShape::sum(parts).unwrap();
            assert_eq!(sum.running_vus(&time).map(f64::round), expected, "{time:?}");
        }
    }
}
