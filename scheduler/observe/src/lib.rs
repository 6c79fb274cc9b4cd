//! `--observe` and `--prometheus`: records what the target's pods do during a test.
//!
//! Tasks in the background watch the pods, and read their CPU and memory from metrics-server. Prometheus keeps its own
//! history, so its answers are read after the test. If any of this fails, the result gets a note, and the test goes on.
//!
//! [`activity()`] then reads a test's part of that [`Recording`]. The other crates see only its answer, a
//! [`TargetActivity`], and what [`output`] makes of that.

mod activity;
mod follow_pods;
mod notes;
mod observe_options;
pub mod output;
mod pod_counts;
mod pod_metrics;
mod pod_record;
mod prometheus;
mod prometheus_response;
mod recording;
mod throttling;
mod workloads;

use std::ops::Range;
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use chrono::Utc;
use futures_util::future::join_all;
use kube::Client;
use program::{lock, warn_once};
use results::TargetActivity;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use follow_pods::PodFollower;
use prometheus::Prometheus;

pub use activity::activity;
pub use observe_options::{ObserveOptions, PodSelection, ServicePort, is_kubernetes_name};
pub use recording::{ObservedPods, PodEvent, PodRecord, Recording, UsageRecord};

/// The kubelet measures a container every 10 to 20 s. After a measurement in the last 10 s of a test, the next one
/// would include idle time after the test, so it is not worth waiting for.
const MIN_MEASUREMENT_SECONDS: i64 = 10;
/// How long to wait for the last measurement. With metrics-server's default of one a minute, it can take longer, and
/// the result then says when the last one was taken.
const MEASUREMENT_TIMEOUT: Duration = Duration::from_secs(30);
/// For trying all queries before the test, which the runners may be waiting for.
const QUERY_CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// For all queries together. The result must be ready within a minute, because a runner waits no longer than that to
/// call handleSummary().
const PROMETHEUS_TIMEOUT: Duration = Duration::from_secs(20);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// A cluster with runners of the test. The target is looked for in each of these.
#[derive(Clone)]
pub struct ObservedCluster {
    pub client: Client,
    /// The cluster's name in the result. `None` if the test has only one cluster.
    pub name: Option<String>,
    /// The kubeconfig context. `None` for the current one.
    pub context: Option<String>,
}

impl ObservedCluster {
    /// Adds the cluster to a name if there are several: `eu/shop`.
    fn qualify(&self, name: &str) -> String {
        match &self.name {
            Some(cluster) => format!("{cluster}/{name}"),
            None => name.to_owned(),
        }
    }

    /// What a command needs to reach this cluster, such as ` --context eu`. Empty for the current context.
    fn context_option(&self) -> String {
        match &self.context {
            Some(context) => format!(" --context {context}"),
            None => String::new(),
        }
    }

    /// Says how to get the permissions for an option, such as `--observe shop`.
    fn no_permission_text(&self, option: &str) -> String {
        let namespace = self.client.default_namespace();
        let context = self.context_option();
        let command =
            format!("tminus setup -n {namespace}{context} {option} | kubectl apply{context} -f -");
        format!("no permission. To grant it to the pipeline: {command}")
    }
}

/// Records the target until the last clone is dropped. The default records nothing.
#[derive(Clone, Default)]
pub struct Observation {
    recording: SharedRecording,
    /// One per cluster. Empty without `--prometheus`.
    prometheus: Vec<Prometheus>,
    /// Dropping a `JoinSet` ends its tasks.
    _tasks: Rc<JoinSet<()>>,
}

impl Observation {
    /// Also warns of queries that Prometheus does not answer, because the user may prefer to restart a long test.
    pub async fn start(options: &ObserveOptions, clusters: &[ObservedCluster]) -> Self {
        let recording = SharedRecording::default();
        recording.lock().began_at = Utc::now().timestamp();
        let mut tasks = JoinSet::new();
        let mut prometheus = Vec::new();
        for cluster in clusters {
            for selection in &options.observe {
                tasks.spawn(PodFollower::new(cluster, selection, &recording).follow());
            }
            if let Some(service) = &options.prometheus {
                prometheus.push(Prometheus::new(cluster, service, &options.queries, &recording));
            }
        }
        let tries = join_all(prometheus.iter().map(Prometheus::try_queries));
        if timeout(QUERY_CHECK_TIMEOUT, tries).await.is_err() {
            warn_once(
                "Prometheus is slow to answer, so the test starts without trying all queries",
            );
        }
        Self { recording, prometheus, _tasks: Rc::new(tasks) }
    }

    /// Whether the user wants to know anything about the target.
    pub fn is_wanted(&self) -> bool {
        !self.recording().observed.is_empty() || !self.prometheus.is_empty()
    }

    /// What has been recorded so far. The recording pauses until the guard is dropped.
    pub fn recording(&self) -> MutexGuard<'_, Recording> {
        self.recording.lock()
    }

    /// What the target did during a test, as far as it is recorded. `test`: its start and its end, in Unix time.
    pub fn activity(&self, test: &Range<i64>) -> TargetActivity {
        activity(&self.recording(), test)
    }

    /// Waits until metrics-server has the last measurements of a test. `test`: its start and its end, in Unix time.
    pub async fn wait_for_last_metrics(&self, test: &Range<i64>) {
        let began = Instant::now();
        let wanted_until = test.end - MIN_MEASUREMENT_SECONDS;
        while self.recording().awaits_metrics(wanted_until) && began.elapsed() < MEASUREMENT_TIMEOUT
        {
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Adds what Prometheus knows about a test to the recording. `test`: its start and its end, in Unix time.
    pub async fn query_prometheus(&self, test: &Range<i64>) {
        let deadline = Instant::now() + PROMETHEUS_TIMEOUT;
        let requests = self
            .prometheus
            .iter()
            .map(|prometheus| prometheus.record(test, deadline));
        join_all(requests).await;
    }
}

/// A recording that tasks in the background add to.
#[derive(Clone, Default)]
struct SharedRecording(Arc<Mutex<Recording>>);

impl SharedRecording {
    fn lock(&self) -> MutexGuard<'_, Recording> {
        lock(&self.0)
    }
}
