//! The result as text, for a terminal of 80 columns and the log of a pipeline. It looks like k6's summary.

mod like_k6;
mod trends;

use std::fmt::{self, Write};

use program::units::number_text;
use protocol::{Kind, checks};
use results::Summary;

use crate::document::{Document, Line, Part, Row, TARGET_TITLE, Table, Target, shown_count};
use crate::facts::{Fact, short_facts};
use crate::key_metrics::KeyMetric;
use crate::run_document::document;
use crate::{errors, tables};

/// The width of the column with the metric names, in characters.
const NAME_WIDTH: usize = 23;
/// A longer name in a table gets its own line.
const LONGEST_NAME: usize = 44;
/// The maximum number of bars in the chart of requests over time. Each is one character.
const MOST_BARS: usize = 50;
/// The bar characters, from lowest to highest.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// The log shows at most this many problems, and at most this many notes.
const MOST_LINES_PER_MARK: usize = 10;

/// How the metrics are written.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MetricForm {
    /// Fits into 80 columns.
    Table,
    LikeK6,
}

pub fn render(summary: &Summary) -> String {
    render_with(summary, MetricForm::Table)
}

/// The result as the output of a `k6 run`, which programs search for texts such as `p(95)=`.
pub fn render_like_k6(summary: &Summary) -> String {
    render_with(summary, MetricForm::LikeK6)
}

fn render_with(summary: &Summary, form: MetricForm) -> String {
    let mut text = String::new();
    // Writing to a string never fails.
    let _ = write_all(&mut text, summary, form);
    text
}

fn write_all(text: &mut String, summary: &Summary, form: MetricForm) -> fmt::Result {
    // The document is the content that the log shares with the Markdown summary and the HTML report.
    let document = document(summary);
    if summary.shows_k6 {
        // k6 printed its own summary, as with a single local runner. It lacks only these tables.
        write_table(text, &tables::failures(summary))?;
        write_table(text, &errors::table(summary))?;
        write_table(text, &tables::load_parts::scenarios(summary))?;
        write_table(text, &tables::load_parts::groups(summary))?;
        write_table(text, &tables::comparison(summary))?;
    } else if summary.has_results() {
        for part in &document.parts {
            match part {
                Part::Metrics(key_metrics) => {
                    write_totals(text, summary, key_metrics, form)?;
                    // In place of the charts, the log has a line of bars.
                    write_requests_over_time(text, summary)?;
                }
                Part::Charts(_) => {}
                Part::Table(table) => write_table(text, table)?,
            }
        }
    }
    if let Some(target) = &document.target {
        write_target(text, target)?;
    }
    writeln!(text)?;
    write_end(text, summary, &document)
}

/// Writes what was observed of the system under test.
fn write_target(text: &mut String, target: &Target) -> fmt::Result {
    writeln!(text, "\n  █ {}\n", TARGET_TITLE.to_uppercase())?;
    for line in &target.lines {
        writeln!(text, "    {line}")?;
    }
    if target.workloads.rows.is_empty() {
        return Ok(());
    }
    if !target.lines.is_empty() {
        writeln!(text)?;
    }
    write_rows(text, &target.workloads)
}

/// Writes what is known about the runners, then the verdict, because people read the end of a log first.
fn write_end(text: &mut String, summary: &Summary, document: &Document) -> fmt::Result {
    // Problems and notes have a mark such as ✗. The line about the runners has none.
    let (about_runners, marked): (Vec<_>, Vec<_>) =
        document.lines.iter().partition(|line| line.mark.is_empty());
    // Leave these lines out if k6 printed its own summary, which it does only for a single local runner.
    if !summary.shows_k6 {
        for line in about_runners {
            writeln!(text, "  {}", line.text)?;
        }
        write_hosts_and_versions(text, summary)?;
    }
    // Lines with the same mark are adjacent, so each chunk contains all problems or all notes.
    for same_mark in marked.chunk_by(|one, other| one.mark == other.mark) {
        let shown = shown_count(same_mark.len(), MOST_LINES_PER_MARK);
        for Line { mark, text: line } in &same_mark[..shown] {
            writeln!(text, "  {mark} {line}")?;
        }
        if same_mark.len() > shown {
            let mark = same_mark[0].mark;
            let more = same_mark.len() - shown;
            writeln!(text, "  {mark} and {more} more (--output json shows all)")?;
        }
    }
    writeln!(text, "  {} {}", document.verdict_kind.symbol(), document.verdict)
}

