//! Starts a run's stages one after another, and shows the result of each.

use std::mem;
use std::rc::Rc;
use std::time::Duration;

use coordinator::{Backend, Others, Run, WaitFor, outcome_before_start};
use kubernetes::observe::Observation;
use model::{Error, Outcome, Stage, StageKind, on_file};
use program::terminal::print_error_line;
use program::warn_once;
use protocol::{RunMessage, ScriptSummary, StageName};
use results::history::{History, LoadToCompare};
use results::{
    Assessment, Context, ExitReason, Finding, OutputDirectory, Pipeline, ResultOptions,
    RunnerFinding, Summary, TargetActivity, Verdict, assess_runners, judge, metrics_for_script,
    summarize_not_started,
};
use tokio::time::timeout;

use super::before_load::check_gates;
use crate::live_page;

/// How long to try to tell waiting runners that they will not start. The API server may be unreachable.
pub const ABORTED_WITHIN: Duration = Duration::from_secs(10);

/// Creates the directory for `--results`, so that the user learns before the test if this fails. Also removes an
/// earlier run's results, which would look like this run's results if it fails early.
///
/// `stages`: this run's stages. If they are not known yet, this is empty, and the stage `main` is assumed.
pub fn prepare_results(options: &ResultOptions, stages: &[StageName]) -> Result<(), Error> {
    let Some(results) = &options.results else {
        return Ok(());
    };
    results.create().map_err(on_file(results.path()))?;
    let mut expected_stages = stages.to_vec();
    if expected_stages.is_empty() {
        expected_stages.push(StageName::main());
    }
    for stage in &expected_stages {
        let directory = results.join(stage.to_string());
        report::remove_old(&directory).map_err(on_file(directory.path()))?;
    }
    Ok(())
}

/// How a run ended.
pub struct RunEnd {
    /// The results of the stages that ran before the last one.
    pub earlier: Vec<Rc<Summary>>,
    /// The result of the last stage, even if that never started. Its findings include the earlier stages.
    pub last: Summary,
}

impl RunEnd {
    pub fn verdict(&self) -> Verdict {
        self.last.verdict()
    }
}

/// Starts stages one after another, and stops after the first one that goes wrong.
///
/// `wait`: whether to follow the last stage's runners to their end. Those of earlier stages are always followed.
///
/// `target`: records what the system under test does, for `--observe` and `--prometheus`.
pub async fn start_stages(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    stages: &[Stage],
    wait: bool,
    target: &Observation,
) -> Result<RunEnd, Error> {
    check_gates(run, options, stages, target)?;
    run.skip_first = options.skip_first;
    run.needs_planned_iterations = options.min_load.is_some() && wait;
    // Remove an earlier run's results. `prepare_results` does that only for stages that are known in advance.
    for stage in stages {
        if let Some(directory) = results_directory(options, &stage.name, run.backend.names(stage)) {
            // If this fails, writing the new result fails too, and reports why.
            let _ = report::remove_old(&directory);
        }
    }

    let (last_stage, earlier_stages) = stages.split_last().expect("a run has a stage");
    let mut earlier = Vec::new();
    for (index, stage) in earlier_stages.iter().enumerate() {
        // All runners have to finish this stage before the next one can start.
        let start = StageStart { stage, wait_for: WaitFor::AllEnded, earlier: &[] };
        let summary = Rc::new(run_stage(run, options, &start, target).await?);
        earlier.push(summary.clone());
        if !can_go_on(run, &summary).await {
            if stage.kind == StageKind::AddedWarmUp {
                print_error_line("the main test does not run, because the warm-up did not pass");
            }
            for stage in &earlier_stages[index + 1..] {
                write_not_started(run, options, stage, &earlier);
            }
            let last = write_not_started(run, options, last_stage, &earlier);
            if !run.is_trial() {
                // The last lines on the terminal are about the stage that has failed.
                report::print_verdict_line(&last);
            }
            return Ok(RunEnd { earlier, last });
        }
    }

    let wait_for = if wait { WaitFor::AllEnded } else { WaitFor::AllStarted };
    let start = StageStart { stage: last_stage, wait_for, earlier: &earlier };
    let last = run_stage(run, options, &start, target).await?;
    Ok(RunEnd { earlier, last })
}

/// Whether the next stage can start after this one. If not, the runners learn that here, unless they know it.
async fn can_go_on(run: &Run<impl Backend>, summary: &Summary) -> bool {
    let were_runners_stopped = run.outcome.error.is_some() || run.outcome.aborted_for.is_some();
    let has_failed = summary.verdict() == Verdict::Failed(ExitReason::ThresholdFailed)
        || run.have_too_many_failed();
    let is_failure_accepted = run.options.on_failure == Some(Others::Continue);
    if were_runners_stopped {
        return false;
    }
    if !has_failed || is_failure_accepted {
        return true;
    }
    let why = format!("stage {} failed, so no other stage starts", summary.stage);
    print_error_line(format_args!("{why}. To continue anyway: --on-failure continue"));
    abort(run, why).await;
    false
}

