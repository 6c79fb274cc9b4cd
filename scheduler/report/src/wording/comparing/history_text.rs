//! The words of `history.html`.

use chrono::{DateTime, Utc};
use compare::history::{
    HistoryEvent, HistoryEventKind, Measure, PastRun, Reading, RunStatus, RunnerCount, Shift,
};
use program::units::{counted, number_text, short_duration_text};
use protocol::clean::clean_text;
use protocol::exit;
use results::summary_file::Change;
use results::{EarlierRun, Pipeline, RunnerResource};

use crate::wording::load::step_text::load_unit;

/// A sentence only counts any further values, which the charts show.
const SHIFTS_IN_SENTENCE: usize = 2;

pub struct MeasureNames {
    pub title: &'static str,
    pub in_sentence: &'static str,
    pub column: &'static str,
}

pub fn names(measure: &Measure) -> MeasureNames {
    let (title, in_sentence, column) = match measure {
        Measure::Limit(_) => {
            ("Highest sustained load", "the highest sustained load", "sustained load")
        }
        Measure::Capacity => (
            "Good requests per second at the highest load",
            "throughput at the highest load",
            "good/s at the highest load",
        ),
        Measure::HeldLoad(_) => ("Load that held", "the load that held", "load that held"),
        Measure::MedianAtLightLoad => {
            ("Median at light load", "the median at light load", "median at light load")
        }
        Measure::FailedShare => ("Failed requests", "failed requests", "failed"),
        Measure::FailedChecks => ("Failed checks", "failed checks", "failed checks"),
        Measure::Median => ("Median request duration", "the median", "median"),
        Measure::P95 => ("95th percentile of request duration", "the p(95)", "p(95)"),
        Measure::SlowestP95 => (
            "95th percentile of the slowest runner",
            "the slowest runner's p(95)",
            "slowest p(95)",
        ),
        Measure::P95OfIterations => (
            "95th percentile of iteration duration",
            "the p(95) of iterations",
            "p(95) of iterations",
        ),
        Measure::RequestRate => ("Requests per second", "requests", "requests"),
        Measure::PeakRate => ("Requests per second at the peak", "the peak", "peak"),
        Measure::IterationRate => ("Iterations per second", "iterations", "iterations"),
        Measure::CompletedShare => {
            ("Planned iterations completed", "completed iterations", "completed")
        }
    };
    MeasureNames { title, in_sentence, column }
}

/// The unit of a load, which is too long for an axis.
pub fn long_unit(measure: &Measure) -> Option<&str> {
    match measure {
        Measure::Limit(unit) => Some(unit),
        Measure::HeldLoad(kind) => Some(load_unit(*kind)),
        _ => None,
    }
}

/// Without the [`long_unit`].
pub fn short_text(measure: &Measure, value: f64) -> String {
    let scale = if value < 10.0 { 100.0 } else { 10.0 };
    let rounded = number_text((scale * value).round() / scale);
    match measure {
        Measure::Limit(_) | Measure::HeldLoad(_) => rounded,
        Measure::Capacity | Measure::RequestRate | Measure::PeakRate | Measure::IterationRate => {
            format!("{rounded}/s")
        }
        Measure::FailedShare | Measure::FailedChecks | Measure::CompletedShare => {
            format!("{}%", number_text(100.0 * value))
        }
        Measure::MedianAtLightLoad
        | Measure::Median
        | Measure::P95
        | Measure::SlowestP95
        | Measure::P95OfIterations => short_duration_text(value),
    }
}

pub fn value_text(measure: &Measure, value: f64) -> String {
    match long_unit(measure) {
        Some(unit) => format!("{} {unit}", short_text(measure, value)),
        None => short_text(measure, value),
    }
}

/// `14.1/s`, or `30 VUs (failed at 40)`
pub fn reading_text(measure: &Measure, reading: Reading) -> String {
    let value = value_text(measure, reading.value);
    match reading.up_to.filter(|high| *high > reading.value) {
        Some(high) => format!("{value} (failed at {})", short_text(measure, high)),
        None => value,
    }
}

