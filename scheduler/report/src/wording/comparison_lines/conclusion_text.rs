//! Says whether a run is better or worse than earlier ones, in one sentence.

use program::units::{clock_text, percent_text, short_duration_text};
use results::compare::{Change, Conclusion, DecidingFact};
use results::{Difference, ENOUGH_RUNS, Quantity, StepPair};

use super::value_name;
use crate::wording::step_text::step_load_text;
use crate::wording::values::{change_text, quantity_text, rounded_text};

/// `better: the highest load that held rose from 30 to 45 iter./s`
pub fn conclusion_text(conclusion: &Conclusion) -> String {
    let fact = &conclusion.fact;
    if let (Change::Better, DecidingFact::WentDown(second)) = (conclusion.change, fact) {
        return format!(
            "better: the target kept serving, and was down from {} before",
            clock_text(*second)
        );
    }
    match conclusion.change {
        Change::Better => format!("better: {}", fact_text(fact)),
        Change::Worse => format!("worse: {}", fact_text(fact)),
        Change::Same => format!("no clear change: {}", closest_text(fact)),
    }
}

fn fact_text(fact: &DecidingFact) -> String {
    match fact {
        DecidingFact::HeldLoad(steps) => held_load_text(steps),
        DecidingFact::GoodRateAtPeak(rate) => {
            format!("at the highest load, successful requests {}", movement_text(rate))
        }
        DecidingFact::FirstMedian(median, step) => {
            format!("at {}, the median {}", step_load_text(step), movement_text(median))
        }
        DecidingFact::Value(value) => format!("{} {}", value_name(value), movement_text(value)),
        DecidingFact::WentDown(second) => {
            format!("unlike before, the target was down from {} to the end", clock_text(*second))
        }
        DecidingFact::NoRequests => "unlike before, no request has finished".to_owned(),
        DecidingFact::NoRequestsBefore => "unlike before, the target has answered".to_owned(),
        DecidingFact::MostlyFailed { before, now } => format!(
            "{} of the requests or checks failed before, and {} now, so their times say nothing",
            percent_text(*before),
            percent_text(*now)
        ),
    }
}

/// What comes closest to a change.
fn closest_text(fact: &DecidingFact) -> String {
    match fact {
        DecidingFact::GoodRateAtPeak(rate) => format!(
            "both overloaded the target, which served {} before and {} now at the highest load",
            value_text(rate, rate.before.median),
            value_text(rate, rate.now)
        ),
        DecidingFact::Value(value) => {
            let name = value_name(value);
            let text = format!("the largest difference is {} in {name}", change_text(value));
            if value.rests_on_one_sample {
                format!("{text}, from one slow sample")
            } else if value.before.runs < ENOUGH_RUNS {
                format!(
                    "{text}. With {ENOUGH_RUNS} earlier runs, tminus can tell a smaller change from noise"
                )
            } else {
                text
            }
        }
        DecidingFact::HeldLoad(_)
        | DecidingFact::WentDown(_)
        | DecidingFact::NoRequests
        | DecidingFact::NoRequestsBefore
        | DecidingFact::FirstMedian(..)
        | DecidingFact::MostlyFailed { .. } => fact_text(fact),
    }
}

fn held_load_text(steps: &StepPair) -> String {
    let before = steps.before.as_ref().map(step_load_text);
    let now = steps.now.as_ref().map(step_load_text);
    match (before, now) {
        (Some(before), Some(now)) => {
            let verb = if steps.load_order().is_gt() { "rose" } else { "fell" };
            let before = without_shared_unit(&before, &now);
            format!("the highest load that held {verb} from {before} to {now}")
        }
        (Some(before), None) => format!("no load held, but {before} did before"),
        (None, Some(now)) => format!("{now} held, and no load did before"),
        (None, None) => "no load held, as before".to_owned(),
    }
}

/// `30` for `30 iter./s` and `45 iter./s`.
fn without_shared_unit<'a>(load: &'a str, next: &str) -> &'a str {
    match (load.split_once(' '), next.split_once(' ')) {
        (Some((number, unit)), Some((_, next_unit)))
            if unit == next_unit && !unit.contains(' ') =>
        {
            number
        }
        _ => load,
    }
}

/// `rose from 216ms to 315ms`
pub fn movement_text(difference: &Difference) -> String {
    let before = difference.before.median;
    let verb = if difference.now > before { "rose" } else { "fell" };
    let text = format!(
        "{verb} from {} to {}",
        value_text(difference, before),
        value_text(difference, difference.now)
    );
    if difference.quantity == Quantity::Load {
        format!("{text} {}", difference.statistic)
    } else {
        text
    }
}

fn value_text(difference: &Difference, value: f64) -> String {
    match difference.quantity {
        Quantity::Time => short_duration_text(value),
        Quantity::Throughput => format!("{}/s", rounded_text(value)),
        Quantity::Load => rounded_text(value),
        _ => quantity_text(difference, value),
    }
}
