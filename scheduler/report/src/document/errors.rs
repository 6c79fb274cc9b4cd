//! What went wrong in the script: its exceptions, and the other errors in k6's log.

use program::units::{clock_text, counted};
use protocol::{ErrorSource, LoggedError, LoggedErrors, OTHERS};
use results::{StageNumbers, Summary};
use screen::LongNames;

use crate::document::{Row, Table};
use crate::wording::common::marks::{FAILED, NOTE};

/// How many errors the log and the Markdown summary show.
const ERRORS_IN_LOG: usize = 5;

pub fn logged(summary: &Summary) -> &LoggedErrors {
    match &summary.numbers {
        StageNumbers::Measured(measured) => &measured.merged.live_metrics.errors,
        StageNumbers::Counted(counted) => &counted.errors,
    }
}

/// The most frequent errors come first.
pub fn table(errors: &LoggedErrors) -> Table {
    let mut rows: Vec<_> = errors.most_frequent.iter().map(error_row).collect();
    if errors.others > 0 {
        let cells =
            vec![OTHERS.to_owned(), errors.others.to_string(), String::new(), String::new()];
        rows.push(Row::new("", cells));
    }
    let table = Table::new("Errors", &["times", "first at", "where"], rows);
    Table { long_names: LongNames::Wrap, ..table }.with_rows_in_log(ERRORS_IN_LOG)
}

fn error_row(error: &LoggedError) -> Row {
    let mark = if error.source == ErrorSource::Exception { FAILED } else { NOTE };
    let cells = vec![
        error.message.clone(),
        error.count.to_string(),
        first_time_text(error.first_at),
        place_text(error).to_owned(),
    ];
    Row::new(mark, cells)
}

/// A line for each kind of error, such as `TypeError (6 times, first at 0:21, orders.js:12)`.
pub fn lines(summary: &Summary) -> Vec<String> {
    logged(summary)
        .without_messages()
        .most_frequent
        .iter()
        .map(error_line)
        .collect()
}

fn error_line(error: &LoggedError) -> String {
    let times = counted(error.count as usize, "time");
    let first = first_time_text(error.first_at);
    format!("{} ({times}, first at {first}, {})", error.message, place_text(error))
}

/// When something first happened: `0:21`, or `setup` if that was before the start time.
pub fn first_time_text(seconds_after_start: f64) -> String {
    if seconds_after_start < 0.0 {
        "setup".to_owned()
    } else {
        clock_text(seconds_after_start as i64)
    }
}

/// The place in the script, or else who logged the error.
fn place_text(error: &LoggedError) -> &str {
    let source = match error.source {
        ErrorSource::Exception => "exception",
        ErrorSource::Console => "console.error",
        ErrorSource::K6 => "k6",
    };
    error.place.as_deref().unwrap_or(source)
}
