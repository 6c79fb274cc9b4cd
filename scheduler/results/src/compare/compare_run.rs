//! Compares a run with earlier runs. With `--baseline-fail`, a metric that got too much worse fails it.

mod compared_values;
#[cfg(test)]
mod direction_tests;
mod endpoints;
#[cfg(test)]
mod gate_tests;
mod throughput;

use super::baseline::{Baseline, Baselines, runs_needed};
use super::capacity::Capacities;
use super::compare_steps::{ComparedSteps, compare_steps};
use super::comparison_finding::{ComparisonFinding, GateObstacle};
use super::conclusion::{Change, Conclusion, Evidence};
use super::difference::{Difference, Meaning, Quantity, main_latency};
use super::ending::Ending;
use super::failed_shares::{HALF, failed_share, was_outage};
use super::same_plan::{may_have_same_load, other_vus};
use super::usable_runs::usable_runs;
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
    /// The conclusion, what got too much worse, and why the comparison is incomplete or unreliable.
    pub findings: Vec<ComparisonFinding>,
}

impl Comparison {
    /// None if nothing was compared.
    pub fn conclusion(&self) -> Option<&Conclusion> {
        self.findings.iter().find_map(|finding| match finding {
            ComparisonFinding::Concluded(conclusion) => Some(&**conclusion),
            _ => None,
        })
    }
}

/// `allowed_change`: how much worse a number may be, as a share of the earlier value. None if no number can fail the
/// run.
pub fn compare(
    now: &SummaryFile,
    baselines: &Baselines,
    allowed_change: Option<f64>,
) -> Comparison {
    let has_gate = allowed_change.is_some();
    let (runs, mut findings) = usable_runs(now, baselines, has_gate);
    if runs.is_empty() {
        return Comparison { findings, ..Comparison::default() };
    }
    let before = Vec::from_iter(runs.iter().map(|run| &*run.file));
    let has_same_plan = before.iter().all(|run| may_have_same_load(run, now));
    let is_after_outage = before.iter().all(|run| was_outage(run, now));
    findings.extend(circumstances(now, &before, has_same_plan, has_gate));

    let compared = ComparedRuns { now, before: &before, has_same_plan, allowed_change };
    let mut differences = compared.differences();
    let capacities = Capacities::of(now, &before)
        .filter(|both| has_same_plan && (both.are_both_overloaded() || both.were_ramps_aborted()));
    let capacities = capacities.as_ref();
    let evidence = Evidence { now, before: &before, differences: &differences, capacities };
    let by_rule = evidence.conclusion();
    let serves_errors = evidence.has_more_wrong_answers() && failed_share(now) >= HALF;

    if let Some(aborted) = capacities.filter(|both| both.were_ramps_aborted()) {
        for difference in &mut differences {
            // A run that gets further has more load in its totals, but that does not make most answers wrong.
            if !(serves_errors && difference.is_of_wrong_answers()) {
                difference.only_show();
            }
        }
        differences.splice(..0, aborted.held_load(allowed_change));
    } else if is_after_outage {
        let times_and_rates = differences
            .iter_mut()
            .filter(|value| !value.quantity.is_share());
        times_and_rates.for_each(Difference::only_show);
        findings.extend(has_gate.then(|| ComparisonFinding::Outage(failed_share(before[0]))));
    }
    let needed = runs_needed(&runs);
    let regressions = judge_regressions(&mut differences, needed);
    let has_regression = !regressions.is_empty();
    findings.extend(regressions);
    if has_gate && runs.len() < needed {
        findings.push(ComparisonFinding::TooFewRuns(runs.len()));
    } else if !is_after_outage {
        findings.extend(what_is_missing(compared.gaps(), &differences, has_gate));
    }

    if let Some(conclusion) = by_rule.map(|by_rule| by_rule.with_gate(&differences)) {
        let are_totals_true = capacities.is_none() && !is_after_outage;
        let down_from = Ending::of(now).down_from();
        for difference in &mut differences {
            conclusion.label(difference, are_totals_true);
            let is_flattered = difference.meaning == Meaning::Better
                && matches!(difference.quantity, Quantity::Time | Quantity::Throughput);
            if down_from.is_some() && is_flattered {
                difference.meaning = Meaning::Usual;
            }
        }
        if conclusion.change != Change::Worse {
            findings
                .extend(down_from.map(|second| ComparisonFinding::EndedDown { second, has_gate }));
        }
        if conclusion.change == Change::Same && may_hide_other_capacity(now, &before, &differences)
        {
            findings.push(ComparisonFinding::NoSteps { has_gate });
        }
        if are_totals_true && !has_regression {
            findings.extend(slower_endpoint(&differences, &conclusion, allowed_change));
            findings
                .extend(main_latency(&differences).and_then(|time| doubt(time, allowed_change)));
        }
        findings.push(ComparisonFinding::Concluded(Box::new(conclusion)));
    }
    let steps = if has_same_plan { compare_steps(now, &before) } else { None };
    Comparison { runs, differences, steps, findings }
}

