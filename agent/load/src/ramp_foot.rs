//! A warm-up with a time plays only the beginning of a script, which for a ramp may be hardly any load.

use std::time::Duration;

use protocol::RampFoot;

use crate::{ScenarioLoad, ScriptLoad};

/// From this share of its peak on, a ramp has warmed the target up as the user meant it to.
const NEAR_PEAK: f64 = 0.9;

impl ScriptLoad {
    /// The ramp that stays furthest below its peak within this time. None if all come close to theirs.
    ///
    /// `part`: the part of the script's load that is generated, such as 0.25.
    pub fn lowest_ramp_foot(&self, part: f64, time: Duration) -> Option<RampFoot> {
        self.scenarios
            .iter()
            .filter_map(|scenario| ramp_foot(scenario, part, time))
            .min_by_key(|foot| foot.reached.saturating_mul(100) / foot.peak.max(1))
    }
}

fn ramp_foot(scenario: &ScenarioLoad, part: f64, time: Duration) -> Option<RampFoot> {
    // A scenario that does not even begin is named in the result.
    let seconds =
        Some(time.as_secs_f64() - scenario.start_seconds).filter(|seconds| *seconds > 0.0)?;
    let is_rate = scenario.has_rate();
    let scale = scenario.share_in_part(part) * if is_rate { 60.0 } else { 1.0 };
    let reached = (scale * scenario.executor.ramp_peak_within(seconds)?).round();
    let peak = (scale * scenario.executor.ramp_peak_within(f64::INFINITY)?).round();
    (reached < NEAR_PEAK * peak).then_some(RampFoot {
        reached: reached as u64,
        peak: peak as u64,
        is_rate,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_quarter_of_a_ramp_reaches_little_in_its_first_minute() {
        let stages = |first: &str| json!([{"duration": first, "target": 40}, {"duration": "1m", "target": 0}]);
        let vus = |first, start| json!({"executor": "ramping-vus", "startVUs": 0, "stages": stages(first), "startTime": start});
        let rate = json!({"executor": "ramping-arrival-rate", "stages": stages("4m"), "timeUnit": "2s", "preAllocatedVUs": 8});
        for (scenarios, expected) in [
            (json!({"a": vus("5m", "0s")}), Some((2, 10, false))),
            (json!({"a": vus("2m", "0s"), "b": vus("5m", "30s")}), Some((1, 10, false))),
            (json!({"a": rate}), Some((75, 300, true))),
            (json!({"a": vus("30s", "0s")}), None),
            (json!({"a": vus("5m", "2m")}), None),
            (json!({"a": {"executor": "constant-vus", "vus": 40, "duration": "5m"}}), None),
        ] {
            let load = ScriptLoad::from_options(&json!({"scenarios": scenarios}));
            let foot = load.lowest_ramp_foot(0.25, Duration::from_mins(1));
            assert_eq!(
                foot.map(|foot| (foot.reached, foot.peak, foot.is_rate)),
                expected,
                "{scenarios}"
            );
        }
    }
}
