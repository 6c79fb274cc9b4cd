//! Writes the table of Trends, with a row for each Trend and a column for each statistic:
//!
//! ```text
//!                                avg      min      med      max    p(90)    p(95)
//!    http_req_duration......  5.68ms  201.1µs   2.21ms  149.8ms  11.78ms  21.28ms
//! ```

use protocol::Kind;
use screen::fit::width;
use screen::{Line, Tone, Window};

use super::metric_names::{INDENT, NAME_WIDTH, name_line, with_dots};
use crate::document::shown_metrics::ShownMetrics;
use crate::wording::common::values::GOOD_REQUESTS;

/// A column is wider if its heading or a value needs more room.
const MIN_COLUMN_WIDTH: usize = 8;

/// A statistic, with its value for each Trend.
struct Column<'a> {
    heading: &'a str,
    values: Vec<String>,
    width: usize,
}

/// The user has chosen the statistics. So those that do not fit are not dropped, but continue in another table.
pub fn lines(metrics: ShownMetrics, window: Window) -> Vec<Line> {
    let columns = window.columns;
    // A terminal has few rows, and its table of requests shows which have failed.
    let is_spare =
        |name: &str| window.is_terminal && name == GOOD_REQUESTS && !metrics.has_threshold_on(name);
    let mut trends = metrics.names(Kind::Trend);
    trends.retain(|name| is_in_table(metrics, name) && !is_spare(name));
    let mut lines = Vec::new();
    let mut table: Vec<Column> = Vec::new();
    for heading in metrics.chosen_statistics() {
        let values: Vec<_> = trends
            .iter()
            .map(|name| metrics.text(name, heading))
            .collect();
        let widest = values
            .iter()
            .map(String::as_str)
            .chain([heading])
            .map(width)
            .max();
        let widest = widest.unwrap_or(0);
        // A long value, such as a range, needs a gap after the dots of its name.
        let column_width = if widest > MIN_COLUMN_WIDTH { widest + 1 } else { MIN_COLUMN_WIDTH };
        let column = Column { heading, values, width: column_width };
        let used: usize = table.iter().map(|column| column.width + 1).sum();
        if INDENT.len() + NAME_WIDTH + used + column.width > columns && !table.is_empty() {
            lines.extend(table_lines(&trends, &table, columns));
            table.clear();
        }
        table.push(column);
    }
    lines.extend(table_lines(&trends, &table, columns));
    lines
}

fn table_lines(trends: &[&str], table: &[Column], columns: usize) -> Vec<Line> {
    if trends.is_empty() {
        return Vec::new();
    }
    let blank_name = " ".repeat(NAME_WIDTH);
    let mut lines = vec![row(&blank_name, table, Tone::Faint, |column| column.heading)];
    for (index, name) in trends.iter().enumerate() {
        let mut padded_name = with_dots(name);
        if width(name) > NAME_WIDTH {
            lines.push(name_line(name, columns));
            padded_name.clone_from(&blank_name);
        }
        lines.push(row(&padded_name, table, Tone::Plain, |column| &column.values[index]));
    }
    lines
}

fn row<'a>(
    name: &str,
    table: &'a [Column],
    tone: Tone,
    text_of: impl Fn(&'a Column) -> &'a str,
) -> Line {
    let mut line = Line::new(Tone::Plain, format!("{INDENT}{name}"));
    let mut end = line.width();
    for column in table {
        end += column.width;
        line = line.and_at_right(tone, text_of(column), end);
        end += 1;
    }
    line
}

/// Whether the table shows this Trend. The HTML report and `summary.json` show all.
fn is_in_table(metrics: ShownMetrics, trend: &str) -> bool {
    if trend == GOOD_REQUESTS {
        // k6 always has this Trend for the successful requests. Unless some failed, it repeats `http_req_duration`.
        return metrics.has_threshold_on(trend) || metrics.has_failed_requests();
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
