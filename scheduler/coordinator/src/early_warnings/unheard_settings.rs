//! Settings that do not reach a runner, because its agent is too old for them, or an earlier command sent others.

use std::collections::BTreeSet;

use model::{Error, GroupedRunners, RunnerState, Status, check};
use protocol::{AddedThreshold, Feature, StageSettings, tags_of_metric};

/// The only metric with a tag that k6 measures without being asked.
const ALWAYS_MEASURED: &str = "http_req_duration{expected_response:true}";

/// What a runner must know, and what it knows without a message.
pub struct RunnerSettings {
    pub wanted: StageSettings,
    /// None if `tminus` cannot see the runner's variables.
    pub own: Option<StageSettings>,
}

/// Fails if an old agent would generate another load than the user wants. Returns warnings of what depends on the script,
/// whose thresholds such an agent reports only with its result.
///
/// `settings_of`: returns one item for each stage that the runner's agent is known to run.
pub fn check_old_agents(
    runners: &[RunnerState],
    settings_of: impl Fn(&RunnerState) -> Vec<RunnerSettings>,
) -> Result<Vec<String>, Error> {
    let mut warnings = GroupedRunners::default();
    for runner in runners
        .iter()
        .filter(|runner| matches!(runner.status, Status::Ready | Status::Waiting(_)))
    {
        let Some(report) = runner
            .report
            .as_ref()
            .filter(|report| report.lacks(Feature::HandedSettings))
        else {
            continue;
        };
        let version = &report.version;
        let mut unknown_count = None;
        for settings in settings_of(runner) {
            let lacking = variable_list(&settings.lacking_for_load());
            let or_set_them = if settings.own.is_some() { ", or set that in the Job" } else { "" };
            check(
                lacking.is_empty(),
                format!(
                    "{} has tminus-agent {version}, to which tminus cannot hand over {lacking}: use tminus-agent 0.10 or \
                     later{or_set_them}",
                    runner.name
                ),
            )?;
            unknown_count = unknown_count.or(settings.unknown_count());
            for metric in settings.maybe_unmeasured() {
                let text = format!(
                    "tminus-agent {version} measures {metric} only if the script has a threshold on it. Otherwise, \
                     --threshold fails after the test: use tminus-agent 0.10 or later"
                );
                warnings.add(runner, text);
            }
        }
        if let Some(count) = unknown_count {
            let text = format!(
                "tminus-agent {version} does not learn the number of runners. If the script reads it, set \
                 TMINUS_RUNNERS={count} in the Job"
            );
            warnings.add(runner, text);
        }
    }
    Ok(warnings.lines())
}

/// Fails if an earlier command has `handed` over settings that are not enough for this one. Runners take only the first.
pub fn check_earlier_settings(wanted: StageSettings, handed: StageSettings) -> Result<(), Error> {
    let lacking = variable_list(&RunnerSettings { wanted, own: Some(handed) }.lacking());
    check(
        lacking.is_empty(),
        format!("an earlier command has prepared the runners without {lacking}: start a new run"),
    )
}

impl RunnerSettings {
    /// The settings without which the load or the verdict would be wrong, whatever the script does.
    fn lacking(&self) -> StageSettings {
        let own = self.own.clone().unwrap_or_default();
        let mut lacking = self.wanted.beyond(&own);
        lacking.thresholds.retain(needs_own_measurement);
        if !self.wanted.split && !own.split {
            lacking.runners = None;
            lacking.first_index = None;
        }
        if !self.wanted.thresholds.iter().any(selects_script) {
            lacking.script = None;
        }
        if self.own.is_none() {
            // The runner reports its cut, and `check_cut` looks at that.
            lacking.skip_first = None;
        }
        lacking
    }

    /// The same without what only `--threshold` needs, because the script may see to that itself. An agent that
    /// measures despite `--start-only` still generates the right load.
    fn lacking_for_load(&self) -> StageSettings {
        StageSettings {
            thresholds: Vec::new(),
            script: None,
            start_only: false,
            ..self.lacking()
        }
    }

    /// The metrics with tags that `--threshold` needs, and that the runner's variables do not make it measure.
    fn maybe_unmeasured(&self) -> BTreeSet<String> {
        let own = self.own.clone().unwrap_or_default();
        let lacks_script_tag = self.lacking().script.is_some();
        let is_measured = |threshold: &AddedThreshold| {
            let is_in_variable = own
                .thresholds
                .iter()
                .any(|known| known.metric == threshold.metric);
            is_in_variable && !(lacks_script_tag && selects_script(threshold))
        };
        self.wanted
            .thresholds
            .iter()
            .filter(|threshold| needs_own_measurement(threshold) && !is_measured(threshold))
            .map(|threshold| threshold.metric.clone())
            .collect()
    }

    fn unknown_count(&self) -> Option<u32> {
        self.wanted
            .beyond(self.own.as_ref()?)
            .runners
            .filter(|count| *count > 1)
    }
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
        for (wanted, own, lacking) in [
            ("RUNNERS=2 SCRIPT=a SETUP=early THRESHOLD=b:max<1", Some(""), ""),
            ("RUNNERS=2 SPLIT=true", Some(""), "RUNNERS=2 SPLIT=true"),
            ("RUNNERS=2 SPLIT=true", Some("RUNNERS=2 SPLIT=true"), ""),
            ("RUNNERS=4 FIRST_INDEX=2", Some("RUNNERS=4 SPLIT=true"), "FIRST_INDEX=2"),
            ("SETUP=once", None, "SETUP=once"),
            ("SKIP_FIRST=5s", Some(""), "SKIP_FIRST=5s"),
            ("SKIP_FIRST=5s", None, ""),
            ("THRESHOLD=b{c:d}:max<1", Some(""), "THRESHOLD=b{c:d}:max<1"),
            ("THRESHOLD=http_req_duration{expected_response:true}:max<1", Some(""), ""),
            (
                "SCRIPT=a THRESHOLD=b{script:a}:max<1",
                Some("THRESHOLD=b{script:a}:max<1"),
                "SCRIPT=a",
            ),
        ] {
            let settings = RunnerSettings { wanted: read(wanted), own: own.map(read) };
            assert_eq!(settings.lacking(), read(lacking), "{wanted}, {own:?}");
        }
    }

    #[test]
    fn an_old_agent_gets_a_warning_for_a_threshold_that_its_script_may_measure() {
        let mut report = protocol::Report::new(&protocol::StageName::main(), &"a".into());
        report.version = "0.9.0".to_owned();
        let runners = [RunnerState::new(&"a".into(), Some(report.into()), Status::Ready)];
        for (wanted, own, warnings) in [
            ("THRESHOLD=b:max<1", "", Some(0)),
            ("THRESHOLD=b{c:d}:max<1", "", Some(1)),
            ("THRESHOLD=b{c:d}:max<1", "THRESHOLD=b{c:d}:max<9", Some(0)),
            ("SCRIPT=a THRESHOLD=b{script:a}:max<1", "THRESHOLD=b{script:a}:max<1", Some(1)),
            ("SETUP=once THRESHOLD=b{c:d}:max<1", "", None),
        ] {
            let settings = |_: &RunnerState| {
                vec![RunnerSettings { wanted: read(wanted), own: Some(read(own)) }]
            };
            let checked = check_old_agents(&runners, settings);
            assert_eq!(checked.ok().map(|lines| lines.len()), warnings, "{wanted}, {own}");
        }
    }
}
