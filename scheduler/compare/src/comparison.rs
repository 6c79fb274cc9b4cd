//! Compares a run with earlier runs. Each value is better, worse or unchanged by its own margin, and none outranks
//! another.
//!
//! `compared_runs` holds each value against its earlier numbers and against `chance`, `classify` makes a row of it and asks
//! `gate_rule`, `latest_run` holds the rows against the latest run, and `conclusion` sums them up.

pub(crate) mod chance;
#[cfg(test)]
mod chance_tests;
mod classify;
pub mod compare_limit;
mod compare_steps;
mod compared_runs;
pub(crate) mod compared_value;
pub mod conclusion;
#[cfg(test)]
mod conclusion_tests;
#[cfg(test)]
mod direction_tests;
mod gaps;
mod gate_excuses;
mod gate_rule;
#[cfg(test)]
mod gate_tests;
mod latest_run;
mod overload;
#[cfg(test)]
mod pair_tests;
mod reservations;
mod row_order;
#[cfg(test)]
mod simulated_gate;

use record::summary_file::OverallChange;
use record::{EarlierRun, Meaning, RunRecord};
use results::{
    Comparison, ComparisonFinding, Difference, GateExcuse, GateObstacle, Quantity, main_latency,
};

use crate::ending::{RunEnding, RunEndings};
use crate::runs::baseline::{Baseline, Baselines, why_no_baseline};
use crate::runs::lasting_gains::LastingGains;
use crate::runs::usable_runs::usable_runs;
use crate::same_plan::other_vus;
use classify::{classify, mark_leading_part};
use compared_runs::ComparedRuns;
use gate_rule::Gate;
pub(crate) use reservations::may_hide_failures;

/// A comparison says little if the latency's noise is more than this share of the earlier runs' median latency.
const MAX_NOISE: f64 = 0.5;

/// `allowed_change`: how much worse a value may be, as a share of the earlier one. None without a gate.
pub fn compare(now: &RunRecord, baselines: &Baselines, allowed_change: Option<f64>) -> Comparison {
    compare_and_list_runs(now, baselines, allowed_change).0
}

/// Also returns the earlier runs that could be used.
pub fn compare_and_list_runs(
    now: &RunRecord,
    baselines: &Baselines,
    mut allowed_change: Option<f64>,
) -> (Comparison, Vec<Baseline>) {
    let mut findings = Vec::new();
    if now.is_start_only() && now.lacks_runners() && allowed_change.take().is_some() {
        findings.push(ComparisonFinding::NotEvaluated(GateObstacle::NoTotals));
    }
    if now.is_start_only() && !now.has_numbers() {
        return (Comparison { findings, ..Comparison::default() }, Vec::new());
    }
    let (usable, left_out) = usable_runs(now, baselines, allowed_change.is_some());
    findings.extend(left_out);
    if usable.is_empty() {
        return (Comparison { findings, ..Comparison::default() }, Vec::new());
    }
    if !baselines.ruled_out.is_empty() {
        let has_gate = allowed_change.take().is_some();
        let mismatches = baselines.ruled_out.clone();
        findings.push(ComparisonFinding::OnlyPoorRuns { mismatches, has_gate });
    }
    let recent = latest_run::newest_first(&usable);
    let runs = without_starved(&usable);
    let before: Vec<_> = runs.iter().map(|run| &*run.file).collect();
    let gate = allowed_change.map(|asked| Gate::new(asked, &runs));
    let compared =
        ComparedRuns::new(now, &before, &recent, &baselines.gains, gate.map(Gate::allowed_change));

    let values = compared.values();
    let mut differences: Vec<_> = values.iter().map(|value| classify(value, gate)).collect();
    latest_run::hold_against_latest(&mut differences, &values, &compared);
    row_order::mark_repeated(&mut differences, &values);
    mark_leading_part(&mut differences, &values, compared.allowed_change);
    for (row, value) in differences.iter_mut().zip(&values) {
        row.origin = now.origin(&value.now.name.metric);
        row.follows_gain = before
            .iter()
            .any(|run| !baselines.gains.counts(&value.now.name, run));
    }
    row_order::sort(&mut differences);
    let reservations = reservations::reservations(&compared);
    let conclusion = conclusion::conclude(&differences, reservations, now.is_start_only());

    findings.extend(circumstances(&compared));
    findings.extend(losses(&differences));
    let short_history = gate.and_then(Gate::short_history);
    findings.extend(short_history.map(ComparisonFinding::ShortHistory));
    if compared.follow_outage() && !compared.basis.is_of_stress_tests() {
        findings.extend(gate.map(|_| ComparisonFinding::Outage(before[0].failed_share())));
    } else if !(now.is_start_only() && now.lacks_runners()) {
        findings.extend(gaps::gaps(&compared, !differences.is_empty()));
    }
    let change = conclusion.as_ref().map(|conclusion| conclusion.change);
    findings.extend(doubts(&compared, &differences, change));
    let steps = compare_steps::compare_steps(now, &before).filter(|_| compared.have_same_plan());
    let earlier_runs = earlier_runs(&runs);
    let flaw = why_no_baseline(now, &runs);
    (
        Comparison { earlier_runs, differences, steps, conclusion, findings, flaw },
        runs,
    )
}