/// Which stage to start, and how.
struct StageStart<'a> {
    stage: &'a Stage,
    wait_for: WaitFor,
    /// The results that this stage's verdict includes.
    earlier: &'a [Rc<Summary>],
}

/// Runs one stage, from the start of its agents to their end.
async fn run_stage(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart<'_>,
    target: &Observation,
) -> Result<Summary, Error> {
    run.backend.start_agents(start.stage)?;
    let mut summary = start_stage(run, options, start, target).await;
    if let Some(error) = &run.outcome.error {
        abort_waiting_runners(run, error).await;
    }
    let failure_after_k6 = run.backend.end_agents(&run.outcome).await;
    if let Some((runner, end)) = failure_after_k6
        && !summary.verdict().has_failed()
    {
        let finding = Finding::Runner(runner, RunnerFinding::CommandFailed(end));
        add_late_finding(run, options, &mut summary, finding);
    }
    Ok(summary)
}

/// Starts one stage, follows it, and shows its result.
async fn start_stage(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart<'_>,
    target: &Observation,
) -> Summary {
    let StageStart { stage, wait_for, earlier } = *start;
    let directory = results_directory(options, &stage.name, run.backend.names(stage));
    // This keeps the HTML report up to date while the stage runs.
    let page_writer = live_page::progress_hook(directory.clone(), target.clone());
    run.start_and_follow(stage, wait_for, page_writer).await;

    let mut history = History::of_options(options);
    // An earlier command may have saved this very result, which must not be compared with itself, or count twice.
    let is_in_history = remove_from_history(&mut history, &run.outcome);
    let mut assessment = assess(run, wait_for);
    if target.is_wanted() && wait_for == WaitFor::AllEnded {
        assessment.target = target_activity(run, &assessment, target).await;
    }
    let context = context(&run.outcome, &assessment, options, &history, earlier);
    let summary = judge(&run.outcome, assessment, &context);
    if run.is_trial() {
        // `--find-limit` writes and prints the results of its trials itself.
        return summary;
    }

    // Write the files before calling the script's handleSummary(), which may take a minute, or never return.
    report::write_result(&summary, directory.as_ref());
    if summary.has_results() && !is_in_history {
        report::keep_in_history(&mut history, || report::json::render(&summary));
    }
    let has_script_printed =
        call_handle_summaries(run, options, &summary, directory.as_ref()).await;
    // Runners on this machine have logs of what k6 and the script printed. The terminal may show only part of it.
    if let Some(logs) = run.backend.finish_output() {
        print_error_line(format_args!("full output of k6 and the script: {logs}"));
    }
    if summary.is_old && run.outcome.is_main_test() {
        print_error_line(
            "this test had already finished. A new one needs a new Job, or with --store a new --run",
        );
    }
    // As in `k6 run a.js | jq`, nothing may follow the summary that k6 or the script has printed.
    let has_other_output = summary.shows_k6 || has_script_printed || !run.outcome.is_main_test();
    if options.is_output_of_k6 && has_other_output {
        print_error_line(report::text::render(&summary).trim_end());
    } else if options.is_output_of_k6 {
        report::print_like_k6(&summary);
    } else {
        report::print_result(&summary, options.output);
    }
    summary
}

/// Forgets this stage among the earlier runs, and returns whether it was one of them. Its file stays.
fn remove_from_history(history: &mut History, outcome: &Outcome) -> bool {
    let Some(plan) = &outcome.plan else {
        return false;
    };
    let runs_before = history.runs.len();
    history.runs.retain(|run| {
        !(run.is_of(&outcome.test_name, &outcome.stage) && run.start_at == plan.start_at)
    });
    history.runs.len() < runs_before
}

/// What the target did during a finished stage. None if no runner started.
async fn target_activity(
    run: &mut Run<impl Backend>,
    assessment: &Assessment,
    target: &Observation,
) -> Option<TargetActivity> {
    let test_period = assessment.time_of_test(&run.outcome)?;
    // Metrics lag behind. Waiting for them after a warm-up would delay the main test.
    if run.outcome.is_main_test() {
        // After an abort, the user wants the result at once.
        let ran_to_end = run.outcome.error.is_none();
        let fetch_last_metrics = async {
            if ran_to_end {
                target.wait_for_last_metrics(&test_period).await;
            }
            target.query_prometheus(&test_period).await;
        };
        run.wait_unless_stopped("waiting for the target's last metrics", fetch_last_metrics)
            .await;
    }
    target.recording().has_missed_start = run.outcome.was_under_way;
    let activity = TargetActivity::new(&target.recording(), &test_period);
    if run.is_trial() {
        // The log does not show a trial's result, so its notes would go unseen.
        for note in &activity.notes {
            warn_once(report::target_note_text(note));
        }
    }
    Some(activity)
}

