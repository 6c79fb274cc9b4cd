//! Says what a comparison with earlier runs has found.

mod conclusion_text;

use program::units::{clock_text, counted, duration_text, number_text, percent_text};
use protocol::clean::clean_text;
use protocol::measurements::Scenario;
use protocol::{Protocol, without_tags};
use record::{EarlierRun, ScenarioRow};
use results::{
    ComparisonFinding, Difference, Finding, GateExcuse, GateObstacle, LeftOut, Quantity, Severity,
    ShortHistory, Topic,
};

use crate::wording::common::request_names::public_name;
use crate::wording::common::test_names::TestNames;
use crate::wording::common::values::{change_text, date_text};
use crate::wording::judging::obstacle_text::{
    mismatches_text, ruled_out_text, unused_history_text,
};
use conclusion_text::fact_text;

pub use conclusion_text::{conclusion_line, load_unit, reservations};

/// A plan with more is only counted.
const MAX_SCENARIOS: usize = 3;

/// The finding's line above the verdict. None if the verdict or the table says it.
pub fn comparison_line(finding: &ComparisonFinding, names: &TestNames) -> Option<String> {
    let has_own_place = matches!(finding, ComparisonFinding::Regression(_));
    let is_said = has_own_place || finding.severity() == Severity::Warning;
    (!is_said).then(|| finding_text(finding, names))
}

/// The finding's part of an amber verdict. None for a failure or a note.
pub fn comparison_warning(finding: &ComparisonFinding, names: &TestNames) -> Option<String> {
    (finding.severity() == Severity::Warning).then(|| finding_text(finding, names))
}

fn finding_text(finding: &ComparisonFinding, names: &TestNames) -> String {
    match finding {
        ComparisonFinding::Regression(difference) => regression_text(difference, names),
        ComparisonFinding::Accepted { failures, has_missed_thresholds, .. } => {
            let text = failures.first().map_or_default(|first| finding_text(first, names));
            let condition = if *has_missed_thresholds { " if the command exits with 0" } else { "" };
            format!("--accept makes this the new normal{condition}: {}", with_more_values(text, failures.len().saturating_sub(1)))
        }
        ComparisonFinding::UnclearLoss(difference) => unclear_loss_text(difference, names),
        ComparisonFinding::Loss(difference) => fact_text(difference, names),
        ComparisonFinding::NotAccepted(flaw) => format!("--accept does not make this run the baseline, because {flaw}"),
        ComparisonFinding::NotEvaluated(obstacle) => {
            format!("--baseline-fail was not evaluated: {}", obstacle_text(obstacle, names))
        }
        ComparisonFinding::Incomplete(obstacle) => {
            format!("the comparison is incomplete: {}", obstacle_text(obstacle, names))
        }
        ComparisonFinding::NewTimes(metrics) => {
            format!(
                "--baseline-fail did not judge {}, which no earlier run has",
                names.list(metrics)
            )
        }
        ComparisonFinding::UnknownUnits(metrics) => format!(
            "--baseline-fail did not judge {}, because the files do not say which Trends are times",
            names.list(metrics)
        ),
        ComparisonFinding::OtherLoad { vus: None, before, now, .. } => format!(
            "the baseline planned another load ({} before, {} now), so its rates were not judged",
            plan_text(before),
            plan_text(now)
        ),
        ComparisonFinding::OtherLoad { vus: Some([before, now]), .. } => format!(
            "the baseline had another load (VUs: {} before, {} now), so its rates were not judged",
            number_text(*before),
            number_text(*now)
        ),
        ComparisonFinding::Outage(share) => format!(
            "{} of the baseline's requests or checks failed, so its times and rates were not judged",
            percent_text(*share)
        ),
        ComparisonFinding::EndedDown { second, .. } => {
            format!("in the new run, the target was down from {} to the end", clock_text(*second))
        }
        ComparisonFinding::NoSteps { .. } => {
            "both runs failed a threshold, and k6's files cannot show whether that was at another load".to_owned()
        }
        ComparisonFinding::OnlyItself { has_gate: false } => {
            "both sides are the same run, because there is no earlier one".to_owned()
        }
        ComparisonFinding::OnlyItself { has_gate: true } => {
            "--baseline-fail judged nothing, because the only earlier run is the new run itself".to_owned()
        }
        ComparisonFinding::OnlyPoorRuns { mismatches, has_gate: false } => {
            format!("the comparison may set the bar too low, because {}", mismatches_text(mismatches))
        }
        ComparisonFinding::OnlyPoorRuns { mismatches, has_gate: true }
        | ComparisonFinding::NothingCompared { mismatches, has_gate: true } => {
            ruled_out_text(mismatches)
        }
        ComparisonFinding::NothingCompared { mismatches, has_gate: false } => {
            unused_history_text(mismatches)
        }
        ComparisonFinding::LeftOut(runs) => left_out_text(runs),
        ComparisonFinding::OtherInterleaving => {
            "latencies may differ because only one of the runs interleaved its runners' arrivals"
                .to_owned()
        }
        ComparisonFinding::ShortHistory(history) => {
            short_history_text(history, &counted(history.runs, "earlier run"))
        }
        ComparisonFinding::Noisy { latency, .. } => format!(
            "the earlier runs vary too much for a comparison: from {} to {} in {}",
            duration_text(latency.before.lowest),
            duration_text(latency.before.highest),
            value_name(latency, names)
        ),
        ComparisonFinding::FailedItself { path, exit_code } => {
            format!("{path} itself failed with exit code {exit_code}")
        }
    }
}

