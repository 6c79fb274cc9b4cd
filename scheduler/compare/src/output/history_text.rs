//! The words of `history.html` and `history.csv`.

use chrono::{DateTime, Utc};
use program::units::{self, counted, duration_text};
use protocol::clean::clean_text;
use protocol::{MAIN, exit};
use record::summary_file::OverallChange;
use record::{EarlierRun, Meaning, Pipeline, RunRecord, ValueUnit};
use report::TestNames;
use report::wording::common::request_names::{public_metric, public_name};
use report::wording::common::values::rounded_text;
use report::wording::load::totals_text::value_text;
use results::{RunnerResource, Topic};

use crate::history::{
    Build, BuildChange, BuildTable, Cell, Column, PastRun, PlannedLoad, RunStatus, RunnerCount,
    Shift, TestHistory,
};
use crate::values::ValueName;

/// A sentence only counts any further values, which the table shows.
const SHIFTS_IN_SENTENCE: usize = 3;
/// More builds than these are only counted.
const BUILDS_IN_SENTENCE: usize = 3;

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

pub fn test_names<'a>(metrics: impl IntoIterator<Item = &'a str>) -> TestNames {
    let metrics: Vec<_> = metrics.into_iter().map(clean_text).collect();
    TestNames::new(metrics.iter().map(String::as_str))
}

pub fn names_in_columns<'a>(columns: impl IntoIterator<Item = &'a Column>) -> TestNames {
    test_names(
        columns
            .into_iter()
            .map(|column| column.name.metric.as_str()),
    )
}

/// For a sentence or a chart: `pay's p(95)`, or `requests while sending`.
pub fn column_name(column: &Column, names: &TestNames) -> String {
    let name = &column.name;
    let metric = clean_text(&name.metric);
    let is_of_test = name.request.is_none() && names.test(&metric).is_some();
    let text = match name.topic {
        Topic::Total if is_of_test => names.value(&metric, &statistic_text(name)),
        Topic::Judged if is_of_test => {
            names.value(&metric, &format!("judged {}", statistic_text(name)))
        }
        Topic::Threshold => format!("misses of {}", public_metric(&metric)),
        _ => value_name(name),
    };
    with_period(text, column)
}

/// For a table or a legend. Each is short, such as `pay p(95)`, unless that would make two of them alike.
pub fn headings(columns: &[&Column]) -> Vec<String> {
    let names = names_in_columns(columns.iter().copied());
    let all: Vec<_> = columns
        .iter()
        .map(|column| short_heading(column, &names))
        .collect();
    let unique = |(column, short): (&&Column, &String)| {
        let is_unique = all.iter().filter(|other| *other == short).count() == 1;
        with_period(if is_unique { short.clone() } else { value_name(&column.name) }, column)
    };
    columns.iter().zip(&all).map(unique).collect()
}

fn short_heading(column: &Column, names: &TestNames) -> String {
    let name = &column.name;
    let metric = clean_text(&name.metric);
    let is_of_test = name.request.is_none() && TestNames::default().test(&metric).is_some();
    match names.test(&metric) {
        Some(test) if is_of_test && name.topic == Topic::Total => {
            let words: Vec<_> = test.split(' ').map(without_origin).collect();
            format!("{} {}", words.join(" "), statistic_text(name))
        }
        _ if is_of_test || name.topic == Topic::Threshold => column_name(column, names),
        _ => short_value_name(name),
    }
}

fn with_period(name: String, column: &Column) -> String {
    if column.is_rate_while_sending {
        format!("{name} while sending")
    } else {
        name
    }
}

fn statistic_text(name: &ValueName) -> String {
    match name.statistic.as_str() {
        "med" => "median".to_owned(),
        other => clean_text(other),
    }
}

/// With k6's names: `p(95) of http_req_duration{scenario:pay}`, or `failed requests`.
pub fn value_name(name: &ValueName) -> String {
    match &name_parts(name)[..] {
        [metric, tags, statistic] => format!("{statistic} of {metric}{tags}"),
        [subject, statistic] => format!("{statistic} of {subject}"),
        parts => parts.concat(),
    }
}

