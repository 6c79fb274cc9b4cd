//! Starts a run's stages one after another, for all commands and backends.

pub mod agenda;
pub mod before_load;
mod judge_stage;
mod run_end;
mod sequel;
mod stage_delivery;
mod suite;

use std::rc::Rc;

use compare::history::History;
use coordinator::{Backend, EndedStage, Run, StageRun, StageStart, WaitFor};
use delivery::{record_beginning, results_directory};
use model::{Error, Stage, StageKind, StageOutcome};
use observe::Observation;
use observe::output::target_parts;
use protocol::ScriptSummary;
use report::StageResult;
use results::{
    Aftermath, Finding, ResultOptions, Summary, Verdict, judge_aftermath, metrics_for_script,
    summarize_not_started,
};

use crate::live_view;
use agenda::{Agenda, StartedStage};
use before_load::{check_gates, requirements};
use judge_stage::{aftermath, judge_again, judge_stage};
pub use run_end::RunEnd;
use sequel::{Sequel, accepts_failure, were_runners_stopped};
pub use stage_delivery::run_ids;
use stage_delivery::{Place, deliver_stage};
use suite::Suite;

/// Starts stages one after another, and stops after the first one that goes wrong. Delivers the results of all but the last.
/// Also returns the last stage that was followed.
///
/// `target`: records what the system under test does, for `--observe` and `--prometheus`.
pub async fn start_stages(
    run: &mut Run<impl Backend>,
    agenda: &Agenda,
    target: &Observation,
) -> Result<(RunEnd, EndedStage), Error> {
    let options = &agenda.options;
    let (last, before_last) = agenda.starts.split_last().expect("a run has a stage");
    check_gates(run, options, &agenda.starts, target)?;
    record_beginning(&run.backend().test_name(), options);
    let mut earlier = Vec::new();
    // The stage after which no other can start.
    let mut stopped_by = None;
    for started in &agenda.started_by_others {
        stopped_by = take_over_stage(run, agenda, started, target, &mut earlier).await?;
    }
    for start in before_last {
        if stopped_by.is_none() {
            stopped_by = run_earlier_stage(run, agenda, start, target, &mut earlier).await?;
        } else {
            deliver_stage(&mut not_started(run, &start.stage, &earlier), Place::Earlier, agenda);
        }
    }
    match stopped_by {
        Some(ended) => Ok((cut_short(run, &last.stage, earlier), ended)),
        None => run_last_stage(run, agenda, last, target, earlier).await,
    }
}

/// Adds the result of another command's stage to `earlier`. Returns the stage if no other can start.
async fn take_over_stage(
    run: &mut Run<impl Backend>,
    agenda: &Agenda,
    started: &StartedStage,
    target: &Observation,
    earlier: &mut Vec<Rc<Summary>>,
) -> Result<Option<EndedStage>, Error> {
    let requirements = requirements(&agenda.options, agenda.wait);
    let start = StageStart { requirements, ..StageStart::new(started.stage.clone()) };
    if !started.was_judged {
        return run_earlier_stage(run, agenda, &start, target, earlier).await;
    }
    let (summary, ended) = judge_again(run, &agenda.options, &start).await;
    // The other command has decided whether the run goes on after a failure.
    let has_ended_run = summary.verdict().has_failed() && started.has_ended_run;
    earlier.push(Rc::new(summary));
    Ok(has_ended_run.then_some(ended))
}

/// Also runs the tests that follow it in its container.
async fn run_last_stage(
    run: &mut Run<impl Backend>,
    agenda: &Agenda,
    start: &StageStart,
    target: &Observation,
    earlier: Vec<Rc<Summary>>,
) -> Result<(RunEnd, EndedStage), Error> {
    let (mut last, mut ended, mut has_further_test) =
        run_stage(run, &agenda.options, start, &earlier, target).await?;
    let is_suite = has_further_test || ended.outcome.is_in_suite();
    let mut suite = is_suite.then(|| Suite::new(run.backend().test_name(), &earlier));
    if let Some(suite) = &mut suite {
        suite.deliver_test(&mut last, &ended, agenda);
        let mut stage = start.stage.clone();
        while has_further_test {
            stage = stage.next_test();
            let options = suite.options_of_next_test(&agenda.options);
            let wait = true;
            let start = StageStart {
                requirements: requirements(&options, wait),
                ..StageStart::new(stage.clone())
            };
            (last, ended, has_further_test) = run_stage(run, &options, &start, &[], target).await?;
            suite.deliver_test(&mut last, &ended, agenda);
        }
    }
    let is_main_test = start.stage.kind == StageKind::Main;
    let was_cut_short = if is_main_test {
        were_runners_stopped(&ended.outcome)
    } else {
        end_earlier_stage(run, &ended, &last.summary).await != Sequel::NextStage
    };
    let is_failure_accepted = !is_main_test && accepts_failure(run);
    let aftermath = aftermath(&ended);
    Ok((
        RunEnd { earlier, last, aftermath, suite, was_cut_short, is_failure_accepted },
        ended,
    ))
}

