//! The responses of Prometheus' HTTP API.

use std::collections::BTreeMap;

use chrono::DateTime;
use protocol::clean::{clean_number, clean_text};
use serde::Deserialize;

/// The label that contains the name of a metric.
pub const METRIC_NAME: &str = "__name__";

pub type Labels = BTreeMap<String, String>;

/// A response of Prometheus, or of the API server if it does not pass the request on.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Response {
    pub data: Option<Matrix>,
    /// Prometheus calls this field `error`, and the API server `message`.
    #[serde(alias = "message")]
    pub error: Option<String>,
}

#[derive(Deserialize)]
pub struct Matrix {
    pub result: Vec<TimeSeries>,
}

#[derive(Deserialize)]
pub struct TimeSeries {
    #[serde(rename = "metric")]
    pub labels: Labels,
    /// Each is a Unix time, and a number as text, which can be `NaN`.
    #[serde(default)]
    values: Vec<(f64, String)>,
}

impl TimeSeries {
    /// Such as `up, job=db`.
    pub fn name(&self) -> String {
        let mut parts = Vec::new();
        for (label, value) in &self.labels {
            parts.push(if label == METRIC_NAME {
                value.clone()
            } else {
                format!("{label}={value}")
            });
        }
        clean_text(&parts.join(", "))
    }

    /// The values by Unix time, without those that cannot be calculated with.
    pub fn samples(&self) -> BTreeMap<i64, f64> {
        let mut samples = BTreeMap::new();
        for (time, text) in &self.values {
            let second = time.round() as i64;
            let is_valid_time = DateTime::from_timestamp_secs(second).is_some();
            if is_valid_time
                && let Ok(value) = text.parse::<f64>()
                && value.is_finite()
            {
                samples.insert(second, clean_number(value));
            }
        }
        samples
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_clean_names_and_finite_numbers_are_read() {
        let values = json!([
            [100.7, "0.5"],
            [102, "NaN"],
            [103, "+Inf"],
            [104, "<b>"],
            [105, "-2"],
            [1e300, "1"]
        ]);
        let series = json!({"metric": {"__name__": "up", "job": "a\nb\u{1b}"}, "values": values});
        let series: TimeSeries = serde_json::from_value(series).expect("it is a time series");
        assert_eq!(series.name(), "up, job=a b");
        assert_eq!(series.samples(), [(101, 0.5), (105, -2.0)].into());
    }
}
