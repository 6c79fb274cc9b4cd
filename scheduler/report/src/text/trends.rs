//! Writes the table of Trends, with a row for each Trend and a column for each statistic:
//!
//! ```text
//!                                avg      min      med      max    p(90)    p(95)
//!    http_req_duration......  5.68ms  201.1µs   2.21ms  149.8ms  11.78ms  21.28ms
//! ```

use std::fmt::{self, Write};

use protocol::Kind;
use results::Summary;

use super::NAME_WIDTH;
use crate::values::{GOOD_REQUESTS, failed_share};

/// In characters. A column is wider if its heading needs more room.
const MIN_COLUMN_WIDTH: usize = 8;

pub fn write_table(text: &mut String, summary: &Summary) -> fmt::Result {
    let statistics = &summary.merged.chosen_statistics;
    let mut headings = Vec::new();
    for statistic in statistics {
        let width = column_width(statistic);
        headings.push(format!("{statistic:>width$}"));
    }
    let blank_name = " ".repeat(NAME_WIDTH);
    writeln!(text, "\n    {blank_name}{}", headings.join(" "))?;

    for (name, kind) in summary.merged.metrics() {
        if kind != Kind::Trend || !is_in_table(summary, name) {
            continue;
        }
        if name.contains('{') {
            // A name with tags, such as `http_req_duration{status:200}`, may be long, so it gets its own line.
            write!(text, "    {name}\n    {blank_name}")?;
        } else {
            // Pad the name with dots, as k6 does.
            write!(text, "    {name:.<NAME_WIDTH$}")?;
        }
        let mut cells = Vec::new();
        for statistic in statistics {
            let value = summary.merged.text(name, statistic);
            let width = column_width(statistic);
            cells.push(format!("{value:>width$}"));
        }
        writeln!(text, "{}", cells.join(" "))?;
    }
    Ok(())
}

/// Whether the table shows this Trend. The HTML report and `summary.json` show all.
fn is_in_table(summary: &Summary, trend: &str) -> bool {
    if trend == GOOD_REQUESTS {
        // k6 always has this Trend for the successful requests. Unless some failed, it repeats `http_req_duration`.
        return summary.has_threshold_on(trend) || failed_share(summary) > 0.0;
    }
    let has_tags = trend.contains('{');
    if has_tags {
        // Any other Trend with tags exists only because a threshold names it, so it matters to the user.
        return true;
    }
    // The phases of a request, such as `http_req_waiting`, are less informative than its whole duration.
    let is_phase_of_request = trend.starts_with("http_req_") && !trend.contains("duration");
    !is_phase_of_request
}

fn column_width(statistic: &str) -> usize {
    statistic.len().max(MIN_COLUMN_WIDTH)
}
