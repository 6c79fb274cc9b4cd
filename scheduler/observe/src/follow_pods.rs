//! Keeps the recording of one `--observe` up to date: watches the pods, and asks metrics-server about them.

use std::time::Duration;

use futures_util::StreamExt;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::ListParams;
use kube::core::Request;
use kube::runtime::watcher::{Event, watcher};
use program::{warn_if_it_lasts, warn_once};
use protocol::StoreError;
use protocol::clean::clean_text;
use protocol::store::kubernetes::{in_short, pause_after_watch_error, watch_config};
use tokio::time::{sleep, timeout};

use crate::pod_metrics::PodMetricsList;
use crate::pod_record::record_pod;
use crate::recording::ObservedPods;
use crate::{ObservedCluster, PodSelection, SharedRecording};

/// metrics-server keeps only the latest measurement, and may replace it after 10 s.
const METRICS_READ_INTERVAL: Duration = Duration::from_secs(4);
/// A watch that cannot start reports an error at least this often. One that works may be silent for much longer.
const MAX_WATCH_ERROR_INTERVAL: Duration = Duration::from_secs(15);

/// Kubernetes gives this label to the pods of each Job.
const JOB_LABEL: &str = "job-name";

const METRICS_SERVER_MANIFEST: &str =
    "https://github.com/kubernetes-sigs/metrics-server/releases/latest/download/components.yaml";

pub struct PodFollower {
    cluster: ObservedCluster,
    selection: PodSelection,
    recording: SharedRecording,
    /// The position of these pods in `Recording::observed`.
    position: usize,
}

impl PodFollower {
    /// Adds an empty entry for the selected pods to the recording.
    pub fn new(
        cluster: &ObservedCluster,
        selection: &PodSelection,
        recording: &SharedRecording,
    ) -> Self {
        let namespace = selection.namespace.clone();
        let mut list_command =
            format!("kubectl get pods -n {namespace}{}", cluster.context_option());
        if let Some(labels) = &selection.labels {
            list_command += &format!(" -l '{labels}'");
        }
        let observed = &mut recording.lock().observed;
        let position = observed.len();
        observed.push(ObservedPods {
            name: cluster.qualify(&selection.to_string()),
            cluster: cluster.name.clone(),
            namespace,
            list_command,
            ..ObservedPods::default()
        });
        Self {
            cluster: cluster.clone(),
            selection: selection.clone(),
            recording: recording.clone(),
            position,
        }
    }

    /// Never returns.
    pub async fn follow(self) {
        tokio::join!(self.watch_pods(), self.poll_metrics());
    }

    async fn watch_pods(&self) {
        let pods = Api::<Pod>::namespaced(self.cluster.client.clone(), &self.selection.namespace);
        let mut events = watcher(pods, watch_config().labels(&self.label_selector())).boxed();
        loop {
            match timeout(MAX_WATCH_ERROR_INTERVAL, events.next()).await {
                Ok(Some(Ok(event))) => self.record(event),
                Ok(Some(Err(error))) => {
                    // This returns no error if a running watch was only interrupted, which is normal.
                    if let Some(StoreError::Kubernetes(cause)) =
                        pause_after_watch_error(error).await
                    {
                        self.record_watch_error(&cause);
                    }
                }
                Ok(None) => unreachable!("kube restarts a watch for ever"),
                Err(_silence) => self.change(|observed| observed.watch_problem = None),
            }
        }
    }

    fn record(&self, event: Event<Pod>) {
        self.change(|observed| match event {
            Event::InitApply(pod) | Event::Apply(pod) | Event::Delete(pod) => {
                record_pod(observed, &pod);
            }
            Event::InitDone => {
                observed.are_listed = true;
                observed.watch_problem = None;
                if observed.pods.is_empty() {
                    // This is probably a typo, which the user wants to know about before a long test.
                    warn_once(observed.no_pods_text());
                }
            }
            // kube is about to list the pods.
            Event::Init => {}
        });
    }

    fn record_watch_error(&self, error: &kube::Error) {
        let why = match status_code(error) {
            Some(403) => self.no_permission(),
            _ => clean_text(&in_short(error)),
        };
        let problem = format!("the pods of {} cannot be watched: {why}", self.name());
        // Say this now, because the user may prefer to restart a long test.
        warn_if_it_lasts(&problem);
        self.change(|observed| observed.watch_problem = Some(problem));
    }

    async fn poll_metrics(&self) {
        loop {
            let response = self.request_metrics().await;
            self.change(|observed| match response {
                Ok(metrics) => {
                    metrics.add_to(observed);
                    observed.metrics_problem = None;
                }
                Err(error) => {
                    let problem = self.metrics_problem(&error);
                    // Without the pods, their metrics are of no use, so one warning is enough.
                    if observed.watch_problem.is_none() {
                        warn_if_it_lasts(&problem);
                    }
                    observed.metrics_problem = Some(problem);
                }
            });
            sleep(METRICS_READ_INTERVAL).await;
        }
    }

    async fn request_metrics(&self) -> kube::Result<PodMetricsList> {
        let namespace = &self.selection.namespace;
        let pods =
            Request::new(format!("/apis/metrics.k8s.io/v1beta1/namespaces/{namespace}/pods"));
        let selected = ListParams::default().labels(&self.label_selector());
        let request = pods.list(&selected).map_err(kube::Error::BuildRequest)?;
        self.cluster.client.request(request).await
    }

    fn metrics_problem(&self, error: &kube::Error) -> String {
        let context = self.cluster.context_option();
        let why = match status_code(error) {
            Some(403) => self.no_permission(),
            Some(404) => {
                format!(
                    "the cluster has no metrics-server. To install it: kubectl apply{context} -f {METRICS_SERVER_MANIFEST}"
                )
            }
            Some(503) => format!(
                "metrics-server does not respond. To see why: kubectl describe apiservice v1beta1.metrics.k8s.io{context}"
            ),
            _ => clean_text(&in_short(error)),
        };
        format!("the CPU and memory of {} cannot be read: {why}", self.name())
    }

    fn no_permission(&self) -> String {
        let option = format!("--observe {}", self.selection.namespace);
        self.cluster.no_permission_text(&option)
    }

    /// Selects the user's pods. Those of Jobs, such as load tests and migrations, are left out unless the user names a Job.
    fn label_selector(&self) -> String {
        match &self.selection.labels {
            Some(labels) if labels.contains(JOB_LABEL) => labels.clone(),
            Some(labels) => format!("{labels},!{JOB_LABEL}"),
            None => format!("!{JOB_LABEL}"),
        }
    }

    fn name(&self) -> String {
        self.cluster.qualify(&self.selection.to_string())
    }

    fn change(&self, change: impl FnOnce(&mut ObservedPods)) {
        change(&mut self.recording.lock().observed[self.position]);
    }
}

/// The HTTP status of the API server's response. `None` if there was none.
fn status_code(error: &kube::Error) -> Option<u16> {
    match error {
        kube::Error::Api(status) => Some(status.code),
        _ => None,
    }
}
