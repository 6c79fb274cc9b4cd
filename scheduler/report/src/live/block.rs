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

use std::ops::RangeInclusive;
use std::path::Path;

use program::units::{counted, short_duration_text};
use protocol::Interval;
use screen::fit::width;
use screen::{Column, Grid, GridRow, Line, LongNames, Need, Point, Sparkline, Tone, Window};

use super::live_numbers::Source;
use super::sentences::{
    alerts, counted_so_far_text, has_received_messages, requests_text, runners_text, share_done,
    short_parts, shown_age, time_text, title,
};
use super::{LiveView, RequestTotals};
use crate::text::marked_sentence;
use crate::text::over_time::{
    LABEL_WIDTH, RECEIVED_LABEL, p95_point, rate_point, scale_text, with_label,
};
use crate::wording::common::marks::{FAILED, NOTE, mark_prefix};
use crate::wording::common::request_names::{shared_origin, without_origin};
use crate::wording::common::values::rounded_text;
use crate::wording::load::counted_text::{partial_suffix, rough_rate_text};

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
    lines.extend(charts(view, room.columns));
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
    let Some((newest_second, newest)) = view.numbers.newest() else {
        return text_without_charts(view, columns);
    };
    let layout = ChartLayout::new(view, newest_second, columns);
    let mut lines = Vec::new();
    if let Some(age) = shown_age(view) {
        lines.push(Line::default().and_at_right(
            Tone::Plain,
            &format!("{age} s ago"),
            layout.end_of_values,
        ));
    }
    let is_about_iterations = view.numbers.is_about_iterations();
    let label = if is_about_iterations { "iter./s" } else { "requests/s" };
    let rates =
        layout.points(|second, _sum| view.numbers.rate(second).map_or(Point::Unknown, rate_point));
    let rate = view.numbers.rate(newest_second).unwrap_or_default();
    if let Source::Counters(coverage) = view.numbers.source {
        lines.push(layout.line(label, &Sparkline::new(&rates), &rough_rate_text(rate), ""));
        let mut details = counted_so_far_text(view.numbers);
        if !coverage.is_whole() {
            details += &format!("; all numbers are{}", partial_suffix(coverage));
        }
        let indent = Line::default().padded_to(LABEL_WIDTH);
        lines.extend(screen::sentence(&indent, Tone::Plain, &details, columns));
        return lines;
    }

    if is_about_iterations {
        let so_far = format!("{} so far", view.numbers.so_far.iterations);
        lines.push(layout.line(label, &Sparkline::new(&rates), &rate.to_string(), &so_far));
    } else {
        let so_far = requests_text(view, "so far");
        lines.push(layout.line(
            label,
            &Sparkline::with_clipped_spikes(&rates),
            &rate.to_string(),
            &so_far,
        ));

        let p95 = Sparkline::with_clipped_spikes(&layout.points(|_second, sum| p95_point(sum)));
        let value = newest
            .percentile(95.0)
            .map_or("-".to_owned(), short_duration_text);
        lines.push(layout.line("p(95)", &p95, &value, &scale_text(&p95, short_duration_text)));
    }
    if has_received_messages(view) {
        let received =
            Sparkline::new(&layout.points(|_second, sum| rate_point(sum.messages.received as f64)));
        let value = newest.messages.received.to_string();
        lines.push(layout.line(
            RECEIVED_LABEL,
            &received,
            &value,
            &scale_text(&received, rounded_text),
        ));
    }
    let vus = Sparkline::new(&layout.points(|_second, sum| Point::Value(sum.vus as f64)));
    let details = match newest.dropped {
        0 => scale_text(&vus, rounded_text),
        dropped => format!("dropping {}/s", counted(dropped as usize, "iteration")),
    };
    lines.push(layout.line("VUs", &vus, &newest.vus.to_string(), &details));
    lines
}

fn text_without_charts(view: &LiveView, columns: usize) -> Vec<Line> {
    let text = match view.numbers.source {
        // The runners may count nothing.
        Source::Counters(_) => return Vec::new(),
        Source::Samples if view.numbers.so_far.requests > 0 => {
            requests_text(view, "requests so far")
        }
        Source::Samples => "waiting for the first numbers".to_owned(),
    };
    screen::sentence(&Line::default(), Tone::Faint, &text, columns)
}

struct ChartLayout<'a> {
    view: &'a LiveView<'a>,
    shown_seconds: RangeInclusive<u32>,
    end_of_values: usize,
    columns: usize,
}

impl<'a> ChartLayout<'a> {
    fn new(view: &'a LiveView, newest_second: u32, columns: usize) -> Self {
        let (value_width, details_width) = match view.numbers.source {
            Source::Samples => (VALUE_WIDTH, DETAILS_WIDTH + 2),
            Source::Counters(_) => (COUNTED_VALUE_WIDTH, 0),
        };
        let room = columns - LABEL_WIDTH - value_width;
        let chart_width = room.saturating_sub(details_width).max(MIN_CHART_WIDTH);
        Self {
            view,
            shown_seconds: (newest_second + 1).saturating_sub(chart_width as u32)..=newest_second,
            end_of_values: LABEL_WIDTH + chart_width + value_width,
            columns,
        }
    }

    fn points(&self, point_of: impl Fn(u32, &Interval) -> Point) -> Vec<Point> {
        let point = |second| Some(point_of(second, self.view.seconds.get(&second)?));
        let seconds = self.shown_seconds.clone();
        seconds
            .map(|second| point(second).unwrap_or(Point::Unknown))
            .collect()
    }

    /// Leaves out details that do not fit.
    fn line(&self, label: &str, chart: &Sparkline, value: &str, details: &str) -> Line {
        let tone = if shown_age(self.view).is_some() {
            Tone::Faint
        } else {
            Tone::Strong
        };
        let line = with_label(label, &chart.line).and_at_right(tone, value, self.end_of_values);
        let whole = line.clone().and(Tone::Faint, format!("  {details}"));
        if whole.width() <= self.columns { whole } else { line }
    }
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
