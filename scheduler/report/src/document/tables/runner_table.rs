//! The table of runners.

use program::units::{duration_text, number_text, short_duration_text};
use protocol::TotalCounts;
use record::{RunnerRow, StageTotals};
use results::{CountedStage, StageNumbers, Summary};
use screen::Need::{Essential, Spare, Usual};

use crate::document::table_builder::TableBuilder;
use crate::document::{REMARK_COLUMN, Row, Table};
use crate::wording::common::marks::FAILED;
use crate::wording::common::phrases::shown_count;
use crate::wording::load::totals_text::{
    count_text, p95_range_text, per_second_text, share_of_total_text,
};

/// How many runners are shown. Those with a problem are always shown, even if there are more.
const SHOWN_RUNNERS: usize = 20;
/// With `--start-only`. The HTML report shows all.
const RUNNERS_IN_LOG: usize = 10;

pub fn runners(summary: &Summary) -> Table {
    match &summary.numbers {
        StageNumbers::Measured(_) => measured_runners(summary),
        StageNumbers::Counted(counted) => counted_runners(summary, counted),
    }
}

/// Those with a problem come first, and all of them are shown. The rest are sorted by latency,
/// the highest first: if only one runner measured high latencies, the cause may be that runner, not the target.
fn measured_runners(summary: &Summary) -> Table {
    let mut runners: Vec<_> = summary.runners.iter().collect();
    runners.sort_by(|one, other| p95_latency(other).total_cmp(&p95_latency(one)));
    // Move those with a problem to the front. The sort is stable, so both groups stay sorted by latency.
    runners.sort_by_key(|runner| !runner.has_problem);

    let with_problem = runners.iter().filter(|runner| runner.has_problem).count();
    let all = runners.len();
    runners.truncate(with_problem.max(shown_count(all, SHOWN_RUNNERS)));
    let mut title = if with_problem > 0 {
        "Runners, those with problems first, then the slowest".to_owned()
    } else {
        "Runners, slowest first".to_owned()
    };
    if runners.len() < all {
        title += &format!(" ({} of {all})", runners.len());
    }

    let rows: Vec<_> = runners.into_iter().map(runner_row).collect();
    let columns = ["requests", "p(95)", "first request after", REMARK_COLUMN];
    Table::new(&title, &columns, rows)
}

fn runner_row(runner: &RunnerRow) -> Row {
    let measured = runner.measured.as_ref();
    let requests = measured.and_then(|measured| measured.requests);
    let p95 = measured.and_then(|measured| measured.p95);
    let cells = vec![
        runner.runner.to_string(),
        requests.map_or_default(number_text),
        p95.map_or_default(duration_text),
        runner.lateness.map_or_default(duration_text),
        runner.status.clone(),
    ];
    Row::new("", cells)
}

/// The 95th percentile of a runner's requests. 0 if it made none.
fn p95_latency(runner: &RunnerRow) -> f64 {
    let measured = runner.measured.as_ref();
    measured.and_then(|measured| measured.p95).unwrap_or(0.0)
}

/// With `--start-only`: how each runner started and ended, and what its k6 has counted.
fn counted_runners(summary: &Summary, counted: &CountedStage) -> Table {
    let mut runners: Vec<_> = summary.runners.iter().collect();
    if runners.len() > RUNNERS_IN_LOG {
        runners.sort_by(|a, b| a.compare_load(b));
    }
    runners.sort_by_key(|runner| !runner.has_problem);
    let mut table = TableBuilder::new("Runners", &runners, |runner| {
        Row::named(if runner.has_problem { FAILED } else { "" }, runner.runner.to_string())
    });
    let sum = counted.totals.as_ref();
    if let Some(sum) = sum {
        table.add_total(sum_name(sum, counted.runners_without_totals()));
    }
    table.column("resumed", Usual, |runner| runner.resumed.map(short_duration_text));
    table.column("clock error", Spare, |runner| runner.clock_error.map(short_duration_text));
    add_count_columns(&mut table, sum.map_or_default(|sum| sum.counts));
    table.column_with_total("p(95)", Essential, |runner| p95_text(runner), sum.map(p95_range_text));
    table.column("exit", Essential, |runner| exit_text(runner));
    Table {
        conclusion: (summary.started > 0).then(|| conclusion(counted)),
        command: counted.command_for_log.clone(),
        ..table.build()
    }
    .with_rows_in_log(RUNNERS_IN_LOG)
    .without_columns_of(&[""])
}

fn sum_name(sum: &StageTotals, lacking_runners: usize) -> String {
    match lacking_runners {
        0 => "all".to_owned(),
        lacking => format!("only {} of {}", sum.runners, sum.runners + lacking),
    }
}

fn add_count_columns(table: &mut TableBuilder<&RunnerRow>, all: TotalCounts) {
    let mut column = |heading: &str, cell: fn(TotalCounts) -> Option<String>| {
        let own_cell = |runner: &&RunnerRow| cell(runner.totals.as_ref()?.counts);
        table.column_with_total(heading, Essential, own_cell, cell(all));
    };
    if all.requests.is_some() {
        column("requests", |counts| counts.requests.map(count_text));
        column("avg/s", |counts| counts.requests_per_second.map(per_second_text));
    } else {
        column("iterations", |counts| counts.iterations.map(count_text));
        column("avg/s", |counts| counts.iterations_per_second.map(per_second_text));
    }
    column("failed", |counts| share_of_total_text(counts.failed_requests, counts.requests));
    // A test of WebSockets or gRPC may have no HTTP request but its login.
    if all
        .requests
        .zip(all.iterations)
        .is_some_and(|(requests, iterations)| iterations > requests)
    {
        column("iterations", |counts| counts.iterations.map(count_text));
    }
    if all.dropped_iterations != Some(0) {
        column("dropped", |counts| counts.dropped_iterations.map(count_text));
    }
}

fn p95_text(runner: &RunnerRow) -> Option<String> {
    let p95 = runner.totals.as_ref()?.request_duration.get("p(95)")?;
    Some(short_duration_text(*p95))
}

fn exit_text(runner: &RunnerRow) -> String {
    match runner.exit_code {
        Some(code) => code.to_string(),
        None if runner.has_started => runner.status.clone(),
        None if runner.may_have_bypassed_agent => "unknown".to_owned(),
        None => "did not start".to_owned(),
    }
}

fn conclusion(counted: &CountedStage) -> String {
    let source = match &counted.totals {
        None if counted.load.is_some() => "Counted by each k6 (--start-only).",
        None => "Nothing is measured (--start-only).",
        Some(sum) if p95_range_text(sum).is_empty() => "Counted by each k6 (--start-only).",
        Some(_) => "Counted by each k6 (--start-only), so p(95) is the range of the runners.",
    };
    let logs = match counted.command_for_log {
        None => "",
        Some(_) if counted.is_log_in_cluster => {
            " Each k6's output is in its log, which needs the permission pods/log."
        }
        Some(_) => " Each k6's output is in its log.",
    };
    format!("{source}{logs}")
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_runner_with_only_grpc_requests_shows_them() {
        let trend = |count: u64| json!({"count": count, "avg": 5, "min": 5, "max": 5, "distribution": vec![5; 10]});
        // A threshold names the HTTP request metric, so it exists without samples.
        let metrics = json!({"http_req_duration": trend(0), "grpc_req_duration": trend(9)});
        let summary =
            fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
        let table = runners(&summary);
        assert_eq!(table.rows[0].cells[1], "9");
    }
}
