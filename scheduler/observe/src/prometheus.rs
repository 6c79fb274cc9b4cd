//! Asks Prometheus about a test. The requests go through the API server's proxy for Services, so the user
//! needs nothing but a kubeconfig.

use std::ops::Range;
use std::time::Duration;

use chrono::Utc;
use http::{Request, StatusCode};
use kube::client::Body;
use program::warn_once;
use protocol::clean::clean_text;
use protocol::store::kubernetes::in_short;
use results::{Query, Reading};
use tokio::time::{Instant, timeout_at};

use crate::prometheus_response::{
    QueryAnswer, Response, TimeSeries, distinct_names, too_slow_text,
};
use crate::recording::ObservedPods;
use crate::throttling::{THROTTLED_PERIODS, add_throttling, throttling_query};
use crate::{ObservedCluster, ServicePort, SharedRecording};

/// The charts of the HTML report have no more values than this.
const MAX_VALUES: i64 = 240;
/// Raw samples are read for this long before and after a test, to include the scrapes around its start and its end.
const MARGIN_SECONDS: i64 = 60;
/// A request that fails later than this has waited for its answer, because connecting is given up sooner.
const SLOW_QUERY: Duration = Duration::from_secs(10);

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
            for problem in self.query_range(query, &(now - 60..now)).await.problems {
                warn_once(self.sentence(&problem));
            }
        }
    }

    /// Records the throttling of the observed pods in this cluster, and the answers to the user's queries.
    pub async fn record(&self, test: &Range<i64>, deadline: Instant) {
        let count = self.recording.lock().observed.len();
        for position in 0..count {
            self.record_throttling(position, test, deadline).await;
        }
        for query in &self.queries {
            let series = self
                .record_answer(self.query_range(query, test), query, deadline)
                .await;
            let text = self.cluster.qualify(&clean_text(query));
            let result = Query::new(text, named_readings(&series, step_for(test)), test);
            self.recording.lock().queries.push(result);
        }
    }

    /// Records the answer's problems, and returns its data. `subject`: what to call the query.
    async fn record_answer(
        &self,
        asking: impl Future<Output = QueryAnswer>,
        subject: &str,
        deadline: Instant,
    ) -> Vec<TimeSeries> {
        if Instant::now() >= deadline {
            self.record_problem(&format!("had no time left for the query {subject}"));
            return Vec::new();
        }
        let Ok(answer) = timeout_at(deadline, asking).await else {
            self.record_problem(&too_slow_text(subject));
            return Vec::new();
        };
        for problem in &answer.problems {
            self.record_problem(problem);
        }
        answer.series
    }

    /// `position`: of the pods in `Recording::observed`.
    async fn record_throttling(&self, position: usize, test: &Range<i64>, deadline: Instant) {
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
        let url = self.url("query", &parameters);
        let series = self
            .record_answer(self.ask(&url, &subject), &subject, deadline)
            .await;
        add_throttling(&mut self.recording.lock().observed[position], &series);
    }

    /// `None` if the pods are in another cluster, or have no CPU limit that could throttle them.
    fn namespace_to_query(&self, observed: &ObservedPods) -> Option<String> {
        let pods = observed.pods.values();
        let mut usages = pods.flat_map(|pod| pod.containers.values().chain([&pod.total]));
        let has_cpu_limit = usages.any(|usage| usage.cpu_allowance.limit.is_some());
        let is_in_this_cluster = observed.cluster == self.cluster.name;
        (is_in_this_cluster && has_cpu_limit).then(|| observed.namespace.clone())
    }

    async fn query_range(&self, query: &str, test: &Range<i64>) -> QueryAnswer {
        let step = step_for(test);
        // The value at a time is shown for the step before it.
        let first_time = test.start + step;
        let parameters = [
            ("query", query.to_owned()),
            ("start", first_time.to_string()),
            ("end", test.end.max(first_time).to_string()),
            ("step", step.to_string()),
        ];
        self.ask(&self.url("query_range", &parameters), query).await
    }

    /// `subject`: what to call the query if there is a problem.
    async fn ask(&self, url: &str, subject: &str) -> QueryAnswer {
        let began = Instant::now();
        let problem = match self.get(url).await {
            Ok((_status, response)) if response.is_from_prometheus() => {
                return response.into_answer(subject);
            }
            Ok((status, failure)) => self.refusal_text(status, failure, subject),
            Err(_) if began.elapsed() > SLOW_QUERY => too_slow_text(subject),
            Err(error) => format!("cannot be reached: {}", in_short(&error)),
        };
        QueryAnswer { series: Vec::new(), problems: vec![problem] }
    }

    fn record_problem(&self, problem: &str) {
        let sentence = self.sentence(problem);
        self.recording.lock().prometheus_problems.insert(sentence);
    }

    fn sentence(&self, problem: &str) -> String {
        let name = self.cluster.qualify(&self.service.to_string());
        clean_text(&format!("Prometheus {name} {problem}"))
    }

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
            StatusCode::GATEWAY_TIMEOUT => too_slow_text(subject),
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

/// The seconds between two values of a query.
fn step_for(test: &Range<i64>) -> i64 {
    1 + (test.end - test.start) / MAX_VALUES
}

fn named_readings(all: &[TimeSeries], step: i64) -> Vec<(String, Vec<Reading>)> {
    let readings = all.iter().map(|series| {
        series
            .samples()
            .into_iter()
            .map(|(to, value)| Reading { from: to - step, to, value, ..Reading::default() })
            .collect()
    });
    distinct_names(all).into_iter().zip(readings).collect()
}