/// Writes a line such as `hosts: shop; k6: 2.2.0`. The other details are too long, and appear only in the files.
fn write_hosts_and_versions(text: &mut String, summary: &Summary) -> fmt::Result {
    let mut facts = Vec::new();
    for Fact { name, text, .. } in short_facts(&summary.run_metadata) {
        facts.push(format!("{name}: {text}"));
    }
    if facts.is_empty() {
        return Ok(());
    }
    writeln!(text, "  {}", facts.join("; "))
}

/// Writes the first rows of a table, or nothing if there are none.
fn write_table(text: &mut String, table: &Table) -> fmt::Result {
    if table.rows_in_log == 0 || table.rows.is_empty() {
        return Ok(());
    }
    writeln!(text, "\n  █ {}", table.title.to_uppercase())?;
    write_rows(text, table)
}

fn write_rows(text: &mut String, table: &Table) -> fmt::Result {
    let shown = shown_count(table.rows.len(), table.rows_in_log);
    // The first column, with the names, has no heading.
    let mut heading = Row::new("", vec![String::new()]);
    for column in &table.columns {
        heading.cells.push((*column).to_owned());
    }
    let rows = &table.rows[..shown];
    let widths = column_widths(&heading, rows);
    write_row(text, &heading, &widths)?;
    for row in rows {
        write_row(text, row, &widths)?;
    }
    if shown < table.rows.len() {
        writeln!(text, "      and {} more", table.rows.len() - shown)?;
    }
    Ok(())
}

/// Each column is as wide as its longest cell, but the first one, with the names, is at most `LONGEST_NAME` wide.
fn column_widths(heading: &Row, rows: &[Row]) -> Vec<usize> {
    let mut widths = vec![0; heading.cells.len()];
    for row in rows.iter().chain([heading]) {
        for (width, cell) in widths.iter_mut().zip(&row.cells) {
            let cell_width = cell.chars().count();
            *width = cell_width.max(*width);
        }
    }
    widths[0] = widths[0].min(LONGEST_NAME);
    widths
}

/// Writes the name on the left, and right-aligns the other cells in their columns.
fn write_row(text: &mut String, row: &Row, widths: &[usize]) -> fmt::Result {
    let mut line = format!("    {:1} ", row.mark);
    for (column, (cell, width)) in row.cells.iter().zip(widths).enumerate() {
        let is_name = column == 0;
        if !is_name {
            line += &format!("  {cell:>width$}");
        } else if cell.chars().count() > *width {
            // The name is too long for its column, so the other cells go on the next line.
            line += &format!("{cell}\n      {:width$}", "");
        } else {
            line += &format!("{cell:width$}");
        }
    }
    writeln!(text, "{}", line.trim_end())
}

/// Writes what k6 shows in its summary, followed by the key numbers that k6 does not have.
fn write_totals(
    text: &mut String,
    summary: &Summary,
    key_metrics: &[KeyMetric],
    form: MetricForm,
) -> fmt::Result {
    writeln!(text, "\n  █ TOTAL RESULTS\n")?;
    if form == MetricForm::LikeK6 {
        like_k6::write_metrics(text, &summary.merged)?;
        return write_key_metrics(text, key_metrics);
    }
    write_checks(text, summary)?;
    write_metrics(text, summary)?;
    write_key_metrics(text, key_metrics)?;
    trends::write_table(text, summary)
}

fn write_key_metrics(text: &mut String, key_metrics: &[KeyMetric]) -> fmt::Result {
    for KeyMetric { name, text: value, is_in_k6, .. } in key_metrics {
        // k6's own metrics already have a line.
        if !is_in_k6 {
            write_total(text, name, value, "")?;
        }
    }
    Ok(())
}

/// Writes a line for all checks together.
fn write_checks(text: &mut String, summary: &Summary) -> fmt::Result {
    let mut passes: u64 = 0;
    let mut total: u64 = 0;
    for check in checks(&summary.merged.root_group) {
        passes = passes.saturating_add(check.passes);
        total = total.saturating_add(check.total());
    }
    if total == 0 {
        return Ok(());
    }
    let percent = 100.0 * passes as f64 / total as f64;
    write_total(text, "checks", &format!("{percent:.2}%"), &format!("{passes} out of {total}"))
}

/// Writes a line for each Counter, Rate and Gauge.
fn write_metrics(text: &mut String, summary: &Summary) -> fmt::Result {
    for (name, kind) in summary.merged.metrics() {
        // `write_checks` wrote this one.
        if name == "checks" {
            continue;
        }
        let value = |statistic| summary.merged.text(name, statistic);
        match kind {
            Kind::Counter => {
                write_total(text, name, &value("count"), &value("rate"))?;
            }
            Kind::Rate => {
                let counts = format!("{} out of {}", value("passes"), value("count"));
                write_total(text, name, &value("rate"), &counts)?;
            }
            Kind::Gauge => {
                let range = format!("min={} max={}", value("min"), value("max"));
                write_total(text, name, &value("value"), &range)?;
            }
            // Trends have a table of their own.
            Kind::Trend => {}
        }
    }
    Ok(())
}

