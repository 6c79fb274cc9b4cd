//! The words of `history.html` and `history.csv`.

use crate::history::{Build, BuildTable, Cell, Column, PastRun, RunStatus, RunnerCount, Shift};
use crate::values::ValueName;
use chrono::{DateTime, Utc};
use program::units::{self, counted};
use protocol::clean::clean_text;
use protocol::{MAIN, exit};
use results::summary_file::Change;
use results::{EarlierRun, Pipeline, RunnerResource, Topic, ValueUnit};

use report::wording::common::request_names::{public_metric, public_name};
use report::wording::load::totals_text::value_text;

/// A sentence only counts any further values, which the table shows.
const SHIFTS_IN_SENTENCE: usize = 3;

/// What tells each test of a table from the others, such as `test 2, cart.js`. Empty for the only main test.
pub fn test_labels(table: &BuildTable) -> Vec<String> {
    let last_runs: Vec<_> = table.tests.iter().map(|test| test.last_run()).collect();
    let mut labels = Vec::new();
    for (position, run) in last_runs.iter().enumerate() {
        let of_stage =
            |runs: &[&PastRun]| runs.iter().filter(|other| other.stage == run.stage).count();
        let has_same_scripts = |other: &&&PastRun| {
            other.stage == run.stage && other.file.scripts() == run.file.scripts()
        };
        let mut words = Vec::new();
        if run.stage != MAIN && (run.file.tminus.limit.is_none() || last_runs.len() > 1) {
            words.push(run.stage.clone());
        }
        if of_stage(&last_runs) > 1 {
            words.extend(run.file.scripts());
            let namesakes = last_runs[..position]
                .iter()
                .filter(has_same_scripts)
                .count();
            if namesakes > 0 {
                words.push(format!("no. {}", namesakes + 1));
            }
        }
        labels.push(clean_text(&words.join(", ")));
    }
    labels
}

/// `cart.js: failed requests`
pub fn with_label(label: &str, text: &str) -> String {
    if label.is_empty() {
        text.to_owned()
    } else {
        format!("{label}: {text}")
    }
}

/// `p(95) of http_req_duration{scenario:pay}`, or `failed requests`
pub fn value_name(name: &ValueName) -> String {
    match &heading_lines(name)[..] {
        [metric, tags, statistic] => format!("{statistic} of {metric}{tags}"),
        [subject, statistic] => format!("{statistic} of {subject}"),
        lines => lines.concat(),
    }
}

/// A whole name. Or else a metric, its tags if it has any, and the statistic.
pub fn heading_lines(name: &ValueName) -> Vec<String> {
    let metric = public_metric(&clean_text(&name.metric));
    let statistic = match name.statistic.as_str() {
        "med" => "median".to_owned(),
        other => clean_text(other),
    };
    let request = name.request.as_deref().map(public_name);
    let whole_name = match (name.topic, metric.as_str(), statistic.as_str()) {
        (Topic::HighestLoad, ..) => "throughput at the highest load".to_owned(),
        (Topic::HeldLoad, _, unit) => format!("highest load that held, in {unit}"),
        (Topic::TimeAtHighestLoad, ..) => format!("{statistic} at the highest load"),
        (Topic::LightLoad, ..) if request.is_some() => {
            format!("{statistic} of {} at light load", request.unwrap_or_default())
        }
        (Topic::LightLoad, _, "median") => "median at light load".to_owned(),
        (Topic::Downtime, ..) => "downtime at the end".to_owned(),
        (Topic::LightLoad | Topic::Hangs, ..) => metric,
        (_, "http_req_failed", "rate") => "failed requests".to_owned(),
        (_, "checks", "rate") => "passed checks".to_owned(),
        (_, "http_reqs", "rate") => "requests".to_owned(),
        (_, "iterations", "rate") => "iterations".to_owned(),
        _ => {
            let subject = request.unwrap_or(metric);
            let (base_name, tags) = subject.split_at(subject.find('{').unwrap_or(subject.len()));
            let lines = [base_name, tags, &statistic]
                .into_iter()
                .filter(|line| !line.is_empty());
            return lines.map(str::to_owned).collect();
        }
    };
    vec![whole_name]
}

