//! Puts a result's numbers into the form of `summary.json`. The crate `report` adds the words.

use std::collections::BTreeMap;

use protocol::{Failure, Interval, Kind, Shortage, Timeline, built_in_kind};
use record::summary_file::{
    ClusterFields, FileKind, GroupFields, IntervalFields, LatencyFields, MetricFields, Metrics,
    NamedRequests, PlanFields, RequestCounts, RequestFields, RunFields, RunnersFields,
    ScenarioFields, ScriptFields, SeriesFields, SummaryFile, TminusFields,
};
use record::{DifferenceFields, Differences, RunRecord, RunnerRow, ScenarioRow, Threshold, Unit};

use crate::findings::finding::Finding;
use crate::findings::runner_finding::RunnerFinding;
use crate::merge::group::{RunnerGroup, groups_by_cluster, groups_by_script};
use crate::merge::load_over_time::LoadOverTime;
use crate::merge::merged_result::{Latency, MergedResult, RequestRow, TREND_STATISTICS};
use crate::summary::by_script::ScenarioWithRequests;
use crate::summary::counted::CountedStage;
use crate::summary::measured::MeasuredStage;
use crate::summary::{StageNumbers, Summary};
use crate::verdict::Verdict;

impl Summary {
    /// The stage as a comparison reads it, like any stored run. None if no runner has finished or counted anything.
    pub fn to_record(&self) -> Option<RunRecord> {
        let has_anything =
            self.finished_runners() > 0 || self.counted().is_some_and(CountedStage::has_numbers);
        has_anything.then(|| self.file_without_words().into())
    }

    pub fn file_without_words(&self) -> SummaryFile {
        let mut file = match &self.numbers {
            StageNumbers::Measured(measured) => measured_file(measured),
            StageNumbers::Counted(counted) => counted_file(counted, &self.runners),
        };
        file.tminus.run = RunFields {
            wanted: Some(self.wanted),
            started: self.started,
            runners: self.runners.clone(),
            spread: self.spread,
            old_result: self.is_old,
            shortfalls: Some(
                self.findings
                    .iter()
                    .filter_map(Finding::shortfall)
                    .collect(),
            ),
            short_of_cpu: self.was_short_of_cpu(),
            out_of_ports: self.lacked_connections(Shortage::Ports),
            out_of_open_files: self.lacked_connections(Shortage::OpenFiles),
            iterations_that_threw: self.iterations_that_threw(),
            ..file.tminus.run
        };
        let rows = self.differences.iter().map(DifferenceFields::from);
        file.tminus = TminusFields {
            subject: Some(self.test_name.clone()),
            stage: Some(self.stage.to_string()),
            start_at: self.start_at,
            interleaved: Some(self.is_interleaved),
            tested: Some(self.run_metadata.clone()),
            exit_code: Some(self.verdict().exit_code()),
            amber: self.verdict() == Verdict::Doubtful,
            failed_at_limit: Some(self.has_failed_only_at_limit()),
            stop: self.stop().cloned(),
            accepted_change: self.accepted_change(),
            change: self.conclusion.as_ref().map(|conclusion| conclusion.change),
            baseline: Some(Differences::OfRun(rows.collect())),
            baseline_runs: (!self.earlier_runs.is_empty()).then(|| self.earlier_runs.clone()),
            baseline_steps: self.compared_steps.clone().map(Box::new),
            ..file.tminus
        };
        file
    }

    /// None if that is unknown.
    fn lacked_connections(&self, kind: Shortage) -> Option<bool> {
        let has_lacked = self.findings.iter().any(|finding| {
            matches!(finding, Finding::Runner(_, RunnerFinding::Shortage(shortage)) if shortage.kind == kind)
        });
        // With `--start-only`, only k6's log shows it, and only to an agent that also reports its plan.
        let would_know = self.counted().is_none_or(|counted| {
            !counted.plan.is_empty() && counted.iterations_that_threw().is_some()
        });
        (has_lacked || would_know).then_some(has_lacked)
    }

    /// None if that is unknown.
    fn was_short_of_cpu(&self) -> Option<bool> {
        if self.findings.iter().any(Finding::is_shortage_of_cpu) {
            return Some(true);
        }
        let mut started = self.runners.iter().filter(|runner| runner.has_started);
        let have_all_health = self.started > 0 && started.all(|runner| runner.has_health);
        // A measured result tells of a shortage, however old its agent is.
        (have_all_health || self.measured().is_some()).then_some(false)
    }
}

fn measured_file(measured: &MeasuredStage) -> SummaryFile {
    let thresholds: Vec<_> = measured.thresholds.iter().collect();
    SummaryFile {
        root_group: measured.merged.root_group.clone(),
        metrics: metrics(&measured.merged, &thresholds),
        tminus: TminusFields {
            skipped_seconds: Some(measured.merged.skipped().as_secs_f64()),
            run: measured_fields(measured),
            ..TminusFields::new(FileKind::Run)
        },
    }
}