/// Whether a run is no worse than another by more than the allowed change: it passes the gate, and no row that the gate
/// watches, or that `matters`, has lost more either.
pub(crate) fn is_within(
    now: &RunRecord,
    before: &RunRecord,
    allowed_change: f64,
    matters: impl Fn(&Difference) -> bool,
) -> bool {
    let no_gains = LastingGains::default();
    let values = ComparedRuns::new(now, &[before], &[], &no_gains, Some(allowed_change)).values();
    !values.iter().any(|value| {
        let row = classify(value, Some(Gate::exactly(allowed_change)));
        let has_unclear_loss = row.excuse == Some(GateExcuse::Chance);
        row.fails || has_unclear_loss || (matters(&row) && value.has_lost_more_than(allowed_change))
    })
}

/// Oldest first.
pub fn earlier_runs(runs: &[Baseline]) -> Vec<EarlierRun> {
    let mut earlier: Vec<_> = runs.iter().map(EarlierRun::from).collect();
    earlier.sort_by_key(|run| run.start_at);
    earlier
}

fn without_starved(runs: &[Baseline]) -> Vec<Baseline> {
    let are_all_starved = runs.iter().all(|run| run.is_only_recent);
    let kept = runs
        .iter()
        .filter(|run| !run.is_only_recent || are_all_starved);
    kept.cloned().collect()
}

/// What may explain a difference, besides the target.
fn circumstances(runs: &ComparedRuns) -> Vec<ComparisonFinding> {
    let now = runs.now;
    let mut findings = Vec::new();
    if !runs.have_same_plan() {
        findings.push(ComparisonFinding::OtherLoad {
            before: runs.before[0].scenarios(),
            now: now.scenarios(),
            vus: runs.before.iter().find_map(|run| other_vus(run, now)),
            has_gate: runs.allowed_change.is_some(),
        });
    }
    if runs
        .before
        .iter()
        .any(|run| has_other_interleaving(run, now))
    {
        findings.push(ComparisonFinding::OtherInterleaving);
    }
    findings
}

fn has_other_interleaving(before: &RunRecord, now: &RunRecord) -> bool {
    // k6's own files had a single runner.
    let are_both_of_tminus = !before.is_of_k6() && !now.is_of_k6();
    are_both_of_tminus && before.is_interleaved() != now.is_interleaved()
}

/// A finding for each value that fails the gate. Or else one for the largest loss, and one for the largest unclear loss, if
/// that is larger and of another metric. `rows`: the largest first.
pub fn losses(rows: &[Difference]) -> Vec<ComparisonFinding> {
    if rows.iter().any(|row| row.fails) {
        let failed = rows
            .iter()
            .filter(|row| row.fails && !row.is_repeated)
            .cloned();
        return failed.map(ComparisonFinding::Regression).collect();
    }
    let is_clear = |row: &&Difference| {
        row.meaning == Meaning::Worse && (row.latest.is_some() || !row.is_within_noise)
    };
    let loss = rows.iter().find(is_clear);
    let mut larger = rows.iter().take_while(|row| !is_clear(row));
    let unclear =
        larger.find(|row| row.is_excused() && loss.is_none_or(|loss| loss.metric != row.metric));
    let mut findings = Vec::new();
    findings.extend(loss.cloned().map(ComparisonFinding::Loss));
    findings.extend(unclear.cloned().map(ComparisonFinding::UnclearLoss));
    findings
}

/// Why a run that passes may be worse than it looks.
fn doubts(
    runs: &ComparedRuns,
    rows: &[Difference],
    change: Option<OverallChange>,
) -> Vec<ComparisonFinding> {
    let has_gate = runs.allowed_change.is_some();
    let mut findings = Vec::new();
    if change != Some(OverallChange::Worse)
        && let RunEnding::Down { from, .. } = telling_ending(runs)
    {
        findings.push(ComparisonFinding::EndedDown { second: from, has_gate });
    }
    if change == Some(OverallChange::Same) && may_hide_other_limit(runs, rows) {
        findings.push(ComparisonFinding::NoSteps { has_gate });
    }
    if !rows.iter().any(|row| row.fails) {
        let latency = main_latency(rows).filter(|row| row.is_watched);
        findings.extend(latency.and_then(|row| too_much_noise(row, runs.allowed_change)));
    }
    findings
}

/// That of the new run. A last scenario that fails in every run may ask for something that does not exist, so then only
/// the steps tell.
fn telling_ending(runs: &ComparedRuns) -> RunEnding {
    let now = RunEndings::new(runs.now);
    let ends_down =
        |run: &RunRecord| matches!(RunEndings::new(run).of_load, RunEnding::Down { .. });
    if runs.all().all(ends_down) { now.of_steps } else { now.of_load }
}

/// Two ramps that a threshold aborted have the same latency, and differ only in how far they got.
fn may_hide_other_limit(runs: &ComparedRuns, rows: &[Difference]) -> bool {
    let is_other_rate =
        |row: &Difference| row.quantity == Quantity::Throughput && row.meaning != Meaning::Usual;
    runs.all().any(RunRecord::is_of_k6)
        && runs
            .all()
            .all(|run| run.tminus.exit_code == Some(protocol::exit::THRESHOLDS))
        && runs.have_same_plan()
        && rows.iter().any(is_other_rate)
}

/// Returns a finding if the latency seems unchanged, but the noise would hide even a large change.
fn too_much_noise(latency: &Difference, allowed_change: Option<f64>) -> Option<ComparisonFinding> {
    let before = &latency.before;
    if latency.meaning != Meaning::Usual || before.noise <= MAX_NOISE * before.median {
        return None;
    }
    // If half of the earlier runs were bad, their median is bad too, so compare with the best run.
    let is_far_from_best =
        allowed_change.is_some_and(|allowed| latency.now > (1.0 + allowed) * before.lowest);
    let may_hide_regression = is_far_from_best && before.noise > before.median;
    Some(ComparisonFinding::Noisy { latency: latency.clone(), may_hide_regression })
}
