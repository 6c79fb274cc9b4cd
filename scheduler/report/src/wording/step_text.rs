//! Says at what load the thresholds held, and at what load they were missed.

use program::units::{clock_text, counted, number_text};
use results::{Step, StepDoubt, Threshold, TurningPoints};

use crate::wording::values::rounded_text;

/// `30 iter./s`, `48→54 VUs` or `15 VUs + 33 iter./s`
pub fn step_load_text(step: &Step) -> String {
    let vus = step.vus.map(|vus| match vus_text(vus).as_str() {
        "1" => "1 VU".to_owned(),
        number => format!("{number} VUs"),
    });
    let rate = step.rate.map(|rate| format!("{} iter./s", rate_text(rate)));
    Vec::from_iter(vus.into_iter().chain(rate)).join(" + ")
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

/// `p(95)<500 held at 30 iter./s, and was missed at 45.` None if no threshold was judged up to the highest load.
pub fn steps_sentence(steps: &[Step], thresholds: &[Threshold]) -> Option<String> {
    let points = TurningPoints::of(steps)?;
    let mut text = match points.first_missed {
        Some(missed) => miss_text(steps, points, missed, thresholds)?,
        None => {
            let step = &steps[points.last_held?];
            format!("{} held at {}.", names_text(&step.held, thresholds)?, step_load_text(step))
        }
    };
    let peak = &steps[points.peak];
    let way_to_peak = points.last_held.unwrap_or(0)..points.peak;
    let is_limit_known = points
        .first_missed
        .is_some_and(|missed| way_to_peak.contains(&missed));
    if !is_limit_known && let Some(doubt) = peak.doubt {
        text += &format!(" At {}, {}.", step_load_text(peak), doubt_text(doubt));
    }
    Some(text)
}

/// Follows the first threshold that the step at this `position` misses.
fn miss_text(
    steps: &[Step],
    points: TurningPoints,
    position: usize,
    thresholds: &[Threshold],
) -> Option<String> {
    let missed = &steps[position];
    let threshold = *missed.missed.first()?;
    // A step can hold without this threshold, if few of its requests are about it.
    let if_held = |at: usize| steps[at].held.contains(&threshold).then_some(&steps[at]);
    let held = points.last_held.and_then(if_held);
    let mut clauses = Vec::from_iter(held.map(|step| format!("held at {}", step_load_text(step))));

    let load = held.map_or_else(|| step_load_text(missed), |held| next_load_text(missed, held));
    let is_on_way_to_peak = (points.last_held.unwrap_or(0)..=points.peak).contains(&position);
    if is_on_way_to_peak {
        clauses.push(format!("was missed at {load}"));
    } else {
        clauses.push(format!("was missed at {load} ({})", step_time_text(missed)));
    }

    let last_after_peak = steps[points.peak.max(position) + 1..].last();
    if let Some(step) = points.held_again.and_then(if_held) {
        let again = if held.is_some() { " again" } else { "" };
        clauses.push(format!("held{again} from {}", clock_text(step.from)));
    } else if let Some(last) = last_after_peak
        && last.missed.contains(&threshold)
    {
        clauses.push(format!("was still missed at {}", next_load_text(last, missed)));
    }
    if let [_, .., last] = &mut clauses[..] {
        last.insert_str(0, "and ");
    }
    Some(format!("{} {}.", name(&thresholds[threshold]), clauses.join(", ")))
}

fn names_text(positions: &[usize], thresholds: &[Threshold]) -> Option<String> {
    let (first, others) = positions.split_first()?;
    let first_name = name(&thresholds[*first]);
    Some(match others {
        [] => first_name,
        [second] => format!("{first_name} and {}", name(&thresholds[*second])),
        _ => format!("{first_name} and {} on requests", counted(others.len(), "more threshold")),
    })
}

/// The table's latencies are `http_req_duration`, so that goes without saying.
fn name(threshold: &Threshold) -> String {
    if threshold.metric == "http_req_duration" {
        threshold.with_script(&threshold.expression)
    } else {
        threshold.name()
    }
}

fn doubt_text(doubt: StepDoubt) -> &'static str {
    match doubt {
        StepDoubt::FewRequests => "there were too few requests to tell",
        StepDoubt::Dropped => "too many iterations were dropped to tell",
        StepDoubt::Stall => "responses stalled",
        StepDoubt::MissingRunner => "a runner's load was missing",
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use results::samples;
    use serde_json::json;

    use super::*;

    /// Plateaus of 10 s from a text such as `✓10 ✗20 ?30`.
    pub fn steps(text: &str) -> Vec<Step> {
        let mut steps = Vec::new();
        for (word, from) in text.split(' ').zip((0..).step_by(10)) {
            let rate = word
                .trim_start_matches(['✓', '✗', '?'])
                .parse()
                .expect("it is a number");
            let step = Step { from, to: from + 10, rate: Some([rate; 2]), ..Step::default() };
            steps.push(match word.chars().next() {
                Some('✓') => Step { holds: Some(true), held: vec![0], ..step },
                Some('✗') => Step { holds: Some(false), missed: vec![0], ..step },
                _ => Step { doubt: Some(StepDoubt::Stall), ..step },
            });
        }
        steps
    }

    #[test]
    fn the_sentence_walks_back_and_forward_from_the_highest_load() {
        let metrics = json!({"http_req_duration": {
            "count": 3, "avg": 9, "min": 9, "max": 9, "distribution": [9, 9, 9, 9, 9], "thresholds": {"med<50": false},
        }});
        let summary = samples::summary(&samples::outcome(vec![samples::finished("a", 0, metrics)]));
        for (marks, expected) in [
            ("?1 ?2", ""),
            ("✓1 ✓2 ✓1", "med<50 held at 2 iter./s."),
            ("✗1 ✓2 ✗3 ✗4 ?5", "med<50 held at 2 iter./s, and was missed at 3."),
            ("✗1 ✗2", "med<50 was missed at 1 iter./s."),
            (
                "✓1 ✗9 ✗1 ✓1",
                "med<50 held at 1 iter./s, was missed at 9, and held again from 0:30.",
            ),
            (
                "✓1 ✗9 ✗1",
                "med<50 held at 1 iter./s, was missed at 9, and was still missed at 1.",
            ),
            ("✗9 ✓1", "med<50 was missed at 9 iter./s, and held from 0:10."),
            ("✗1 ✓2", "med<50 held at 2 iter./s, and was missed at 1 (0:00–0:10)."),
            ("✓9 ✓1 ✗9", "med<50 held at 9 iter./s, and was missed at 9 (0:20–0:30)."),
            ("✓1 ?2", "med<50 held at 1 iter./s. At 2 iter./s, responses stalled."),
        ] {
            let sentence = steps_sentence(&steps(marks), &summary.thresholds);
            assert_eq!(sentence.unwrap_or_default(), expected, "{marks}");
        }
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
