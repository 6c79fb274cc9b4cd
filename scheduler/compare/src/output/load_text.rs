//! The words that say how far a test has come.

use std::collections::BTreeSet;

use program::units::{counted, duration_text, number_text, short_duration_text};
use protocol::Condition;
use protocol::clean::clean_text;
use record::summary_file::Shortfall;
use results::RunnerResource;

use super::history_text::{cell_text, short_build_text, shortage_text, test_names};
use crate::history::{
    Build, LoadOutcome, LoadRise, LoadRow, LoadRun, Loads, PastRun, Peak, TimeRise,
    runners_may_be_limit,
};
use crate::margin::MIN_TIME_DISTANCE;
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
    if let Some(position) = how_far.lighter {
        let word = if how_far.lost_since.is_some() { "and" } else { "but" };
        let load = peak_text(loads.rows[position].peak, "/s");
        phrases.push(Phrase::Plain(format!(", {word} at {load}, ")));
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

/// `From 40/s to 60/s, pay's p(95) rose from 343ms to 3.2s, and the others by at most 20%`
pub fn rise_text(rise: &LoadRise) -> String {
    let [from, to] = [rise.from, rise.to].map(|peak| peak_text(peak, "/s"));
    let Some(time) = rise.largest else {
        let distance = duration_text(MIN_TIME_DISTANCE);
        return format!("From {from} to {to}, no test's time rose by more than {distance}");
    };
    let others: BTreeSet<_> = rise.others.iter().map(|other| other.metric).collect();
    let names = test_names(others.iter().copied().chain([time.metric]));
    let statistic = if time.statistic == "med" { "median" } else { time.statistic };
    let name = names.value(&clean_text(time.metric), &clean_text(statistic));
    let [before, now] = [time.before, time.now].map(short_duration_text);
    let rest = match others.len() {
        0 => String::new(),
        1 => format!(", and the other {}", rise_of_others_text(rise)),
        _ => format!(", and the others {}", rise_of_others_text(rise)),
    };
    format!("From {from} to {to}, {name} rose from {before} to {now}{rest}")
}

/// `by at most 20%`, or `by at most 20% or 1ms` if a very short time rose by more than that share.
fn rise_of_others_text(rise: &LoadRise) -> String {
    let factor = rise.factor_of_others();
    let mut bounds = Vec::new();
    if factor > 1.0 {
        bounds.push(format!("{}%", (100.0 * factor - 100.0).ceil()));
    }
    if rise
        .others
        .iter()
        .map(TimeRise::factor)
        .any(|other| other > factor)
    {
        bounds.push(duration_text(MIN_TIME_DISTANCE));
    }
    if bounds.is_empty() {
        "did not".to_owned()
    } else {
        format!("by at most {}", bounds.join(" or "))
    }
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
    let mut text = format!(", {}", miss_text(latest).unwrap_or_default());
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

/// Why the run has not reached its load. None if it has.
pub fn miss_text(run: &LoadRun) -> Option<String> {
    let text = match run.outcome {
        LoadOutcome::Held | LoadOutcome::Sent => return None,
        LoadOutcome::Unfinished => "the test did not finish",
        LoadOutcome::GaveWay => "the target gave way in its highest steps",
        LoadOutcome::Missed(Shortfall::Threshold) => {
            return missed_threshold_text(run)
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
fn missed_threshold_text(run: &LoadRun) -> Option<String> {
    let columns = run.columns();
    let metrics = &run.run.file.metrics;
    let names = test_names(
        metrics
            .thresholds()
            .into_iter()
            .map(|(metric, _expression)| metric.as_str()),
    );
    let mut missed = Vec::new();
    for (metric, fields) in &metrics.0 {
        let expressions = fields.thresholds.iter();
        for (expression, _is_missed) in expressions.filter(|(_text, is_missed)| **is_missed) {
            let column = columns.iter().find(|column| {
                column.has_threshold
                    && column.name.metric == *metric
                    && limited_statistic(expression) == Some(&column.name.statistic)
            });
            let cell = column.and_then(|column| column.cells.values().next());
            let subject = names.metric(&clean_text(metric));
            let mut text = format!("{subject} missed {}", clean_text(expression.trim()));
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
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::history::StoredBuilds;
    use crate::history::load_tests::builds;

    fn last_rise(stored: &StoredBuilds) -> String {
        let owners = stored.by_owner();
        let loads = &Loads::for_all_tests(&owners[0])[0];
        let rise = loads.rise_in(stored.runs.last().unwrap());
        rise.as_ref().map_or_default(rise_text)
    }

    #[test]
    fn a_raised_load_is_held_against_the_last_build_of_the_next_lower_one() {
        let rise = |from: u32, before: &str, now: &str| {
            format!("From {from}/s to 60/s, pay's p(95) rose from {before} to {now}")
        };
        for (words, expected) in [
            ("20 40 60m", rise(40, "140ms", "1.54s")),
            ("40 20 60", rise(40, "140ms", "160ms")),
            ("40m 40l 80 20 60", rise(40, "140ms", "160ms")),
            ("20 40a 60a 60", rise(20, "120ms", "160ms")),
            ("40m 60", "From 40/s to 60/s, no test's time rose by more than 1ms".to_owned()),
            ("40m 60h", String::new()),
            ("40 60 60", String::new()),
            ("40 80 60", String::new()),
            ("40 60a", String::new()),
        ] {
            assert_eq!(last_rise(&builds(words)), expected, "{words}");
        }
    }

    /// Each test has its median and its p(95). The one without a name is the total.
    fn pack(rate: u32, tests: &[(&str, f64, f64)]) -> PastRun {
        let mut metrics =
            json!({"http_req_duration": {"count": 900, "med": rate, "p(95)": 2 * rate}});
        for (name, median, p95) in tests {
            let tags = if name.is_empty() {
                String::new()
            } else {
                format!("{{scenario:{name}}}")
            };
            let count = if name.is_empty() { 600 } else { 300 };
            metrics[format!("http_req_duration{tags}")] = json!({"count": count, "med": median, "p(95)": p95, "thresholds": {"p(95)>=0": false}});
        }
        let fields = json!({
            "subject": "shop.js", "stage": "main", "startAt": format!("2026-12-01T02:{}:00Z", rate / 2), "exitCode": 0,
            "scenarios": [{"name": "a", "plannedSeconds": 10, "planned": 10 * rate}],
        });
        PastRun::read(fixtures::run(json!({"metrics": metrics, "tminus": fields}))).unwrap()
    }

    #[test]
    fn a_raised_load_names_the_test_whose_time_rose_most() {
        let before = [
            ("", 45.0, 100.0),
            ("browse", 40.0, 50.0),
            ("pay", 200.0, 343.0),
            ("ping", 0.2, 0.3),
        ];
        let pay = ("pay", 2000.0, 3200.0);
        let slower = "pay's p(95) rose from 343ms to 3.2s";
        for (now, expected) in [
            (
                vec![pay, ("browse", 41.0, 60.0), ("ping", 0.2, 0.3)],
                format!("{slower}, and the others by at most 20%"),
            ),
            (
                vec![pay, ("browse", 50.0, 50.0), ("ping", 0.2, 0.9)],
                format!("{slower}, and the others by at most 25% or 1ms"),
            ),
            (
                vec![pay, ("browse", 40.0, 45.0), ("", 900.0, 3100.0)],
                format!("{slower}, and the other did not"),
            ),
            (
                vec![("pay", 400.0, 420.0), ("new", 900.0, 990.0)],
                "pay's median rose from 200ms to 400ms".to_owned(),
            ),
            (
                vec![("pay", 280.0, 350.0), ("browse", 40.0, 60.0)],
                "pay's median rose from 200ms to 280ms, and the other by at most 20%".to_owned(),
            ),
            (
                vec![("browse", 40.0, 45.0), ("", 900.0, 3100.0)],
                "p(95) of http_req_duration rose from 100ms to 3.1s, and the other did not"
                    .to_owned(),
            ),
            (vec![], "p(95) of http_req_duration rose from 100ms to 120ms".to_owned()),
        ] {
            let runs = vec![pack(40, &before), pack(60, &now)];
            let text = last_rise(&StoredBuilds { runs, records: Vec::new() });
            assert_eq!(text, format!("From 40/s to 60/s, {expected}"));
        }
    }

    #[test]
    fn the_answer_names_the_highest_load_that_held_and_what_came_after() {
        let held = "48 iterations/s held, last in build 2, with 2 runners";
        let missed = "pay missed p(95)<500 with 1.54s";
        for (words, expected) in [
            ("32 48", format!("{held}.")),
            ("32m 48g", format!("{held}.")),
            ("32 48 32m", format!("{held}, but at 32/s, in build 3, {missed}.")),
            ("32 48 32m 16", format!("{held}, but at 32/s, in build 3, {missed}.")),
            ("32 48 32m 32", format!("{held}.")),
            ("32 48 16m 32", format!("{held}.")),
            (
                "32 48 48h 32m",
                format!(
                    "{held}, but at that load, in build 3, requests or iterations hung, and at 32/s, in build 4, {missed}."
                ),
            ),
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
