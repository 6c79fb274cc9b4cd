//! A `--find-limit` search as JSON, in the format of k6's summary, so that the same programs can read it. The metrics
//! come from the trial with the highest sustained load. The maximum load and all trials are under the key `tminus`.

use record::Differences;
use record::summary_file::{FileKind, LimitFields, SummaryFile, TminusFields, TrialFields};
use results::{Difference, Verdict};

use super::answer_text::{answer_text, note, trial_text, whole_answer};
use crate::{Search, Trial, TrialVerdict};

/// The stage name in a search's result. Results are compared by stage, so searches are compared only with each other.
pub const STAGE: &str = "find-limit";

/// What decides which earlier searches it can be compared with. A search has no single load.
pub fn identity(search: &Search) -> TminusFields {
    TminusFields {
        subject: Some(search.test_name.clone()),
        stage: Some(STAGE.to_owned()),
        start_at: Some(search.start_at),
        interleaved: Some(search.is_interleaved()),
        skipped_seconds: Some(search.skipped.as_secs_f64()),
        tested: Some(search.metadata().cloned().unwrap_or_default()),
        ..TminusFields::new(FileKind::Search)
    }
}

pub fn summary_file(search: &Search) -> SummaryFile {
    let of_best_trial = search.best_trial().map(|trial| trial.summary.clone());
    let trials = search
        .trials
        .iter()
        .map(|trial| trial_fields(search, trial));
    let tminus = TminusFields {
        exit_code: Some(search.exit_reason().exit_code()),
        verdict: answer_text(search),
        amber: search.verdict() == Verdict::Doubtful,
        accepted_change: search
            .accepted_change
            .filter(|_| !search.verdict().has_failed()),
        change: search.difference.as_ref().map(Difference::as_conclusion),
        baseline: search
            .difference
            .as_ref()
            .map(|row| Differences::OfSearch(Box::new(row.into()))),
        limit: Some(limit_fields(search)),
        trials: Some(trials.collect()),
        ..identity(search)
    };
    SummaryFile { tminus, ..of_best_trial.unwrap_or_default() }
}

fn limit_fields(search: &Search) -> LimitFields {
    let answer = search.answer();
    LimitFields {
        unit: search.unit.name().to_owned(),
        holds: answer.holds.map(|bound| bound.load),
        fails: answer.fails.map(|bound| bound.load),
        held_before: answer.held_before.map(|bound| bound.load),
        whole_load: answer.whole_load,
        runners_needed: answer.runners_needed,
        answer: whole_answer(search).whole_text(),
        note: note(search).map(str::to_owned),
    }
}

fn trial_fields(search: &Search, trial: &Trial) -> TrialFields {
    let target = trial.summary.tminus.run.target.as_ref();
    TrialFields {
        part: trial.part.share(),
        load: search.load(trial),
        measured: trial.measured.rate,
        users: trial.measured.users,
        p95: trial.measured.p95,
        failed: trial.measured.failed.requests,
        left_out: trial.measured.left_out_share,
        interrupted: trial.measured.interrupted_share,
        holds: trial.verdict == TrialVerdict::Holds,
        verdict: trial_text(trial),
        second: trial.began_after.round(),
        target: target.map(|target| target.lines.clone()),
        directory: trial
            .directory
            .as_ref()
            .map(|path| path.display().to_string()),
    }
}
