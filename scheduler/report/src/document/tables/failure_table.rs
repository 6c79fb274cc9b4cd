//! Why requests failed. A reason that many requests share has one row, so that it cannot push the others out of view.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use protocol::LiveMetrics;
use results::MeasuredStage;
use screen::LongNames;

use crate::document::{Row, Table, errors};
use crate::wording::common::marks::FAILED;
use crate::wording::common::request_names::{shared_origin, without_origin};

/// How many rows the log and the Markdown summary show.
const FAILURES_IN_LOG: usize = 5;
/// This many names share a row even if there is room for each.
const MANY_NAMES: usize = 3;

struct FailedRequests {
    /// Such as `GET /orders`. None for the failures that a runner has added up.
    name: Option<String>,
    count: u64,
    first_at: Option<f64>,
}

pub fn failures(measured: &MeasuredStage) -> Table {
    let rows = rows(&measured.merged.live_metrics);
    let table = Table::new("Why requests failed", &["times", "first at"], rows);
    Table { long_names: LongNames::Wrap, ..table }.with_rows_in_log(FAILURES_IN_LOG)
}

/// The most frequent come first.
fn rows(live: &LiveMetrics) -> Vec<Row> {
    let by_reason = failures_by_reason(live);
    let is_crowded = live.failures.len() > FAILURES_IN_LOG;
    let mut groups = Vec::new();
    for (reason, failures) in &by_reason {
        let share_row = is_crowded || failures.len() >= MANY_NAMES;
        let names_per_row = if share_row { failures.len() } else { 1 };
        groups.extend(failures.chunks(names_per_row).map(|group| (reason, group)));
    }
    groups.sort_by_key(|(_reason, group)| Reverse(total(group)));
    groups
        .into_iter()
        .map(|(reason, group)| row(reason, group))
        .collect()
}

/// Within a reason, the most frequent name comes first.
fn failures_by_reason(live: &LiveMetrics) -> BTreeMap<&str, Vec<FailedRequests>> {
    let origin = shared_origin(live.requests.keys().map(String::as_str));
    let mut by_reason: BTreeMap<&str, Vec<FailedRequests>> = BTreeMap::new();
    for (failure, count) in live.failures() {
        by_reason
            .entry(failure.reason())
            .or_default()
            .push(FailedRequests {
                name: failure
                    .name()
                    .map(|name| without_origin(name, origin.as_deref())),
                count,
                first_at: live.first_failures.get(failure).copied(),
            });
    }
    by_reason
}

fn total(failures: &[FailedRequests]) -> u64 {
    failures
        .iter()
        .map(|failure| failure.count)
        .fold(0, u64::saturating_add)
}

fn row(reason: &str, failures: &[FailedRequests]) -> Row {
    let names: Vec<_> = failures
        .iter()
        .filter_map(|failure| failure.name.as_deref())
        .collect();
    let text = match &names[..] {
        [] => reason.to_owned(),
        [only] => format!("{only}: {reason}"),
        [first, second] => format!("{first} and {second}: {reason}"),
        [first, others @ ..] => format!("{first} and {} others: {reason}", others.len()),
    };
    let first_at = failures
        .iter()
        .filter_map(|failure| failure.first_at)
        .reduce(f64::min);
    let first_time = first_at.map_or_default(errors::first_time_text);
    Row::new(FAILED, vec![text, total(failures).to_string(), first_time])
}

#[cfg(test)]
mod tests {
    use protocol::Failure;

    use super::*;

    #[test]
    fn a_reason_that_many_requests_share_has_one_row() {
        for (failures, expected) in [
            ("a: 503, b: 503", "b: 503 2, a: 503 1"),
            ("a: 503, b: 503, c: 503, a: 429", "c and 2 others: 503 6, a: 429 4"),
            (
                "step: 1: dial: EOF, b: dial: EOF, c: dial: EOF, others",
                "c and 2 others: dial: EOF 6, others 4",
            ),
            (
                "a: x, b: x, a: y, b: y, a: z, b: z",
                "b and a: z 11, b and a: y 7, b and a: x 3",
            ),
        ] {
            let mut live = LiveMetrics::default();
            let read = |text: &str| Failure::read(text.to_owned(), |name| name == "step: 1");
            live.failures
                .extend(failures.split(", ").map(read).zip(1..));
            let texts: Vec<_> = rows(&live)
                .iter()
                .map(|row| row.cells[..2].join(" "))
                .collect();
            assert_eq!(texts.join(", "), expected);
        }
    }
}