/// `throughput at the highest load fell from 40/s to 32/s (-20%)`
pub fn event_text(event: &HistoryEvent) -> String {
    let mut clauses: Vec<_> = event
        .shifts
        .iter()
        .take(SHIFTS_IN_SENTENCE)
        .map(shift_text)
        .collect();
    let others = event.shifts.len() - clauses.len();
    if others > 0 {
        clauses.push(format!("{} changed", counted(others, "more value")));
    }
    let changes = clauses.join(", and ");
    match event.kind {
        HistoryEventKind::LastingChange => changes,
        HistoryEventKind::RecentChange => format!("{changes}, but it is too early to tell whether that lasts"),
        HistoryEventKind::NewPlan => "the plan changed to another load or other thresholds, so a jump in the charts says nothing about the target".to_owned(),
    }
}

fn shift_text(Shift { measure, before, after, .. }: &Shift) -> String {
    let name = names(measure).in_sentence;
    let verb = if after > before { "rose" } else { "fell" };
    let text = format!(
        "{name} {verb} from {} to {}",
        short_text(measure, *before),
        value_text(measure, *after)
    );
    let percent = 100.0 * (after - before) / before;
    // A percentage of a share is ambiguous, and that of a load only measures the plan's steps.
    let is_telling = !matches!(
        measure,
        Measure::HeldLoad(_)
            | Measure::FailedShare
            | Measure::FailedChecks
            | Measure::CompletedShare
    );
    if is_telling && percent.is_finite() {
        format!("{text} ({percent:+.0}%)")
    } else {
        text
    }
}

pub struct RunVerdict {
    pub text: String,
    /// The class in report.css that sets its colour.
    pub class: &'static str,
}

pub fn run_verdict(run: &PastRun) -> RunVerdict {
    let (text, class) = match run.status() {
        RunStatus::Passed => ("passed", "passed"),
        RunStatus::PassedWithWarnings => ("passed with warnings", "doubtful"),
        RunStatus::FailedAtLimit => ("failed at its limit", "failed"),
        RunStatus::Regressed => ("failed the gate", "failed"),
        RunStatus::ThresholdFailed => ("failed", "failed"),
        RunStatus::FailedWith(exit::INCOMPLETE) => ("failed (incomplete)", "failed"),
        RunStatus::FailedWith(exit::ABORTED) => ("failed (aborted)", "failed"),
        RunStatus::FailedWith(code) => (&*format!("failed with exit code {code}"), "failed"),
    };
    RunVerdict { text: text.to_owned(), class }
}

/// The last line of the run's log, as it was stored. None for a green run, and for an old result that lacks it.
pub fn last_line(run: &PastRun) -> Option<String> {
    let line = &run.file.tminus.verdict;
    let is_green = run.status() == RunStatus::Passed;
    (!is_green && !line.is_empty()).then(|| clean_text(line))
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

/// With `--start-only`, each run was compared with the one before it, which shows a change before it has lasted.
pub fn change_text(run: &PastRun) -> Option<&'static str> {
    match run
        .file
        .tminus
        .change
        .filter(|_| run.file.is_start_only())?
    {
        Change::Better => Some("better"),
        Change::Worse => Some("worse"),
        Change::Mixed => Some("mixed"),
        Change::Same => None,
    }
}

/// What a run is better or worse than, such as `build 41`. `run_before`: the one in the row below it.
pub fn baseline_text(run: &PastRun, run_before: Option<&PastRun>) -> String {
    match &run.compared_with()[..] {
        [] => "an earlier run".to_owned(),
        [only] => earlier_run_text(only, run, run_before),
        several => format!("the median of {} runs", several.len()),
    }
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

pub fn run_time(run: &PastRun) -> String {
    time_text(run.start_at)
}

fn time_text(time: DateTime<Utc>) -> String {
    time.format("%-d %b %H:%M").to_string()
}