/// Has the keys of a measured file too, because programs may expect them.
fn counted_file(counted: &CountedStage, runners: &[RunnerRow]) -> SummaryFile {
    let load = counted.whole_load();
    let plan: Vec<_> = counted.plan.iter().map(plan_fields).collect();
    let mut file = measured_file(&MeasuredStage {
        clusters: groups_by_cluster(runners, &[]),
        scripts: groups_by_script(runners, &[]),
        ..MeasuredStage::default()
    });
    if counted.whole_totals().is_some() {
        file.root_group = counted.root_group.clone();
        file.tminus.runner_metrics = Some(counted.metrics.clone());
    }
    file.tminus.runner_thresholds =
        (!counted.thresholds.is_empty()).then(|| counted.thresholds.clone());
    file.tminus.run = RunFields {
        start_only: true,
        plan: (!plan.is_empty()).then_some(plan),
        load: counted.completed_iterations,
        cut_short_at: counted.cut_short_at(),
        totals: counted.whole_totals().cloned(),
        series: load.map(|load| series_fields(&load.timeline)),
        peak: load.and_then(LoadOverTime::peak),
        // Here, empty values would read as if there had been none.
        aborted: None,
        errors: (!counted.errors.is_empty()).then(|| counted.errors.without_messages()),
        protocols: None,
        requests: None,
        ..file.tminus.run
    };
    file
}

fn plan_fields(row: &ScenarioRow) -> PlanFields {
    PlanFields {
        script: row.script.clone(),
        name: row.name.clone(),
        start: row.load.start,
        planned_seconds: row.load.planned_seconds,
        planned: row.load.planned,
        looping_vus: row.load.looping_vus,
        average_of_peak: row.load.average_of_peak,
        share_at_top: row.load.share_at_top,
    }
}

fn series_fields(timeline: &Timeline) -> SeriesFields {
    let each = |count: fn(&Interval) -> u64| timeline.intervals.iter().map(count).collect();
    SeriesFields {
        step: timeline.step,
        requests: each(|interval| interval.requests),
        failed_requests: each(|interval| interval.failed),
        iterations: each(|interval| interval.iterations),
        dropped_iterations: each(|interval| interval.dropped),
    }
}

fn metrics(merged: &MergedResult, thresholds: &[&Threshold]) -> Metrics {
    let mut metrics: BTreeMap<_, _> = merged
        .metrics()
        .map(|(name, kind)| (name.to_owned(), metric_fields(merged, name, kind)))
        .collect();
    for threshold in thresholds {
        let metric = metrics.entry(threshold.metric.clone()).or_default();
        // Several scripts may have the same threshold.
        metric.add_threshold(threshold.expression.clone(), threshold.has_failed());
    }
    Metrics(metrics)
}

fn metric_fields(merged: &MergedResult, name: &str, kind: Kind) -> MetricFields {
    let mut statistics = match kind {
        Kind::Trend => TREND_STATISTICS.to_vec(),
        Kind::Counter => vec!["count", "rate"],
        Kind::Rate => vec!["passes", "fails", "value"],
        Kind::Gauge => vec!["value", "min", "max"],
    };
    if kind == Kind::Trend {
        // Add the statistics that the user chose with k6's `--summary-trend-stats`.
        statistics.extend(merged.chosen_statistics.iter().map(String::as_str));
    }
    let mut fields = MetricFields::default();
    for statistic in statistics {
        if let Some(value) = merged.value(name, statistic) {
            fields.set(statistic, value);
        }
    }
    fields
}

fn measured_fields(measured: &MeasuredStage) -> RunFields {
    let live = &measured.merged.live_metrics;
    let counts = live
        .timeline
        .intervals
        .iter()
        .map(|interval| interval.requests);
    let requests = measured.merged.requests.iter();
    RunFields {
        unfinished: measured.unfinished.clone(),
        thresholds: measured.thresholds.clone(),
        errors: Some(live.errors.without_messages()),
        units: units_of_own_trends(&measured.merged),
        steps: measured.steps.clone(),
        coarser_steps: measured.coarser_steps.clone(),
        load: measured.completed_iterations,
        aborted: Some(measured.was_aborted),
        scenarios: scenarios(measured),
        scenario_tags: scenario_tags(measured),
        groups: groups(measured),
        by_request: requests
            .map(|row| (row.name.clone(), request_fields(row)))
            .collect(),
        protocols: Some(live.protocols),
        requests: Some(RequestCounts { step: live.timeline.step, counts: counts.collect() }),
        over_time: over_time(&live.timeline),
        failures: by_text(&live.failures),
        first_failures: by_text(&live.first_failures),
        clusters: measured.clusters.iter().map(cluster_fields).collect(),
        scripts: scripts(measured),
        ..RunFields::default()
    }
}

fn by_text<V: Copy>(failures: &BTreeMap<Failure, V>) -> BTreeMap<String, V> {
    let entries = failures.iter();
    entries
        .map(|(failure, value)| (failure.text().to_owned(), *value))
        .collect()
}

