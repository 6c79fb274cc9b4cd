//! Says at what load the thresholds held, and at what load they were missed.

use program::units::{clock_text, counted, number_text, percent_text};
use record::{Step, StepDoubt, Threshold, ThresholdVerdict};
use results::{LimitRange, LoadLimit, LoadMeasure, TurningPoints};

use crate::wording::common::test_names::TestNames;
use crate::wording::common::values::rounded_text;

/// `30 iter./s`, `48→54 VUs` or `15 VUs + 33 iter./s`
pub fn step_load_text(step: &Step) -> String {
    let vus = step.vus.map(|vus| match vus_text(vus).as_str() {
        "1" => "1 VU".to_owned(),
        number => format!("{number} VUs"),
    });
    let rate = step.rate.map(|rate| format!("{} iter./s", rate_text(rate)));
    let loads: Vec<_> = vus.into_iter().chain(rate).collect();
    loads.join(" + ")
}

pub fn load_unit(measure: LoadMeasure) -> &'static str {
    match measure {
        LoadMeasure::Rate => "iter./s",
        LoadMeasure::Vus => "VUs",
    }
}

/// A step's load in a table whose title has the [`load_unit`].
pub fn load_heading(step: &Step, measure: LoadMeasure) -> String {
    let number = match measure {
        LoadMeasure::Rate => step.rate.map(rate_text),
        LoadMeasure::Vus => step.vus.map(vus_text),
    };
    number.unwrap_or_else(|| step_load_text(step))
}

/// `at 30 VUs`. A falling ramp is no load, because it has the requests of its top.
fn at_load_text(step: &Step) -> String {
    if !step.is_falling() {
        return format!("at {}", step_load_text(step));
    }
    let top = |[first, _last]: [f64; 2]| [first; 2];
    let at_top = Step { vus: step.vus.map(top), rate: step.rate.map(top), ..Step::default() };
    format!("on the way down from {}", step_load_text(&at_top))
}

/// For the verdict. None if the first steps have too few samples to tell.
pub fn held_load_text(steps: &[Step]) -> Option<String> {
    let limit = LoadLimit::from_steps(steps)?;
    if let Some(held) = limit.held() {
        return Some(format!("the load that held was {}", step_load_text(held)));
    }
    let from_the_start = LimitRange::Unknown { first_given_way: steps.first() };
    (limit.range == from_the_start).then(|| "no load held".to_owned())
}

/// `0:25–0:40`
pub fn step_time_text(step: &Step) -> String {
    format!("{}–{}", clock_text(step.from), clock_text(step.to))
}

fn vus_text(ends: [f64; 2]) -> String {
    ends_text(ends.map(|vus| rounded_text(vus.round())))
}

fn rate_text([first, last]: [f64; 2]) -> String {
    // The decimals within a ramp only show where it was cut.
    let text = if first == last || first.max(last) < 0.1 {
        number_text
    } else {
        rounded_text
    };
    ends_text([first, last].map(text))
}

fn ends_text([first, last]: [String; 2]) -> String {
    if first == last { first } else { format!("{first}→{last}") }
}

/// A load without its unit, if the sentence has just named that for the `previous` step.
fn next_load_text(step: &Step, previous: &Step) -> String {
    match (step.vus, step.rate) {
        (Some(vus), None) if previous.rate.is_none() => vus_text(vus),
        (None, Some(rate)) if previous.vus.is_none() => rate_text(rate),
        _ => step_load_text(step),
    }
}

/// `checks rate>0.99 held at 30 iter./s, and was missed at 45.` None if there is nothing to say of any load.
pub fn steps_sentence(
    steps: &[Step],
    thresholds: &[Threshold],
    names: &TestNames,
) -> Option<String> {
    let points = TurningPoints::from_steps(steps)?;
    let held = points.highest_held.map(|position| &steps[position]);
    let mut sentences = Vec::new();
    match points.missed {
        Some(missed) => sentences.extend(miss_text(steps, points, &steps[missed], names)),
        None => sentences.extend(held.and_then(|step| held_text(step, names))),
    }
    if let Some(doubted) = points.doubted.map(|position| &steps[position])
        && (doubted.has_given_way() || !sentences.is_empty())
    {
        sentences.extend(doubt_text(doubted));
    }
    sentences.extend(range_text(steps));
    sentences.extend(
        unjudged_text(thresholds, names)
            .or_else(|| missed_elsewhere_text(steps, thresholds, names)),
    );
    (!sentences.is_empty()).then(|| sentences.join(" "))
}

/// What the highest load that held, and the miss above it, leave unsaid about the limit.
fn range_text(steps: &[Step]) -> Option<String> {
    match LoadLimit::from_steps(steps)?.range {
        LimitRange::Between { low, first_given_way, high, .. } if first_given_way != high => {
            let how = if first_given_way.holds == Some(false) {
                "was missed first"
            } else {
                "has no ✓"
            };
            Some(format!(
                "But {} {how}, so the limit lies between {} and {}.",
                step_load_text(first_given_way),
                next_load_text(low, first_given_way),
                next_load_text(high, low)
            ))
        }
        LimitRange::Unknown { .. } if steps.iter().all(|step| step.holds == Some(false)) => {
            Some("No load held, so the limit is unknown.".to_owned())
        }
        _ => None,
    }
}

