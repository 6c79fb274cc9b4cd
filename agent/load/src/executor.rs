//! What each of k6's executors does with its options. No other file knows them.

use protocol::measurements::Corners;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// k6's default for `gracefulStop`.
pub(crate) const DEFAULT_GRACE: Seconds = Seconds(30.0);
const DEFAULT_MAX_DURATION: Seconds = Seconds(600.0);
const DEFAULT_TIME_UNIT: Seconds = Seconds(1.0);
/// A number of iterations that is this close to a whole number differs from it only by a rounding error.
const ROUNDING_ERROR: f64 = 1e-6;

/// An executor with its options. None stands for k6's default.
#[derive(Debug, Clone, Deserialize)]
#[serde(
    tag = "executor",
    rename_all = "kebab-case",
    rename_all_fields = "camelCase"
)]
pub(crate) enum Executor {
    SharedIterations {
        vus: Option<u64>,
        iterations: Option<u64>,
        max_duration: Option<Seconds>,
    },
    PerVuIterations {
        vus: Option<u64>,
        iterations: Option<u64>,
        max_duration: Option<Seconds>,
    },
    ConstantVus {
        vus: Option<u64>,
        duration: Seconds,
    },
    RampingVus {
        #[serde(rename = "startVUs")]
        start_vus: Option<u64>,
        stages: Vec<RampStage>,
    },
    ConstantArrivalRate {
        rate: u64,
        time_unit: Option<Seconds>,
        duration: Seconds,
        #[serde(flatten)]
        pool: VuPool,
    },
    RampingArrivalRate {
        start_rate: Option<u64>,
        time_unit: Option<Seconds>,
        stages: Vec<RampStage>,
        #[serde(flatten)]
        pool: VuPool,
    },
    ExternallyControlled {
        vus: Option<u64>,
        #[serde(rename = "maxVUs")]
        max_vus: Option<u64>,
        /// With 0, it runs until a user stops it.
        duration: Seconds,
    },
    /// That of an extension, or of a later k6.
    #[serde(other)]
    Unknown,
}

#[derive(Debug, Clone, Deserialize)]
pub(crate) struct RampStage {
    duration: Option<Seconds>,
    target: Option<u64>,
}

/// The VUs of an arrival rate.
#[derive(Debug, Clone, Copy, Deserialize)]
pub(crate) struct VuPool {
    #[serde(rename = "preAllocatedVUs")]
    pre_allocated: Option<u64>,
    #[serde(rename = "maxVUs")]
    max: Option<u64>,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Seconds(pub f64);

/// How many iterations a scenario plans.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct PlannedIterations {
    pub count: f64,
    /// Whether the last one is due just when the time is over. It is chance whether k6 starts it.
    pub is_last_due_at_end: bool,
}

impl Executor {
    /// The most VUs that it can have, and at least 1.
    pub fn most_vus(&self) -> u64 {
        let most = match self {
            Self::SharedIterations { vus, .. }
            | Self::PerVuIterations { vus, .. }
            | Self::ConstantVus { vus, .. } => *vus,
            Self::RampingVus { start_vus, stages, .. } => highest_target(stages).max(*start_vus),
            Self::ConstantArrivalRate { pool, .. } | Self::RampingArrivalRate { pool, .. } => {
                pool.max.max(pool.pre_allocated)
            }
            Self::ExternallyControlled { vus, max_vus, .. } => *vus.max(max_vus),
            Self::Unknown => None,
        };
        most.unwrap_or(1).max(1)
    }

    /// The VUs that k6 activates when the scenario starts.
    pub fn first_vus(&self) -> u64 {
        match self {
            Self::RampingVus { start_vus: vus, .. } | Self::ExternallyControlled { vus, .. } => {
                vus.unwrap_or(1)
            }
            _ => self.pre_allocated_vus().unwrap_or(self.most_vus()),
        }
    }

    /// The VUs that an arrival rate begins with. None for any other executor.
    pub fn pre_allocated_vus(&self) -> Option<u64> {
        match self {
            Self::ConstantArrivalRate { pool, .. } | Self::RampingArrivalRate { pool, .. } => {
                pool.pre_allocated
            }
            _ => None,
        }
    }

    /// For how many seconds it starts iterations. None if it ends after a number of them, or when a user stops it.
    pub fn planned_seconds(&self) -> Option<f64> {
        match self {
            Self::ConstantVus { duration, .. } | Self::ConstantArrivalRate { duration, .. } => {
                Some(duration.0)
            }
            Self::RampingVus { stages, .. } | Self::RampingArrivalRate { stages, .. } => {
                Some(stages.iter().map(RampStage::seconds).sum())
            }
            Self::ExternallyControlled { duration, .. } => (duration.0 > 0.0).then_some(duration.0),
            Self::SharedIterations { .. } | Self::PerVuIterations { .. } | Self::Unknown => None,
        }
    }

