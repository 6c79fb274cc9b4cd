//! The responses of Prometheus' HTTP API.

use std::collections::{BTreeMap, BTreeSet};

use chrono::DateTime;
use protocol::clean::{clean_number, clean_text};
use serde::Deserialize;

/// The label that contains the name of a metric.
pub const METRIC_NAME: &str = "__name__";

/// Most names in Kubernetes are at most this long. Longer values are IDs or paths.
const MAX_READABLE_VALUE_LEN: usize = 63;

pub type Labels = BTreeMap<String, String>;

/// A response of Prometheus, or of the API server if it does not pass the request on.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Response {
    pub data: Option<Matrix>,
    /// Prometheus calls this field `error`, and the API server `message`.
    #[serde(alias = "message")]
    pub error: Option<String>,
    /// Only Prometheus sets it.
    #[serde(rename = "errorType")]
    error_type: Option<String>,
    warnings: Vec<String>,
}

impl Response {
    /// False if the request has not reached Prometheus.
    pub fn is_from_prometheus(&self) -> bool {
        self.data.is_some() || self.error_type.is_some()
    }

    /// Prometheus can send data together with an error or warnings. `query`: what to call the query.
    pub fn into_answer(self, query: &str) -> QueryAnswer {
        let series = self.data.and_then(|data| data.result).unwrap_or_default();
        let mut problems = Vec::new();
        if let Some(error) = self.error {
            problems.push(match self.error_type.as_deref() {
                Some("timeout" | "canceled") => format!("{}: {error}", too_slow_text(query)),
                Some("bad_data") => format!("rejected the query {query}: {error}"),
                _ => format!("had an error in the query {query}: {error}"),
            });
        } else if series.is_empty() {
            problems.push(format!("has no data for {query}"));
        } else if series.iter().all(|series| series.samples().is_empty()) {
            problems
                .push(format!("has no numbers for {query}, only values such as NaN or histograms"));
        }
        if !self.warnings.is_empty() {
            let warnings = self.warnings.join("; ");
            problems.push(format!("may have only a partial result for {query}: {warnings}"));
        }
        QueryAnswer { series, problems }
    }
}

pub struct QueryAnswer {
    pub series: Vec<TimeSeries>,
    /// Each is the end of a sentence about Prometheus, such as `cannot be reached`.
    pub problems: Vec<String>,
}

pub fn too_slow_text(query: &str) -> String {
    format!("took too long for the query {query}")
}

#[derive(Deserialize)]
pub struct Matrix {
    /// Google's Managed Service for Prometheus sends `null` for an empty list.
    pub result: Option<Vec<TimeSeries>>,
}

#[derive(Deserialize)]
pub struct TimeSeries {
    #[serde(rename = "metric")]
    pub labels: Labels,
    /// Each is a Unix time, and a number as text, which can be `NaN`.
    #[serde(default)]
    values: Vec<(f64, String)>,
}

/// A name for each time series, such as `pod=cart-0`, from the shortest labels that tell them apart.
pub fn distinct_names(all: &[TimeSeries]) -> Vec<String> {
    let mut longest_values = BTreeMap::new();
    for (label, value) in all.iter().flat_map(|series| &series.labels) {
        let longest = longest_values.entry(label.as_str()).or_insert(0);
        *longest = value.len().max(*longest);
    }
    let mut shortest_first: Vec<_> = longest_values.into_iter().collect();
    shortest_first.sort_by_key(|(_label, length)| *length);

    let mut chosen = Vec::new();
    let mut distinct = 1;
    for (label, length) in shortest_first {
        if length > MAX_READABLE_VALUE_LEN && !chosen.is_empty() {
            break;
        }
        chosen.push(label);
        let names: BTreeSet<_> = all.iter().map(|series| series.name(&chosen)).collect();
        if names.len() > distinct {
            distinct = names.len();
        } else {
            chosen.pop();
        }
    }
    all.iter().map(|series| series.name(&chosen)).collect()
}

impl TimeSeries {
    fn name(&self, labels: &[&str]) -> String {
        let parts: Vec<_> = labels
            .iter()
            .filter_map(|label| self.labels.get_key_value(*label))
            .map(|(label, value)| match label.as_str() {
                METRIC_NAME => value.clone(),
                _ => format!("{label}={value}"),
            })
            .collect();
        clean_text(&parts.join(", "))
    }

    /// The values by Unix time, without those that cannot be calculated with.
    pub fn samples(&self) -> BTreeMap<i64, f64> {
        self.values
            .iter()
            .filter_map(|(time, text)| {
                let second = time.round() as i64;
                let value: f64 = text.parse().ok()?;
                let is_valid_time = DateTime::from_timestamp_secs(second).is_some();
                (is_valid_time && value.is_finite()).then(|| (second, clean_number(value)))
            })
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn errors_and_warnings_are_shown_with_their_query_and_keep_the_data() {
        let data = json!({"result": [{"metric": {}, "values": [[1, "2"]]}]});
        for (response, series, problems) in [
            (json!({"data": data}), 1, &[][..]),
            (json!({"data": {"result": []}}), 0, &["has no data for up"]),
            (json!({"data": {"result": null}}), 0, &["has no data for up"]),
            (
                json!({"data": data, "errorType": "execution", "error": "a", "warnings": ["b", "c"]}),
                1,
                &["had an error in the query up: a", "may have only a partial result for up: b; c"],
            ),
            (
                json!({"errorType": "timeout", "error": "a"}),
                0,
                &["took too long for the query up: a"],
            ),
        ] {
            let response: Response = serde_json::from_value(response).unwrap();
            assert!(response.is_from_prometheus());
            let answer = response.into_answer("up");
            assert_eq!(answer.series.len(), series);
            assert_eq!(answer.problems, problems);
        }
    }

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
        let series: TimeSeries = serde_json::from_value(series).unwrap();
        assert_eq!(series.name(&[METRIC_NAME, "job"]), "up, job=a b");
        assert_eq!(series.samples(), [(101, 0.5), (105, -2.0)].into());
    }

    #[test]
    fn names_have_only_the_short_labels_that_differ() {
        let mut all = Vec::new();
        for (number, pod) in ["cart-0", "db-0", "db-0"].into_iter().enumerate() {
            let id = number.to_string().repeat(64);
            let labels =
                json!({"job": "a", "pod": pod, "image": format!("registry/{pod}"), "id": id});
            all.push(serde_json::from_value(json!({"metric": labels})).unwrap());
        }
        assert_eq!(distinct_names(&all), ["pod=cart-0", "pod=db-0", "pod=db-0"]);
        assert_eq!(distinct_names(&all[..1]), [""]);
    }
}