/// `p(95) of http_req_duration rose by 26%, which 2 earlier runs cannot tell from chance`
fn unclear_loss_text(loss: &Difference, names: &TestNames) -> String {
    let verb = if loss.now > loss.reference() { "rose" } else { "fell" };
    let change = change_text(loss);
    let movement = match change.strip_prefix(['+', '-']) {
        Some(size) => format!("{verb} by {size}"),
        None => format!("{verb} {change}"),
    };
    let why = match loss.excuse {
        Some(GateExcuse::OneSample) => "because of one slow sample".to_owned(),
        Some(GateExcuse::NotJudged) => "which --baseline-fail does not judge".to_owned(),
        Some(GateExcuse::Chance | GateExcuse::ShortHistory) | None => {
            let runs = counted(loss.before.all.len(), "earlier run");
            format!("which {runs} cannot tell from chance")
        }
    };
    format!("{} {movement}, {why}", value_name(loss, names))
}

/// `runs`: those of the history, such as `2 earlier runs`.
pub fn short_history_text(history: &ShortHistory, runs: &str) -> String {
    let text = format!("{runs} cannot show how much the target varies");
    if history.allowed_change == history.asked_change {
        return text;
    }
    let [allowed, asked] =
        [history.allowed_change, history.asked_change].map(|share| number_text(100.0 * share));
    format!("{text}, so --baseline-fail allows {allowed}% instead of {asked}%")
}

/// None unless only the gate has failed, against a short history.
pub fn accept_advice(findings: &[Finding]) -> Option<String> {
    let runs = findings.iter().find_map(|finding| match finding {
        Finding::Comparison(ComparisonFinding::ShortHistory(history)) => Some(history.runs),
        _ => None,
    })?;
    let failures: Vec<_> = findings
        .iter()
        .filter(|finding| finding.is_failure())
        .collect();
    let is_acceptable = |finding: &&Finding| matches!(finding, Finding::Comparison(failure) if failure.is_acceptable());
    let is_refusal = |finding: &Finding| {
        matches!(finding, Finding::Comparison(ComparisonFinding::NotAccepted(_)))
    };
    let would_pass = !failures.is_empty()
        && failures.iter().all(is_acceptable)
        && !findings.iter().any(is_refusal);
    would_pass.then(|| {
        format!(
            "the history has only {}, so use --accept if this is chance",
            counted(runs, "run")
        )
    })
}

/// `the run of 2027-01-04 19:00:05 UTC, commit 4f2a9c1d`, or `the median of 5 runs, from … to …`. None without any.
///
/// `runs`: oldest first.
pub fn earlier_runs_text(runs: &[EarlierRun]) -> Option<String> {
    if let [only] = runs {
        return Some(earlier_run_text(only));
    }
    let mut text = format!("the median of {} runs", runs.len());
    if let (Some(oldest), Some(newest)) = (runs.first()?.start_at, runs.last()?.start_at) {
        text += &format!(", from {} to {}", date_text(oldest), date_text(newest));
    }
    Some(text)
}

fn earlier_run_text(run: &EarlierRun) -> String {
    let mut text = match (run.start_at, &run.path) {
        (Some(time), _) => format!("the run of {}", date_text(time)),
        (None, Some(path)) => format!("the run in {path}"),
        (None, None) => "a summary of k6 in the history".to_owned(),
    };
    if let Some(commit) = run.pipeline.short_commit() {
        text += &format!(", commit {}", clean_text(&commit));
    }
    if let Some(link) = run.pipeline.link() {
        text += &format!(", build {}", clean_text(link));
    }
    text
}

/// `360 iterations over 6s + a ramp of 20 VUs over 30s`
fn plan_text(scenarios: &[ScenarioRow]) -> String {
    if scenarios.len() > MAX_SCENARIOS {
        return counted(scenarios.len(), "scenario");
    }
    let texts: Vec<_> = scenarios
        .iter()
        .map(|row| scenario_text(&row.load))
        .collect();
    texts.join(" + ")
}

fn scenario_text(load: &Scenario) -> String {
    let amounts = [(load.planned, "iteration"), (load.looping_vus, "VU")];
    let known: Vec<_> = amounts
        .into_iter()
        .filter_map(|(amount, noun)| Some(counted(amount?.round() as usize, noun)))
        .collect();
    let is_ramp = load.average_of_peak.is_some_and(|share| share < 1.0);
    let mut text = format!("{}{}", if is_ramp { "a ramp of " } else { "" }, known.join(" by "));
    if let Some(seconds) = load.planned_seconds {
        text += &format!(" over {}", duration_text(1e3 * seconds));
    }
    text
}

