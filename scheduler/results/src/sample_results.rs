//! Examples for tests: results, and the runners that they come from.

use model::Outcome;
pub use model::samples::*;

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
