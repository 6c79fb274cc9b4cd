//! Asks Prometheus about a finished test. The requests go through the API server's proxy for Services, so the user
//! needs nothing but a kubeconfig.

use std::collections::BTreeMap;
use std::ops::Range;

use http::{Request, StatusCode};
use kube::client::Body;
use protocol::clean::clean_text;
use protocol::store::kubernetes::in_short;
use results::{ObservedPods, QueryResult, Reading};
use tokio::time::{Instant, timeout_at};

use super::ObservedCluster;
use super::prometheus_response::{Response, TimeSeries};
use super::throttling::{THROTTLED_PERIODS, add_throttling, throttling_query};
use crate::ServicePort;
use crate::observe::SharedRecording;

/// The charts of the HTML report have no more values than this.
const MOST_VALUES: i64 = 240;
/// Raw samples are read for this long before and after a test, to include the scrapes around its start and its end.
const MARGIN_SECONDS: i64 = 60;

/// In all of its methods, `test` is the start and the end of the test, in Unix time.
#[derive(Clone)]
pub struct Prometheus {
    cluster: ObservedCluster,
    service: ServicePort,
    /// From `--query`.
    queries: Vec<String>,
    /// Gets the answers, and the reasons why some are missing.
    recording: SharedRecording,
}

impl Prometheus {
    pub fn new(
        cluster: &ObservedCluster,
        service: &ServicePort,
        queries: &[String],
        recording: &SharedRecording,
    ) -> Self {
        Self {
            cluster: cluster.clone(),
            service: service.clone(),
            queries: queries.to_vec(),
            recording: recording.clone(),
        }
    }

    /// Records the throttling of the observed pods in this cluster, and the answers to the user's queries.
    pub async fn record(&self, test: &Range<i64>, deadline: Instant) {
        if timeout_at(deadline, self.record_all(test)).await.is_err() {
            self.record_problem("did not answer all queries in time");
        }
    }

    async fn record_all(&self, test: &Range<i64>) {
        let count = self.recording.lock().observed.len();
        for position in 0..count {
            self.record_throttling(position, test).await;
        }
        for query in &self.queries {
            self.record_query(query, test).await;
        }
    }

    /// `position`: of the pods in `Recording::observed`.
    async fn record_throttling(&self, position: usize, test: &Range<i64>) {
        let Some(namespace) = self.namespace_to_query(&self.recording.lock().observed[position])
        else {
            return;
        };
        let seconds = test.end - test.start + 2 * MARGIN_SECONDS;
        let parameters = [
            ("query", throttling_query(&namespace, seconds)),
            ("time", (test.end + MARGIN_SECONDS).to_string()),
        ];
        let subject = format!("{THROTTLED_PERIODS} in {namespace}");
        let answer = self.ask(&self.url("query", &parameters), &subject).await;
        add_throttling(&mut self.recording.lock().observed[position], &answer);
    }

    /// `None` if the pods are in another cluster, or have no CPU limit that could throttle them.
    fn namespace_to_query(&self, observed: &ObservedPods) -> Option<String> {
        let has_cpu_limit = observed
            .containers()
            .any(|container| container.cpu_limit.is_some());
        let is_in_this_cluster = observed.cluster == self.cluster.name;
        (is_in_this_cluster && has_cpu_limit).then(|| observed.namespace.clone())
    }

    async fn record_query(&self, query: &str, test: &Range<i64>) {
        let step = 1 + (test.end - test.start) / MOST_VALUES;
        // The value at a time is shown for the step before it.
        let first_time = test.start + step;
        let parameters = [
            ("query", query.to_owned()),
            ("start", first_time.to_string()),
            ("end", test.end.max(first_time).to_string()),
            ("step", step.to_string()),
        ];
        let mut readings_by_series = BTreeMap::new();
        for series in self.ask(&self.url("query_range", &parameters), query).await {
            let mut readings = Vec::new();
            for (time, value) in series.samples() {
                readings.push(Reading { from: time - step, to: time, value, limit: None });
            }
            readings_by_series.insert(series.name(), readings);
        }
        let query = self.cluster.qualify(&clean_text(query));
        let result = QueryResult { query, series: readings_by_series };
        self.recording.lock().query_results.push(result);
    }

    /// If there is no data, records why, and returns an empty list. `subject`: what to call the query then.
    async fn ask(&self, url: &str, subject: &str) -> Vec<TimeSeries> {
        let problem = match self.get(url).await {
            Ok((_status, Response { data: Some(data), .. })) => {
                if !data.result.is_empty() {
                    return data.result;
                }
                format!("has no data for {subject}")
            }
            Ok((status, failure)) => self.refusal_text(status, failure, subject),
            Err(error) => format!("cannot be reached: {}", in_short(&error)),
        };
        self.record_problem(&problem);
        Vec::new()
    }

    /// `problem`: the end of a sentence about Prometheus, such as `cannot be reached`.
    fn record_problem(&self, problem: &str) {
        let name = self.cluster.qualify(&self.service.to_string());
        let sentence = clean_text(&format!("Prometheus {name} {problem}"));
        self.recording.lock().prometheus_problems.insert(sentence);
    }

    /// The end of a sentence about Prometheus, such as `rejected the query …`.
    fn refusal_text(&self, status: StatusCode, failure: Response, subject: &str) -> String {
        let error = failure
            .error
            .unwrap_or(format!("unexpected response ({status})"));
        match status {
            StatusCode::FORBIDDEN => {
                let option = format!("--prometheus {}", self.service);
                format!("cannot be queried: {}", self.cluster.no_permission_text(&option))
            }
            StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => {
                format!("rejected the query {subject}: {error}")
            }
            _ => format!(
                "cannot be reached: {error}. To list the Services: kubectl get services -n {}{}",
                self.service.namespace,
                self.cluster.context_option()
            ),
        }
    }

    /// The response is empty if its body is not in Prometheus' format.
    async fn get(&self, url: &str) -> kube::Result<(StatusCode, Response)> {
        let request = Request::get(url).body(Body::empty());
        let request = request.map_err(kube::Error::HttpError)?;
        let response = self.cluster.client.send(request).await?;
        let status = response.status();
        let body = response.into_body().collect_bytes().await?;
        Ok((status, serde_json::from_slice(&body).unwrap_or_default()))
    }

    /// `endpoint`: of Prometheus' API, such as `query_range`.
    fn url(&self, endpoint: &str, parameters: &[(&str, String)]) -> String {
        let ServicePort { namespace, service_and_port } = &self.service;
        let mut encoder = form_urlencoded::Serializer::new(String::new());
        let parameters = encoder.extend_pairs(parameters).finish();
        format!(
            "/api/v1/namespaces/{namespace}/services/{service_and_port}/proxy/api/v1/{endpoint}?{parameters}"
        )
    }
}
