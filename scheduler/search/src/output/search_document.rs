//! Builds the content of the report on a search for the highest load (`--find-limit`). A search consists of trials,
//! each of which runs the test with part of the script's load.

use program::units::{counted, duration_text, number_text};
use report::document::facts::facts;
use report::document::key_metrics::KeyMetric;
use report::document::{Document, MarkedLine, Part, Row, Table, VerdictKind};
use report::{HTML_REPORT_FILE, share_text};

use super::answer_text::{
    Mark, amount_text, answer_mark, answer_text, lines_above_answer, load_text, target_text,
    trial_mark, trial_text,
};
use super::chart::{AxisScale, Chart, Point};
use crate::{Search, Trial};

pub fn document(search: &Search) -> Document {
    let latency = chart(
        search,
        "95th percentile of latency over load",
        AxisScale::Logarithmic,
        duration_text,
        |trial| trial.measured.p95,
    );
    let failures = chart(
        search,
        "Failed requests, and dropped or interrupted iterations, in %",
        AxisScale::Linear,
        percent_text,
        percent_failed_or_dropped,
    );
    Document {
        name: search.test_name.clone(),
        verdict: answer_text(search),
        verdict_kind: verdict_kind(search),
        events: Vec::new(),
        lines: lines(search),
        // There are no separate lines about the target, because each trial's row says what the target lacked.
        target: None,
        facts: search.metadata().map_or_default(facts),
        parts: vec![
            Part::Metrics(key_metrics(search)),
            Part::Charts(latency.draw()),
            Part::Charts(failures.draw()),
            Part::Table(table_of_trials(search)),
        ],
    }
}

/// A percentage with at most one decimal, such as `2.5%`.
fn percent_text(percent: f64) -> String {
    let rounded = (10.0 * percent).round() / 10.0;
    format!("{}%", number_text(rounded))
}

fn percent_failed_or_dropped(trial: &Trial) -> Option<f64> {
    let failed_share = trial.measured.failed.requests;
    let dropped_share = trial.measured.left_out_share;
    Some(100.0 * (failed_share + dropped_share + trial.measured.interrupted_share))
}

/// The kind of answer, which determines its colour and its symbol.
pub fn verdict_kind(search: &Search) -> VerdictKind {
    if search.ending.is_none() {
        return VerdictKind::Unfinished;
    }
    match answer_mark(search) {
        Mark::Good => search.verdict().into(),
        Mark::Bad => VerdictKind::Failed,
        Mark::Unsure => VerdictKind::Unknown,
    }
}

/// The lines that accompany the answer: any caveats, and the number of trials.
fn lines(search: &Search) -> Vec<MarkedLine> {
    let mut lines = lines_above_answer(search);
    let mut text = format!(
        "A search for the highest sustained load, with {}",
        counted(search.trials.len(), "trial")
    );
    if search.ending.is_none() {
        text += " so far. It is still running, and this page refreshes automatically";
    }
    lines.push(MarkedLine { mark: "", text: text + "." });
    lines
}

/// The key numbers of the search, as far as they are known.
fn key_metrics(search: &Search) -> Vec<KeyMetric> {
    let answer = search.answer();
    let mut key_metrics = Vec::new();
    if let Some(bound) = answer.holds {
        key_metrics.push(key_metric("Holds", load_text(search.unit, bound.load)));
    }
    if let Some(bound) = answer.fails {
        key_metrics.push(key_metric("Does not hold", load_text(search.unit, bound.load)));
    }
    if let Some(load) = answer.whole_load {
        // Unlike the others, this load is extrapolated.
        let text = format!("about {}", load_text(search.unit, load));
        key_metrics.push(key_metric("The script's full load", text));
    }
    if let Some(runners) = answer.runners_needed {
        key_metrics
            .push(key_metric("Runners needed for the full load", format!("about {runners}")));
    }
    key_metrics
}

/// A key number that has no threshold, and is not one of k6's own metrics.
fn key_metric(name: &'static str, text: String) -> KeyMetric {
    KeyMetric { name, text, has_failed: false, is_in_k6: false }
}

fn table_of_trials(search: &Search) -> Table {
    let rows: Vec<_> = search
        .trials
        .iter()
        .map(|trial| trial_row(search, trial))
        .collect();
    // The first cell of each row is its name, which comes before these columns.
    let columns = ["part of the load", search.unit.name(), "served per second", "median", "p(95)"];
    let all_rows = usize::MAX;
    Table::new("Trials", &columns, rows).with_rows_in_log(all_rows)
}

fn trial_row(search: &Search, trial: &Trial) -> Row {
    // Such as `, when cart had no CPU left`, or empty.
    let target_shortages = target_text(search, trial);
    let cells = vec![
        format!("Trial {}: {}{}", trial.number, trial_text(trial), target_shortages),
        share_text(trial.part.share()),
        amount_text(search.load(trial)),
        amount_text(trial.measured.rate),
        trial.measured.median.map_or_default(duration_text),
        trial.measured.p95.map_or_default(duration_text),
    ];
    let mark = trial_mark(trial).symbol();
    Row { link: page_of_trial(search, trial), ..Row::new(mark, cells) }
}

/// A chart with a point for each trial, and the load on the x axis.
///
/// - `label`: formats a value on the y axis.
/// - `value`: a trial's value on the y axis, if it has one.
fn chart(
    search: &Search,
    title: &'static str,
    scale: AxisScale,
    label: fn(f64) -> String,
    value: impl Fn(&Trial) -> Option<f64>,
) -> Chart {
    let point = |trial: &Trial| {
        let height = value(trial)?;
        let load = search.load(trial);
        let load_text = load_text(search.unit, load);
        Some(Point {
            load,
            height,
            mark: trial_mark(trial),
            text: format!("{load_text}: {}, {}", label(height), trial_text(trial)),
            link: page_of_trial(search, trial),
        })
    };
    let points: Vec<_> = search.trials.iter().filter_map(point).collect();
    let answer = search.answer();
    // The maximum load is between the one that holds and the one that fails, so the chart shades this range.
    let gap = match (answer.holds, answer.fails) {
        (Some(holds), Some(fails)) => Some((holds.load, fails.load.max(holds.load))),
        _ => None,
    };
    Chart { title, unit: search.unit.name(), scale, label, points, gap }
}

/// The path of a trial's page, relative to the search's page.
fn page_of_trial(search: &Search, trial: &Trial) -> Option<String> {
    let relative = trial
        .directory
        .as_ref()?
        .strip_prefix(&search.directory)
        .ok()?;
    Some(relative.join(HTML_REPORT_FILE).display().to_string())
}
