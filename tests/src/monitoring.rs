//! A real metrics-server and a real Prometheus for the test cluster. Both run as processes on its node.

use std::env;
use std::fs;
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use tempfile::TempDir;

use crate::job::{apply, try_kubectl};
use crate::{Process, project, until};

/// The cluster has no kube-proxy, so metrics-server listens on the address of its Service.
const METRICS_SERVER: &str = r#"
apiVersion: v1
kind: Service
metadata: {name: metrics-server, namespace: kube-system}
spec: {clusterIP: 10.96.0.50, ports: [{port: 4443}]}
---
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: metrics-server, namespace: kube-system, labels: {kubernetes.io/service-name: metrics-server}}
addressType: IPv4
endpoints: [{addresses: [10.96.0.50]}]
ports: [{name: "", port: 4443}]
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata: {name: v1beta1.metrics.k8s.io}
spec:
  group: metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  insecureSkipTLSVerify: true
  service: {name: metrics-server, namespace: kube-system, port: 4443}
"#;

/// The API server passes requests on only to pods. This one has the node's address, where Prometheus listens.
const PROMETHEUS: &str = "
apiVersion: v1
kind: Pod
metadata: {name: prometheus, namespace: default, labels: {app: prometheus}}
spec:
  hostNetwork: true
  terminationGracePeriodSeconds: 0
  containers: [{name: placeholder, image: 'busybox:1'}]
---
apiVersion: v1
kind: Service
metadata: {name: prometheus, namespace: default}
spec: {selector: {app: prometheus}, ports: [{port: 9090}]}
";

const SCRAPE_KUBELET: &str = "
scrape_configs:
  - job_name: cadvisor
    scrape_interval: 5s
    scheme: https
    metrics_path: /metrics/cadvisor
    tls_config: {insecure_skip_verify: true}
    static_configs: [{targets: ['10.89.0.1:10250']}]
";

/// Both are removed when this is dropped.
pub struct Monitoring {
    _processes: [Process; 2],
    _directory: TempDir,
}

impl Monitoring {
    /// For `--prometheus`.
    pub const PROMETHEUS: &str = "default/prometheus:9090";

    /// Returns when both answer through the API server.
    ///
    /// # Panics
    /// If they are missing: run `tools/get.sh metrics-server prometheus`.
    pub fn start() -> Self {
        let directory = TempDir::new().unwrap();
        let kubeconfig = env::var("KUBECONFIG").expect("run `make test-cluster`");
        let tools = project().join(".tools");

        let mut command = Command::new(tools.join("metrics-server-0.8.1/metrics-server"));
        for option in ["kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig"] {
            command.arg(format!("--{option}={kubeconfig}"));
        }
        command.args([
            "--bind-address=10.96.0.50",
            "--secure-port=4443",
            "--cert-dir=.",
            "--kubelet-insecure-tls",
            "--kubelet-preferred-address-types=InternalIP",
            // As in metrics-server's own manifest.
            "--metric-resolution=15s",
        ]);
        let metrics_server = Process::start(command.current_dir(&directory));

        fs::write(directory.path().join("config.yaml"), SCRAPE_KUBELET).unwrap();
        let mut command = Command::new(tools.join("prometheus/usr/bin/prometheus"));
        command.args([
            "--config.file=config.yaml",
            "--storage.tsdb.path=data",
            "--web.listen-address=10.89.0.1:9090",
        ]);
        let prometheus = Process::start(command.current_dir(&directory));

        // If a step below fails, dropping this cleans up.
        let monitoring = Self { _processes: [metrics_server, prometheus], _directory: directory };
        apply(METRICS_SERVER);
        apply(PROMETHEUS);
        for path in [
            "/apis/metrics.k8s.io/v1beta1/pods",
            "/api/v1/namespaces/default/services/prometheus:9090/proxy/-/ready",
        ] {
            until(path, || {
                sleep(Duration::from_millis(500));
                try_kubectl(&["get", "--raw", path]).ok()
            });
        }
        monitoring
    }
}

impl Drop for Monitoring {
    fn drop(&mut self) {
        // An APIService that does not answer would keep the namespaces of other tests from being deleted.
        let _ = try_kubectl(&["delete", "apiservice/v1beta1.metrics.k8s.io", "pod/prometheus"]);
    }
}
