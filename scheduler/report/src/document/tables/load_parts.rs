//! The tables of a test's scenarios and groups: which part of the load was slow, or failed.

use std::collections::BTreeSet;

use program::units::{clock_text, counted, number_text, percent_text, short_duration_text};
use protocol::measurements::{ALL_SCENARIOS, Scenario};
use results::{MeasuredStage, RequestRow, ScenarioWithRequests};
use screen::Need::{self, Essential, Spare, Usual};

use crate::document::table_builder::TableBuilder;
use crate::document::{REMARK_COLUMN, Row, Table};

// How many rows of these tables the log and the Markdown summary show.
const SCENARIOS_IN_LOG: usize = 10;
const GROUPS_IN_LOG: usize = 20;

/// Their cells are empty without requests.
pub fn add_request_columns<Item>(
    table: &mut TableBuilder<Item>,
    need_of_median: Need,
    requests_of: fn(&Item) -> Option<&RequestRow>,
) {
    let mut column = |heading: &str, need, cell: fn(&RequestRow) -> Option<String>| {
        table.column(heading, need, |item| cell(requests_of(item).filter(|row| row.requests > 0)?));
    };
    column("requests", Usual, |row| Some(row.requests.to_string()));
    column("failed", Essential, |row| row.attempts().failed_share().map(percent_text));
    column("median", need_of_median, |row| row.median().map(short_duration_text));
    column("p(95)", Essential, |row| row.p95().map(short_duration_text));
}

/// What became of each scenario's iterations and requests. They are in the order of time. Empty if the
/// test has only one.
pub fn scenarios(measured: &MeasuredStage) -> Table {
    let mut scenarios = measured.scenarios_with_requests();
    // Names that are only tags have no time, and come last. A scenario that was skipped ends where the others begin.
    scenarios.sort_by_key(|scenario| {
        let order = |load: &Scenario| (!is_skipped(load), (1e3 * load.start) as u64);
        (scenario.load.is_none(), scenario.load.map(order))
    });
    if scenarios.len() == 1 {
        scenarios.clear();
    }
    let mut table = TableBuilder::new(&title(measured, "Scenarios"), &scenarios, scenario_row);
    let mut column = |heading: &str, need, cell: fn(&Scenario) -> Option<String>| {
        table.column(heading, need, |scenario| {
            cell(scenario.load.filter(|load| !is_skipped(load))?)
        });
    };
    column("time", Essential, |load| Some(time_text(load)));
    column("planned", Usual, |load| load.judged_plan().map(number_text));
    column("completed", Usual, |load| Some(load.completed.to_string()));
    column("dropped", Essential, |load| Some(load.dropped.to_string()));
    column("interrupted", Usual, |load| Some(load.interrupted.to_string()));
    add_request_columns(&mut table, Spare, |scenario| scenario.requests);
    table.column(REMARK_COLUMN, Usual, |scenario| scenario.load.and_then(skipped_text));
    table
        .build()
        .without_idle_columns()
        .with_rows_in_log(SCENARIOS_IN_LOG)
}

fn scenario_row(scenario: &ScenarioWithRequests) -> Row {
    let name = match (scenario.name, scenario.load) {
        (ALL_SCENARIOS, Some(_)) => "all scenarios",
        (ALL_SCENARIOS, None) => "no scenario",
        (name, _) => name,
    };
    Row::for_requests(scenario.requests, with_prefix(scenario.script, name))
}

/// Whether `--skip-first` has left out all of its iterations.
fn is_skipped(load: &Scenario) -> bool {
    load.skipped > 0 && [load.completed, load.dropped, load.interrupted] == [0; 3]
}

fn skipped_text(load: &Scenario) -> Option<String> {
    let iterations = counted(load.skipped as usize, "iteration");
    is_skipped(load).then(|| format!("skipped: --skip-first left out its {iterations}"))
}

fn time_text(load: &Scenario) -> String {
    let time = |seconds: f64| clock_text(seconds.round() as i64);
    format!("{} to {}", time(load.start), time(load.end))
}

/// The script's groups, in its order: how often each ran, how long it took, and its own requests.
pub fn groups(measured: &MeasuredStage) -> Table {
    let mut groups = Vec::new();
    for (script, merged) in measured.merged_by_script() {
        let mut scenarios: BTreeSet<_> = merged
            .groups
            .iter()
            .map(|group| group.scenario.as_str())
            .collect();
        scenarios.remove(ALL_SCENARIOS);
        for group in &merged.groups {
            let needs_scenario = scenarios.len() > 1 && group.scenario != ALL_SCENARIOS;
            let scenario = needs_scenario.then_some(group.scenario.as_str());
            let name = with_prefix(scenario, &group.names.replace("::", " › "));
            groups.push((with_prefix(script, &name), group));
        }
    }
    let mut table = TableBuilder::new(&title(measured, "Groups"), &groups, |(name, group)| {
        let slowness = group.duration.map(|duration| duration.p95);
        let row = Row::for_requests(Some(&group.requests), name.clone());
        Row { slowness: slowness.or(row.slowness), ..row }
    });
    table.column("times", Usual, |(_, group)| group.count.to_string());
    table.column("median", Usual, |(_, group)| Some(short_duration_text(group.duration?.median)));
    table.column("p(95)", Essential, |(_, group)| Some(short_duration_text(group.duration?.p95)));
    table.column("requests", Usual, |(_, group)| group.requests.requests.to_string());
    table.column("failed", Essential, |(_, group)| group.requests.failed.to_string());
    table.column("their p(95)", Usual, |(_, group)| group.requests.p95().map(short_duration_text));
    table
        .build()
        .with_rows_in_log(if groups.len() > 1 { GROUPS_IN_LOG } else { 0 })
}

fn with_prefix(prefix: Option<&str>, name: &str) -> String {
    prefix.map_or(name.to_owned(), |prefix| format!("{prefix}: {name}"))
}

/// Killed runners do not report their requests by scenario and group.
fn title(measured: &MeasuredStage, name: &str) -> String {
    let known = measured.merged.runners_with_breakdown;
    let all = measured.merged.runners;
    if known == all {
        name.to_owned()
    } else if known == 0 {
        format!("{name}, without their requests")
    } else {
        format!("{name}, with the requests of {known} of {all} runners")
    }
}