fn units_of_own_trends(merged: &MergedResult) -> BTreeMap<String, Unit> {
    merged
        .metrics()
        .filter(|(name, kind)| *kind == Kind::Trend && built_in_kind(name).is_none())
        .map(|(name, _kind)| (name.to_owned(), merged.unit(name)))
        .collect()
}

fn cluster_fields(cluster: &RunnerGroup) -> ClusterFields {
    ClusterFields { cluster: cluster.name.clone(), runners: runners_fields(cluster) }
}

fn scripts(measured: &MeasuredStage) -> Vec<ScriptFields> {
    measured
        .scripts
        .iter()
        .map(|script| ScriptFields {
            script: script.name.clone(),
            runners: runners_fields(script),
            metrics: metrics(&script.merged, &measured.thresholds_of(Some(&script.name))),
            over_time: over_time(&script.merged.live_metrics.timeline),
        })
        .collect()
}

fn runners_fields(group: &RunnerGroup) -> RunnersFields {
    let all = &group.merged.all_requests;
    let iterations = group.merged.value("iterations", "count");
    RunnersFields {
        started: group.started,
        requests: (all.requests > 0).then_some(all.requests),
        failed: all.attempts().failed_share(),
        med: all.median(),
        p95: all.p95(),
        iterations: iterations.map(|count| count as u64),
    }
}

fn scenarios(measured: &MeasuredStage) -> Vec<ScenarioFields> {
    measured
        .scenarios_with_requests()
        .iter()
        .filter_map(|scenario| planned_scenario(measured, scenario))
        .collect()
}

fn planned_scenario(
    measured: &MeasuredStage,
    scenario: &ScenarioWithRequests,
) -> Option<ScenarioFields> {
    let is_own =
        |row: &&ScenarioRow| row.script.as_deref() == scenario.script && row.name == scenario.name;
    let row = measured.scenarios.iter().find(is_own)?;
    let requests = scenario.requests.map_or_default(request_fields);
    Some(ScenarioFields {
        // The load's own count of requests includes those of killed runners.
        row: row.as_planned(),
        failed: scenario.requests.map(|row| row.failed),
        latency: requests.latency,
        partial: requests.partial,
    })
}

fn scenario_tags(measured: &MeasuredStage) -> Vec<NamedRequests> {
    measured
        .scenarios_with_requests()
        .into_iter()
        .filter(|scenario| scenario.load.is_none())
        .filter_map(|scenario| {
            Some(named_requests(scenario.script, scenario.name, scenario.requests?))
        })
        .collect()
}

/// The script's groups, in its order.
fn groups(measured: &MeasuredStage) -> Vec<GroupFields> {
    let mut all = Vec::new();
    for (script, merged) in measured.merged_by_script() {
        for group in &merged.groups {
            all.push(GroupFields {
                requests: named_requests(script, &group.names, &group.requests),
                scenario: group.scenario.clone(),
                count: group.count,
                duration: group.duration.map(latency_fields),
            });
        }
    }
    all
}

fn named_requests(script: Option<&str>, name: &str, row: &RequestRow) -> NamedRequests {
    NamedRequests {
        script: script.map(str::to_owned),
        name: name.to_owned(),
        requests: request_fields(row),
    }
}

fn request_fields(row: &RequestRow) -> RequestFields {
    RequestFields {
        requests: row.requests,
        failed: row.failed,
        latency: row.latency.map_or_default(latency_fields),
        partial: row.is_partial,
    }
}

fn latency_fields(Latency { average, median, p90, p95, p99, max }: Latency) -> LatencyFields {
    LatencyFields {
        avg: average,
        med: Some(median),
        p90: Some(p90),
        p95: Some(p95),
        p99: Some(p99),
        max: Some(max),
    }
}

fn over_time(timeline: &Timeline) -> Vec<IntervalFields> {
    timeline
        .intervals
        .iter()
        .enumerate()
        .map(|(index, interval)| IntervalFields {
            second: index * timeline.step,
            requests: interval.requests,
            failed: interval.failed,
            vus: interval.vus,
            iterations: interval.iterations,
            dropped: interval.dropped,
            med: interval.percentile(50.0),
            p95: interval.percentile(95.0),
            p99: interval.percentile(99.0),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use protocol::RunnerResult;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_statistics_that_the_user_has_chosen_are_there_as_well() {
        let trend = json!({"count": 2, "avg": 5, "min": 4, "max": 6, "med": 5, "distribution": [4, 4, 4, 4, 5, 5, 6, 6, 6, 6]});
        let result = json!({"metrics": {"took": trend}, "trend_stats": ["med", "p(75)"]});
        let result: RunnerResult = serde_json::from_value(result).unwrap();
        let metrics = metrics(&MergedResult::new(&[&result]), &[]);
        for statistic in ["med", "p(75)", "p(95)"] {
            assert!(metrics.value("took", statistic).is_some(), "{statistic}: {metrics:?}");
        }
    }
}
