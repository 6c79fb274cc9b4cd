//! The words that say how far a test has come.

use program::units::{counted, duration_text, number_text};
use protocol::clean::clean_text;
use protocol::{Condition, tags_of_metric, without_tags};
use record::summary_file::Shortfall;
use report::wording::common::request_names::public_metric;
use results::RunnerResource;

use super::history_text::{cell_text, short_build_text, shortage_text};
use crate::history::{
    Build, LoadOutcome, LoadRow, LoadRun, Loads, PastRun, Peak, runners_may_be_limit,
};
use crate::values::basis::limited_statistic;

/// The page gives each kind its own look.
pub enum Phrase<'a> {
    Plain(String),
    Answer(String),
    Build(&'a Build<'a>),
}

/// `48 iterations/s held, last in build 119, with 2 runners.`
pub fn first_sentence<'a>(loads: &Loads<'a>) -> Vec<Phrase<'a>> {
    let how_far = loads.how_far();
    let row = how_far.reached.map(|position| &loads.rows[position]);
    let Some((row, last)) = row.zip(row.and_then(LoadRow::last_reached)) else {
        return vec![
            Phrase::Answer("No build has held its whole load so far".to_owned()),
            plain("."),
        ];
    };
    let load = peak_text(row.peak, " iterations/s");
    let answer = if last.outcome == LoadOutcome::Held {
        format!("{load} held")
    } else {
        format!("A load of {load} was sent")
    };
    let mut phrases = vec![Phrase::Answer(answer), plain(", last ")];
    phrases.extend(when(last));
    if let Some(runners) = last.run.runners {
        phrases.push(Phrase::Plain(format!(", with {}", counted(runners.started, "runner"))));
    }
    if let Some(position) = how_far.lost_since {
        let has_other_plan = how_far.reached != Some(position);
        phrases.push(plain(", but at that load, "));
        phrases.extend(has_other_plan.then(|| plain("with another plan or mode, ")));
        phrases.extend(miss_in_build(loads, position));
    }
    phrases.push(plain("."));
    phrases
}

/// `At 64/s, in build 120, pay missed p(95)<500 with 1.54s.` Empty if no build has tried a higher load.
pub fn second_sentence<'a>(loads: &Loads<'a>) -> Vec<Phrase<'a>> {
    let Some(position) = loads.how_far().higher else {
        return Vec::new();
    };
    let load = peak_text(loads.rows[position].peak, "/s");
    let mut phrases = vec![Phrase::Plain(format!("At {load}, "))];
    phrases.extend(miss_in_build(loads, position));
    phrases.push(plain("."));
    phrases
}

pub fn plain_text(phrases: &[Phrase]) -> String {
    let text = |phrase: &Phrase| match phrase {
        Phrase::Plain(text) | Phrase::Answer(text) => text.clone(),
        Phrase::Build(build) => short_build_text(build),
    };
    phrases.iter().map(text).collect()
}

fn plain(text: &str) -> Phrase<'static> {
    Phrase::Plain(text.to_owned())
}

/// `in build 41`, or `on 3 Dec 02:00`
fn when<'a>(run: &LoadRun<'a>) -> [Phrase<'a>; 2] {
    let has_number = run.build.pipeline().build_number().is_some();
    [plain(if has_number { "in " } else { "on " }), Phrase::Build(run.build)]
}

fn miss_in_build<'a>(loads: &Loads<'a>, position: usize) -> Vec<Phrase<'a>> {
    let latest = loads.rows[position].latest();
    let mut text = format!(", {}", miss_text(loads, position).unwrap_or_default());
    if let Some(shortage) = shortage_text(latest.run) {
        if runners_may_be_limit(&latest.run.file) {
            text += &format!("; a runner was {shortage}, so the runners may be the limit");
        } else if latest.run.lacked_resources() != [RunnerResource::Cpu] {
            // Without ports or files, requests fail.
            text += &format!("; a runner was {shortage}");
        }
    }
    let mut phrases = Vec::from(when(latest));
    phrases.push(Phrase::Plain(text));
    phrases
}

/// Why the latest run of the row at this position has not reached its load. None if it has.
pub fn miss_text(loads: &Loads, position: usize) -> Option<String> {
    let text = match loads.rows[position].latest().outcome {
        LoadOutcome::Held | LoadOutcome::Sent => return None,
        LoadOutcome::Unfinished => "the test did not finish",
        LoadOutcome::GaveWay => "the target gave way in its highest steps",
        LoadOutcome::Missed(Shortfall::Threshold) => {
            return missed_threshold_text(loads, position)
                .or_else(|| Some("a threshold was missed".to_owned()));
        }
        LoadOutcome::Missed(Shortfall::Hang) => "requests or iterations hung",
        LoadOutcome::Missed(Shortfall::Failures) => "many requests or checks failed",
        LoadOutcome::Missed(Shortfall::Exceptions) => "iterations threw exceptions",
        LoadOutcome::Missed(Shortfall::MissingLoad) => "a part of the load was not sent",
    };
    Some(text.to_owned())
}