/// With three digits, which is as much as two runs can be told apart by.
pub fn number_text(column: &Column, number: f64) -> String {
    let scale = if number.abs() < 10.0 { 100.0 } else { 10.0 };
    match column.unit {
        ValueUnit::Share => format!("{}%", units::number_text(100.0 * number)),
        ValueUnit::PerSecond | ValueUnit::Plain if number.abs() >= 1.0 => {
            value_text((scale * number).round() / scale, column.unit)
        }
        unit => value_text(number, unit),
    }
}

/// `14.1/s`, or `30 (failed at 40)`
pub fn cell_text(column: &Column, cell: &Cell) -> String {
    let text = number_text(column, cell.number);
    match cell.up_to.filter(|high| *high > cell.number) {
        Some(high) => format!("{text} (failed at {})", number_text(column, high)),
        None => text,
    }
}

/// `101ms to 104ms in 12 builds`
pub fn unchanged_text(column: &Column) -> String {
    let (lowest, highest) = column.range();
    let mut numbers = vec![number_text(column, lowest), number_text(column, highest)];
    numbers.dedup();
    let mut text = format!("{} in {}", numbers.join(" to "), counted(column.cells.len(), "build"));
    if column.cells.values().all(|cell| cell.is_missed) {
        text += ", with a missed threshold";
    }
    text
}

/// `throughput at the highest load fell from 40/s to 32/s (-20%)`
pub fn change_text(change: &crate::history::Change, columns: &[Column]) -> String {
    if change.shifts.is_empty() {
        return "the plan changed to another load, mode or thresholds, so a jump says nothing about the target".to_owned();
    }
    let named = change.shifts.iter().take(SHIFTS_IN_SENTENCE);
    let mut clauses: Vec<_> = named
        .filter_map(|shift| shift_text(shift, columns))
        .collect();
    let others = change.shifts.len() - clauses.len();
    if others > 0 {
        clauses.push(format!("{} changed", counted(others, "more value")));
    }
    if change.has_lasted {
        clauses.join(", and ")
    } else {
        format!("{}, but it is too early to tell whether that lasts", clauses.join(", and "))
    }
}

fn shift_text(Shift { value, before, after, .. }: &Shift, columns: &[Column]) -> Option<String> {
    let column = columns.iter().find(|column| column.name == value.name)?;
    let verb = if after > before { "rose" } else { "fell" };
    let text = format!(
        "{} {verb} from {} to {}",
        value_name(&value.name),
        number_text(column, *before),
        number_text(column, *after)
    );
    let percent = 100.0 * (after - before) / before;
    // A percentage of a share is ambiguous, and that of a load that held only measures the plan's steps.
    let is_telling =
        column.unit != ValueUnit::Share && value.name.metric != "held_load" && percent.is_finite();
    Some(if is_telling { format!("{text} ({percent:+.0}%)") } else { text })
}

pub struct BuildVerdict {
    pub text: String,
    /// The class in report.css that sets its colour.
    pub class: &'static str,
}

pub fn build_verdict(build: &Build) -> BuildVerdict {
    let (text, class) = match build.status() {
        _ if build.has_only_warmed_up() => ("only warmed up", "unfinished"),
        RunStatus::Passed => ("passed", "passed"),
        RunStatus::PassedWithWarnings => ("passed with warnings", "doubtful"),
        RunStatus::Accepted => ("accepted", "doubtful"),
        RunStatus::FailedAtLimit => ("failed at its limit", "failed"),
        RunStatus::Regressed => ("failed the gate", "failed"),
        RunStatus::ThresholdFailed => ("failed", "failed"),
        RunStatus::FailedWith(exit::INCOMPLETE) => ("failed (incomplete)", "failed"),
        RunStatus::FailedWith(exit::ABORTED) => ("failed (aborted)", "failed"),
        RunStatus::FailedWith(code) => (&*format!("failed with exit code {code}"), "failed"),
    };
    BuildVerdict { text: text.to_owned(), class }
}

