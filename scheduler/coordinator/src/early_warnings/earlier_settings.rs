//! Settings that do not reach the runners, because an earlier command sent others.

use model::Error;
use protocol::{AddedThreshold, StageSettings, tags_of_metric};

/// The only metric with a tag that k6 measures without being asked.
const ALWAYS_MEASURED: &str = "http_req_duration{expected_response:true}";

/// Fails if an earlier command has `handed` over settings that are not enough for this one. Runners take only the first.
pub fn check(wanted: &StageSettings, handed: &StageSettings) -> Result<(), Error> {
    let lacking = variable_list(&lacking(wanted, handed));
    model::check(
        lacking.is_empty(),
        format!("an earlier command has prepared the runners without {lacking}: start a new run"),
    )
}

/// The settings without which the load or the verdict would be wrong, whatever the script does.
fn lacking(wanted: &StageSettings, handed: &StageSettings) -> StageSettings {
    let mut lacking = wanted.beyond(handed);
    lacking.thresholds.retain(needs_own_measurement);
    if !wanted.split && !handed.split {
        lacking.runners = None;
        lacking.first_index = None;
    }
    if !wanted.thresholds.iter().any(selects_script) {
        lacking.script = None;
    }
    lacking
}

fn needs_own_measurement(threshold: &AddedThreshold) -> bool {
    !tags_of_metric(&threshold.metric).is_empty() && threshold.metric != ALWAYS_MEASURED
}

fn selects_script(threshold: &AddedThreshold) -> bool {
    tags_of_metric(&threshold.metric)
        .iter()
        .any(|(tag, _value)| tag == "script")
}

/// `TMINUS_SPLIT="true", TMINUS_RUNNERS="6"`
fn variable_list(settings: &StageSettings) -> String {
    let variables = settings.variables().into_iter();
    let assignments: Vec<_> = variables
        .map(|(name, value)| format!("{name}={value:?}"))
        .collect();
    assignments.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads `SPLIT=true RUNNERS=2`.
    fn read(variables: &str) -> StageSettings {
        let settings = StageSettings::from_variables(|name| {
            let prefix = name.replace("TMINUS_", "") + "=";
            variables
                .split(' ')
                .find_map(|word| word.strip_prefix(&prefix))
        });
        settings.unwrap()
    }

    #[test]
    fn only_what_changes_the_load_or_the_verdict_is_lacking() {
        for (wanted, handed, expected) in [
            ("RUNNERS=2 SCRIPT=a SETUP=early THRESHOLD=b:max<1", "", ""),
            ("RUNNERS=2 SPLIT=true", "", "RUNNERS=2 SPLIT=true"),
            ("RUNNERS=2 SPLIT=true", "RUNNERS=2 SPLIT=true", ""),
            ("RUNNERS=4 FIRST_INDEX=2", "RUNNERS=4 SPLIT=true", "FIRST_INDEX=2"),
            ("SETUP=once", "", "SETUP=once"),
            ("SKIP_FIRST=5s", "", "SKIP_FIRST=5s"),
            ("THRESHOLD=b{c:d}:max<1", "", "THRESHOLD=b{c:d}:max<1"),
            ("THRESHOLD=http_req_duration{expected_response:true}:max<1", "", ""),
            (
                "SCRIPT=a THRESHOLD=b{script:a}:max<1",
                "THRESHOLD=b{script:a}:max<1",
                "SCRIPT=a",
            ),
        ] {
            assert_eq!(lacking(&read(wanted), &read(handed)), read(expected), "{wanted}, {handed}");
        }
    }
}
