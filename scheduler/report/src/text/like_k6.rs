//! Writes the metrics as k6's summary has them, for a command that searches the output of `k6 run`:
//!
//! ```text
//!    http_req_duration..............: avg=5.68ms min=201.1µs med=2.21ms max=149.8ms p(90)=11.78ms p(95)=21.28ms
//!      { expected_response:true }...: avg=5.68ms min=201.1µs med=2.21ms max=149.8ms p(90)=11.78ms p(95)=21.28ms
//!    http_reqs......................: 7320 243.512345/s
//! ```

use program::units::duration_text;
use protocol::{Kind, without_tags};
use record::Unit;
use results::MergedResult;
use screen::{Line, Tone};

/// Even the longest name is followed by this many dots.
const MIN_DOTS: usize = 3;

pub fn lines(merged: &MergedResult) -> Vec<Line> {
    let mut metrics: Vec<_> = merged.metrics().collect();
    // A submetric comes right after its metric.
    metrics.sort_by_key(|(name, _kind)| without_tags(name));
    let mut lines = lines_of_checks(merged);
    for (name, kind) in metrics {
        lines.push((shown_name(name), values(merged, name, kind)));
    }
    let name_lengths = lines.iter().map(|(name, _values)| name.chars().count());
    let width = name_lengths.max().unwrap_or(0) + MIN_DOTS;
    let line = |(name, values)| Line::new(Tone::Plain, format!("    {name:.<width$}: {values}"));
    lines.into_iter().map(line).collect()
}

/// The names and values of the lines that k6 has had since v1.0 instead of the line `checks`.
fn lines_of_checks(merged: &MergedResult) -> Vec<(String, String)> {
    let count = |statistic| merged.value("checks", statistic).unwrap_or(0.0);
    let total = count("count");
    if total == 0.0 {
        return Vec::new();
    }
    let rate = number(total / merged.total_seconds);
    vec![
        ("checks_total".to_owned(), format!("{total} {rate}/s")),
        ("checks_succeeded".to_owned(), share(count("passes"), total)),
        ("checks_failed".to_owned(), share(count("fails"), total)),
    ]
}

/// A submetric has only its tags, so that a search for the metric's name finds one line.
fn shown_name(metric: &str) -> String {
    match metric.split_once('{') {
        Some((_parent, tags)) => format!("  {{ {} }}", tags.trim_suffix('}')),
        None => metric.to_owned(),
    }
}

fn values(merged: &MergedResult, metric: &str, kind: Kind) -> String {
    let value = |statistic: &str| merged.value(metric, statistic).unwrap_or(0.0);
    let text = |statistic: &str| match (merged.unit(metric), kind) {
        (Unit::Time, Kind::Gauge) => duration_text(value(statistic)),
        (Unit::Time, Kind::Trend) | (Unit::Data, _) => {
            merged.format(metric, statistic, value(statistic))
        }
        (_, Kind::Counter) if statistic == "rate" => format!("{}/s", number(value(statistic))),
        _ => number(value(statistic)),
    };
    match kind {
        Kind::Counter => format!("{} {}", text("count"), text("rate")),
        Kind::Gauge => format!("{} min={} max={}", text("value"), text("min"), text("max")),
        Kind::Rate => share(value("passes"), value("count")),
        Kind::Trend => {
            let statistics = merged.chosen_statistics.iter();
            let values: Vec<_> = statistics
                .map(|name| format!("{name}={}", text(name)))
                .collect();
            values.join(" ")
        }
    }
}

/// `99.99% 99999 out of 100000`. k6 rounds down, so `100.00%` means all.
fn share(part: f64, total: f64) -> String {
    let percent = (1e4 * part / total.max(1.0)).floor() / 100.0;
    format!("{percent:.2}% {part} out of {total}")
}

/// With up to six decimals.
fn number(value: f64) -> String {
    let text = format!("{value:.6}");
    text.trim_end_matches('0').trim_end_matches('.').to_owned()
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;

    #[test]
    fn each_type_of_metric_has_the_line_that_k6_gives_it() {
        let trend = json!({"count": 1, "avg": 1234.5, "min": 1234.5, "med": 1234.5, "max": 1234.5, "p(90)": 1234.5, "p(95)": 1234.5, "distribution": vec![1234.5; 10]});
        let metrics = json!({
            "checks": {"passes": 99_999, "fails": 1, "value": 0.99999},
            "orders": {"count": 1000, "rate": 250},
            "orders{kind:a}": {"count": 10, "rate": 2.5},
            "orders_left": {"value": 3, "min": 0, "max": 40},
            "size": trend,
        });
        let summary =
            fixtures::summary(&fixtures::outcome(vec![fixtures::finished("a", 0, metrics)]));
        let text = screen::plain_text(&lines(&fixtures::measured(&summary).merged));
        let expected = [
            "checks_total.......: 100000 25000/s",
            "checks_succeeded...: 99.99% 99999 out of 100000",
            "checks_failed......: 0.00% 1 out of 100000",
            "checks.............: 99.99% 99999 out of 100000",
            "orders.............: 1000 250/s",
            "{ kind:a }.......: 10 2.5/s",
            "orders_left........: 3 min=0 max=40",
            "size...............: avg=1234.5 min=1234.5 med=1234.5 max=1234.5 p(90)=1234.5 p(95)=1234.5",
        ];
        let trimmed: Vec<_> = text.lines().map(str::trim).collect();
        assert_eq!(trimmed, expected);
    }
}
