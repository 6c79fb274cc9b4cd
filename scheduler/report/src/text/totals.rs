//! The totals of all metrics. In a log, programs search these lines, so they stay as they are:
//!
//! ```text
//!     http_reqs..............: 7320     243.5/s
//! ```

use program::units::percent_text;
use protocol::Kind;
use results::Summary;
use screen::{Line, Tone, Window};

use super::metric_names::{INDENT, name_line, with_dots};
use super::{MetricForm, like_k6, marked_sentence, trends};
use crate::document::key_metrics::key_metrics;
use crate::document::shown_metrics::ShownMetrics;

/// A terminal does without these lines, because the charts and the tables show the same.
const REPEATED_METRICS: [&str; 3] = ["http_req_failed", "vus", "vus_max"];

struct Total {
    name: String,
    value: String,
    details: String,
}

impl Total {
    fn new(name: &str, value: String, details: String) -> Self {
        Self { name: name.to_owned(), value, details }
    }
}

/// Empty if no runner has totals, with `--start-only`.
pub fn lines(summary: &Summary, form: MetricForm, window: Window) -> Vec<Line> {
    let metrics = ShownMetrics::new(summary);
    if summary.counted().is_some() && metrics.all().is_empty() {
        return Vec::new();
    }
    let mut lines = vec![Line::new(Tone::Strong, metrics.title("TOTAL RESULTS"))];
    let mut totals = Vec::new();
    let in_form_of_k6 = summary.measured().filter(|_| form == MetricForm::LikeK6);
    match in_form_of_k6 {
        Some(measured) => lines.extend(like_k6::lines(&measured.merged)),
        None => totals.extend(
            checks_total(metrics)
                .into_iter()
                .chain(metric_totals(metrics)),
        ),
    }
    for key_metric in key_metrics(summary) {
        // k6's own metrics already have a line.
        if !key_metric.is_in_k6 {
            totals.push(Total::new(key_metric.name, key_metric.text, String::new()));
        }
    }
    for total in totals {
        if !window.is_terminal {
            lines.push(total_line(&total.name, &total));
        } else if !REPEATED_METRICS.contains(&total.name.as_str()) {
            lines.extend(fitted_lines(&total, window.columns));
        }
    }
    if in_form_of_k6.is_none() {
        lines.extend(trends::lines(metrics, window));
    }
    if let Some(caption) = metrics.caption() {
        lines.extend(marked_sentence("", &caption, window));
    }
    lines
}

/// All checks together.
fn checks_total(metrics: ShownMetrics) -> Option<Total> {
    let mut passes: u64 = 0;
    let mut total: u64 = 0;
    for check in metrics.checks() {
        passes = passes.saturating_add(check.passes);
        total = total.saturating_add(check.total());
    }
    let share = (total > 0).then(|| passes as f64 / total as f64)?;
    Some(Total::new("checks", percent_text(share), format!("{passes} out of {total}")))
}

/// Each Counter, Rate and Gauge, except for `checks`.
fn metric_totals(metrics: ShownMetrics) -> Vec<Total> {
    metrics
        .all()
        .into_iter()
        .filter(|(name, _kind)| *name != "checks")
        .filter_map(|(name, kind)| metric_total(metrics, name, kind))
        .collect()
}

fn metric_total(metrics: ShownMetrics, name: &str, kind: Kind) -> Option<Total> {
    let value = |statistic| metrics.text(name, statistic);
    Some(match kind {
        Kind::Counter => Total::new(name, value("count"), value("rate")),
        Kind::Rate => {
            let counts = format!("{} out of {}", value("passes"), value("count"));
            Total::new(name, value("rate"), counts)
        }
        Kind::Gauge => {
            let range = format!("min={} max={}", value("min"), value("max"));
            Total::new(name, value("value"), range)
        }
        // Trends have a table of their own.
        Kind::Trend => return None,
    })
}

fn total_line(name: &str, Total { value, details, .. }: &Total) -> Line {
    let text = format!("{INDENT}{}: {value:8} {details}", with_dots(name));
    Line::new(Tone::Plain, text.trim_end())
}

/// Gives the name a line of its own if it leaves no room for the numbers, and then does without the details.
fn fitted_lines(total: &Total, columns: usize) -> Vec<Line> {
    let whole = total_line(&total.name, total);
    if whole.width() <= columns {
        return vec![whole];
    }
    let mut numbers = total_line("", total);
    if numbers.width() > columns {
        numbers = total_line("", &Total::new("", total.value.clone(), String::new()));
    }
    vec![name_line(&total.name, columns), numbers]
}
