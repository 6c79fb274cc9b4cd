//! Asks Prometheus about a test. The requests go through the API server's proxy for Services, so the user
//! needs nothing but a kubeconfig.

use std::ops::Range;

use chrono::Utc;
use http::{Request, StatusCode};
use kube::client::Body;
use program::warn_once;
use protocol::clean::clean_text;
use protocol::store::kubernetes::in_short;
use results::{ObservedPods, Query, Reading};
use tokio::time::{Instant, timeout_at};

use super::ObservedCluster;
use super::prometheus_response::{Response, TimeSeries, distinct_names};
use super::throttling::{THROTTLED_PERIODS, add_throttling, throttling_query};
use crate::ServicePort;
use crate::observe::SharedRecording;

/// The charts of the HTML report have no more values than this.
const MAX_VALUES: i64 = 240;
/// Raw samples are read for this long before and after a test, to include the scrapes around its start and its end.
const MARGIN_SECONDS: i64 = 60;

/// The end of a sentence about Prometheus, such as `cannot be reached`.
type Problem = String;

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

    /// Warns of each query that has no answer for the last minute.
    pub async fn try_queries(&self) {
        let now = Utc::now().timestamp();
        // Any Prometheus answers the first one, so it shows whether this one can be reached.
        for query in ["vector(1)"]
            .into_iter()
            .chain(self.queries.iter().map(String::as_str))
        {
            if let Err(problem) = self.query_range(query, &(now - 60..now)).await {
                warn_once(self.sentence(&problem));
            }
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
            let answer = self.query_range(query, test).await;
            let answer = answer.inspect_err(|problem| self.record_problem(problem));
            let text = self.cluster.qualify(&clean_text(query));
            let result = Query::new(text, answer.unwrap_or_default(), test);
            self.recording.lock().queries.push(result);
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
        match self.ask(&self.url("query", &parameters), &subject).await {
            Ok(answer) => add_throttling(&mut self.recording.lock().observed[position], &answer),
            Err(problem) => self.record_problem(&problem),
        }
    }

    /// `None` if the pods are in another cluster, or have no CPU limit that could throttle them.
    fn namespace_to_query(&self, observed: &ObservedPods) -> Option<String> {
        let pods = observed.pods.values();
        let mut usages = pods.flat_map(|pod| pod.containers.values().chain([&pod.total]));
        let has_cpu_limit = usages.any(|usage| usage.cpu_allowance.limit.is_some());
        let is_in_this_cluster = observed.cluster == self.cluster.name;
        (is_in_this_cluster && has_cpu_limit).then(|| observed.namespace.clone())
    }

    async fn query_range(
        &self,
        query: &str,
        test: &Range<i64>,
    ) -> Result<Vec<(String, Vec<Reading>)>, Problem> {
        let step = 1 + (test.end - test.start) / MAX_VALUES;
        // The value at a time is shown for the step before it.
        let first_time = test.start + step;
        let parameters = [
            ("query", query.to_owned()),
            ("start", first_time.to_string()),
            ("end", test.end.max(first_time).to_string()),
            ("step", step.to_string()),
        ];
        let answer = self
            .ask(&self.url("query_range", &parameters), query)
            .await?;
        let readings = answer.iter().map(|series| {
            series
                .samples()
                .into_iter()
                .map(|(to, value)| Reading { from: to - step, to, value, ..Reading::default() })
                .collect()
        });
        Ok(distinct_names(&answer).into_iter().zip(readings).collect())
    }

    /// `subject`: what to call the query if there is a problem.
    async fn ask(&self, url: &str, subject: &str) -> Result<Vec<TimeSeries>, Problem> {
        let answer = match self.get(url).await {
            Ok((_status, Response { data: Some(data), .. })) => data.result,
            Ok((status, failure)) => return Err(self.refusal_text(status, failure, subject)),
            Err(error) => return Err(format!("cannot be reached: {}", in_short(&error))),
        };
        if answer.is_empty() {
            Err(format!("has no data for {subject}"))
        } else if answer.iter().all(|series| series.samples().is_empty()) {
            Err(format!("has no numbers for {subject}, only values such as NaN or histograms"))
        } else {
            Ok(answer)
        }
    }

    fn record_problem(&self, problem: &str) {
        let sentence = self.sentence(problem);
        self.recording.lock().prometheus_problems.insert(sentence);
    }

    fn sentence(&self, problem: &str) -> String {
        let name = self.cluster.qualify(&self.service.to_string());
        clean_text(&format!("Prometheus {name} {problem}"))
    }

    fn refusal_text(&self, status: StatusCode, failure: Response, subject: &str) -> Problem {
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
        let ServicePort { namespace, service_and_port, path } = &self.service;
        let mut encoder = form_urlencoded::Serializer::new(String::new());
        let parameters = encoder.extend_pairs(parameters).finish();
        format!(
            "/api/v1/namespaces/{namespace}/services/{service_and_port}/proxy{path}/api/v1/{endpoint}?{parameters}"
        )
    }
}
