//! Refuses what cannot work, before there is any load. What depends on the script is checked once the runners have read
//! it, in the coordinator's `settings_check.rs`.

use std::collections::BTreeSet;
use std::time::Duration;

use compare::history::History;
use compare::{Baseline, chosen_runs, is_in_suite, left_out};
use coordinator::{Backend, Requirements, Run, StageStart};
use delivery::check_writable;
use model::{Error, StageKind, check, on_file};
use observe::Observation;
use program::units::counted;
use protocol::{MAX_TESTS, StageName};
use results::ResultOptions;
use tracing::warn;

/// Fails if `--results`, `--history` or `--baseline` cannot be used. Creates the directories if they do not exist.
pub fn check_directories(options: &ResultOptions) -> Result<(), Error> {
    options.check_accept()?;
    if let Some(results) = &options.results {
        check_writable(results, "--results")?;
    }
    if let (Some(path), Err(error)) = (&options.history, History::check(options)) {
        let path = path.display();
        return Err(Error::Usage(format!(
            "{path}: {error}: choose another directory with --history"
        )));
    }
    check_baselines(options, None, None, None)?;
    for runs in left_out(&chosen_runs(options), |run| run.flaw.clone()) {
        warn!("{}", report::left_out_text(&runs));
    }
    Ok(())
}

/// Fails if a stage's directory in `--results` is a link. `stages`: empty if they are not known yet.
pub fn check_directories_of_stages(
    options: &ResultOptions,
    stages: &[StageName],
) -> Result<(), Error> {
    let Some(results) = &options.results else {
        return Ok(());
    };
    let main = [StageName::main()];
    for stage in if stages.is_empty() { &main } else { stages } {
        let directory = results.join(stage.to_string());
        directory.check().map_err(on_file(directory.path()))?;
    }
    Ok(())
}

/// Fails if a gate could not be evaluated in a run with these stages.
pub fn check_gates(
    run: &Run<impl Backend>,
    options: &ResultOptions,
    starts: &[StageStart],
    target: &Observation,
) -> Result<(), Error> {
    check_target_thresholds(options, target.is_wanted())?;
    let wanted_tests = run.settings().options.tests;
    let is_only_test = run.settings().caller.no_further_tests.is_some();
    let most_tests = if run.backend().is_single_job() && !is_only_test {
        MAX_TESTS
    } else {
        1
    };
    check(
        wanted_tests.is_none_or(|tests| tests <= most_tests),
        format!(
            "this run can have at most {}: --tests is for a command of `tminus local`, or a single Job without --find-limit, that calls `k6 run` several times",
            counted(most_tests, "test")
        ),
    )?;
    // Agents that others have started may have a cut of their own.
    let cut_of_agents = run.backend().starts_agents().then_some(Duration::ZERO);
    match starts
        .iter()
        .find(|start| start.stage.kind == StageKind::Main)
    {
        Some(main) => check_baselines(
            options,
            Some(&main.stage.name),
            options.skip_first.or(cut_of_agents),
            Some(run.settings().options.start_only),
        ),
        None => {
            if wanted_tests.is_some() {
                warn!(
                    "--tests has no effect here: give it to the command that starts the main test"
                );
            }
            Ok(())
        }
    }
}

pub fn check_target_thresholds(options: &ResultOptions, is_observed: bool) -> Result<(), Error> {
    check(
        is_observed || !options.has_threshold_on_target(),
        "a threshold on target_restarts needs --observe, in a cluster",
    )
}

/// Fails if `--baseline-fail` could use no run of `--baseline`.
///
/// The test's stage, its `--skip-first` and its mode are None if they are not known yet.
fn check_baselines(
    options: &ResultOptions,
    stage: Option<&str>,
    skipped: Option<Duration>,
    is_start_only: Option<bool>,
) -> Result<(), Error> {
    let runs = chosen_runs(options);
    let why_unusable = |run: &Baseline| run.why_unusable(stage, skipped, is_start_only);
    if runs.iter().any(|run| why_unusable(run).is_none()) {
        return Ok(());
    }
    let left_out = left_out(&runs, why_unusable);
    let reasons: Vec<_> = left_out.iter().map(report::left_out_text).collect();
    check(
        !has_gate_with_baselines(options),
        format!("--baseline-fail has nothing to compare with: {}", reasons.join("; ")),
    )
}

/// The same for `--find-limit`, whose results have this `stage`.
pub fn check_baselines_of_search(options: &ResultOptions, stage: &str) -> Result<(), Error> {
    let has_limit = chosen_runs(options)
        .iter()
        .any(|run| run.file.highest_load().is_some());
    check(
        !has_gate_with_baselines(options) || has_limit,
        "--baseline has no maximum load: --baseline-fail needs the summary.json of an earlier --find-limit",
    )?;
    check_baselines(options, Some(stage), Some(options.skip_first.unwrap_or_default()), Some(false))
}

/// What the coordinator checks once the runners have read their script.
///
/// `wait`: whether the main test is followed to its end.
pub fn requirements(options: &ResultOptions, wait: bool) -> Requirements {
    Requirements {
        skip_first: options.skip_first,
        needs_planned_iterations: options.min_load.is_some() && wait,
        scripts_of_baselines: scripts_of_baselines(options),
        contents_of_baselines: chosen_runs(options)
            .iter()
            .filter_map(|run| run.file.tminus.tested.as_ref()?.content.clone())
            .collect(),
    }
}

/// The scripts of each run of `--baseline`, if `--baseline-fail` needs one of them. Empty if any script will do.
fn scripts_of_baselines(options: &ResultOptions) -> Vec<BTreeSet<String>> {
    let usable = chosen_runs(options)
        .into_iter()
        .filter(|run| run.flaw.is_none());
    let mut scripts: Vec<_> = usable.map(|run| run.file.scripts()).collect();
    if options.baseline_fail.is_none()
        || is_in_suite(options)
        || scripts.iter().any(BTreeSet::is_empty)
    {
        scripts.clear();
    }
    scripts
}

fn has_gate_with_baselines(options: &ResultOptions) -> bool {
    options.baseline_fail.is_some() && !options.baselines.is_empty()
}
