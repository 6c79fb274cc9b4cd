//! Lays out a running test for a terminal:
//!
//! ```text
//! shop.js  ━━━━━━━━━━━━━━━━━━━━────────────────────  0:23 of 0:45  3 runners
//! ! No response for 2 s, since 0:21. Active VUs rose from 7 to 22.
//! requests/s  ▆███████████████████▁··      0  589 so far, 1 failed
//! p(95)       ▄▅▄▄▅▄▄▄▄▅▅▅▆▆▆▇▇████··      -  up to 117ms
//! VUs         ▂▃▃▃▃▃▃▃▃▃▃▃▃▃▃▃▃▃▃▃▄▆█     22  up to 22
//! SO FAR                                    count   failed   median    p(95)
//! ✗ POST /checkout                            115        1     66ms     76ms
//! Report: results/report.html                          Ctrl-C stops the test
//! ```

use std::path::Path;

use program::units::{counted, short_duration_text};
use protocol::Interval;
use screen::fit::width;
use screen::{Column, Grid, GridRow, Line, LongNames, Need, Point, Sparkline, Tone, Window};

use super::sentences::{
    alerts, has_received_messages, requests_text, runners_text, share_done, short_parts, shown_age,
    time_text, title,
};
use super::{LiveView, RequestTotals};
use crate::text::marked_sentence;
use crate::text::over_time::{LABEL_WIDTH, RECEIVED_LABEL, p95_point, rate_point, scale_text};
use crate::wording::counted_text::{partial_suffix, rough_rate_text};
use crate::wording::marks::{FAILED, NOTE, mark_prefix};
use crate::wording::request_names::{shared_origin, without_origin};
use crate::wording::values::rounded_text;

/// With less room, there is only one line.
const MIN_ROWS: usize = 4;
const MIN_COLUMNS: usize = 40;
/// A wider block is harder to read.
const MAX_COLUMNS: usize = 120;
const MAX_REQUESTS: usize = 5;
const MIN_BAR_WIDTH: usize = 10;
/// The room for the newest value of a chart, and for the text after it.
const VALUE_WIDTH: usize = 8;
const COUNTED_VALUE_WIDTH: usize = 10;
const DETAILS_WIDTH: usize = 26;
const MIN_CHART_WIDTH: usize = 10;
const STOP_HINT: &str = "Ctrl-C stops the test";
const LEAVE_HINT: &str = "Ctrl-C leaves the test running";

/// `report`: the path of the HTML report, if there is one.
pub fn block_lines(view: &LiveView, report: Option<&Path>, room: Window) -> Vec<Line> {
    if room.rows < MIN_ROWS || room.columns < MIN_COLUMNS {
        return vec![single_line(view, room.columns)];
    }
    let room = Window { columns: room.columns.min(MAX_COLUMNS), ..room };
    let mut lines = heading(view, room.columns);
    for alert in alerts(view) {
        lines.extend(marked_sentence(NOTE, &alert, room));
    }
    if view.outcome.is_start_only() {
        lines.extend(counted_chart(view, room.columns).unwrap_or_default());
    } else {
        lines.extend(charts(view, room.columns));
    }
    let footer = if view.is_for_onlooker {
        vec![Line::new(Tone::Faint, LEAVE_HINT)]
    } else {
        footer(report, room.columns)
    };
    // The cursor rests on an empty line, where a key that the user presses overwrites nothing.
    let free_rows = room.rows.saturating_sub(lines.len() + footer.len() + 1);
    lines.extend(requests(view, Window { rows: free_rows, ..room }));
    lines.extend(footer);
    if lines.len() < room.rows {
        lines.insert(0, Line::default());
    }
    lines.truncate(room.rows);
    lines
}

/// Leaves out whole parts, the least important first.
fn single_line(view: &LiveView, columns: usize) -> Line {
    let mut parts = short_parts(view);
    while width(&parts.join(", ")) > columns {
        parts.pop();
    }
    Line::new(Tone::Plain, parts.join(", "))
}

