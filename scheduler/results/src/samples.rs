//! Examples for tests: results, and the runners that they come from.

mod sample_findings;

pub use model::samples::*;
use model::{Outcome, Runner, Script};
pub use sample_findings::findings;

use crate::{Context, Summary, assess_runners, judge};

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