/// Asks a runner to call the script's handleSummary() with the merged metrics, and shows what it returns. If there are
/// several scripts, each one gets the metrics of its own runners. Returns whether one had a text for standard output.
async fn call_handle_summaries(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    summary: &Summary,
    directory: Option<&OutputDirectory>,
) -> bool {
    let mut has_printed = false;
    let mut results = Vec::new();
    for script in &summary.scripts {
        results.push((Some(script.name.as_str()), &script.merged));
    }
    if results.is_empty() {
        // `summary.scripts` is empty if all runners have the same script.
        results.push((None, &summary.merged));
    }
    for (script, merged) in results {
        let metrics = || metrics_for_script(merged, &summary.thresholds_of(script));
        // This returns `None` if no runner is waiting to call handleSummary() for this script.
        if let Some(returned) = run.call_handle_summary(script, metrics).await {
            report::show_script_summary(&returned, script, options.output, directory);
            has_printed |=
                matches!(&returned, ScriptSummary::Files(files) if files.contains_key("stdout"));
        }
    }
    has_printed
}

/// Evaluates the runners of a finished stage.
fn assess(run: &mut Run<impl Backend>, wait_for: WaitFor) -> Assessment {
    // Move the results out of the run instead of copying them, because many runners' results may need a gigabyte.
    let mut results = mem::take(&mut run.outcome.reported.results);
    let were_followed_to_end = wait_for == WaitFor::AllEnded;
    if !were_followed_to_end {
        // A short test's results may have arrived already. Ignore them, so that the outcome does not depend on timing.
        results.clear();
    }
    assess_runners(&run.outcome, results, were_followed_to_end)
}

/// What the options demand of a stage, and the earlier runs to compare it with.
fn context<'a>(
    outcome: &Outcome,
    assessment: &Assessment,
    options: &'a ResultOptions,
    history: &History,
    earlier_stages: &'a [Rc<Summary>],
) -> Context<'a> {
    let load = LoadToCompare::of_stage(outcome, assessment);
    // Find the earlier runs to compare this one with.
    let baselines = history.baselines(options, &outcome.test_name, &outcome.stage, &load);
    let pipeline = Pipeline::of_environment();
    let mut context = Context { baselines, earlier_stages, pipeline, ..Context::default() };
    // The user's requirements apply only to the main test.
    if !outcome.is_main_test() {
        context.options_not_applied = options.gates();
        context
            .options_not_applied
            .extend(options.skip_first.map(|_| "--skip-first"));
    } else {
        context.allowed_change = options.baseline_fail;
        context.min_load = options.min_load;
        context.skip_first = options.skip_first;
        context.thresholds = &options.thresholds;
    }
    context
}

/// Writes the result of a stage that did not start because the last of the `earlier` ones failed.
fn write_not_started(
    run: &Run<impl Backend>,
    options: &ResultOptions,
    stage: &Stage,
    earlier: &[Rc<Summary>],
) -> Summary {
    let outcome = outcome_before_start(&run.backend, stage, run.outcome.wanted);
    let summary = summarize_not_started(&outcome, earlier);
    write_result(run, options, &summary);
    summary
}

/// Adds a problem that has come to light only after a stage's result was shown, and shows the new verdict.
pub fn add_late_finding(
    run: &Run<impl Backend>,
    options: &ResultOptions,
    summary: &mut Summary,
    finding: Finding,
) {
    summary.findings.push(finding);
    write_result(run, options, summary);
    report::print_problems(summary);
    report::print_verdict_line(summary);
}

fn write_result(run: &Run<impl Backend>, options: &ResultOptions, summary: &Summary) {
    // `--find-limit` writes the results of its trials itself.
    if !run.is_trial() {
        let directory = results_directory(options, &summary.stage, summary.shows_stage);
        report::write_result(summary, directory.as_ref());
    }
}

/// The directory for a stage's result. `None` without `--results`.
fn results_directory(
    options: &ResultOptions,
    stage: &StageName,
    shows_stage: bool,
) -> Option<OutputDirectory> {
    Some(directory_of_stage(options.results.as_ref()?, stage, shows_stage))
}

/// The directory for one stage's result, given the `--results` directory.
pub fn directory_of_stage(
    results: &OutputDirectory,
    stage: &StageName,
    shows_stage: bool,
) -> OutputDirectory {
    if shows_stage {
        results.join(stage.to_string())
    } else {
        // The main test of `local` has no directory of its own.
        results.clone()
    }
}

/// Tells runners that are waiting for a start time that they will not get one, because of this error.
async fn abort_waiting_runners(run: &Run<impl Backend>, error: &Error) {
    match error {
        // The runners were already told to stop.
        Error::Aborted(_) | Error::NotStopped => return,
        // The runners are gone.
        Error::JobDeleted => return,
        // No reports arrive, but the runners may still be running the test, and the user can follow it again.
        Error::Silent(_) => return,
        _ => {}
    }
    abort(run, error.to_string()).await;
}

async fn abort(run: &Run<impl Backend>, why: String) {
    // If this fails, the runners exit by themselves later.
    let _ = timeout(ABORTED_WITHIN, run.backend.publish_to_run(RunMessage::Abort(why))).await;
}