/// A long title gets a line of its own.
fn heading(view: &LiveView, columns: usize) -> Vec<Line> {
    let title = title(view);
    let figures = format!("  {}  {}", time_text(view), runners_text(view));
    let room = columns.saturating_sub(width(&figures));
    let mut lines = Vec::new();
    let mut line = Line::new(Tone::Strong, &title).and(Tone::Plain, "  ");
    if line.width() + MIN_BAR_WIDTH > room {
        lines = screen::sentence(&Line::default(), Tone::Strong, &title, columns);
        line = Line::default();
    }
    if let Some(share) = share_done(view) {
        let bar_width = room - line.width();
        let done = (share * bar_width as f64) as usize;
        line = line
            .and(Tone::Chart, "━".repeat(done))
            .and(Tone::Faint, "─".repeat(bar_width - done));
    }
    lines.push(line.and_at_right(Tone::Plain, &figures, columns));
    lines
}

/// Each chart has a column for each of the last seconds, and then the newest value.
fn charts(view: &LiveView, columns: usize) -> Vec<Line> {
    let Some((newest_second, newest)) = view.newest() else {
        let so_far = requests_text(view, "requests so far");
        let has_totals = view.requests_so_far().requests > 0;
        let text = if has_totals {
            so_far.as_str()
        } else {
            "waiting for the first numbers"
        };
        return screen::sentence(&Line::default(), Tone::Faint, text, columns);
    };
    let room = columns - LABEL_WIDTH - VALUE_WIDTH;
    let chart_width = room.saturating_sub(DETAILS_WIDTH + 2).max(MIN_CHART_WIDTH);
    let shown_seconds = (newest_second + 1).saturating_sub(chart_width as u32)..=newest_second;
    let points = |point_of: fn(&Interval) -> Point| -> Vec<_> {
        let intervals = shown_seconds
            .clone()
            .map(|second| view.seconds.get(&second));
        intervals
            .map(|interval| interval.map_or(Point::Unknown, point_of))
            .collect()
    };
    let line = |label: &str, chart: &Sparkline, value: String, details: String| {
        let tone = if shown_age(view).is_some() { Tone::Faint } else { Tone::Strong };
        let line = Line::new(Tone::Plain, label)
            .padded_to(LABEL_WIDTH)
            .and_line(&chart.line)
            .and_at_right(tone, &value, LABEL_WIDTH + chart_width + VALUE_WIDTH);
        let whole = line.clone().and(Tone::Faint, format!("  {details}"));
        if whole.width() <= columns { whole } else { line }
    };

    let mut lines = Vec::new();
    if let Some(age) = shown_age(view) {
        let end_of_values = LABEL_WIDTH + chart_width + VALUE_WIDTH;
        lines.push(Line::default().and_at_right(
            Tone::Plain,
            &format!("{age} s ago"),
            end_of_values,
        ));
    }
    if view.requests_so_far().requests > 0 {
        let rates = Sparkline::with_clipped_spikes(&points(|it| rate_point(it.requests as f64)));
        let so_far = requests_text(view, "so far");
        lines.push(line("requests/s", &rates, newest.requests.to_string(), so_far));

        let p95 = Sparkline::with_clipped_spikes(&points(p95_point));
        let value = newest
            .percentile(95.0)
            .map_or("-".to_owned(), short_duration_text);
        lines.push(line("p(95)", &p95, value, scale_text(&p95, short_duration_text)));
    } else {
        let rates = Sparkline::new(&points(|it| rate_point(it.iterations as f64)));
        let so_far = format!("{} so far", view.iterations_so_far());
        lines.push(line("iter./s", &rates, newest.iterations.to_string(), so_far));
    }
    if has_received_messages(view) {
        let rates = Sparkline::new(&points(|it| rate_point(it.messages.received as f64)));
        let value = newest.messages.received.to_string();
        lines.push(line(RECEIVED_LABEL, &rates, value, scale_text(&rates, rounded_text)));
    }
    let vus = Sparkline::new(&points(|it| Point::Value(it.vus as f64)));
    let details = match newest.dropped {
        0 => scale_text(&vus, rounded_text),
        dropped => format!("dropping {}/s", counted(dropped as usize, "iteration")),
    };
    lines.push(line("VUs", &vus, newest.vus.to_string(), details));
    lines
}