/// The last line of a build's log, as it was stored. None for a green build, and for an old result that lacks it.
pub fn last_line(build: &Build) -> Option<String> {
    let is_green = build.status() == RunStatus::Passed;
    (!is_green && !build.last_line().is_empty()).then(|| clean_text(build.last_line()))
}

/// `4`, `3 of 4` if one did not start, or `4 (1 lost)`
pub fn runner_count_text(RunnerCount { wanted, started, lost }: RunnerCount) -> String {
    let mut text = started.to_string();
    if started != wanted {
        text += &format!(" of {wanted}");
    }
    if lost > 0 {
        text += &format!(" ({lost} lost)");
    }
    text
}

/// `short of CPU and ports`. None if the runners lacked nothing.
pub fn shortage_text(run: &PastRun) -> Option<String> {
    let names: Vec<_> = run
        .lacked_resources()
        .into_iter()
        .map(resource_name)
        .collect();
    (!names.is_empty()).then(|| format!("short of {}", names.join(" and ")))
}

fn resource_name(resource: RunnerResource) -> &'static str {
    match resource {
        RunnerResource::Cpu => "CPU",
        RunnerResource::Ports => "ports",
        RunnerResource::OpenFiles => "open files",
    }
}

/// Follows the sentence about a change between two runs. None if their runners lacked nothing.
pub fn shortage_sentence(before: &PastRun, after: &PastRun) -> Option<String> {
    let what = match (shortage_text(before), shortage_text(after)) {
        (None, None) => return None,
        (None, Some(now)) => format!("{now} in this run"),
        (Some(earlier), None) => format!("{earlier} in the run before"),
        (Some(earlier), Some(now)) if earlier == now => {
            format!("{now} in this run and the one before")
        }
        (Some(earlier), Some(now)) => format!("{now} in this run, and {earlier} in the one before"),
    };
    Some(format!("A runner was {what}, so the cause may not be the target."))
}

/// `worse than build 41`. None unless the run's comparison saw a change. `run_before`: the test's run before it.
pub fn comparison_text(run: &PastRun, run_before: Option<&PastRun>) -> Option<String> {
    let words = match run.file.tminus.change? {
        Change::Better => "better than",
        Change::Worse => "worse than",
        Change::Mixed => "better and worse than",
        Change::Same => return None,
    };
    let baseline = match &run.compared_with()[..] {
        [] => "earlier runs".to_owned(),
        [only] => earlier_run_text(only, run, run_before),
        several => format!("the median of {} runs", several.len()),
    };
    Some(format!("{words} {baseline}"))
}

fn earlier_run_text(earlier: &EarlierRun, run: &PastRun, run_before: Option<&PastRun>) -> String {
    let number = earlier.pipeline.build_number();
    // A build can run one test several times.
    if number.is_some() && number != run.pipeline().build_number() {
        return build_text(&earlier.pipeline);
    }
    let Some(start_at) = earlier.start_at else {
        return "a summary of k6".to_owned();
    };
    if run_before.is_some_and(|before| before.start_at == start_at) {
        "the run before".to_owned()
    } else {
        format!("the run of {}", time_text(start_at))
    }
}

/// `build 41`, or only `build` if its number is unknown.
pub fn build_text(pipeline: &Pipeline) -> String {
    match pipeline.build_number() {
        Some(number) => format!("build {number}"),
        None => "build".to_owned(),
    }
}

/// `build 41`, or else its time.
pub fn short_build_text(build: &Build) -> String {
    let pipeline = build.pipeline();
    if pipeline.build_number().is_some() {
        build_text(&pipeline)
    } else {
        time_text(build.time())
    }
}

pub fn time_text(time: DateTime<Utc>) -> String {
    time.format("%-d %b %H:%M").to_string()
}
