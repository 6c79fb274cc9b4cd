//! What the agent has to know about the test's thresholds before it starts k6.

use std::io;

use measure::metrics::{TalliedThreshold, ThresholdTallies};
use program::K6Command;
use protocol::{Condition, Kind, TallyRule};
use serde_json::Value;
use tracing::warn;

use super::MeasuringPlan;
use crate::agent_options::RunOptions;
use crate::end::EndReason;
use crate::k6::known_metrics::{command_for_kinds, kinds_in_log};
use crate::k6::script::archive::Archive;
use crate::k6::script::script_facts::with_variables;
use crate::k6::script::script_thresholds::{ScriptThreshold, remove_thresholds, thresholds};
use crate::runner::load_test::LoadTest;

impl MeasuringPlan {
    /// Finds the types of the metrics whose thresholds the agent evaluates. Fails if one of these metrics does not
    /// exist in the script.
    pub(super) fn learn_types_of_threshold_metrics(
        &mut self,
        test: &mut LoadTest,
        options: &RunOptions,
    ) -> Result<(), EndReason> {
        // Finding the types needs the script's archive. If `k6 archive` produced none, they stay unknown for now.
        let Some(archive) = &test.script.archive else {
            return Ok(());
        };
        let left_to_agent = test.thresholds.iter().filter(|threshold| {
            self.agent_evaluates_thresholds || is_from_command_line(threshold, options)
        });
        let unknown: Vec<_> = left_to_agent
            .map(|threshold| threshold.selection.metric.clone())
            .filter(|metric| !self.known_metrics.contains(metric))
            .collect();
        if unknown.is_empty() {
            return Ok(());
        }
        let k6_command = with_variables(&test.command, &test.variables);
        match types_in_script(&unknown, &k6_command, archive) {
            Ok(kinds) => self.known_metrics.add_all(&kinds),
            // k6 may still report them during the test. If it does not, their thresholds fail at the end.
            Err(error) => {
                warn!("the types of {} are unknown: {error}", unknown.join(", "));
                return Ok(());
            }
        }
        // k6 has logged the type of each metric that exists, so one that is still unknown is not in the script.
        for name in unknown {
            if self.known_metrics.contains(&name) {
                continue;
            }
            let is_in_script = |threshold: &ScriptThreshold| {
                threshold.selection.metric == name && !is_from_command_line(threshold, options)
            };
            let may_be_of_other_script =
                options.settings.script.is_some() && !test.thresholds.iter().any(is_in_script);
            if !may_be_of_other_script {
                return Err(EndReason::UnknownMetric(name));
            }
            remove_thresholds(&mut test.script.options, &name);
            test.thresholds = thresholds(&test.script.options);
        }
        Ok(())
    }

    /// Fails if a threshold can never be evaluated. k6 does not see those of `--threshold`, and before v2, it accepts a
    /// percentile such as `p(999)`.
    pub(super) fn check_thresholds(
        &self,
        test: &LoadTest,
        options: &RunOptions,
    ) -> Result<(), EndReason> {
        for ScriptThreshold { selection, expression, .. } in &test.thresholds {
            // With several scripts, a `--threshold` may be meant for another one's metric of the same name.
            let has_one_script = options.settings.script.is_none();
            let kind = self.known_metrics.kind(&selection.metric);
            if let Some(condition) = Condition::parse(expression)
                && let Some(mistake) = condition.mistake(kind.filter(|_| has_one_script))
            {
                let threshold = format!("{} {expression}", selection.name);
                return Err(EndReason::WrongThreshold { threshold, mistake });
            }
        }
        for added in &options.settings.thresholds {
            let is_on_metric = test.thresholds.iter().any(|threshold| threshold.is(added));
            // Without an archive, the agent cannot tell whether the script has a metric of that name.
            let means_exceptions = !is_on_metric && test.script.archive.is_some();
            if means_exceptions && let Some(mistake) = added.mistake_with_exceptions() {
                let threshold = format!("{} {}", added.metric, added.expression);
                return Err(EndReason::WrongThreshold { threshold, mistake: mistake.to_owned() });
            }
        }
        Ok(())
    }

    /// Empty tallies for the thresholds that can be judged for a part of the test.
    pub(super) fn threshold_tallies(&self, test: &LoadTest) -> ThresholdTallies {
        let mut tallied = Vec::new();
        for ScriptThreshold { selection, expression, .. } in &test.thresholds {
            // The type of a script's own metric may still be unknown. `tminus` ignores any tallies that do not fit it.
            let kind = self.known_metrics.kind(&selection.metric);
            if !matches!(kind, Some(Kind::Counter | Kind::Gauge))
                && let Some(condition) = Condition::parse(expression)
                && let Some(rule) = TallyRule::for_condition(&condition)
            {
                tallied.push(TalliedThreshold::new(selection.clone(), expression.clone(), rule));
            }
        }
        ThresholdTallies::new(tallied)
    }
}

impl LoadTest {
    /// The thresholds from `--threshold` that the script has too.
    pub(super) fn repeated_thresholds(&self, options: &RunOptions) -> Vec<String> {
        let all_added = &options.settings.thresholds;
        let repeated = all_added.iter().filter(|added| {
            let in_test = self
                .thresholds
                .iter()
                .filter(|threshold| threshold.is(added));
            let on_command_line = all_added.iter().filter(|other| other == added);
            in_test.count() > on_command_line.count()
        });
        repeated.map(ToString::to_string).collect()
    }

    /// Whether a threshold could stop k6 while it generates no load: before the start time, or while it waits for the
    /// other runners after the test.
    pub(super) fn may_fail_without_load(&self) -> bool {
        for threshold in &self.thresholds {
            let may_fail_before_load = threshold.may_fail_before_load();
            // The number of VUs drops to 0 after the test, which can fail a threshold on that number.
            let may_fail_after_load = self.waits_after_load() && threshold.is_about_vus();
            if may_fail_before_load || may_fail_after_load {
                return true;
            }
        }
        false
    }
}

/// Whether the user added this threshold with `--threshold`. k6 does not know such thresholds.
fn is_from_command_line(threshold: &ScriptThreshold, options: &RunOptions) -> bool {
    options
        .settings
        .thresholds
        .iter()
        .any(|added| threshold.is(added))
}

/// Makes k6 run the script's init code, and log the types of these metrics.
fn types_in_script(metrics: &[String], k6: &K6Command, archive: &Archive) -> io::Result<Value> {
    let output = command_for_kinds(metrics, k6, archive)?.output()?;
    kinds_in_log(&output.stderr)
}
