//! Compares a run with earlier runs. With `--baseline-fail`, a metric that got too much worse fails it.

mod compared_values;
#[cfg(test)]
mod direction_tests;
#[cfg(test)]
mod gate_tests;
mod throughput;

use super::baseline::{Baseline, Baselines, ENOUGH_RUNS, runs_needed};
use super::compare_steps::{ComparedSteps, compare_steps};
use super::comparison_finding::{ComparisonFinding, GateObstacle};
use super::difference::{Difference, Meaning, main_latency};
use super::same_plan::is_same_plan;
use crate::summary_file::SummaryFile;
use compared_values::{ComparedRuns, Gaps};

/// If the noise of the latency is more than this share of it, a comparison says little.
const MAX_NOISE: f64 = 0.5;

/// The comparison of a result with earlier runs.
#[derive(Default)]
pub struct Comparison {
    /// The earlier runs that could be used.
    pub runs: Vec<Baseline>,
    pub differences: Vec<Difference>,
    /// None unless both sides have steps, and the same plan.
    pub steps: Option<ComparedSteps>,
    /// What got too much worse, and why the comparison is incomplete or unreliable.
    pub findings: Vec<ComparisonFinding>,
}

/// `allowed_change`: how much worse a number may be, as a share of the earlier value. None if no number can fail the
/// run.
pub fn compare(
    now: &SummaryFile,
    baselines: &Baselines,
    allowed_change: Option<f64>,
) -> Comparison {
    let has_gate = allowed_change.is_some();
    let (runs, mut findings) = choose_runs(now, &baselines.runs);
    if runs.is_empty() {
        findings.extend(why_nothing_is_compared(baselines, has_gate));
        return Comparison { findings, ..Comparison::default() };
    }
    let before = Vec::from_iter(runs.iter().map(|run| &*run.file));
    let has_same_plan = before.iter().all(|run| may_have_same_plan(run, now));
    if !has_same_plan {
        findings.push(ComparisonFinding::OtherLoad { has_gate });
    }
    if before.iter().any(|run| has_other_interleaving(run, now)) {
        findings.push(ComparisonFinding::OtherInterleaving);
    }

    let compared = ComparedRuns { now, before: &before, has_same_plan, allowed_change };
    let mut differences = compared.differences();
    let needed = runs_needed(&runs);
    findings.extend(judge_regressions(&mut differences, needed));
    if has_gate && runs.len() < needed {
        findings.push(ComparisonFinding::TooFewRuns { runs: runs.len(), has_gate });
    } else {
        findings.extend(what_is_missing(compared.gaps(), &differences, has_gate));
    }
    if let Some(latency) = main_latency(&differences) {
        findings.extend(doubt(latency, allowed_change));
    }
    let steps = if has_same_plan { compare_steps(now, &before) } else { None };
    Comparison { runs, differences, steps, findings }
}

/// The runs that can be used, and why each other one is left out.
pub(super) fn choose_runs(
    now: &SummaryFile,
    all: &[Baseline],
) -> (Vec<Baseline>, Vec<ComparisonFinding>) {
    let why_unusable =
        |run: &Baseline| run.why_unusable(now.tminus.stage.as_deref(), Some(now.skipped()));
    let fits = |run: &Baseline| why_unusable(run).is_none() && may_have_same_plan(&run.file, now);
    // Runs with another plan count only if there is nothing else.
    let does_any_fit = all.iter().any(fits);
    let mut runs = Vec::new();
    let mut left_out = Vec::new();
    for run in all {
        let path = run.name().to_owned();
        if let Some(why) = why_unusable(run) {
            left_out.push(ComparisonFinding::LeftOut { path, why });
        } else if does_any_fit && !fits(run) {
            let why = "it planned another load".to_owned();
            left_out.push(ComparisonFinding::LeftOut { path, why });
        } else {
            runs.push(run.clone());
        }
    }
    (runs, left_out)
}

fn may_have_same_plan(before: &SummaryFile, now: &SummaryFile) -> bool {
    is_same_plan(&before.scenarios(), &now.scenarios(), now.skipped()) != Some(false)
}