fn held_text(step: &Step, names: &TestNames) -> Option<String> {
    let (first, others) = step.held.split_first()?;
    let first_name = names.threshold(first);
    let held = match others {
        [] => first_name,
        [second] => format!("{first_name} and {}", names.threshold(second)),
        _ => format!("{first_name} and {}", counted(others.len(), "more threshold")),
    };
    Some(format!("{held} held at {}.", step_load_text(step)))
}

/// Follows the threshold that gave way first in the `missed` step.
fn miss_text(
    steps: &[Step],
    points: TurningPoints,
    missed: &Step,
    names: &TestNames,
) -> Option<String> {
    let threshold = missed.missed.first()?;
    let step_at = |position: Option<usize>| Some(&steps[position?]);
    let highest_held = step_at(points.highest_held);
    // A step can hold without this threshold, if none of its samples are about it.
    let held = highest_held.filter(|step| step.held.contains(threshold));
    let mut clauses: Vec<_> = held
        .map(|step| format!("held at {}", step_load_text(step)))
        .into_iter()
        .collect();

    let load = held.map_or_else(|| step_load_text(missed), |held| next_load_text(missed, held));
    if missed.is_falling() {
        clauses.push(format!("was missed {}", at_load_text(missed)));
    } else if points.is_missed_above {
        clauses.push(format!("was missed at {load}"));
    } else {
        clauses.push(format!("was missed at {load} ({})", step_time_text(missed)));
    }

    if let Some(step) = step_at(points.held_again).filter(|step| step.held.contains(threshold)) {
        let again = if held.is_some() { " again" } else { "" };
        clauses.push(format!("held{again} from {}", clock_text(step.from)));
    } else if let Some(step) = step_at(points.still_missed)
        && step.missed.contains(threshold)
    {
        clauses.push(format!("was still missed at {}", next_load_text(step, missed)));
    }
    if let [_, .., last] = &mut clauses[..] {
        last.insert_str(0, "and ");
    }
    let text = format!("{} {}.", names.threshold(threshold), clauses.join(", "));
    let held_by_others = highest_held.filter(|_| held.is_none());
    match held_by_others.and_then(|step| held_text(step, names)) {
        Some(of_others) => Some(format!("{of_others} {text}")),
        None => Some(text),
    }
}

fn doubt_text(step: &Step) -> Option<String> {
    let reason = match step.doubt? {
        StepDoubt::FewSamples => "there were too few samples to tell".to_owned(),
        StepDoubt::Failures => {
            format!("{} of the requests failed", percent_text(step.failed_share()?))
        }
        StepDoubt::FailedChecks => "half or more of the checks failed".to_owned(),
        StepDoubt::Exceptions => "half or more of the iterations threw an exception".to_owned(),
        StepDoubt::Hang => "iterations hung, and some requests got no more responses".to_owned(),
        StepDoubt::Dropped => "too many iterations were dropped to tell".to_owned(),
        StepDoubt::Stall => "responses stalled".to_owned(),
        StepDoubt::MissingRunner => "a runner's load was missing".to_owned(),
        // `unjudged_text` names the threshold.
        StepDoubt::UnplacedFailure => return None,
    };
    let mut text = format!("{}, {reason}.", at_load_text(step));
    text[..1].make_ascii_uppercase();
    Some(text)
}

/// Names a threshold that fails the test, but cannot judge the steps.
fn unjudged_text(thresholds: &[Threshold], names: &TestNames) -> Option<String> {
    let failed = thresholds
        .iter()
        .find(|threshold| threshold.has_failed_at_unknown_time())?;
    let name = names.threshold(&failed.name());
    Some(format!(
        "No step has a ✓, because {name} failed, and is known only for the whole test."
    ))
}

/// Names a threshold that fails the test, if no step is missed.
fn missed_elsewhere_text(
    steps: &[Step],
    thresholds: &[Threshold],
    names: &TestNames,
) -> Option<String> {
    if steps.iter().any(|step| step.holds == Some(false)) {
        return None;
    }
    let failed = thresholds
        .iter()
        .find(|it| it.verdict == ThresholdVerdict::Failed)?;
    Some(format!(
        "{} failed, but in none of these steps.",
        names.threshold(&failed.name())
    ))
}

#[cfg(test)]
mod tests {
    use results::fixtures::{self, steps};
    use serde_json::json;

    use super::*;

