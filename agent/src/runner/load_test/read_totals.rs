//! With `--start-only`, reads what the runner's last report needs from k6's export and log.

use protocol::{
    CountedNumbers, FailureThreshold, LoadDetails, LoggedErrors, MissingTotals, RunnerTotals,
    WorkOverTime, exit,
};

use super::LoadTest;
use crate::agent_options::RunOptions;
use crate::k6::K6Exit;
use crate::k6::known_metrics::KnownMetrics;
use crate::k6::script::script_thresholds::ScriptThreshold;
use crate::k6::summary_export::ExportedSummary;
use crate::runner::final_numbers::EndedLoad;

impl LoadTest {
    /// Call this after k6 exits. `load`: None if k6 was never resumed.
    pub fn read_totals(
        &self,
        load: Option<&EndedLoad>,
        known: &KnownMetrics,
        options: &RunOptions,
    ) -> CountedEnd {
        let mut exported = match &self.export {
            Ok(_) if self.is_summary_off() => Err(MissingTotals::SummaryOff),
            Ok(export) => export.read(),
            Err(cause) => Err(*cause),
        };
        let failure_thresholds = self
            .thresholds
            .iter()
            .filter_map(|threshold| failure_threshold(threshold, exported.as_ref().ok()))
            .collect();
        let k6_exit = load.map(|load| load.k6_exit);
        let k6_seconds = exported.as_ref().ok().and_then(ExportedSummary::seconds);
        let missed_by_k6 = exported
            .as_ref()
            .map_or_default(ExportedSummary::missed_thresholds);
        // If the agent runs setup() and teardown(), k6 counts their samples, but not their time.
        if let (Ok(metrics), Some(load)) = (&mut exported, load)
            && !self.may_have_aborted(load.k6_exit)
        {
            metrics.add_time(load.setup_took + load.teardown_took);
        }
        // k6 exports thresholds that it did not evaluate as if they had held.
        let are_evaluated = self.command.switch("no-thresholds") != Some(true);
        // handleSummary() can change the exported thresholds, but not k6's exit code.
        let are_changed = !missed_by_k6.is_empty() && k6_exit.is_some_and(|exit| exit.code == 0);
        let judged = exported
            .as_ref()
            .ok()
            .filter(|_| are_evaluated && !are_changed);
        let mut details = LoadDetails {
            exceptions: k6_exit
                .filter(|_| self.can_count_exceptions())
                .and_then(|exit| exit.exceptions),
            k6_seconds,
            median_iteration_seconds: exported
                .as_ref()
                .ok()
                .and_then(ExportedSummary::median_iteration_seconds),
            thresholds: judged.map_or_default(ExportedSummary::thresholds),
            metrics: exported
                .as_ref()
                .map_or_default(|summary| summary.metrics(|name| self.is_time(name, known))),
            omitted_metrics: 0,
            checks: exported.as_ref().map_or_default(ExportedSummary::checks),
            plan: self
                .planned_scenarios(options)
                .into_iter()
                .map(|plan| (plan.load.name, plan.scenario))
                .collect(),
        };
        details.clean();
        let missed = judged.map(ExportedSummary::missed_thresholds);
        let corrected = missed.filter(|missed| *missed != missed_by_k6);
        CountedEnd {
            totals: exported.and_then(|metrics| metrics.totals().ok_or(MissingTotals::Unreadable)),
            failure_thresholds,
            details,
            has_k6_missed_wrongly: corrected.is_some() && !missed_by_k6.is_empty(),
            has_k6_overlooked_miss: corrected.is_some_and(|missed| !missed.is_empty())
                && !options.settings.is_warm_up,
        }
    }

    /// `metric` may have tags.
    fn is_time(&self, metric: &str, known: &KnownMetrics) -> bool {
        known
            .is_time(metric)
            .unwrap_or_else(|| self.script.trends.is_time(metric))
    }

    /// Whether a threshold may have stopped k6. Only k6's own values can then explain why.
    pub fn may_have_aborted(&self, k6_exit: &K6Exit) -> bool {
        let can_abort = self
            .thresholds
            .iter()
            .any(|threshold| threshold.aborts_after.is_some());
        k6_exit.code == exit::THRESHOLDS
            && (k6_exit.ended_by_threshold || (can_abort && !self.reads_log()))
    }
}

/// What the last report has in place of a result.
pub struct CountedEnd {
    totals: Result<RunnerTotals, MissingTotals>,
    failure_thresholds: Vec<FailureThreshold>,
    details: LoadDetails,
    /// Whether the time of setup() and teardown() changes which thresholds are missed, and some are missed then.
    pub has_k6_overlooked_miss: bool,
    /// Whether it changes them, and k6 has missed some.
    pub has_k6_missed_wrongly: bool,
}

impl CountedEnd {
    /// None without totals, or without HTTP requests.
    pub fn failed_requests(&self) -> Option<u64> {
        self.totals.as_ref().ok()?.counts.failed_requests
    }

    pub fn into_numbers(
        self,
        counters: Option<WorkOverTime>,
        logged_errors: LoggedErrors,
    ) -> CountedNumbers {
        CountedNumbers {
            counters,
            totals: Some(self.totals),
            failure_thresholds: self.failure_thresholds,
            load_details: Some(self.details),
            logged_errors,
        }
    }
}

/// Keeps untagged thresholds on `http_req_failed` and `checks`. A tagged one on `http_req_failed` is kept too, unless
/// the export shows no failures for its tags.
fn failure_threshold(
    threshold: &ScriptThreshold,
    exported: Option<&ExportedSummary>,
) -> Option<FailureThreshold> {
    let ScriptThreshold { selection, expression, .. } = threshold;
    let failed = if matches!(selection.name.as_str(), "http_req_failed" | "checks") {
        None
    } else if selection.metric == "http_req_failed" {
        exported.and_then(|metrics| metrics.failed_requests_of(&selection.name))
    } else {
        return None;
    };
    (failed != Some(0)).then(|| FailureThreshold {
        metric: selection.name.clone(),
        expression: expression.clone(),
        failed,
    })
}
