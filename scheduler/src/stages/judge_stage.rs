//! Judges a stage whose runners have ended: measures it, compares it with earlier runs, and decides.

use std::rc::Rc;

use compare::history::History;
use coordinator::{Backend, EndedStage, Run, StageRun, StageStart, WaitFor};
use model::{StageKind, StageOutcome, Status};
use observe::Observation;
use program::warn_once;
use protocol::exit;
use record::RunMetadata;
use results::{
    Aftermath, Assessment, Comparison, Context, Excuses, ResultOptions, Summary, TargetActivity,
    assess_runners, decide_stage, judge_aftermath, measure_stage, pipeline_from_environment,
};

use crate::live_view;

/// Evaluates the stored reports of a stage that is over, without showing or writing its result.
pub async fn judge_again(
    run: &mut Run<impl Backend>,
    options: &ResultOptions,
    start: &StageStart,
) -> (Summary, EndedStage) {
    let mut stage = StageRun::new(run, start.clone(), live_view::hook_without_numbers());
    stage.start_and_follow().await;
    stage.mark_as_current();
    let mut summary =
        judge_stage(&mut stage, options, start, &[], &Observation::default(), &History::default())
            .await;
    // The other command has already waited for the containers.
    let has_waited = true;
    stage.read_ends_of_commands(has_waited).await;
    let ended = stage.end();
    judge_aftermath(&mut summary, &aftermath(&ended));
    (summary, ended)
}

/// Evaluates a stage whose runners are no longer followed.
pub async fn judge_stage(
    stage: &mut StageRun<'_, impl Backend>,
    options: &ResultOptions,
    start: &StageStart,
    earlier: &[Rc<Summary>],
    target: &Observation,
    history: &History,
) -> Summary {
    let mut assessment = assess(stage, start.wait_for);
    if target.is_wanted() && start.wait_for == WaitFor::AllEnded {
        assessment.target = target_activity(stage, &assessment, target).await;
    }
    let mut context = context(stage.outcome(), options, earlier);
    context.is_split = stage.is_split();
    context.command_for_log = command_for_log(stage);
    context.excuses = Some(Excuses {
        may_miss_thresholds: start.stage.may_miss_thresholds,
        min_runners: stage.run().settings().options.min_runners,
        replaced_runners: stage.replaced_runners(),
    });
    let alone = measure_stage(stage.outcome(), assessment, &context);
    let comparison = compare_stage(&alone, context.gate_for(&alone), options, history);
    decide_stage(alone, comparison, stage.outcome(), &context)
}

/// Empty without `--baseline` and `--history`. `allowed_change`: None without a gate.
fn compare_stage(
    summary: &Summary,
    allowed_change: Option<f64>,
    options: &ResultOptions,
    history: &History,
) -> Comparison {
    let is_wanted = options.history.is_some() || !options.baselines.is_empty();
    if is_wanted && let Some(now) = summary.to_record() {
        compare::compare(&now, &history.baselines(options, &now), allowed_change)
    } else {
        Comparison::default()
    }
}

/// What the runners have reported since a stage was judged.
pub fn aftermath(ended: &EndedStage) -> Aftermath {
    Aftermath { after_k6: ended.after_k6.clone(), ..Aftermath::default() }
}

/// Evaluates the runners of a finished stage.
fn assess(stage: &mut StageRun<'_, impl Backend>, wait_for: WaitFor) -> Assessment {
    let mut results = stage.take_results();
    let were_followed_to_end = wait_for == WaitFor::AllEnded;
    if !were_followed_to_end {
        // A short test's results may have arrived already. Ignore them, so that the outcome does not depend on timing.
        results.clear();
    }
    assess_runners(stage.outcome(), results, were_followed_to_end)
}

/// What the target did during a finished stage. None if no runner started.
async fn target_activity(
    stage: &mut StageRun<'_, impl Backend>,
    assessment: &Assessment,
    target: &Observation,
) -> Option<TargetActivity> {
    let test_period = assessment.time_of_test(stage.outcome())?;
    // Metrics lag behind. Waiting for them after a warm-up would delay the main test.
    if stage.outcome().is_main_test() {
        // After an abort, the user wants the result at once.
        let ran_to_end = stage.outcome().error.is_none();
        let fetch_last_metrics = async {
            if ran_to_end {
                target.wait_for_last_metrics(&test_period).await;
            }
            target.query_prometheus(&test_period).await;
        };
        stage
            .wait_unless_stopped("waiting for the target's last metrics", fetch_last_metrics)
            .await;
    }
    target.recording().has_missed_start = stage.outcome().was_under_way;
    let activity = target.activity(&test_period);
    if stage.run().settings().caller.takes_result {
        // The log does not show this result, so its notes would go unseen.
        for note in &activity.notes {
            warn_once(report::target_note_text(note));
        }
    }
    Some(activity)
}

/// What the options demand of a stage.
fn context<'a>(
    outcome: &StageOutcome,
    options: &'a ResultOptions,
    earlier_stages: &'a [Rc<Summary>],
) -> Context<'a> {
    let metadata = RunMetadata {
        note: options.note(),
        history_name: options.history_name.clone(),
        vain_attempts: options.vain_attempts,
        pipeline: pipeline_from_environment(),
        ..RunMetadata::default()
    };
    let earlier_tests = &options.earlier_tests;
    let mut context = Context { earlier_stages, earlier_tests, metadata, ..Context::default() };
    // The user's requirements apply only to the main test.
    if outcome.is_main_test() {
        context.allowed_change = options.baseline_fail;
        context.accepts_regression = options.accept;
        context.is_in_command = options.is_output_of_k6;
        context.passes_at_limit = options.pass_at_limit;
        context.min_load = options.min_load;
        context.skip_first = options.skip_first;
        context.thresholds = &options.thresholds;
    } else if outcome.kind != StageKind::AddedWarmUp {
        // Nobody expects them in the stage of `--warm-up`.
        context.options_not_applied = options.gates();
        context
            .options_not_applied
            .extend(options.skip_first.map(|_| "--skip-first"));
    }
    context
}

/// Shows the log of a runner that has failed, or else of any other.
fn command_for_log(stage: &StageRun<'_, impl Backend>) -> Option<String> {
    let mut runners: Vec<_> = stage.outcome().runners.iter().collect();
    // Without a report, its container may never have started.
    runners.retain(|runner| runner.report.is_some() && !runner.was_removed);
    runners.sort_by_key(|runner| {
        let has_failed =
            matches!(&runner.status, Status::Ended(end) if ![0, exit::ABORTED].contains(&end.code));
        (!stage.outcome().has_taken_part(runner), !has_failed)
    });
    runners.iter().find_map(|runner| {
        stage
            .run()
            .backend()
            .command_for_log(&runner.name, &stage.outcome().stage)
    })
}
