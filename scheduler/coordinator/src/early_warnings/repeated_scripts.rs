//! Scripts that start k6 by a path, so that the agent has to take them for k6 itself.

use model::{Error, Outcome};
use program::find_k6::{HOW_TO_RUN_ONCE, warning_of_repeated_script};

/// Returns the warnings. Fails if such a script hides the thresholds, which would fail even a healthy test in the end.
pub fn check(outcome: &Outcome, merges_results: bool) -> Result<Vec<String>, Error> {
    let mut warnings = Vec::new();
    for runner in &outcome.runners {
        let Some(report) = &runner.report else { continue };
        let Some(script) = &report.repeated_script else { continue };
        let merges_thresholds = merges_results && outcome.wanted_for(runner.script.as_deref()) > 1;
        if merges_thresholds && let Some(reason) = &report.thresholds_unknown {
            return Err(Error::Usage(format!(
                "the thresholds cannot be read, because `k6 archive` failed behind {script} ({reason}): {HOW_TO_RUN_ONCE}"
            )));
        }
        warnings.push(warning_of_repeated_script(script));
    }
    Ok(warnings)
}
