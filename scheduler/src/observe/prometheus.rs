//! Asks Prometheus about a finished test. The requests go through the API server's proxy for Services, so the user
//! needs nothing but a kubeconfig.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use http::{Request, StatusCode};
use kube::client::Body;
use protocol::clean::{clean_number, clean_text};
use protocol::store::kubernetes::in_short;
use serde::Deserialize;
use tokio::time::timeout;

use super::ObservedCluster;
use super::pod_record::Reading;
use super::recording::{ObservedPods, QueryResult, SharedRecording};
use crate::cli::ServicePort;

/// The charts of the HTML report have no more values than this.
const MOST_VALUES: i64 = 240;
const ANSWER_WITHIN: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Prometheus {
    cluster: ObservedCluster,
    service: ServicePort,
    /// From `--query`.
    queries: Vec<String>,
}

/// A response of Prometheus, or of the API server if it does not pass the request on.
#[derive(Default, Deserialize)]
#[serde(default)]
struct Response {
    data: Option<Matrix>,
    /// Prometheus calls this field `error`, and the API server `message`.
    #[serde(alias = "message")]
    error: Option<String>,
}

#[derive(Deserialize)]
struct Matrix {
    result: Vec<TimeSeries>,
}

#[derive(Deserialize)]
struct TimeSeries {
    #[serde(rename = "metric")]
    labels: BTreeMap<String, String>,
    /// Each is a Unix time, and a number as text, which can be `NaN`.
    #[serde(default)]
    values: Vec<(f64, String)>,
}

impl Prometheus {
    pub fn new(cluster: &ObservedCluster, service: &ServicePort, queries: &[String]) -> Self {
        Self {
            cluster: cluster.clone(),
            service: service.clone(),
            queries: queries.to_vec(),
        }
    }

    /// Adds the throttling of the observed pods in this cluster, and the answers to the user's queries.
    ///
    /// `test`: its start and its end, in Unix time.
    pub async fn add_to(&self, recording: &SharedRecording, test: &Range<i64>) {
        let count = recording.lock().observed.len();
        for position in 0..count {
            let Some(query) = self.throttling_query(&recording.lock().observed[position]) else {
                continue;
            };
            let what = "throttling (container_cpu_cfs_throttled_periods_total)";
            let series = self.query_or_note(&query, what, test, recording).await;
            add_throttling(&mut recording.lock().observed[position], &series, test);
        }
        for query in &self.queries {
            let mut series = BTreeMap::new();
            for one in self.query_or_note(query, query, test, recording).await {
                series.insert(one.name(), one.readings(test));
            }
            let result = QueryResult { query: self.cluster.qualify(&clean_text(query)), series };
            recording.lock().query_results.push(result);
        }
    }