/// `pay failed` for the rate of `http_req_failed{scenario:pay}`
fn short_value_name(name: &ValueName) -> String {
    let parts = name_parts(name);
    let [metric, tags @ .., statistic] = &parts[..] else {
        return parts.concat();
    };
    let mut words: Vec<&str> = tags
        .iter()
        .flat_map(|tags| {
            tags.trim_start_matches('{')
                .trim_end_matches('}')
                .split(',')
        })
        .map(|tag| tag.split_once(':').map_or(tag, |(_name, value)| value))
        .collect();
    match (metric.as_str(), statistic.as_str()) {
        ("http_req_duration", _) => words.push(statistic),
        ("http_req_failed", "rate") => words.push("failed"),
        ("checks", "rate") => words.push("checks"),
        _ => words.extend(
            metric
                .split(' ')
                .map(without_origin)
                .chain([statistic.as_str()]),
        ),
    }
    words.join(" ")
}

/// `/orders` for `https://shop/orders`. Any other word stays as it is.
fn without_origin(word: &str) -> &str {
    let path = word
        .split_once("://")
        .and_then(|(_scheme, rest)| rest.get(rest.find('/')?..));
    path.unwrap_or(word)
}

/// A whole name. Or else a metric, its tags if it has any, and the statistic.
fn name_parts(name: &ValueName) -> Vec<String> {
    let metric = public_metric(&clean_text(&name.metric));
    let statistic = statistic_text(name);
    let request = name.request.as_deref().map(public_name);
    let whole_name = match (name.topic, metric.as_str(), statistic.as_str()) {
        (Topic::Judged, ..) => format!("judged {statistic} of {metric}"),
        (Topic::Capacity, ..) => metric,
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
            let parts = [base_name, tags, &statistic]
                .into_iter()
                .filter(|part| !part.is_empty());
            return parts.map(str::to_owned).collect();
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

/// `101ms to 104ms in 12 builds; median: 80ms`. `chart`: a value, and its median if it has one.
pub fn unchanged_text(chart: &[&Column]) -> String {
    let mut text =
        format!("{} in {}", range_text(chart[0]), counted(chart[0].cells.len(), "build"));
    for median in &chart[1..] {
        text += &format!("; median: {}", range_text(median));
    }
    if chart
        .iter()
        .any(|column| column.cells.values().all(|cell| cell.is_missed))
    {
        text += ", with a missed threshold";
    }
    text
}

fn range_text(column: &Column) -> String {
    let (lowest, highest) = column.range();
    let mut numbers = vec![number_text(column, lowest), number_text(column, highest)];
    numbers.dedup();
    numbers.join(" to ")
}

/// `pay's p(95) rose from 194ms to 330ms (+70% against build 106)`. It follows the name of the change's own build.
pub fn change_text(change: &BuildChange, test: &TestHistory, builds: &[Build]) -> String {
    let names = names_in_columns(&test.columns);
    let mut clauses = Vec::new();
    let mut last_named = None;
    for shift in change.shifts.iter().take(SHIFTS_IN_SENTENCE) {
        let Some(column) = test.column(&shift.value.name) else {
            continue;
        };
        let mut details: Vec<_> = percent_text(shift, column).into_iter().collect();
        let shown = [shift.from.build, shift.to.build];
        if last_named.replace(shown) != Some(shown) {
            details.push(builds_text(shift, builds));
        }
        let text = move_text(column, &names, shift.from.number, shift.to.number);
        clauses.push(if details.is_empty() {
            text
        } else {
            format!("{text} ({})", details.join(" "))
        });
    }
    let others = change.shifts.len() - clauses.len();
    if others > 0 {
        clauses.push(format!("{} changed", counted(others, "more value")));
    }
    if change.is_for_good() {
        clauses.join(", and ")
    } else {
        format!("{}, but it is too early to tell whether that lasts", clauses.join(", and "))
    }
}

/// `38 → 57 iterations/s`
pub fn other_plan_text(before: &PastRun, after: &PastRun) -> String {
    let files = [&*before.file, &*after.file];
    let mut changes = Vec::new();
    let mut add = |unit: &str, text: fn(&RunRecord) -> String| {
        let [old, new] = files.map(text);
        if old != new {
            changes.push(format!("{old} → {new}{unit}"));
        }
    };
    add(" iterations/s", |run| rounded_text(PlannedLoad::new(run).rate));
    add(" VUs", |run| rounded_text(PlannedLoad::new(run).vus));
    add(" iterations", |run| rounded_text(PlannedLoad::new(run).iterations));
    add("", |run| {
        if run.is_start_only() { "--start-only" } else { "default mode" }.to_owned()
    });
    add(" of --skip-first", |run| duration_text(1e3 * run.skipped().as_secs_f64()));
    if changes.is_empty() {
        let [old, new] = files;
        let what = if old.metrics.thresholds() != new.metrics.thresholds() {
            "other thresholds"
        } else if old.is_interleaved() != new.is_interleaved() {
            "other turns of the runners"
        } else {
            "other scenarios, durations or ramps"
        };
        return what.to_owned();
    }
    changes.join(", ")
}

/// None if a value has changed for good.
pub fn no_change_sentence(tests: &[&TestHistory]) -> Option<String> {
    let mut changes = tests.iter().flat_map(|test| &test.changes);
    if changes.any(BuildChange::is_for_good) {
        return None;
    }
    let start = if tests.iter().any(|test| test.has_several_plans()) {
        "Between builds with the same plan, there is"
    } else {
        "There is"
    };
    Some(if tests.iter().any(|test| test.can_show_lasting_change()) {
        format!("{start} no lasting change.")
    } else {
        format!("{start} no lasting change so far, but that takes more builds to tell.")
    })
}

fn move_text(column: &Column, names: &TestNames, before: f64, now: f64) -> String {
    let verb = if now > before { "rose" } else { "fell" };
    let [before, now] = [before, now].map(|number| number_text(column, number));
    format!("{} {verb} from {before} to {now}", column_name(column, names))
}

fn percent_text(Shift { value, from, to, .. }: &Shift, column: &Column) -> Option<String> {
    let percent = 100.0 * (to.number - from.number) / from.number;
    // A percentage of a share is ambiguous, and that of a load that held only measures the plan's steps.
    let is_telling =
        column.unit != ValueUnit::Share && value.name.metric != "held_load" && percent.is_finite();
    is_telling.then(|| format!("{percent:+.0}%"))
}

fn builds_text(shift: &Shift, builds: &[Build]) -> String {
    let [from, to] = [shift.from, shift.to].map(|reading| short_build_text(&builds[reading.build]));
    if shift.to.build == shift.build {
        format!("against {from}")
    } else {
        format!("from {from} to {to}")
    }
}

pub struct BuildVerdict {
    pub text: String,
    /// The class in report.css that sets its colour.
    pub class: &'static str,
}

pub fn build_verdict(build: &Build) -> BuildVerdict {
    let (text, class) = match build.status() {
        _ if build.is_unfinished() => ("unfinished", "failed"),
        _ if build.has_never_started() => ("never started", "failed"),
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
    short_of(&run.lacked_resources())
}

fn short_of(resources: &[RunnerResource]) -> Option<String> {
    let names: Vec<_> = resources.iter().copied().map(resource_name).collect();
    (!names.is_empty()).then(|| format!("short of {}", names.join(" and ")))
}

fn resource_name(resource: RunnerResource) -> &'static str {
    match resource {
        RunnerResource::Cpu => "CPU",
        RunnerResource::Ports => "ports",
        RunnerResource::OpenFiles => "open files",
    }
}

/// A lack of CPU often lasts for many builds, so the page says it once. None if no main test had one.
pub fn cpu_sentence(builds: &[Build]) -> Option<String> {
    let is_starved = |run: &&PastRun| !run.is_warm_up() && run.file.was_short_of_cpu();
    let names: Vec<_> = builds
        .iter()
        .filter(|build| build.runs.iter().any(is_starved))
        .map(short_build_text)
        .collect();
    let which = match names.len() {
        0 => return None,
        1..=BUILDS_IN_SENTENCE => names.join(", "),
        count => format!("{count} of {} builds", builds.len()),
    };
    Some(format!(
        "A runner was short of CPU ({which}), so those times and rates may not be the target's."
    ))
}

/// Follows the sentence about a change between two runs. None if their runners lacked nothing that makes requests fail.
pub fn shortage_sentence(before: &PastRun, after: &PastRun) -> Option<String> {
    let [earlier, now] = [before, after].map(|run| {
        let mut resources = run.lacked_resources();
        resources.retain(|resource| *resource != RunnerResource::Cpu);
        short_of(&resources)
    });
    let what = match (earlier, now) {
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

/// `worse than build 41`. None unless the comparison of the test's run in this build saw a change.
pub fn comparison_text(test: &TestHistory, build: usize) -> Option<String> {
    let run = test.runs[&build];
    let earlier = || test.runs.range(..build).rev().map(|(_build, run)| *run);
    let name = |other: &EarlierRun| earlier_run_text(other, run, earlier().next());
    let usual = match &run.compared_with[..] {
        [] => "earlier runs".to_owned(),
        [only] => name(only),
        several => format!("the median of {} runs", several.len()),
    };
    let latest = only_run_that_beat(run, earlier()).map(|latest| name(&latest));
    let gain = gain_text(test, build).map_or_default(|text| format!(" ({text})"));
    Some(match (run.file.tminus.change?, latest) {
        (OverallChange::Same, _) => return None,
        (OverallChange::Better, _) => format!("better than {usual}{gain}"),
        (OverallChange::Worse, latest) => format!("worse than {}", latest.unwrap_or(usual)),
        (OverallChange::Mixed, None) => format!("better{gain} and worse than {usual}"),
        (OverallChange::Mixed, Some(latest)) => {
            format!("better than {usual}{gain}, and worse than {latest}")
        }
    })
}

/// `browse's median fell from 82ms to 43ms`
fn gain_text(test: &TestHistory, build: usize) -> Option<String> {
    let gain = test.largest_gain(build)?;
    let names = names_in_columns(&test.columns);
    Some(move_text(test.column(&gain.name)?, &names, gain.before, gain.now))
}

/// None unless the run was worse than the latest run alone. `earlier`: newest first.
fn only_run_that_beat<'a>(
    run: &PastRun,
    mut earlier: impl Iterator<Item = &'a PastRun>,
) -> Option<EarlierRun> {
    let losses = run
        .changed_rows
        .iter()
        .filter(|row| row.meaning == Meaning::Worse);
    let numbers: Option<Vec<_>> = losses.map(|row| Some((row, row.latest?))).collect();
    let (row, number) = *numbers?.first()?;
    // A run that was short of CPU can be the latest, although it is not among those that say what is usual.
    let same =
        earlier.find(|other| other.file.metrics.value(&row.metric, &row.statistic) == Some(number));
    let found = same.map(|other| EarlierRun {
        start_at: Some(other.start_at),
        path: None,
        pipeline: other.pipeline(),
    });
    found.or_else(|| run.compared_with.last().cloned())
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

/// `build 41, 3 Dec 02:00`, or only its time.
pub fn long_build_text(build: &Build) -> String {
    let mut parts = vec![short_build_text(build), time_text(build.time())];
    parts.dedup();
    parts.join(", ")
}

pub fn time_text(time: DateTime<Utc>) -> String {
    time.format("%-d %b %H:%M").to_string()
}