    /// For how many seconds it starts iterations at most. None if there is no limit.
    pub fn most_seconds(&self) -> Option<f64> {
        match self {
            Self::SharedIterations { max_duration, .. }
            | Self::PerVuIterations { max_duration, .. } => {
                Some(max_duration.unwrap_or(DEFAULT_MAX_DURATION).0)
            }
            _ => self.planned_seconds(),
        }
    }

    /// The most iterations that it starts per second. None if it has no arrival rate.
    pub fn peak_rate(&self) -> Option<f64> {
        match self {
            Self::ConstantArrivalRate { rate, time_unit, .. } => {
                Some(per_second(*rate, *time_unit))
            }
            Self::RampingArrivalRate { start_rate, time_unit, stages, .. } => {
                let peak = highest_target(stages).max(*start_rate);
                Some(per_second(peak.unwrap_or(0), *time_unit))
            }
            _ => None,
        }
    }

    /// The highest load in its first seconds: VUs, or iterations per second. None unless it ramps.
    pub fn ramp_peak_within(&self, seconds: f64) -> Option<f64> {
        match self {
            Self::RampingVus { start_vus, stages, .. } => {
                Some(peak_within(start_vus.unwrap_or(1), stages, seconds))
            }
            Self::RampingArrivalRate { start_rate, time_unit, stages, .. } => {
                let peak = peak_within(start_rate.unwrap_or(0), stages, seconds);
                Some(peak * per_second(1, *time_unit))
            }
            _ => None,
        }
    }

    /// Its average VUs or arrival rate, as a share of the highest. 1 unless it ramps.
    pub fn average_of_peak(&self) -> f64 {
        match self {
            Self::RampingVus { start_vus, stages, .. } => {
                average_of_peak(start_vus.unwrap_or(1), stages)
            }
            Self::RampingArrivalRate { start_rate, stages, .. } => {
                average_of_peak(start_rate.unwrap_or(0), stages)
            }
            _ => 1.0,
        }
    }

    /// Its VUs or iterations per second over time. Empty if that is not planned, as with a number of iterations.
    pub fn corners(&self) -> Corners {
        let constant = |load, duration: &Seconds| Corners(vec![(0.0, load), (duration.0, load)]);
        match self {
            Self::ConstantVus { vus, duration } => constant(vus.unwrap_or(1) as f64, duration),
            Self::ConstantArrivalRate { rate, time_unit, duration, .. } => {
                constant(per_second(*rate, *time_unit), duration)
            }
            Self::RampingVus { start_vus, stages, .. } => {
                corners(start_vus.unwrap_or(1), stages, 1.0)
            }
            Self::RampingArrivalRate { start_rate, time_unit, stages, .. } => {
                corners(start_rate.unwrap_or(0), stages, per_second(1, *time_unit))
            }
            _ => Corners::default(),
        }
    }

    /// For how many seconds it neither lowers its load nor ends. An arrival rate ends with its last arrival, and a
    /// number of iterations may be done at once.
    pub fn seconds_until_first_drop(&self) -> f64 {
        let Corners(corners) = self.corners();
        let first_fall = corners
            .array_windows()
            .find(|[(_, before), (_, after)]| after < before);
        let seconds_with_load = self.seconds_with_arrivals().or(self.planned_seconds());
        let end = seconds_with_load.unwrap_or(0.0);
        match first_fall {
            Some([(start_of_fall, _), _]) => end.min(*start_of_fall),
            None => end,
        }
    }

    /// The whole seconds within which an arrival rate starts all iterations that are certain. None for any other executor.
    fn seconds_with_arrivals(&self) -> Option<f64> {
        let planned = self.planned_iterations()?;
        let certain = planned.count - f64::from(planned.is_last_due_at_end);
        let planned_seconds = self.planned_seconds()?;
        // Search by halves for the first second by which all of them are due.
        let mut low = 0;
        let mut high = planned_seconds.ceil() as u64;
        while low < high {
            let middle = low.midpoint(high);
            if self.arrivals_within(middle as f64)? >= certain {
                high = middle;
            } else {
                low = middle + 1;
            }
        }
        Some(planned_seconds.min(low as f64))
    }