    #[test]
    fn the_sentence_names_the_highest_load_that_held_and_the_first_above_it_that_did_not() {
        for (marks, expected) in [
            ("✓1 ✓2 ✓1", "held at 2 iter./s."),
            ("✗1 ✓2 ✗3 ✗4 ?5", "held at 2 iter./s, and was missed at 3."),
            ("✗1 ✗2", "was missed at 1 iter./s. No load held, so the limit is unknown."),
            ("1 ✗2", "was missed at 2 iter./s."),
            (
                "✓1 ✗2 ✗3 ✓4 ✗5",
                "held at 4 iter./s, and was missed at 5. But 2 iter./s was missed first, so the limit lies \
                 between 1 and 5.",
            ),
            ("✓2+ ✓10 ✓20 ✗30", "held at 20 iter./s, and was missed at 30."),
            (
                "✓0→9 ✗9→0",
                "held at 0→9 iter./s, and was missed on the way down from 9 iter./s.",
            ),
            ("✗9→0", "was missed on the way down from 9 iter./s."),
            ("✓1 ✗9 ✗1 ✓1", "held at 1 iter./s, was missed at 9, and held again from 0:30."),
            ("✓1 ✗9 ✗1", "held at 1 iter./s, was missed at 9, and was still missed at 1."),
            (
                "✓1 ✗9 ✗1 ✗1→0",
                "held at 1 iter./s, was missed at 9, and was still missed at 1.",
            ),
            ("✗9 ✓1", "held at 1 iter./s, was missed at 9, and held again from 0:10."),
            ("✗1 ✓2", "held at 2 iter./s, and was missed at 1 (0:00–0:10)."),
            ("✓9 ✓1 ✗9", "held at 9 iter./s, and was missed at 9 (0:20–0:30)."),
            ("✓1 ?2 ?3", "held at 1 iter./s. At 2 iter./s, responses stalled."),
            ("✓1 !2 !3", "held at 1 iter./s. At 2 iter./s, 100.00% of the requests failed."),
            ("✓1 ✓2 !1", "held at 2 iter./s. At 1 iter./s, 100.00% of the requests failed."),
            // The pause between two spikes is not the load that held.
            ("✓7 ✓2 ✗20", "held at 7 iter./s, and was missed at 20."),
            (
                "✓2 ✗20 ✓2 ✓7 ✓2",
                "held at 7 iter./s, was missed at 20, and held again from 0:20.",
            ),
            ("✓1 ✗5 ✓1 ✗9", "held at 1 iter./s, and was missed at 5."),
            // A falling ramp has the requests of its top.
            ("✓0→5 ✗5→9 ✗9→0", "held at 0→5 iter./s, and was missed at 5→9."),
            (
                "✓0→1 ✗1→9 ✓9→0",
                "held at 0→1 iter./s, was missed at 1→9, and held again from 0:20.",
            ),
        ] {
            let sentence = steps_sentence(&steps(marks), &[], &TestNames::default());
            assert_eq!(sentence, Some(format!("a med<50 {expected}")), "{marks}");
        }
    }

    #[test]
    fn the_sentence_says_why_no_step_misses_a_failed_threshold() {
        let counter = json!({"count": 3, "rate": 1, "thresholds": {"count<1": true}});
        let rate =
            json!({"passes": 3, "fails": 1, "value": 0.75, "thresholds": {"rate<0.1": true}});
        for (marks, metrics, expected) in [
            (
                "?1",
                json!({"errors": counter}),
                "At 1 iter./s, responses stalled. No step has a ✓, because errors count<1 failed, and is known only \
                 for the whole test.",
            ),
            (
                "✓1",
                json!({"errors": rate}),
                "a med<50 held at 1 iter./s. errors rate<0.1 failed, but in none of these steps.",
            ),
        ] {
            let runner = fixtures::finished("a", 99, metrics);
            let runner = fixtures::with_tallies(runner, 1, |_metric, _second| vec![1.0]);
            let summary = fixtures::summary(&fixtures::outcome(vec![runner]));
            assert_eq!(
                steps_sentence(
                    &steps(marks),
                    &fixtures::measured(&summary).thresholds,
                    &TestNames::default()
                )
                .as_deref(),
                Some(expected)
            );
        }
    }

    #[test]
    fn the_sentence_calls_a_scenarios_time_by_its_name() {
        let mut steps = steps("✓1 ✗2");
        steps[0].held = vec!["http_req_duration{scenario:pay} p(95)<500".to_owned()];
        steps[1].missed = steps[0].held.clone();
        assert_eq!(
            steps_sentence(&steps, &[], &TestNames::default()).as_deref(),
            Some("pay's p(95)<500 held at 1 iter./s, and was missed at 2.")
        );
    }

    #[test]
    fn a_load_has_its_vus_and_its_rate() {
        for (vus, rate, expected) in [
            (Some([1.0, 1.2]), None, "1 VU"),
            (Some([47.5, 53.75]), None, "48→54 VUs"),
            (None, Some([8.25, 11.25]), "8.3→11 iter./s"),
            (Some([15.0; 2]), Some([12.5; 2]), "15 VUs + 12.5 iter./s"),
        ] {
            assert_eq!(step_load_text(&Step { vus, rate, ..Step::default() }), expected);
        }
    }
}