/// Writes a line such as `http_reqs..............: 7320     243.5/s`.
fn write_total(text: &mut String, name: &str, value: &str, details: &str) -> fmt::Result {
    let line = format!("    {name:.<NAME_WIDTH$}: {value:8} {details}");
    writeln!(text, "{}", line.trim_end())
}

/// Writes a chart such as `requests/s ▃▆██▇ up to 615`.
fn write_requests_over_time(text: &mut String, summary: &Summary) -> fmt::Result {
    let timeline = &summary.merged.live_metrics.timeline;
    let mut counts = Vec::new();
    for interval in &timeline.intervals {
        counts.push(interval.requests);
    }
    let highest = counts.iter().copied().max().unwrap_or(0);
    if highest == 0 {
        return Ok(());
    }
    let bars = bars(&counts, highest);
    let seconds_per_interval = timeline.step as f64;
    let highest_rate = number_text(highest as f64 / seconds_per_interval);
    writeln!(text, "\n    requests/s {bars} up to {highest_rate}")
}

/// Draws a bar for each count. If there are too many counts, each bar shows the mean of several.
///
/// `highest`: the highest count, which is not 0.
fn bars(counts: &[u64], highest: u64) -> String {
    let counts_per_bar = counts.len().div_ceil(MOST_BARS);
    let mut bars = String::new();
    for counts_of_bar in counts.chunks(counts_per_bar) {
        let mut sum = 0.0;
        for count in counts_of_bar {
            sum += *count as f64;
        }
        let mean = sum / counts_of_bar.len() as f64;
        let share_of_highest = mean / highest as f64;
        // The first of the `BARS` is for a share of 0, and the last one for a share of 1.
        let last_index = BARS.len() - 1;
        let index = (share_of_highest * last_index as f64).round() as usize;
        bars.push(BARS[index]);
    }
    bars
}

#[cfg(test)]
mod tests {
    use model::Error;
    use results::{Finding, samples};
    use serde_json::json;

    use super::*;

    /// The lines after the last empty line.
    fn last_part(text: &str) -> Vec<&str> {
        let mut lines = Vec::new();
        for line in text.lines() {
            if line.is_empty() {
                lines.clear();
            } else {
                lines.push(line.trim());
            }
        }
        lines
    }

    #[test]
    fn a_stage_is_named_only_if_people_know_of_stages() {
        let orders = json!({"orders": {"count": 9, "rate": 3}});
        let mut outcome = samples::outcome(vec![samples::finished("a", 0, orders)]);
        outcome.error = Some(Error::Aborted("enough".to_owned()));
        for (shows_stage, runners_line, problem) in [
            (true, "main: 1 of 1 runner for 3s", "✗ main: aborted: enough"),
            (false, "1 of 1 runner for 3s", "✗ aborted: enough"),
        ] {
            outcome.shows_stage = shows_stage;
            let text = render(&samples::summary(&outcome));
            assert_eq!(last_part(&text), [runners_line, problem, "✗ failed with exit code 76"]);
        }
    }

    #[test]
    fn why_a_stage_did_not_start_is_said_once() {
        let failed = samples::not_started("a", 107, "no such file");
        let its_problem = "✗ a: did not start: exit code 107: no such file";
        for (runners, shows_stage, problem) in [
            (vec![failed.clone()], true, its_problem),
            (vec![failed], false, its_problem),
            (vec![], true, "✗ main did not start: not enough runners are left"),
            (vec![], false, "✗ the test did not start: not enough runners are left"),
        ] {
            let mut outcome = samples::outcome(runners);
            outcome.plan = None;
            outcome.error = Some(Error::Impossible);
            outcome.shows_stage = shows_stage;
            let text = render(&samples::summary(&outcome));
            let last_part = last_part(&text);
            let without_verdict = &last_part[..last_part.len() - 1];
            assert_eq!(without_verdict, [problem]);
        }
    }

    #[test]
    fn lines_that_are_left_out_are_counted() {
        let mut summary = samples::summary(&samples::outcome(Vec::new()));
        for number in 0..13 {
            let note = Finding::MixedTypes(format!("metric {number}"));
            summary.findings.push(note);
        }
        let text = render(&summary);
        assert!(text.contains("! and 3 more (--output json shows all)"), "{text}");
    }
}