pub fn left_out_text(runs: &LeftOut) -> String {
    format!("the baseline {} is left out, because {}", runs.path, runs.reason_and_count())
}

fn obstacle_text(obstacle: &GateObstacle, names: &TestNames) -> String {
    match obstacle {
        GateObstacle::NoUsableBaseline => "no baseline can be used".to_owned(),
        GateObstacle::ForeignBaseline(path) => format!(
            "no baseline can be used, and this test may not be new, because {path} is not a result of tminus"
        ),
        GateObstacle::NewestBaselineFailed(path) => format!(
            "no baseline can be used, and this test may not be new, because the newest run failed ({path})"
        ),
        GateObstacle::NoTotals => "not every runner has reported its totals".to_owned(),
        GateObstacle::NoCommonMetric => "the baseline has no metrics to compare with".to_owned(),
        GateObstacle::NoCommonStatistic(metrics) => format!(
            "the runs have no percentile of {} in common. Add p(95) to summaryTrendStats",
            names.list(metrics)
        ),
        GateObstacle::LostMetrics(metrics) => {
            format!("unlike the earlier runs, this one has no samples of {}", names.list(metrics))
        }
    }
}

/// `p(95) of http_req_duration`, `pay's median`, or the same with whose time it is.
fn value_name(difference: &Difference, names: &TestNames) -> String {
    let name = bare_value_name(difference, names);
    if !difference.is_time_of_slowest_runner() {
        name
    } else if names.test(&difference.metric).is_some() {
        format!("{name} in the slowest runner")
    } else {
        format!("the slowest runner's {name}")
    }
}

fn bare_value_name(difference: &Difference, names: &TestNames) -> String {
    let Difference { metric, statistic, topic, quantity, .. } = difference;
    let request = difference.request.as_deref().map(public_name);
    match (topic, request) {
        (Topic::LightLoad, Some(request)) => format!("{statistic} of {request} at light load"),
        (Topic::LightLoad, None) if *quantity == Quantity::Time => {
            "the median at light load".to_owned()
        }
        (Topic::LightLoad | Topic::Outage, _) => format!("the share of {metric}"),
        (Topic::HighestLoad, _) => "throughput at the highest load".to_owned(),
        (Topic::TimeAtHighestLoad, _) => format!("{statistic} at the highest load"),
        (Topic::Threshold, _) => format!("the threshold {}", names.threshold(metric)),
        (Topic::Hangs, _) => format!("the number of {metric}"),
        (Topic::HeldLoad, _) => "the highest load that held".to_owned(),
        (Topic::Downtime, _) => "the downtime at the end".to_owned(),
        (
            Topic::Total | Topic::OwnFailures | Topic::Answers | Topic::Judged | Topic::Capacity,
            request,
        ) => match request {
            Some(request) => format!("{statistic} of {request}"),
            None => names.value(metric, statistic),
        },
    }
}

/// `p(95) of http_req_duration is worse than before: +40%`
fn regression_text(difference: &Difference, names: &TestNames) -> String {
    // One side often has none of these, so a percentage would say nothing.
    if matches!(difference.topic, Topic::Answers | Topic::Hangs | Topic::Threshold) {
        return fact_text(difference, names);
    }
    format!(
        "{} is worse than before: {}",
        value_name(difference, names),
        change_text(difference)
    )
}

/// `p(95) of http_req_duration is worse than before: +40%, and pay's median rose by 60% (and 2 more values)`. None if
/// nothing failed.
///
/// `rows`: the largest change first.
pub fn failed_gate_text(rows: &[Difference], names: &TestNames) -> Option<String> {
    let mut failed: Vec<_> = rows
        .iter()
        .filter(|row| row.fails && !row.is_repeated)
        .collect();
    let part = rows.iter().find(|row| row.is_leading_part);
    // The iterations only follow their requests.
    let is_of_requests =
        |row: &&Difference| Protocol::from_duration_metric(without_tags(&row.metric)).is_some();
    let has_slower_request = failed.iter().any(is_of_requests);
    let is_total = |row: &&Difference| {
        !row.is_part && !(has_slower_request && row.metric == "iteration_duration")
    };
    let total = failed.iter().copied().find(is_total);
    let mut text = regression_text(total.or(part)?, names);
    if let (Some(_total), Some(part)) = (total, part) {
        let percent = (100.0 * part.change).round();
        text += &format!(", and {} rose by {}%", bare_value_name(part, names), percent);
    }
    failed.retain(|row| !row.is_leading_part);
    Some(with_more_values(text, failed.len() - usize::from(total.is_some())))
}

fn with_more_values(text: String, more: usize) -> String {
    if more == 0 {
        text
    } else {
        format!("{text} (and {})", counted(more, "more value"))
    }
}
