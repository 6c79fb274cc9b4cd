//! Decides whether the samples that k6 keeps for its own summary and thresholds fit into the runner's memory.

use std::time::Duration;

use load::ScriptLoad;

/// k6 keeps 100 to 180 bytes.
const BYTES_PER_REQUEST: f64 = 180.0;
/// What k6 can send in a second of CPU time, with a script that does nothing else.
const REQUESTS_PER_CPU_SECOND: f64 = 10_000.0;
/// Go needs the rest for the VUs, and for the garbage between two collections.
const SHARE_OF_MEMORY: f64 = 1.0 / 3.0;
/// A script with a number of iterations may run for this long by default, but most are over within seconds.
const DEFAULT_MAX_DURATION: Duration = Duration::from_secs(630);
/// An iteration of such a script is assumed to send no more than this.
const REQUESTS_PER_ITERATION: f64 = 1_000.0;

/// What one runner has to itself.
#[derive(Debug, Clone, Copy)]
pub struct Resources {
    /// In bytes.
    pub memory: f64,
    pub cpus: f64,
}

/// Whether the samples fit even if the script sends requests as fast as it can. No option tells how fast that is: even
/// with an arrival rate, an iteration may send any number.
pub fn samples_fit(load: &ScriptLoad, resources: Resources) -> bool {
    let Some(longest) = load.longest_duration() else {
        return false;
    };
    let seconds = load.planned_duration().unwrap_or(longest).as_secs_f64();
    let mut requests = seconds * resources.cpus * REQUESTS_PER_CPU_SECOND;
    if longest <= DEFAULT_MAX_DURATION
        && let Some(iterations) = load.most_iterations()
    {
        requests = requests.min(iterations * REQUESTS_PER_ITERATION);
    }
    requests * BYTES_PER_REQUEST <= resources.memory * SHARE_OF_MEMORY
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn memory_cpus_and_duration_decide() {
        let scenario = |fields| json!({"scenarios": {"a": fields}});
        let by_rate = |rate: u32, duration: &str| {
            let executor = "constant-arrival-rate";
            scenario(
                json!({"executor": executor, "rate": rate, "duration": duration, "preAllocatedVUs": 9}),
            )
        };
        let one_long_iteration = json!({"executor": "per-vu-iterations", "maxDuration": "2h"});
        let endless = json!({"executor": "externally-controlled", "duration": "0s"});
        for (options, mebibytes, cpus, expected) in [
            (json!({"duration": "3m"}), 2048, 2.0, true),
            (json!({"duration": "4m"}), 2048, 2.0, false),
            (json!({"duration": "4m"}), 2048, 1.0, true),
            (json!({"duration": "2h"}), 131_072, 2.0, true),
            (json!({"duration": "30s"}), 80, 2.0, false),
            (by_rate(4000, "30m"), 2048, 2.0, false),
            (by_rate(10, "5m"), 2048, 2.0, true),
            (json!({"iterations": 100}), 2048, 2.0, true),
            (json!({"iterations": 9_000_000}), 2048, 2.0, false),
            (scenario(one_long_iteration), 2048, 2.0, false),
            (scenario(endless), 131_072, 2.0, false),
        ] {
            let resources = Resources { memory: f64::from(mebibytes) * 1_048_576.0, cpus };
            let fit = samples_fit(&ScriptLoad::from_options(&options), resources);
            assert_eq!(fit, expected, "{options}, {mebibytes}Mi, {cpus} CPUs");
        }
    }
}
