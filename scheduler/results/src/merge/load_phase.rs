//! The plateaus and ramps of a test's planned load.

use std::ops::Range;

use protocol::measurements::{Corners, LoadShape};

/// Loads are rounded to a millionth, because three thirds of 100 may add up to 99.99999999999999.
const PRECISION: f64 = 1e6;

/// The time between two corners of a [`LoadShape`], or a part of that time.
#[derive(Debug, Clone, PartialEq)]
pub struct LoadPhase {
    /// In seconds after the start.
    pub time: Range<f64>,
    pub first: Load,
    pub last: Load,
}

/// The load at one moment.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Load {
    pub vus: f64,
    /// Iterations per second.
    pub rate: f64,
}

/// The phases of a load in the order of time, without the times that have no load.
pub fn load_phases(shape: &LoadShape) -> Vec<LoadPhase> {
    let mut phases: Vec<LoadPhase> = Vec::new();
    for &[start, end] in shape.times().array_windows() {
        let phase = LoadPhase::new(shape, start..end);
        match phases.last_mut() {
            Some(previous) if previous.is_plateau_at(phase.first) && phase.is_plateau() => {
                previous.time.end = phase.time.end;
            }
            _ => phases.push(phase),
        }
    }
    phases.retain(|phase| !phase.is_plateau_at(Load::default()));
    phases
}

impl LoadPhase {
    pub fn new(shape: &LoadShape, time: Range<f64>) -> Self {
        let first = Load::from_shape(shape, |corners| corners.after(time.start));
        let last = Load::from_shape(shape, |corners| corners.before(time.end));
        Self { time, first, last }
    }

    pub fn is_plateau(&self) -> bool {
        self.first == self.last
    }

    pub fn is_plateau_at(&self, load: Load) -> bool {
        self.is_plateau() && self.first == load
    }

    pub fn is_rising(&self) -> bool {
        self.last.exceeds(self.first)
    }

    pub fn top(&self) -> Load {
        if self.is_rising() { self.last } else { self.first }
    }

    pub fn seconds(&self) -> f64 {
        self.time.end - self.time.start
    }

    /// The indexes of the intervals that lie wholly inside this phase. The other intervals have requests of another
    /// load too.
    pub fn intervals(&self, seconds_per_interval: usize) -> Range<usize> {
        let length = seconds_per_interval as f64;
        (self.time.start / length).ceil() as usize..(self.time.end / length).floor() as usize
    }
}

impl Load {
    fn from_shape(shape: &LoadShape, value: impl Fn(&Corners) -> f64) -> Self {
        let rounded = |corners| (PRECISION * value(corners)).round() / PRECISION;
        Self { vus: rounded(&shape.vus), rate: rounded(&shape.rate) }
    }

    /// Whether it has more VUs or a higher rate.
    pub fn exceeds(self, other: Self) -> bool {
        self.vus > other.vus || self.rate > other.rate
    }
}