/// Names the one that was missed by the largest factor. None if the run does not say which were missed.
fn missed_threshold_text(loads: &Loads, position: usize) -> Option<String> {
    let mut missed = Vec::new();
    for (metric, fields) in &loads.rows[position].latest().run.file.metrics.0 {
        let expressions = fields.thresholds.iter();
        for (expression, _is_missed) in expressions.filter(|(_text, is_missed)| **is_missed) {
            let column = loads.columns.iter().find(|column| {
                column.has_threshold
                    && column.name.metric == *metric
                    && limited_statistic(expression) == Some(&column.name.statistic)
            });
            let cell = column.and_then(|column| column.cells.get(&position));
            let mut text = format!("{} missed {}", subject(metric), clean_text(expression.trim()));
            let mut factor = 0.0;
            if let (Some(column), Some(cell), Some(condition)) =
                (column, cell, Condition::parse(expression))
            {
                text += &format!(" with {}", cell_text(column, cell));
                factor = f64::max(cell.number / condition.limit, condition.limit / cell.number);
            }
            missed.push((factor, text));
        }
    }
    let others = missed.len().checked_sub(1)?;
    let (_factor, text) = missed
        .into_iter()
        .max_by(|one, other| one.0.total_cmp(&other.0))?;
    Some(match others {
        0 => text,
        _ => format!("{text} (and {})", counted(others, "more threshold")),
    })
}

/// `pay` for `http_req_duration{scenario:pay}`. Any other metric has its whole name.
fn subject(metric: &str) -> String {
    let metric = public_metric(&clean_text(metric));
    match &tags_of_metric(&metric)[..] {
        [(name, value)]
            if without_tags(&metric) == "http_req_duration"
                && matches!(name.as_str(), "scenario" | "name") =>
        {
            value.clone()
        }
        _ => metric,
    }
}

/// `48/s`, `20 VUs` or `48/s and 2 VUs`. `unit`: what follows a rate.
pub fn peak_text(peak: Peak, unit: &str) -> String {
    let rate = peak
        .is_rate()
        .then(|| format!("{}{unit}", number_text(peak.rate)));
    let vus = (peak.vus > 0.0).then(|| counted(peak.vus as usize, "VU"));
    Vec::from_iter(rate.into_iter().chain(vus)).join(" and ")
}

/// `10m0s, --start-only`. Empty unless another row has the same peak.
pub fn plan_text(loads: &Loads, row: &LoadRow) -> String {
    if loads
        .rows
        .iter()
        .filter(|other| other.peak == row.peak)
        .count()
        == 1
    {
        return String::new();
    }
    let PastRun { file, .. } = row.latest().run;
    let duration = file
        .planned_end()
        .map(|seconds| duration_text(1e3 * seconds.round()));
    let mode = file.is_start_only().then(|| "--start-only".to_owned());
    Vec::from_iter(duration.into_iter().chain(mode)).join(", ")
}

/// `held in 3 of 4`, `was sent in 1 of 1`, or both
pub fn count_text(row: &LoadRow) -> String {
    let counts = match (row.count(LoadOutcome::Held), row.count(LoadOutcome::Sent)) {
        (held, 0) => format!("held in {held}"),
        (0, sent) => format!("was sent in {sent}"),
        (held, sent) => format!("held in {held} and was sent in {sent}"),
    };
    format!("{counts} of {}", row.runs.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::load_tests::builds;

    #[test]
    fn the_answer_names_the_highest_load_that_held_and_what_came_after() {
        let held = "48 iterations/s held, last in build 2, with 2 runners";
        let missed = "pay missed p(95)<500 with 1.54s";
        for (words, expected) in [
            ("32 48", format!("{held}.")),
            ("32 48g 32m", format!("{held}.")),
            ("64m 48", format!("{held}. At 64/s, in build 1, {missed}.")),
            ("32 48 96h 64m", format!("{held}. At 64/s, in build 4, {missed}.")),
            (
                "32 48 64h",
                format!("{held}. At 64/s, in build 3, requests or iterations hung."),
            ),
            (
                "32 48 64s",
                format!("{held}. At 64/s, in build 3, the target gave way in its highest steps."),
            ),
            ("32 48 64a", format!("{held}. At 64/s, in build 3, the test did not finish.")),
            ("32 48 48m", format!("{held}, but at that load, in build 3, {missed}.")),
            (
                "32 48 48lm",
                format!(
                    "{held}, but at that load, with another plan or mode, in build 3, {missed}."
                ),
            ),
            (
                "48m 48 64mc",
                format!(
                    "{held}. At 64/s, in build 3, {missed}; a runner was short of CPU, so the runners may be the limit."
                ),
            ),
            (
                "48m 48 64hc",
                format!("{held}. At 64/s, in build 3, requests or iterations hung."),
            ),
            (
                "32m 48m",
                format!("No build has held its whole load so far. At 48/s, in build 2, {missed}."),
            ),
            (
                "10vn 20vn",
                "A load of 20 VUs was sent, last in build 2, with 2 runners.".to_owned(),
            ),
        ] {
            let stored = builds(words);
            let owners = stored.by_owner();
            let loads = &Loads::for_all_tests(&owners[0])[0];
            let sentences = [first_sentence(loads), second_sentence(loads)];
            let text = sentences.map(|phrases| plain_text(&phrases)).join(" ");
            assert_eq!(text.trim_end(), expected, "{words}");
        }
    }
}
