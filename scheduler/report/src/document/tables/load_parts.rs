//! The tables of a test's scenarios and groups: which part of the load was slow, or failed.

use std::collections::BTreeSet;

use program::units::{clock_text, counted, number_text, percent_text, short_duration_text};
use protocol::measurements::{ALL_SCENARIOS, Scenario};
use results::{Measured, RequestRow, ScenarioWithRequests};

use crate::document::{REMARK_COLUMN, Row, Table};

// How many rows of these tables the log and the Markdown summary show.
const SCENARIOS_IN_LOG: usize = 10;
const GROUPS_IN_LOG: usize = 20;

const ITERATION_COLUMNS: [&str; 5] = ["time", "planned", "completed", "dropped", "interrupted"];
pub const REQUEST_COLUMNS: [&str; 4] = ["requests", "failed", "median", "p(95)"];

/// The cells for [`REQUEST_COLUMNS`]. Empty without requests.
pub fn request_cells(row: &RequestRow) -> [String; 4] {
    let Some(failed_share) = row.attempts().failed_share() else {
        return Default::default();
    };
    [
        row.requests.to_string(),
        percent_text(failed_share),
        time_cell(row.median()),
        time_cell(row.p95()),
    ]
}

pub fn time_cell(milliseconds: Option<f64>) -> String {
    milliseconds.map(short_duration_text).unwrap_or_default()
}

/// What became of each scenario's iterations and requests. They are in the order of time. Empty if the
/// test has only one.
pub fn scenarios(measured: &Measured) -> Table {
    let mut scenarios = measured.scenarios_with_requests();
    // Names that are only tags have no time, and come last. A scenario that was skipped ends where the others begin.
    scenarios.sort_by_key(|scenario| {
        let order = |load: &Scenario| (!is_skipped(load), (1e3 * load.start) as u64);
        (scenario.load.is_none(), scenario.load.map(order))
    });
    let mut rows: Vec<_> = scenarios.iter().map(scenario_row).collect();
    if rows.len() == 1 {
        rows.clear();
    }
    let columns = [&ITERATION_COLUMNS[..], &REQUEST_COLUMNS, &[REMARK_COLUMN]].concat();
    let table = Table::new(&title(measured, "Scenarios"), &columns, rows);
    let table = Table {
        spare_columns: &["median"],
        essential_columns: &["time", "dropped", "failed", "p(95)"],
        ..table.without_idle_columns()
    };
    table.with_rows_in_log(SCENARIOS_IN_LOG)
}

fn scenario_row(scenario: &ScenarioWithRequests) -> Row {
    let name = match (scenario.name, scenario.load) {
        (ALL_SCENARIOS, Some(_)) => "all scenarios",
        (ALL_SCENARIOS, None) => "no scenario",
        (name, _) => name,
    };
    let mut cells = vec![with_prefix(scenario.script, name)];
    let judged_load = scenario.load.filter(|load| !is_skipped(load));
    cells.extend(judged_load.map(iteration_cells).unwrap_or_default());
    cells.extend(scenario.requests.map(request_cells).unwrap_or_default());
    cells.push(scenario.load.and_then(skipped_text).unwrap_or_default());
    Row::for_requests(scenario.requests, cells)
}

/// Whether `--skip-first` has left out all of its iterations.
fn is_skipped(load: &Scenario) -> bool {
    load.skipped > 0 && [load.completed, load.dropped, load.interrupted] == [0; 3]
}

fn skipped_text(load: &Scenario) -> Option<String> {
    let iterations = counted(load.skipped as usize, "iteration");
    is_skipped(load).then(|| format!("skipped: --skip-first left out its {iterations}"))
}

fn iteration_cells(load: &Scenario) -> [String; 5] {
    let time = |seconds: f64| clock_text(seconds.round() as i64);
    [
        format!("{} to {}", time(load.start), time(load.end)),
        load.judged_plan().map(number_text).unwrap_or_default(),
        load.completed.to_string(),
        load.dropped.to_string(),
        load.interrupted.to_string(),
    ]
}

/// The script's groups, in its order: how often each ran, how long it took, and its own requests.
pub fn groups(measured: &Measured) -> Table {
    let mut rows = Vec::new();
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
            let cells = vec![
                with_prefix(script, &name),
                group.count.to_string(),
                time_cell(group.duration.map(|duration| duration.median)),
                time_cell(group.duration.map(|duration| duration.p95)),
                group.requests.requests.to_string(),
                group.requests.failed.to_string(),
                time_cell(group.requests.p95()),
            ];
            let slowness = group.duration.map(|duration| duration.p95);
            let row = Row::for_requests(Some(&group.requests), cells);
            rows.push(Row { slowness: slowness.or(row.slowness), ..row });
        }
    }
    let rows_in_log = if rows.len() > 1 { GROUPS_IN_LOG } else { 0 };
    let columns = ["times", "median", "p(95)", "requests", "failed", "their p(95)"];
    Table::new(&title(measured, "Groups"), &columns, rows).with_rows_in_log(rows_in_log)
}

fn with_prefix(prefix: Option<&str>, name: &str) -> String {
    prefix.map_or(name.to_owned(), |prefix| format!("{prefix}: {name}"))
}

/// Old agents and killed runners do not report their requests by scenario and group.
fn title(measured: &Measured, name: &str) -> String {
    let known = measured.merged.runners_with_breakdown;
    let all = measured.merged.runners;
    if known == all {
        name.to_owned()
    } else if known == 0 {
        format!("{name}, without their requests: that needs tminus-agent 0.8")
    } else {
        format!("{name}, with the requests of {known} of {all} runners")
    }
}