    /// `None` if the pods are in another cluster, or have no CPU limit that could throttle them.
    fn throttling_query(&self, observed: &ObservedPods) -> Option<String> {
        let mut containers = observed
            .pods
            .values()
            .flat_map(|pod| pod.containers.values());
        let has_cpu_limit = containers.any(|container| container.cpu_limit.is_some());
        if observed.cluster != self.cluster.name || !has_cpu_limit {
            return None;
        }
        // `irate` uses only the last two samples, whereas `rate` would spread a short peak over the whole range. Two
        // minutes contain two samples even if Prometheus scrapes only once a minute.
        let samples = format!(r#"{{namespace="{}",container!=""}}[2m]"#, observed.namespace);
        Some(format!(
            "max by (pod, container) (irate(container_cpu_cfs_throttled_periods_total{samples}) \
             / irate(container_cpu_cfs_periods_total{samples}))"
        ))
    }

    /// If there is no data, returns none and adds the reason to the recording. `what`: the query's name there.
    async fn query_or_note(
        &self,
        query: &str,
        what: &str,
        test: &Range<i64>,
        recording: &SharedRecording,
    ) -> Vec<TimeSeries> {
        let why = match timeout(ANSWER_WITHIN, self.query(query, test)).await {
            Ok(Ok(series)) if !series.is_empty() => return series,
            Ok(Ok(_no_series)) => format!("has no data for {what}"),
            Ok(Err(why)) => why,
            Err(_too_late) => format!("did not answer within {} s", ANSWER_WITHIN.as_secs()),
        };
        let name = self.cluster.qualify(&self.service.to_string());
        let problem = clean_text(&format!("Prometheus {name} {why}"));
        recording.lock().prometheus_problems.insert(problem);
        Vec::new()
    }

    /// Fails with the end of a sentence about Prometheus, such as `rejected the query …`.
    async fn query(&self, query: &str, test: &Range<i64>) -> Result<Vec<TimeSeries>, String> {
        let (status, body) = self
            .get(&self.url(query, test))
            .await
            .map_err(|error| format!("cannot be reached: {}", in_short(&error)))?;
        let response: Response = serde_json::from_slice(&body).unwrap_or_default();
        if let Some(matrix) = response.data {
            return Ok(matrix.result);
        }
        let error = response
            .error
            .unwrap_or(format!("unexpected response ({status})"));
        Err(match status {
            StatusCode::FORBIDDEN => {
                let command = self
                    .cluster
                    .setup_command(&format!("--prometheus {}", self.service));
                format!("cannot be queried: no permission. To grant it to the pipeline: {command}")
            }
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => {
                format!("rejected the query {query}: {error}")
            }
            _ => format!(
                "cannot be reached: {error}. To list the Services: kubectl get services -n {}{}",
                self.service.namespace,
                self.cluster.context_option()
            ),
        })
    }

    async fn get(&self, url: &str) -> kube::Result<(StatusCode, Vec<u8>)> {
        let request = Request::get(url).body(Body::empty());
        let response = self
            .cluster
            .client
            .send(request.map_err(kube::Error::HttpError)?)
            .await?;
        let status = response.status();
        let body = response.into_body().collect_bytes().await?;
        Ok((status, body.into()))
    }

    fn url(&self, query: &str, test: &Range<i64>) -> String {
        let ServicePort { namespace, service_and_port } = &self.service;
        let step = step_seconds(test);
        // The value at a time describes the step before it.
        let first_time = test.start + step;
        let parameters = form_urlencoded::Serializer::new(String::new())
            .append_pair("query", query)
            .append_pair("start", &first_time.to_string())
            .append_pair("end", &test.end.max(first_time).to_string())
            .append_pair("step", &step.to_string())
            .finish();
        format!(
            "/api/v1/namespaces/{namespace}/services/{service_and_port}/proxy/api/v1/query_range?{parameters}"
        )
    }
}

impl TimeSeries {
    /// Such as `job=db, state=idle`.
    fn name(&self) -> String {
        let mut labels = Vec::new();
        for (name, value) in &self.labels {
            // `__name__` is the metric's name.
            let label = if name == "__name__" {
                value.clone()
            } else {
                format!("{name}={value}")
            };
            labels.push(label);
        }
        clean_text(&labels.join(", "))
    }

    fn readings(&self, test: &Range<i64>) -> Vec<Reading> {
        let mut readings = Vec::new();
        for (time, text) in &self.values {
            let to = time.round() as i64;
            let is_during_test = test.start < to && to <= test.end;
            if is_during_test
                && let Ok(value) = text.parse::<f64>()
                && value.is_finite()
            {
                let from = to - step_seconds(test);
                readings.push(Reading { from, to, value: clean_number(value), limit: None });
            }
        }
        readings
    }
}

fn step_seconds(test: &Range<i64>) -> i64 {
    1 + (test.end - test.start) / MOST_VALUES
}

/// `series`: one for each container in the namespace. Those that the user's labels do not select are left out.
fn add_throttling(observed: &mut ObservedPods, series: &[TimeSeries], test: &Range<i64>) {
    for one in series {
        if let Some(pod) = one.labels.get("pod")
            && let Some(container) = one.labels.get("container")
            && let Some(pod) = observed.pods.get_mut(pod)
            && let Some(container) = pod.containers.get_mut(container)
        {
            container.throttling = one.readings(test);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_numbers_during_the_test_become_readings() {
        let values = json!([
            [100, "1"],
            [101, "0.5"],
            [102, "NaN"],
            [103, "+Inf"],
            [104, "<b>"],
            [105, "-2"],
            [1e300, "1"],
        ]);
        let series = json!({"metric": {"__name__": "up", "job": "a\nb\u{1b}"}, "values": values});
        let series: TimeSeries = serde_json::from_value(series).expect("it is a time series");
        assert_eq!(series.name(), "up, job=a b");
        let readings = series.readings(&(100..160)).into_iter();
        let found =
            Vec::from_iter(readings.map(|reading| (reading.from, reading.to, reading.value)));
        assert_eq!(found, [(100, 101, 0.5), (104, 105, -2.0)]);
    }
}