/// What may explain a difference, besides the target.
fn circumstances(
    now: &SummaryFile,
    before: &[&SummaryFile],
    has_same_plan: bool,
    has_gate: bool,
) -> Vec<ComparisonFinding> {
    let mut findings = Vec::new();
    if !has_same_plan {
        let vus = before.iter().find_map(|run| other_vus(run, now));
        findings.push(ComparisonFinding::OtherLoad { vus, has_gate });
    }
    if before.iter().any(|run| has_other_interleaving(run, now)) {
        findings.push(ComparisonFinding::OtherInterleaving);
    }
    let was_short = before.iter().any(|run| run.was_short_of_cpu());
    if was_short || now.was_short_of_cpu() {
        findings
            .push(ComparisonFinding::ShortOfCpu { before: was_short, now: now.was_short_of_cpu() });
    }
    findings
}

/// Two ramps that a threshold aborted have the same latency, and differ only in how far they got.
fn may_hide_other_capacity(
    now: &SummaryFile,
    before: &[&SummaryFile],
    differences: &[Difference],
) -> bool {
    let all = || before.iter().chain([&now]);
    let has_other_rate = |value: &Difference| {
        value.quantity == Quantity::Throughput && value.meaning != Meaning::Usual
    };
    all().any(|run| run.is_of_k6())
        && all().all(|run| run.tminus.exit_code == Some(protocol::exit::THRESHOLDS))
        && differences.iter().any(has_other_rate)
}

fn has_other_interleaving(before: &SummaryFile, now: &SummaryFile) -> bool {
    // k6's own files had a single runner.
    let are_both_of_tminus = !before.is_of_k6() && !now.is_of_k6();
    are_both_of_tminus && before.is_interleaved() != now.is_interleaved()
}

/// The endpoint whose median has jumped most. A gate allows it as much as any other time.
fn slower_endpoint(
    differences: &[Difference],
    conclusion: &Conclusion,
    allowed_change: Option<f64>,
) -> Option<ComparisonFinding> {
    let has_gate = allowed_change.is_some();
    let is_slower = |value: &&Difference| {
        value.is_of_part() && value.has_jumped && value.change > allowed_change.unwrap_or(0.0)
    };
    let slower = differences.iter().filter(is_slower);
    let median = slower
        .max_by(|one, other| one.change.total_cmp(&other.change))?
        .clone();
    let is_news = has_gate || conclusion.change != Change::Worse;
    is_news.then_some(ComparisonFinding::SlowerEndpoint { median, has_gate })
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

/// Says if the latency seems unchanged, but the noise would hide even a large change.
fn doubt(latency: &Difference, allowed_change: Option<f64>) -> Option<ComparisonFinding> {
    let before = latency.before;
    if latency.meaning != Meaning::Usual || before.noise <= MAX_NOISE * before.median {
        return None;
    }
    // If half of the runs were bad, so is their median.
    let is_far_from_best =
        allowed_change.is_some_and(|allowed| latency.now > (1.0 + allowed) * before.lowest);
    let may_hide_regression = is_far_from_best && before.noise > before.median;
    Some(ComparisonFinding::Noisy { latency: latency.clone(), may_hide_regression })
}
