//! What users must know before the start about how the runners apply `--warm-up`, `--skip-first`,
//! `--min-load` and `--baseline-fail`, and whether their thresholds fit into a result.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Error, GroupedRunners, RunnerState, StageKind, StageOutcome, Status, Waiting, check};
use protocol::RampFoot;
use protocol::clean::clean_text;
use protocol::{MAX_THRESHOLDS, Report, SKIP_VARIABLE};

use crate::Requirements;

/// For the stage of `--warm-up`.
pub fn warnings_of_warm_up(runners: &[RunnerState]) -> Vec<String> {
    let mut warnings = GroupedRunners::default();
    for (runner, report) in prepared(runners) {
        if let Some(RampFoot { reached, peak, is_rate }) = report.script.ramp_foot {
            let unit = if is_rate { "iterations per minute" } else { "VUs" };
            let text = format!(
                "the warm-up ends early in a ramp, at {reached} of {peak} {unit}: give it more time, or use \
                 --skip-first, which suits ramps"
            );
            warnings.add(runner, text);
        }
    }
    warnings.lines()
}

/// Fails if a runner of this stage shows that the main test would not leave out the time `skipped`, or have nothing
/// left.
pub fn check_cut(runners: &[RunnerState], kind: StageKind, skipped: Duration) -> Result<(), Error> {
    if !has_script_of_main_test(kind) {
        return Ok(());
    }
    for (runner, report) in prepared(runners) {
        let why = if report.script.skipped != skipped && kind == StageKind::Main {
            format!("start its agent with {SKIP_VARIABLE}={}", humantime::format_duration(skipped))
        } else if let Some(planned) = report.script.script_duration
            && planned <= skipped
            && !skipped.is_zero()
        {
            let planned = humantime::format_duration(planned);
            format!("its script ends after {planned}: skip less, or run it for longer")
        } else {
            continue;
        };
        return Err(Error::Usage(format!("{} cannot apply --skip-first: {why}", runner.name)));
    }
    Ok(())
}

/// Fails if the scripts have more thresholds than a result has room for.
pub fn check_thresholds(runners: &[RunnerState]) -> Result<(), Error> {
    let by_script: BTreeMap<_, _> = prepared(runners)
        .map(|(runner, report)| (&runner.script, report.script.threshold_count))
        .collect();
    let count = by_script.into_values().fold(0, usize::saturating_add);
    check(
        count <= MAX_THRESHOLDS,
        format!(
            "a test can have at most {MAX_THRESHOLDS} thresholds, and this one has {count}: remove some, or divide the test"
        ),
    )
}

/// Fails if `--min-load` or `--baseline-fail` could not judge the script of this stage's runners.
pub fn check_requirements(
    outcome: &StageOutcome,
    requirements: &Requirements,
) -> Result<(), Error> {
    if requirements.needs_planned_iterations {
        check_planned_iterations(&outcome.runners, outcome.kind)?;
    }
    let content = outcome.script_content();
    let is_content_known = requirements
        .contents_of_baselines
        .iter()
        .any(|known| Some(known.as_str()) == content);
    if !is_content_known {
        check_scripts(outcome, &requirements.scripts_of_baselines)?;
    }
    Ok(())
}

/// Fails if the runners of this stage show that `--min-load` would have nothing to count.
fn check_planned_iterations(runners: &[RunnerState], kind: StageKind) -> Result<(), Error> {
    let may_plan_iterations =
        prepared(runners).any(|(_, report)| report.script.plans_iterations != Some(false));
    check(
        may_plan_iterations || !has_script_of_main_test(kind),
        "--min-load cannot be evaluated, because no scenario plans its iterations: use an arrival rate or a number \
         of iterations, or a threshold such as 'iterations: rate>100'",
    )
}

/// Fails if no baseline ran the same scripts as this stage's runners.
fn check_scripts(outcome: &StageOutcome, of_baselines: &[BTreeSet<String>]) -> Result<(), Error> {
    let Some(of_first_baseline) = of_baselines.first() else {
        return Ok(());
    };
    let mut of_runners = BTreeSet::new();
    for (_runner, report) in prepared(&outcome.runners) {
        let Some(file) = &report.script.script_file else {
            // This runner may have any script.
            return Ok(());
        };
        of_runners.insert(file.clone());
    }
    check(
        of_baselines.contains(&of_runners) || !has_script_of_main_test(outcome.kind),
        format!(
            "--baseline is of {}, and this test runs {}: --baseline-fail needs a summary.json of the same script",
            file_list(of_first_baseline),
            file_list(&of_runners)
        ),
    )
}

