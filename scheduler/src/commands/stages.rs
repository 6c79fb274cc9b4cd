//! Starts a run's stages one after another.

use std::rc::Rc;

use compare::history::History;
use coordinator::{Backend, EndedStage, Run, StageRun, StageStart, WaitFor};
use model::{AfterK6, Error, Outcome, Stage, StageKind};
use observe::Observation;
use program::terminal::print_error_line;
use protocol::{RunnerName, ScriptSummary};
use results::{
    ExitReason, Finding, ResultOptions, Summary, Verdict, metrics_for_script, summarize_not_started,
};

use super::agenda::{Agenda, StartedStage};
use super::before_load::{check_gates, requirements};
use super::judge_stage::{judge_again, judge_stage};
use super::sequel::{Sequel, accepts_failure, were_runners_stopped};
use super::stage_result::{
    Extras, Place, StageEnding, StageResult, results_directory, write_files,
};
use super::suite::Suite;
use crate::live_view;

/// How a run ended.
pub struct RunEnd {
    /// The results of the stages that ran before the last one.
    pub earlier: Vec<Rc<Summary>>,
    /// The result of the last stage, even if that never started. Its findings include the earlier stages.
    pub last: Summary,
    /// None unless `last` is the last of several tests in its container.
    verdict_of_suite: Option<Verdict>,
    /// Whether the run goes on, because another command is to start the main test.
    goes_on: bool,
}

impl RunEnd {
    pub fn verdict(&self) -> Verdict {
        self.verdict_of_suite.unwrap_or(self.last.verdict())
    }

    /// False if a later command may still have to write the result.
    pub fn is_saved(&self) -> bool {
        self.verdict().reason() != ExitReason::NotSaved
    }

    /// The command that starts the main test gives the run's verdict. A shell with `-e` must get there.
    pub fn exit_reason(&self) -> ExitReason {
        if self.goes_on {
            ExitReason::Passed
        } else {
            self.verdict().reason()
        }
    }
}

/// A run whose runners have ended. The caller can still add findings to its last stage, and must then show it.
pub struct UnshownRun {
    earlier: Vec<Rc<Summary>>,
    pub last: StageResult,
    suite: Option<Suite>,
    /// Whether something has ended the run early, so that no other stage can start.
    pub was_cut_short: bool,
    /// Whether the last stage precedes the main test, and `--on-failure continue` lets that follow in any case.
    is_failure_accepted: bool,
}

impl UnshownRun {
    pub fn add_ends_of_commands(&mut self, ends: Vec<(RunnerName, AfterK6)>) {
        match &mut self.suite {
            Some(suite) => suite.end.after_k6.extend(ends),
            None => self.last.summary.add_ends_of_commands(&ends),
        }
    }

    /// Call this last, because a result that fails for another reason keeps its exit code.
    pub fn fail_as_delivered(&mut self) {
        match &mut self.suite {
            Some(suite) => suite.end.was_delivered = true,
            None if self.last.summary.kind == StageKind::Main => {
                self.last.summary.findings.push(Finding::AlreadyDelivered)
            }
            None => {}
        }
    }

    pub fn show(self, options: &ResultOptions) -> RunEnd {
        let goes_on = self.is_failure_accepted && !self.was_cut_short;
        if goes_on && self.last.summary.verdict().has_failed() {
            print_error_line(
                "--on-failure continue: this command exits with 0, and the one that waits for the main test fails",
            );
        }
        let last = self
            .last
            .show(options, Place::Last { earlier: &self.earlier });
        let verdict_of_suite = self
            .suite
            .map(|suite| suite.show(&last, &self.earlier, options));
        // The next command cannot know of a result that this one has lost.
        let goes_on = goes_on && last.verdict().reason() != ExitReason::NotSaved;
        RunEnd { earlier: self.earlier, last, verdict_of_suite, goes_on }
    }
}

/// Starts stages one after another, and stops after the first one that goes wrong. Shows the results of all but the last.
/// Also returns the last stage that was followed.
///
/// `target`: records what the system under test does, for `--observe` and `--prometheus`.
pub async fn start_stages(
    run: &mut Run<impl Backend>,
    agenda: &Agenda,
    target: &Observation,
) -> Result<(UnshownRun, EndedStage), Error> {
    let options = &agenda.options;
    let (last, before_last) = agenda.starts.split_last().expect("a run has a stage");
    check_gates(run, options, &agenda.starts, target)?;
    let mut earlier = Vec::new();
    // The stage after which no other can start.
    let mut stopped_by = None;
    for started in &agenda.started_by_others {
        stopped_by = take_over_stage(run, agenda, started, target, &mut earlier).await?;
    }
    for start in before_last {
        if stopped_by.is_none() {
            stopped_by = run_earlier_stage(run, options, start, target, &mut earlier).await?;
        } else if !agenda.settings.caller.takes_result {
            write_files(&not_started(run, &start.stage, &earlier).summary, options).print();
        }
    }
    match stopped_by {
        Some(ended) => Ok((cut_short(run, &last.stage, earlier), ended)),
        None => run_last_stage(run, options, last, target, earlier).await,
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
        return run_earlier_stage(run, &agenda.options, &start, target, earlier).await;
    }
    let (summary, ended) = judge_again(run, &agenda.options, &start).await;
    // The other command has decided whether the run goes on after a failure.
    let has_ended_run = summary.verdict().has_failed() && started.has_ended_run;
    earlier.push(Rc::new(summary));
    Ok(has_ended_run.then_some(ended))
}