fn has_other_interleaving(before: &SummaryFile, now: &SummaryFile) -> bool {
    // k6's own files name no stage. They had a single runner.
    let are_both_of_tminus = before.tminus.stage.is_some() && now.tminus.stage.is_some();
    are_both_of_tminus && before.is_interleaved() != now.is_interleaved()
}

fn why_nothing_is_compared(baselines: &Baselines, has_gate: bool) -> Option<ComparisonFinding> {
    let mismatches = baselines.ruled_out.clone();
    if mismatches.is_empty() {
        has_gate.then_some(ComparisonFinding::NotEvaluated(GateObstacle::NoUsableBaseline))
    } else {
        Some(ComparisonFinding::NothingCompared { mismatches, has_gate })
    }
}

/// Returns each regression, or else the number that is closest to being one. A number no longer fails if fewer earlier
/// runs have it than are `needed`.
pub(super) fn judge_regressions(
    differences: &mut [Difference],
    needed: usize,
) -> Vec<ComparisonFinding> {
    let mut regressions = Vec::new();
    let mut suspects = Vec::new();
    for difference in differences {
        if difference.fails && difference.before.runs >= needed {
            regressions.push(ComparisonFinding::Regression(difference.clone()));
        } else if difference.fails || difference.is_within_noise {
            difference.fails = false;
            suspects.push(difference.clone());
        }
    }
    if !regressions.is_empty() {
        return regressions;
    }
    let worst = suspects
        .into_iter()
        .max_by(|one, other| one.size().total_cmp(&other.size()));
    match worst {
        Some(worst) if worst.is_within_noise => vec![ComparisonFinding::WithinNoise(worst)],
        Some(worst) => vec![ComparisonFinding::PossibleRegression(worst)],
        None => Vec::new(),
    }
}

fn what_is_missing(
    gaps: Gaps,
    differences: &[Difference],
    has_gate: bool,
) -> Vec<ComparisonFinding> {
    let mut obstacles = Vec::new();
    if !gaps.lost.is_empty() {
        obstacles.push(GateObstacle::LostMetrics(gaps.lost));
    }
    if !gaps.without_common_statistic.is_empty() {
        obstacles.push(GateObstacle::NoCommonStatistic(gaps.without_common_statistic));
    }
    if obstacles.is_empty() && differences.is_empty() {
        obstacles.push(GateObstacle::NoCommonMetric);
    }
    if !has_gate {
        return obstacles
            .into_iter()
            .map(ComparisonFinding::Incomplete)
            .collect();
    }
    let mut findings = Vec::from_iter(obstacles.into_iter().map(ComparisonFinding::NotEvaluated));
    if !gaps.new_times.is_empty() {
        findings.push(ComparisonFinding::NewTimes(gaps.new_times));
    }
    if !gaps.of_unknown_unit.is_empty() {
        findings.push(ComparisonFinding::UnknownUnits(gaps.of_unknown_unit));
    }
    findings
}

/// Says if the comparison is unreliable: the latency has changed, but there are too few runs to know the noise, or it
/// seems unchanged, but the noise would hide even a large change.
fn doubt(latency: &Difference, allowed_change: Option<f64>) -> Option<ComparisonFinding> {
    let before = latency.before;
    if latency.meaning != Meaning::Usual {
        let may_be_noise = before.runs < ENOUGH_RUNS && latency.size() < MAX_NOISE;
        // A gate has judged the change, or has said why it could not.
        let is_open = may_be_noise && allowed_change.is_none();
        return is_open
            .then_some(ComparisonFinding::TooFewRuns { runs: before.runs, has_gate: false });
    }
    if before.noise <= MAX_NOISE * before.median || latency.is_within_noise {
        return None;
    }
    // If half of the runs were bad, so is their median.
    let is_far_from_best =
        allowed_change.is_some_and(|allowed| latency.now > (1.0 + allowed) * before.lowest);
    let may_hide_regression = is_far_from_best && before.noise > before.median;
    Some(ComparisonFinding::Noisy { latency: latency.clone(), may_hide_regression })
}
