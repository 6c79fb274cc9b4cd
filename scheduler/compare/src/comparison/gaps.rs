//! The metrics that a gate should judge, but cannot.

use protocol::clean::clean_text;
use record::Unit;
use record::summary_file::Metrics;
use results::{ComparisonFinding, GateObstacle};

use super::compared_runs::ComparedRuns;
use crate::values::failure_values::SHARES;
use crate::values::time_values::is_whole_trend;
use crate::values::work_values::THROUGHPUTS;
use crate::values::{Basis, name_in_script};

pub fn gaps(runs: &ComparedRuns, has_values: bool) -> Vec<ComparisonFinding> {
    let trends_if = |unit: Option<Unit>, condition: &dyn Fn(&str) -> bool| {
        let all = runs
            .now
            .metrics
            .trends()
            .filter(|trend| is_whole_trend(trend));
        let trends = all.filter(|trend| runs.basis.unit(trend) == unit && condition(trend));
        if_any(trends.map(clean_text).collect())
    };
    let is_new = |trend: &str| !runs.before.iter().any(|run| run.metrics.has_samples(trend));
    let lacks_statistic =
        |trend: &str| !is_new(trend) && runs.basis.main_statistic(trend).is_none();

    let mut obstacles: Vec<_> = if_any(lost_metrics(runs))
        .map(GateObstacle::LostMetrics)
        .into_iter()
        .collect();
    obstacles
        .extend(trends_if(Some(Unit::Time), &lacks_statistic).map(GateObstacle::NoCommonStatistic));
    if obstacles.is_empty() && !has_values {
        obstacles.push(GateObstacle::NoCommonMetric);
    }
    if runs.allowed_change.is_none() {
        return obstacles
            .into_iter()
            .map(ComparisonFinding::Incomplete)
            .collect();
    }
    let mut findings: Vec<_> = obstacles
        .into_iter()
        .map(ComparisonFinding::NotEvaluated)
        .collect();
    findings.extend(trends_if(Some(Unit::Time), &is_new).map(ComparisonFinding::NewTimes));
    findings.extend(trends_if(None, &|_| true).map(ComparisonFinding::UnknownUnits));
    findings
}

fn if_any(metrics: Vec<String>) -> Option<Vec<String>> {
    (!metrics.is_empty()).then_some(metrics)
}

/// The metrics that could fail the run, and that all earlier runs have, but the new run lacks.
fn lost_metrics(runs: &ComparedRuns) -> Vec<String> {
    let before: Vec<_> = runs.before.iter().map(|run| &run.metrics).collect();
    let mut lost = lost_in(&runs.now.metrics, &before, &runs.basis);
    for script in &runs.now.tminus.run.scripts {
        let earlier = runs.before.iter().flat_map(|run| &run.tminus.run.scripts);
        let same = earlier.filter(|old| old.script == script.script);
        let before: Vec<_> = same.map(|old| &old.metrics).collect();
        for metric in lost_in(&script.metrics, &before, &runs.basis) {
            if !lost.contains(&metric) {
                lost.push(name_in_script(&metric, &script.script));
            }
        }
    }
    lost
}

fn lost_in(now: &Metrics, before: &[&Metrics], basis: &Basis) -> Vec<String> {
    let Some(first) = before.first() else {
        return Vec::new();
    };
    let may_be_time = |trend: &str| basis.unit(trend).is_none_or(|unit| unit == Unit::Time);
    let times = first
        .trends()
        .filter(|trend| is_whole_trend(trend) && may_be_time(trend));
    let was_measured = |metric: &str| before.iter().all(|run| run.has_samples(metric));
    times
        .chain(SHARES)
        .chain(THROUGHPUTS)
        .filter(|metric| was_measured(metric) && !now.has_samples(metric))
        .map(clean_text)
        .collect()
}
