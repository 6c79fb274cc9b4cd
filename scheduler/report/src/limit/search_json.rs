//! A `--find-limit` search as JSON, in the format of k6's summary, so that the same programs can read it. The metrics
//! come from the trial with the highest sustained load. The maximum load and all trials are under the key `tminus`.

use results::history::LoadToCompare;
use results::search::{Search, TrialVerdict};
use serde_json::{Value, json};

use super::answer_text::{answer_text, note, trial_text};

/// The stage name in a search's result. Results are compared by stage, so searches are compared only with each other.
pub const STAGE: &str = "find-limit";

pub fn render(search: &Search) -> Value {
    let answer = search.answer();
    let mut trials = Vec::new();
    for trial in &search.trials {
        trials.push(json!({
            // The fraction of the script's load that this trial generated.
            "part": trial.part.share(),
            // What was sent, and what was served.
            "load": search.load(trial),
            "measured": trial.measured.rate,
            "users": trial.measured.users,
            "p(95)": trial.measured.p95,
            "failed": trial.measured.failed.requests,
            // The share of iterations that k6 dropped.
            "leftOut": trial.measured.left_out_share,
            "interrupted": trial.measured.interrupted_share,
            "holds": trial.verdict == TrialVerdict::Holds,
            "verdict": trial_text(trial),
            // When the trial began, in seconds after the start of the search.
            "second": trial.began_after.round(),
            // What `--observe` saw of the target, copied from the trial's own JSON result.
            "target": trial.summary["tminus"]["target"]["lines"],
            "directory": trial.directory,
        }));
    }
    let highest_sustained = search.best_trial();
    let no_metrics = json!({});
    json!({
        "metrics": highest_sustained.map_or(&no_metrics, |trial| &trial.summary["metrics"]),
        "root_group": highest_sustained.map(|trial| &trial.summary["root_group"]),
        "tminus": {
            "subject": search.test_name,
            "stage": STAGE,
            "startAt": search.start_at,
            "interleaved": search.is_interleaved(),
            "skippedSeconds": search.skipped.as_secs_f64(),
            "tested": {"scripts": LoadToCompare::of_search(search).scripts},
            "limit": {
                "unit": search.unit.name(),
                "holds": answer.holds.as_ref().map(|bound| bound.load),
                "fails": answer.fails.as_ref().map(|bound| bound.load),
                // A load that the target sustained at first, but not later.
                "heldBefore": answer.held_before.as_ref().map(|bound| bound.load),
                // The script's full load, extrapolated from the highest sustained one.
                "wholeLoad": answer.whole_load,
                // How many runners the full load needs, if those of this search could not generate it.
                "runnersNeeded": answer.runners_needed,
                "answer": answer_text(search),
                "note": note(search),
            },
            "trials": trials,
            // The comparison with earlier searches.
            "baseline": search.difference,
            "exitCode": search.exit_reason().exit_code(),
            "verdict": answer_text(search),
        },
    })
}
