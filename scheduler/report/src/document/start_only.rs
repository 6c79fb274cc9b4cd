//! What a result shows in place of measurements, with `--start-only`: how each runner started and ended.

use program::units::duration_text;
use results::{RunnerRow, Summary};

use super::{Row, Table};
use crate::wording::marks::FAILED;

/// The HTML report shows all.
const RUNNERS_IN_LOG: usize = 10;

const NOTHING_MEASURED: &str = "Nothing is measured (--start-only). Each k6 has its own summary.";

pub fn runners_table(summary: &Summary) -> Table {
    let mut runners: Vec<_> = summary.runners.iter().collect();
    runners.sort_by_key(|runner| !runner.has_problem);
    let rows = runners.into_iter().map(row).collect();
    let table = Table::new("Runners", &["resumed after", "clock error", "status"], rows);
    Table {
        essential_columns: &["status"],
        conclusion: (summary.started > 0).then(|| NOTHING_MEASURED.to_owned()),
        ..table
    }
    .with_rows_in_log(RUNNERS_IN_LOG)
    .without_idle_columns()
}

fn row(runner: &RunnerRow) -> Row {
    let end = match runner.exit_code {
        Some(code) => format!("exit code {code}"),
        None if runner.has_started => runner.status.clone(),
        None => "did not start".to_owned(),
    };
    let cells = vec![
        runner.runner.to_string(),
        runner.resumed.map(duration_text).unwrap_or_default(),
        runner.clock_error.map(duration_text).unwrap_or_default(),
        end,
    ];
    Row::new(if runner.has_problem { FAILED } else { "" }, cells)
}

pub fn command_for_log(summary: &Summary) -> Option<&str> {
    summary.start_only.as_ref()?.command_for_log.as_deref()
}