/// A run that never came to its `last` stage.
fn cut_short(run: &Run<impl Backend>, last: &Stage, earlier: Vec<Rc<Summary>>) -> RunEnd {
    RunEnd {
        last: not_started(run, last, &earlier),
        earlier,
        aftermath: Aftermath::default(),
        suite: None,
        was_cut_short: true,
        is_failure_accepted: false,
    }
}

/// Follows a stage to its end, delivers its result, and adds that to `earlier`. Returns it if no other can start.
async fn run_earlier_stage(
    run: &mut Run<impl Backend>,
    agenda: &Agenda,
    start: &StageStart,
    target: &Observation,
    earlier: &mut Vec<Rc<Summary>>,
) -> Result<Option<EndedStage>, Error> {
    let (mut result, ended, _has_further_test) =
        run_stage(run, &agenda.options, start, &[], target).await?;
    if !ended.outcome.is_in_suite() {
        judge_aftermath(&mut result.summary, &aftermath(&ended));
    }
    deliver_stage(&mut result, Place::Earlier, agenda);
    let sequel = end_earlier_stage(run, &ended, &result.summary).await;
    earlier.push(Rc::new(result.summary));
    Ok((sequel != Sequel::NextStage).then_some(ended))
}

async fn end_earlier_stage(
    run: &Run<impl Backend>,
    ended: &EndedStage,
    summary: &Summary,
) -> Sequel {
    let sequel = Sequel::new(run, ended, summary);
    sequel.tell_user(run, ended, summary);
    sequel.tell_runners(run).await;
    sequel
}

/// Runs one stage, from the start of its agents to their end. Also returns whether its containers have come to
/// another test.
///
/// `earlier`: the results that this stage's verdict includes.
async fn run_stage(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart,
    earlier: &[Rc<Summary>],
    target: &Observation,
) -> Result<(StageResult, EndedStage, bool), Error> {
    let history_for_saving = options.history_for_saving();
    run.backend_mut().start_agents(&start.stage)?;
    let directory =
        results_directory(options, &start.stage.name, run.backend().names(&start.stage));
    let hook = live_view::progress_hook(run, directory, target, options.is_output_of_k6);
    let mut stage = StageRun::new(run, start.clone(), hook);
    stage.start_and_follow().await;

    let mut history = History::from_options(options);
    // An earlier command may have saved this very result, which must not be compared with itself, or count twice.
    let is_in_history = remove_from_history(&mut history, stage.outcome());
    let mut summary = judge_stage(&mut stage, options, start, earlier, target, &history).await;
    let files = stage.fetch_files().await;
    if !files.lost.paths.is_empty() {
        summary.findings.push(Finding::LostFiles(files.lost));
    }
    let script_summaries = call_handle_summaries(&mut stage, &summary).await;
    let mut has_further_test = false;
    match start.wait_for {
        WaitFor::AllEnded => {
            has_further_test = stage
                .end_test(Verdict::for_scripts(&summary.findings).exit_code())
                .await
        }
        WaitFor::AllStarted => stage.abort_after_error().await,
    }
    let ended = stage.end();
    let is_shown = !run.settings().caller.takes_result;
    let result = StageResult {
        target: target_parts(&summary),
        was_followed: true,
        is_last: false,
        is_output_of_k6: options.is_output_of_k6,
        script_summaries,
        returned_files: files.by_runner,
        logs: if is_shown { run.backend_mut().finish_output() } else { None },
        history: history_for_saving.filter(|_| summary.has_numbers() && !is_in_history),
        summary,
    };
    Ok((result, ended, has_further_test))
}

/// Forgets this stage among the earlier runs, and returns whether it was one of them. Its file stays.
fn remove_from_history(history: &mut History, outcome: &StageOutcome) -> bool {
    // A stage that has begun under this command is new, even if `--at` gave another run the same start time.
    let Some(plan) = outcome.plan.as_ref().filter(|_| outcome.was_under_way) else {
        return false;
    };
    let runs_before = history.runs.len();
    history.runs.retain(|run| {
        !(run.is_of(&outcome.test_name, &outcome.stage.for_container())
            && run.start_at == plan.start_at)
    });
    history.runs.len() < runs_before
}

/// Asks a runner to call the script's handleSummary() with the merged metrics, and returns what it returns. If there
/// are several scripts, each one gets the metrics of its own runners.
async fn call_handle_summaries(
    stage: &mut StageRun<'_, impl Backend>,
    summary: &Summary,
) -> Vec<(Option<String>, ScriptSummary)> {
    let mut script_summaries = Vec::new();
    let Some(measured) = summary.measured() else {
        return script_summaries;
    };
    for (script, merged) in measured.merged_by_script() {
        let metrics = || metrics_for_script(merged, &measured.thresholds_of(script));
        // This returns `None` if no runner is waiting to call handleSummary() for this script.
        if let Some(returned) = stage.call_handle_summary(script, metrics).await {
            script_summaries.push((script.map(str::to_owned), returned));
        }
    }
    script_summaries
}

/// The result of a stage that did not start because the last of the `earlier` ones failed.
fn not_started(run: &Run<impl Backend>, stage: &Stage, earlier: &[Rc<Summary>]) -> StageResult {
    summarize_not_started(&run.outcome_before_start(stage), earlier).into()
}