async fn run_last_stage(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart,
    target: &Observation,
    earlier: Vec<Rc<Summary>>,
) -> Result<(UnshownRun, EndedStage), Error> {
    let (first_test, ended) = run_stage(run, options, start, &earlier, target).await?;
    let (last, ended, suite) =
        run_further_tests(run, options, &start.stage, first_test, ended, target).await?;
    let is_main_test = start.stage.kind == StageKind::Main;
    let was_cut_short = if is_main_test {
        were_runners_stopped(&ended.outcome)
    } else {
        end_earlier_stage(run, &ended, &last.summary).await != Sequel::NextStage
    };
    let is_failure_accepted = !is_main_test && accepts_failure(run);
    Ok((UnshownRun { earlier, last, suite, was_cut_short, is_failure_accepted }, ended))
}

/// A run that never came to its `last` stage.
fn cut_short(run: &Run<impl Backend>, last: &Stage, earlier: Vec<Rc<Summary>>) -> UnshownRun {
    let last = not_started(run, last, &earlier);
    UnshownRun {
        earlier,
        last,
        suite: None,
        was_cut_short: true,
        is_failure_accepted: false,
    }
}

/// Runs the tests that follow `test` in its container. Returns the last one, with its suite if there were several.
async fn run_further_tests(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    first_stage: &Stage,
    mut test: StageResult,
    mut ended: EndedStage,
    target: &Observation,
) -> Result<(StageResult, EndedStage, Option<Suite>), Error> {
    if !test.has_further_test && !ended.outcome.is_in_suite() {
        return Ok((test, ended, None));
    }
    let wanted_tests = run.settings().options.tests;
    let mut suite = Suite::new(run.backend().test_name());
    let mut stage = first_stage.clone();
    while test.has_further_test {
        suite.show_test(test, &ended, wanted_tests, options);
        stage = stage.next_test();
        let options_of_test = suite.options_of_next_test(options);
        let wait = true;
        let start = StageStart {
            requirements: requirements(&options_of_test, wait),
            ..StageStart::new(stage.clone())
        };
        (test, ended) = run_stage(run, &options_of_test, &start, &[], target).await?;
    }
    let summary = suite.show_test(test, &ended, wanted_tests, options);
    Ok((
        StageResult { summary, ending: StageEnding::Shown, has_further_test: false },
        ended,
        Some(suite),
    ))
}

/// Follows a stage to its end, shows its result, and adds that to `earlier`. Returns it if no other can start.
async fn run_earlier_stage(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart,
    target: &Observation,
    earlier: &mut Vec<Rc<Summary>>,
) -> Result<Option<EndedStage>, Error> {
    let (result, ended) = run_stage(run, options, start, &[], target).await?;
    let summary = Rc::new(result.show(options, Place::Earlier));
    earlier.push(summary.clone());
    let sequel = end_earlier_stage(run, &ended, &summary).await;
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

/// Runs one stage, from the start of its agents to their end.
///
/// `earlier`: the results that this stage's verdict includes.
async fn run_stage(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart,
    earlier: &[Rc<Summary>],
    target: &Observation,
) -> Result<(StageResult, EndedStage), Error> {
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
    // How a suite's script ends says nothing about its last test.
    if !ended.outcome.is_in_suite() {
        summary.add_ends_of_commands(&ended.after_k6);
    }
    if run.settings().caller.takes_result {
        return Ok((StageResult { summary, ending: StageEnding::Taken, has_further_test }, ended));
    }
    let extras = Extras {
        history: history_for_saving.filter(|_| summary.has_numbers() && !is_in_history),
        script_summaries,
        logs: run.backend_mut().finish_output(),
    };
    let ending = StageEnding::Followed(Box::new(extras));
    Ok((StageResult { summary, ending, has_further_test }, ended))
}

/// Forgets this stage among the earlier runs, and returns whether it was one of them. Its file stays.
fn remove_from_history(history: &mut History, outcome: &Outcome) -> bool {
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
    let outcome = run.outcome_before_start(stage);
    let ending = if run.settings().caller.takes_result {
        StageEnding::Taken
    } else {
        StageEnding::NotStarted
    };
    StageResult {
        summary: summarize_not_started(&outcome, earlier),
        ending,
        has_further_test: false,
    }
}