fn file_list(files: &BTreeSet<String>) -> String {
    let names: Vec<_> = files.iter().map(String::as_str).collect();
    clean_text(&names.join(", "))
}

/// The stage of `--warm-up` has the main test's agent and script, but not its settings.
fn has_script_of_main_test(kind: StageKind) -> bool {
    matches!(kind, StageKind::Main | StageKind::AddedWarmUp)
}

/// The runners that have read their test, with their reports.
fn prepared(runners: &[RunnerState]) -> impl Iterator<Item = (&RunnerState, &Report)> {
    runners
        .iter()
        .filter(|runner| matches!(runner.status, Status::Ready | Status::Waiting(Waiting::Setup)))
        .filter_map(|runner| Some((runner, runner.report.as_deref()?)))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use protocol::StageName;

    use super::*;

    #[test]
    fn a_runner_that_would_not_make_the_cut_is_refused() {
        for (seconds, kind, expected) in [
            (30, StageKind::Main, ""),
            (0, StageKind::Main, "TMINUS_SKIP_FIRST=30s"),
            (20, StageKind::Main, "TMINUS_SKIP_FIRST=30s"),
            (0, StageKind::AddedWarmUp, ""),
        ] {
            let mut report = Report::new(&StageName::main(), &"a".into());
            report.script.skipped = Duration::from_secs(seconds);
            let runner = RunnerState::new(&"a".into(), Some(Arc::new(report)), Status::Ready);
            let checked = check_cut(&[runner], kind, Duration::from_secs(30));
            let mistake = checked.err().map_or_default(|error| error.to_string());
            assert!(mistake.contains(expected), "{mistake}");
            assert_eq!(mistake.is_empty(), expected.is_empty(), "{kind:?}: {mistake}");
        }
    }

    fn ready(change: impl FnOnce(&mut Report)) -> RunnerState {
        let mut report = Report::new(&StageName::main(), &"a".into());
        change(&mut report);
        RunnerState::new(&"a".into(), Some(Arc::new(report)), Status::Ready)
    }

    #[test]
    fn a_cut_that_leaves_nothing_is_refused_even_before_the_warm_up() {
        for (seconds, is_refused) in [(None, false), (Some(31), false), (Some(30), true)] {
            let runner =
                ready(|report| report.script.script_duration = seconds.map(Duration::from_secs));
            let checked = check_cut(&[runner], StageKind::AddedWarmUp, Duration::from_secs(30));
            assert_eq!(checked.is_err(), is_refused, "{seconds:?}");
        }
    }

    #[test]
    fn the_thresholds_of_all_scripts_count_together() {
        for (scripts, is_refused) in [(["a", "a"], false), (["a", "b"], true)] {
            let runners = scripts.map(|script| RunnerState {
                script: Some(script.to_owned()),
                ..ready(|report| report.script.threshold_count = 600)
            });
            assert_eq!(check_thresholds(&runners).is_err(), is_refused, "{scripts:?}");
        }
    }

    #[test]
    fn a_baseline_of_another_script_is_refused() {
        for (script, of_baselines, is_refused) in [
            (Some("a.js"), &["b.js"][..], true),
            (Some("a.js"), &["b.js", "a.js"], false),
            (Some("a.js"), &[], false),
            (None, &["b.js"], false),
        ] {
            let runner = ready(|report| report.script.script_file = script.map(str::to_owned));
            let sets = of_baselines
                .iter()
                .map(|name| BTreeSet::from([(*name).to_owned()]));
            let checked =
                check_scripts(&model::fixtures::outcome(vec![runner]), &sets.collect::<Vec<_>>());
            assert_eq!(checked.is_err(), is_refused, "{script:?} {of_baselines:?}");
        }
    }

    #[test]
    fn min_load_is_refused_if_no_script_plans_iterations() {
        for (plans, kind, is_refused) in [
            ([Some(false), Some(false)], StageKind::Main, true),
            ([Some(false), Some(false)], StageKind::AddedWarmUp, true),
            ([Some(false), Some(false)], StageKind::OwnWarmUp, false),
            ([Some(false), Some(true)], StageKind::Main, false),
            ([Some(false), None], StageKind::Main, false),
        ] {
            let runners = plans.map(|plans| ready(|report| report.script.plans_iterations = plans));
            let checked = check_planned_iterations(&runners, kind);
            assert_eq!(checked.is_err(), is_refused, "{plans:?} {kind:?}");
        }
    }
}