    /// Whether one of its stages takes VUs away.
    pub fn lowers_vus(&self) -> bool {
        let Self::RampingVus { start_vus, stages } = self else {
            return false;
        };
        let mut levels = vec![start_vus.unwrap_or(1)];
        levels.extend(stages.iter().filter_map(|stage| stage.target));
        !levels.is_sorted()
    }

    pub fn is_ramping_rate(&self) -> bool {
        matches!(self, Self::RampingArrivalRate { .. })
    }

    /// Whether it runs an iteration as soon as it starts.
    pub fn begins_with_iteration(&self) -> bool {
        match self {
            Self::SharedIterations { vus, .. }
            | Self::PerVuIterations { vus, .. }
            | Self::ConstantVus { vus, .. }
            | Self::RampingVus { start_vus: vus, .. } => *vus != Some(0),
            Self::ConstantArrivalRate { .. } => true,
            // A ramping rate waits for one interval, even if it has a `startRate`.
            Self::RampingArrivalRate { .. } | Self::ExternallyControlled { .. } | Self::Unknown => {
                false
            }
        }
    }

    /// None if its VUs run as many iterations as they can.
    pub fn planned_iterations(&self) -> Option<PlannedIterations> {
        let count = match self {
            Self::SharedIterations { iterations, .. } => iterations.unwrap_or(1) as f64,
            Self::PerVuIterations { vus, iterations, .. } => {
                vus.unwrap_or(1) as f64 * iterations.unwrap_or(1) as f64
            }
            _ => self.arrivals_within(f64::INFINITY)?,
        };
        let planned_seconds = self.planned_seconds().unwrap_or(0.0);
        let is_last_due_at_end = self.is_ramping_rate()
            && count >= 1.0
            && self.area_under_rate(planned_seconds)? < count + ROUNDING_ERROR;
        Some(PlannedIterations { count, is_last_due_at_end })
    }

    /// How many iterations an arrival rate starts in its first seconds. None for any other executor.
    pub fn arrivals_within(&self, seconds: f64) -> Option<f64> {
        let area = self.area_under_rate(seconds)?;
        if self.begins_with_iteration() {
            Some((area - ROUNDING_ERROR).ceil().abs())
        } else {
            Some((area + ROUNDING_ERROR).floor())
        }
    }

    /// The arrival rate times its first seconds: a number of iterations that need not be whole.
    fn area_under_rate(&self, seconds: f64) -> Option<f64> {
        match self {
            Self::ConstantArrivalRate { rate, time_unit, duration, .. } => {
                Some(per_second(*rate, *time_unit) * duration.0.min(seconds))
            }
            Self::RampingArrivalRate { start_rate, time_unit, stages, .. } => {
                let mut rate = per_second(start_rate.unwrap_or(0), *time_unit);
                let mut seconds_left = seconds;
                let mut area = 0.0;
                for stage in stages {
                    let target = per_second(stage.target.unwrap_or(0), *time_unit);
                    let duration = stage.seconds().min(seconds_left);
                    if duration > 0.0 {
                        // k6 changes the rate linearly from the old one to the target.
                        let last_rate = rate + (target - rate) * duration / stage.seconds();
                        area += (rate + last_rate) / 2.0 * duration;
                    }
                    rate = target;
                    seconds_left -= duration;
                }
                Some(area)
            }
            _ => None,
        }
    }
}

impl RampStage {
    fn seconds(&self) -> f64 {
        self.duration.map_or_default(|duration| duration.0)
    }
}

/// `unit`: the load that a target of 1 stands for.
fn corners(start: u64, stages: &[RampStage], unit: f64) -> Corners {
    let mut second = 0.0;
    let mut corners = vec![(second, unit * start as f64)];
    for stage in stages {
        second += stage.seconds();
        corners.push((second, unit * stage.target.unwrap_or(0) as f64));
    }
    Corners(corners)
}

fn peak_within(start: u64, stages: &[RampStage], mut seconds_left: f64) -> f64 {
    let mut level = start as f64;
    let mut peak = level;
    for stage in stages {
        let target = stage.target.unwrap_or(0) as f64;
        if stage.seconds() > seconds_left {
            return peak.max(level + (target - level) * seconds_left / stage.seconds());
        }
        level = target;
        peak = peak.max(level);
        seconds_left -= stage.seconds();
    }
    peak
}

fn average_of_peak(start: u64, stages: &[RampStage]) -> f64 {
    let mut level = start as f64;
    let mut area = 0.0;
    let mut seconds = 0.0;
    for stage in stages {
        let target = stage.target.unwrap_or(0) as f64;
        area += (level + target) / 2.0 * stage.seconds();
        seconds += stage.seconds();
        level = target;
    }
    let area_at_peak = seconds * peak_within(start, stages, seconds);
    if area_at_peak > 0.0 { area / area_at_peak } else { 1.0 }
}

