//! Says whether a run is better or worse than earlier ones, in one sentence.

use program::units::{clock_text, counted, number_text, percent_text, short_duration_text};
use record::summary_file::OverallChange;
use results::{
    Conclusion, Difference, ENOUGH_RUNS, Quantity, Reservation, RunnerResource, Side, Topic,
};

use super::value_name;
use crate::wording::common::last_line::{Clause, Joint, LastLine, Rank};
use crate::wording::common::test_names::TestNames;
use crate::wording::common::values::{quantity_text, rounded_text};

/// `better: the highest load that held rose from 30 to 45 iter./s`
pub fn conclusion_line(conclusion: &Conclusion, names: &TestNames) -> LastLine {
    let mut facts = conclusion
        .loss
        .iter()
        .chain(&conclusion.gain)
        .map(|fact| fact_text(fact, names));
    let fact = facts.next().unwrap_or_default();
    let mut text = match conclusion.change {
        OverallChange::Same if conclusion.is_withheld && fact.is_empty() => {
            let mut line = LastLine::new("no conclusion about the target");
            line.add_reasons(reservations(conclusion, Joint::Detail));
            return line;
        }
        OverallChange::Same if conclusion.is_withheld => {
            format!("no conclusion about the target: {fact}")
        }
        OverallChange::Same => "no clear change: no loss and no gain".to_owned(),
        OverallChange::Better => format!("better: {fact}"),
        OverallChange::Worse => format!("worse: {fact}"),
        OverallChange::Mixed => format!("mixed: {fact}"),
    };
    if conclusion.is_of_totals && conclusion.loss.is_none() && !conclusion.is_withheld {
        text += " in the totals, which can hide one endpoint";
    }
    let mut line = LastLine::new(text);
    line.add(facts.map(|gain| Clause::new(Joint::While, Rank::Low, gain)));
    line.add(reservations(conclusion, Joint::But));
    let may_miss_change =
        conclusion.change == OverallChange::Same && conclusion.earlier_runs < ENOUGH_RUNS;
    if may_miss_change && conclusion.reservations.is_empty() {
        let hint =
            format!("With {ENOUGH_RUNS} earlier runs, tminus can tell a smaller change from noise");
        line.add([Clause::new(Joint::Sentence, Rank::Spare, hint)]);
    }
    line
}

/// Such as `a runner was short of CPU in the new run`, and `the script was edited`.
pub fn reservations(conclusion: &Conclusion, joint: Joint) -> impl Iterator<Item = Clause> {
    let texts = conclusion.reservations.iter().map(reservation_text);
    texts.map(move |text| Clause::new(joint, Rank::High, text))
}

fn reservation_text(reservation: &Reservation) -> String {
    match reservation {
        Reservation::OtherLoad => "the runs did not plan the same load".to_owned(),
        Reservation::Incomplete { side, .. } => {
            format!("{} lacked runners or their totals, or ended with an error", runs_text(*side))
        }
        Reservation::Outages { before, now } => format!(
            "{} of the requests or checks failed before, and {} now, so their times say nothing",
            percent_text(*before),
            percent_text(*now)
        ),
        Reservation::CutShort { side, second, may_have_hung, .. } => {
            let verb = if *side == Side::Both { "were" } else { "was" };
            let which = if *side == Side::Both { ", the new one" } else { "" };
            let hung = if *may_have_hung { "hung or " } else { "" };
            let time = clock_text((*second).into());
            format!("{} {hung}{verb} aborted{which} at {time}", runs_text(*side))
        }
        Reservation::Hung(count) => {
            format!(
                "{} of the new run hung or slept far longer than usual",
                counted(*count, "iteration")
            )
        }
        Reservation::Starved { resource, side } => {
            let what = match resource {
                RunnerResource::Cpu => "was short of CPU",
                RunnerResource::Ports => "ran out of ports",
                RunnerResource::OpenFiles => "reached its limit of open files",
            };
            format!("a runner {what} in {}", runs_text(*side))
        }
        Reservation::EditedScript => "the script was edited".to_owned(),
        Reservation::OtherVus { before, now } => format!(
            "the script had {} VUs before, and {} now",
            number_text(*before),
            number_text(*now)
        ),
        Reservation::UnseenFailures => {
            "--start-only cannot see failures of gRPC or WebSockets".to_owned()
        }
    }
}

fn runs_text(side: Side) -> &'static str {
    match side {
        Side::Before => "the earlier run",
        Side::Now => "the new run",
        Side::Both => "both runs",
    }
}

/// `p(95) of http_req_duration rose from 216ms to 315ms`
pub fn fact_text(fact: &Difference, names: &TestNames) -> String {
    let [before, now] = [fact.reference(), fact.now].map(|value| match fact.quantity {
        Quantity::Time => short_duration_text(value),
        Quantity::Throughput => format!("{}/s", rounded_text(value)),
        Quantity::Amount => rounded_text(value),
        _ => quantity_text(fact, value),
    });
    let name = value_name(fact, names);
    let verb = if fact.now > fact.reference() { "rose" } else { "fell" };
    let movement = format!("{name} {verb} from {before} to {now}");
    let text = match (fact.topic, fact.quantity.is_loss(fact.reference(), fact.now)) {
        (Topic::Downtime, true) => format!("unlike before, the target was down for the last {now}"),
        (Topic::Downtime, false) => {
            format!("the target kept serving, and was down for the last {before} before")
        }
        (Topic::Answers, true) => "unlike before, no request has finished".to_owned(),
        (Topic::Answers, false) => "unlike before, the target has answered".to_owned(),
        (Topic::Threshold, true) => format!("unlike before, {name} was missed"),
        (Topic::Threshold, false) => format!("unlike before, {name} held"),
        (Topic::HeldLoad, _) => format!("{movement} {}", load_unit(fact)),
        _ => movement,
    };
    if fact.latest.is_some() {
        format!("{text} since the latest comparable run")
    } else {
        text
    }
}

/// As the steps or the search write it.
pub fn load_unit(load: &Difference) -> &str {
    match (load.metric.as_str(), load.statistic.as_str()) {
        ("held_load", "users") => "VUs",
        ("held_load", _) => "iter./s",
        (_, unit) => unit,
    }
}