/// The rate from k6's counters, and below it the counts. None until a second is known.
fn counted_chart(view: &LiveView, columns: usize) -> Option<Vec<Line>> {
    let counted = view.counted?;
    let newest_second = counted.newest_second()?;
    let chart_width = columns - LABEL_WIDTH - COUNTED_VALUE_WIDTH;
    let points: Vec<_> = ((newest_second + 1).saturating_sub(chart_width as u32)..=newest_second)
        .map(|second| counted.rate(second).map_or(Point::Unknown, rate_point))
        .collect();
    let label = if counted.is_about_iterations() { "iter./s" } else { "requests/s" };
    let mut lines = Vec::new();
    let mut tone = Tone::Strong;
    if let Some(age) = shown_age(view) {
        lines.push(Line::default().and_at_right(Tone::Plain, &format!("{age} s ago"), columns));
        tone = Tone::Faint;
    }
    lines.push(
        Line::new(Tone::Plain, label)
            .padded_to(LABEL_WIDTH)
            .and_line(&Sparkline::new(&points).line)
            .and_at_right(tone, &rough_rate_text(counted.rate(newest_second)?), columns),
    );
    let mut details = counted.so_far_text();
    if !counted.coverage.is_whole() {
        details += &format!("; all numbers are{}", partial_suffix(counted.coverage));
    }
    let indent = Line::default().padded_to(LABEL_WIDTH);
    lines.extend(screen::sentence(&indent, Tone::Plain, &details, columns));
    Some(lines)
}

/// The failing and the busiest requests. Empty if there is no room for any.
fn requests(view: &LiveView, room: Window) -> Vec<Line> {
    let all = RequestTotals::for_all_runners(view.outcome);
    let origin = shared_origin(all.iter().map(|row| row.name.as_str()));
    let mut runners = view.outcome.reported.all_runners();
    let are_all_known = runners.all(|(_runner, metrics)| !metrics.highlights.has_other_requests);
    // The heading needs a row, and so does the remark that there are more.
    let fits_whole = are_all_known && all.len() <= MAX_REQUESTS && all.len() < room.rows;
    let most = if fits_whole { all.len() } else { room.rows.saturating_sub(2) };
    let shown = &all[..all.len().min(most).min(MAX_REQUESTS)];
    if shown.is_empty() {
        return Vec::new();
    }
    let column = |heading: &str, need| Column { heading: heading.to_owned(), need };
    let grid = Grid {
        title: "SO FAR".to_owned(),
        columns: vec![
            column("count", Need::Usual),
            column("failed", Need::Essential),
            column("median", Need::Usual),
            column("p(95)", Need::Essential),
        ],
        rows: shown
            .iter()
            .map(|row| request_row(row, origin.as_deref()))
            .collect(),
        long_names: LongNames::Shorten,
    };
    let mut lines = grid.lines(room.columns);
    if !fits_whole {
        let more = match all.len() - shown.len() {
            count if are_all_known => format!("and {count} more"),
            _ => "and more".to_owned(),
        };
        lines.push(mark_prefix("").and(Tone::Faint, more));
    }
    lines
}

fn request_row(row: &RequestTotals, origin: Option<&str>) -> GridRow {
    let totals = &row.totals;
    let at_least = if row.is_complete { "" } else { "≥" };
    let percentile = |percent| totals.percentile(percent).map(short_duration_text);
    GridRow {
        mark: Line::new(Tone::Bad, if totals.failed > 0 { FAILED } else { "" }),
        name: without_origin(&row.name, origin),
        cells: vec![
            format!("{at_least}{}", totals.requests),
            format!("{at_least}{}", totals.failed),
            percentile(50.0).unwrap_or_default(),
            percentile(95.0).unwrap_or_default(),
        ],
        highlighted: Vec::new(),
        remark: String::new(),
    }
}

/// A path that does not fit is left out, because only a whole path can be opened.
fn footer(report: Option<&Path>, columns: usize) -> Vec<Line> {
    let Some(path) = report else {
        return vec![Line::new(Tone::Faint, STOP_HINT)];
    };
    let text = format!("Report: {}", path.display());
    let line = Line::new(Tone::Faint, &text);
    if line.width() + 2 + width(STOP_HINT) <= columns {
        vec![line.and_at_right(Tone::Faint, STOP_HINT, columns)]
    } else if line.width() <= columns {
        vec![line]
    } else {
        vec![Line::new(Tone::Faint, STOP_HINT)]
    }
}

/// Whether the block has room for this path. If not, print it once above the block.
pub fn has_room_for_path(path: &Path, window: Window) -> bool {
    width(&format!("Report: {}", path.display())) < window.columns.min(MAX_COLUMNS)
}