fn highest_target(stages: &[RampStage]) -> Option<u64> {
    stages.iter().filter_map(|stage| stage.target).max()
}

fn per_second(rate: u64, time_unit: Option<Seconds>) -> f64 {
    rate as f64 / time_unit.unwrap_or(DEFAULT_TIME_UNIT).0
}

impl<'de> Deserialize<'de> for Seconds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let duration = Value::deserialize(deserializer)?;
        let parsed = seconds(&duration).ok_or_else(|| D::Error::custom("expected a duration"))?;
        Ok(Self(parsed))
    }
}

/// Reads a duration as k6 writes it, such as `1m30s` or `1.5s`.
pub fn seconds(duration: &Value) -> Option<f64> {
    // k6 writes microseconds as `µs`. Give humantime the ASCII spelling, `us`.
    let text = duration.as_str()?.replace('µ', "u");
    let parsed = humantime::parse_duration(&text).ok()?;
    Some(parsed.as_secs_f64())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn constant(rate: u64, time_unit: &str, duration: &str) -> Executor {
        let options = json!({
            "executor": "constant-arrival-rate", "rate": rate, "timeUnit": time_unit, "duration": duration,
        });
        Executor::deserialize(options).unwrap()
    }

    fn ramp(stages: &[(&str, u64)]) -> Executor {
        let as_json =
            |(duration, target): &(&str, u64)| json!({"duration": duration, "target": target});
        let stages: Vec<_> = stages.iter().map(as_json).collect();
        let options =
            json!({"executor": "ramping-arrival-rate", "timeUnit": null, "stages": stages});
        Executor::deserialize(options).unwrap()
    }

    #[test]
    fn a_constant_rate_is_rounded_up_and_a_ramp_down() {
        for (executor, count, is_last_due_at_end) in [
            (constant(90, "1m0s", "1m30s"), 135.0, false),
            (constant(30, "1m0s", "3s"), 2.0, false),
            (constant(1, "1h0m0s", "1s"), 1.0, false),
            (constant(1, "100ms", "1.1s"), 11.0, false),
            // 4.5, 6, 0 and 5 iterations.
            (ramp(&[("1s", 9), ("1s", 3), ("0s", 20), ("500ms", 0)]), 15.0, false),
            (ramp(&[("4s", 8)]), 16.0, true),
            (ramp(&[("4s", 0)]), 0.0, false),
        ] {
            let expected = PlannedIterations { count, is_last_due_at_end };
            assert_eq!(executor.planned_iterations(), Some(expected), "{executor:?}");
        }
    }

    #[test]
    fn an_arrival_rate_keeps_up_its_load_until_its_last_arrival() {
        for (executor, expected) in [
            (constant(10, "1s", "30s"), 30.0),
            (constant(1, "1s", "30s"), 30.0),
            (constant(10, "1s", "2.5s"), 2.5),
            (constant(1, "1m0s", "14s"), 1.0),
            (constant(1, "1m0s", "2m30s"), 121.0),
            (ramp(&[("10s", 8), ("10s", 8)]), 20.0),
            (ramp(&[("10s", 8), ("10s", 0)]), 10.0),
            // The second of its two arrivals is due just when the time is over.
            (ramp(&[("4s", 1)]), 3.0),
            (ramp(&[("10s", 0)]), 0.0),
        ] {
            assert_eq!(executor.seconds_until_first_drop(), expected, "{executor:?}");
        }
    }

    #[test]
    fn a_longer_ramp_has_a_lower_average() {
        for (executor, expected) in [
            (constant(30, "1s", "3s"), 1.0),
            (ramp(&[("0s", 8), ("4s", 8)]), 1.0),
            (ramp(&[("4s", 8), ("4s", 8)]), 0.75),
            (ramp(&[("4s", 8), ("4s", 0)]), 0.5),
            (ramp(&[("4s", 0)]), 1.0),
        ] {
            assert_eq!(executor.average_of_peak(), expected, "{executor:?}");
        }
    }

    #[test]
    fn a_ramp_has_few_arrivals_at_first() {
        let executor = ramp(&[("4s", 8), ("2s", 8)]);
        for (seconds, expected) in [(0.0, 0.0), (2.0, 4.0), (5.0, 24.0), (60.0, 32.0)] {
            assert_eq!(executor.arrivals_within(seconds), Some(expected), "{seconds}");
        }
    }
}
