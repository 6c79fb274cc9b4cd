//! Whether a run goes on after a stage that precedes the main test.

use coordinator::{Backend, EndedStage, Others, Run};
use model::{AfterK6, StageKind, StageOutcome};
use program::terminal::print_error_line;
use results::{ExitReason, Summary, Verdict};

const ADVICE_ON_THRESHOLDS: &str = "To let a warm-up miss its thresholds, give its k6 --no-thresholds, or see \
    docs/baked-image.md#a-warm-up-that-may-miss-its-thresholds";

#[derive(PartialEq)]
pub enum Sequel {
    NextStage,
    /// The run has ended, and its runners know that.
    AlreadyStopped,
    /// The run must end, for this reason.
    Abort(String),
}

impl Sequel {
    pub fn new(run: &Run<impl Backend>, ended: &EndedStage, summary: &Summary) -> Self {
        let has_failed = has_missed_threshold(summary)
            || run.have_too_many_failed(ended)
            || !ended.outcome.refusals().is_empty();
        if were_runners_stopped(&ended.outcome) {
            Self::AlreadyStopped
        } else if has_failed && !accepts_failure(run) {
            Self::Abort(format!("stage {} failed, so no other stage starts", summary.stage))
        } else {
            Self::NextStage
        }
    }

    pub fn tell_user(&self, run: &Run<impl Backend>, ended: &EndedStage, summary: &Summary) {
        // The stage of `--warm-up` has no command of its own, and ignores ordinary thresholds anyway.
        let is_users_stage = ended.outcome.kind != StageKind::AddedWarmUp;
        if has_missed_threshold(summary) && is_users_stage && !accepts_failure(run) {
            print_error_line(ADVICE_ON_THRESHOLDS);
        }
        match self {
            // No option lets a pod go on after a failed init container.
            Self::Abort(why) if have_pods_failed(ended) => print_error_line(why),
            Self::Abort(why) => {
                print_error_line(format_args!("{why}. To continue anyway: --on-failure continue"))
            }
            Self::NextStage | Self::AlreadyStopped => {}
        }
    }

    pub async fn tell_runners(&self, run: &Run<impl Backend>) {
        if run.is_cancelled() && *self != Self::AlreadyStopped {
            // This command may exit now, and no pod must be left waiting for the next stage.
            run.abort(run.settings().reason_after_signal.clone()).await;
        }
        if let Self::Abort(why) = self {
            run.abort(why.clone()).await;
        }
    }
}

pub fn accepts_failure(run: &Run<impl Backend>) -> bool {
    run.settings().options.on_failure == Some(Others::Continue)
}

pub fn were_runners_stopped(outcome: &StageOutcome) -> bool {
    outcome.error.is_some() || outcome.aborted_for.is_some()
}

fn has_missed_threshold(summary: &Summary) -> bool {
    summary.verdict() == Verdict::Failed(ExitReason::ThresholdFailed)
}

fn have_pods_failed(ended: &EndedStage) -> bool {
    let mut ends = ended.after_k6.iter();
    let has_command_failed =
        ends.any(|(_runner, after)| matches!(after, AfterK6::Failed(_) | AfterK6::Refused(_)));
    ended.outcome.is_in_cluster && (has_command_failed || ended.outcome.is_start_only())
}
