//! Examples for tests: results, and the runners that they come from.

mod sample_findings;

pub use model::samples::*;
use model::{Outcome, Runner, Script};
pub use sample_findings::findings;

use crate::summary_file::SummaryFile;
use crate::{Baseline, Context, Summary, assess_runners, judge};

/// The result of a stage whose runners were followed to their ends.
pub fn summary(outcome: &Outcome) -> Summary {
    summary_in(&Context::default(), outcome)
}

pub fn summary_in(context: &Context, outcome: &Outcome) -> Summary {
    let results = outcome.reported.results.clone();
    let waited = true;
    judge(outcome, assess_runners(outcome, results, waited), context)
}

/// A stage in which each runner has a script of its own, with the runner's name.
pub fn outcome_of_scripts(mut runners: Vec<Runner>) -> Outcome {
    let mut scripts = Vec::new();
    for runner in &mut runners {
        runner.script = Some(runner.name.to_string());
        scripts.push(Script { name: runner.name.to_string(), wanted: 1 });
    }
    Outcome { scripts, ..outcome(runners) }
}

pub fn file(json: serde_json::Value) -> SummaryFile {
    serde_json::from_value(json).expect("it is a summary.json")
}

/// A run in a history.
pub fn baseline(json: serde_json::Value) -> Baseline {
    Baseline::from_history(file(json))
}
