//! The Job that is shipped, in a namespace of its own, on the cluster that the tests run in.

use std::env;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::Value;
use tempfile::NamedTempFile;

use crate::node::spread_over;
use crate::{Node, Process, Target, program, project, script, until};

/// Where pods reach this machine, and its NTP server.
const NODE: &str = "10.89.0.1";

pub struct Job {
    /// Of the namespace and of the Job.
    pub name: String,
    pub target: Target,
    yaml: String,
    /// With the rights that a pipeline has.
    _kubeconfig: NamedTempFile,
    /// Where the scheduler finds the cluster.
    pub kubeconfig_path: PathBuf,
}

impl Job {
    /// The Job of the documentation. Each stage makes load for `seconds`. Its namespace is set up as the documentation
    /// says.
    ///
    /// # Panics
    /// If the cluster refuses it.
    pub fn new(name: &str, seconds: u32) -> Self {
        let read = |file: &str| {
            let manifest = fs::read_to_string(project().join(file)).unwrap();
            manifest.replace("load-test", name)
        };
        apply(&read("docker/kubernetes/setup.yaml"));
        let script = project().join("tests/scripts/load.js");
        let script = format!("--from-file=script.js={}", script.display());
        kubectl(&["-n", name, "create", "configmap", &format!("{name}-script"), &script]);
        let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
        let variables = format!(
            "- {{name: DURATION, value: {seconds}s}}\n            \
             - {{name: TMINUS_NTP, value: {NODE}}}\n            - {{name: LOAD",
        );
        let kubeconfig = kubeconfig(&format!("{name}-pipeline"), "tminus-scheduler");
        // Several Jobs share the cores of one machine.
        let yaml = read("docker/kubernetes/job.yaml")
            .replace("cpu: 250m", "cpu: 10m")
            // The cloud's time servers are no business of a test.
            .replace("value: auto", &format!("value: {NODE}"))
            .replace("- {name: LOAD", &variables)
            .replace("http://target", &target.url);
        Self {
            name: name.to_owned(),
            target,
            yaml,
            kubeconfig_path: kubeconfig.path().to_owned(),
            _kubeconfig: kubeconfig,
        }
    }

    /// Changes the manifest.
    ///
    /// # Panics
    /// If it has no such text.
    #[must_use]
    pub fn with(mut self, text: &str, instead: &str) -> Self {
        assert!(self.yaml.contains(text), "no {text} in {}", self.yaml);
        self.yaml = self.yaml.replace(text, instead);
        self
    }

    /// Takes the warm-up out of the manifest.
    ///
    /// # Panics
    /// If there is none.
    #[must_use]
    pub fn without_warm_up(mut self) -> Self {
        let find = |text| self.yaml.find(text).unwrap();
        let warm_up = find("      initContainers:")..find("      containers:");
        self.yaml.replace_range(warm_up, "");
        self
    }

    /// Gives the agents another `TMINUS_NTP` than the node's server.
    #[must_use]
    pub fn with_ntp(self, ntp: &str) -> Self {
        self.with(&format!("TMINUS_NTP, value: {NODE}"), &format!("TMINUS_NTP, value: {ntp}"))
    }

    /// Runs another script of the tests than `load.js`.
    #[must_use]
    pub fn with_script(self, name: &str) -> Self {
        let file = format!("--from-file=script.js={}", script(name).display());
        kubectl(&["-n", &self.name, "create", "configmap", name, &file]);
        let usual = format!("{}-script", self.name);
        self.with(&usual, name)
    }

    /// Spreads the pods evenly over the cluster's first node and these.
    #[must_use]
    pub fn on_nodes(self, nodes: &[Node]) -> Self {
        let pod: Value = serde_json::from_str(&spread_over(nodes)).unwrap();
        let mut fields = String::new();
        for (name, value) in pod["spec"].as_object().unwrap() {
            fields += &format!("{name}: {value}\n      ");
        }
        self.with("restartPolicy: Never", &format!("{fields}restartPolicy: Never"))
    }

    /// Makes the agents and tminus reach the API server at another address, such as `10.96.0.1:6443`. The server's
    /// certificate must have its host.
    #[must_use]
    pub fn with_api_server_at(self, address: &str) -> Self {
        let kubeconfig = fs::read_to_string(&self.kubeconfig_path).unwrap();
        fs::write(&self.kubeconfig_path, kubeconfig.replace("10.96.0.1", address)).unwrap();
        let (host, port) = address.split_once(':').unwrap();
        let variables = format!(
            "- {{name: KUBERNETES_SERVICE_HOST, value: {host}}}\n            \
             - {{name: KUBERNETES_SERVICE_PORT, value: '{port}'}}\n            - {{name: LOAD",
        );
        self.with("- {name: LOAD", &variables)
    }

    pub fn create(&self) {
        apply(&self.yaml);
    }

    /// Waits until its pods are gone as well.
    pub fn delete(&self) {
        kubectl(&["-n", &self.name, "delete", "job", &self.name, "--cascade=foreground"]);
    }

    pub fn scheduler(&self, options: &[&str]) -> Process {
        self.command(&[options, &["--job", &self.name]].concat())
    }

    /// tminus, as it runs in a pipeline.
    pub fn command(&self, options: &[&str]) -> Process {
        let mut command = Command::new(program("tminus"));
        command.args(options).args(["-n", &self.name]);
        command.env("KUBECONFIG", &self.kubeconfig_path);
        Process::start(&mut command)
    }

    /// What kubectl says of something in the namespace.
    pub fn get(&self, what: &[&str]) -> String {
        kubectl(&[&["-n", &self.name, "get"], what].concat())
    }

    /// The names of all pods.
    pub fn pods(&self) -> Vec<String> {
        let names = self.get(&["pods", "-o", "name"]);
        names
            .lines()
            .map(|name| name.trim_start_matches("pod/").to_owned())
            .collect()
    }

    pub fn evict(&self, pod: &str) -> Result<String, String> {
        evict(&self.name, pod)
    }

    /// Waits until so many runners have reported a phase of a stage.
    #[track_caller]
    pub fn wait_for(&self, runners: usize, stage: &str, phase: &str) {
        until(&format!("{runners} runners to be {phase} in {}", self.name), || {
            let reports = self.get(&["leases", "-o", "jsonpath={.items[*].metadata.annotations}"]);
            let is = |report: &&str| {
                report.contains(&format!(r#"stage\":\"{stage}\""#))
                    && report.contains(&format!(r#"phase\":\"{phase}\""#))
            };
            (reports.split("tminus/report").filter(is).count() >= runners).then_some(())
        });
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let of_pipeline = format!("{}-pipeline", self.name);
        let _ = Command::new("kubectl")
            .args(["delete", "namespace", &self.name, &of_pipeline, "--wait=false"])
            .stdout(Stdio::null())
            .status();
    }
}

/// # Panics
/// If it fails.
#[track_caller]
pub fn kubectl(arguments: &[&str]) -> String {
    try_kubectl(arguments).unwrap_or_else(|error| panic!("{arguments:?}: {error}"))
}

/// As a node that is drained does it.
pub fn evict(namespace: &str, pod: &str) -> Result<String, String> {
    let kind = r#""apiVersion": "policy/v1", "kind": "Eviction""#;
    let file = file(&format!(r#"{{{kind}, "metadata": {{"name": "{pod}"}}}}"#));
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction");
    try_kubectl(&["create", "--raw", &path, "-f", &file.path().to_string_lossy()])
}

/// What it answers, or its error.
pub fn try_kubectl(arguments: &[&str]) -> Result<String, String> {
    let output = Command::new("kubectl").args(arguments).output().unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    if output.status.success() {
        Ok(text(&output.stdout))
    } else {
        Err(text(&output.stderr))
    }
}

#[track_caller]
pub fn apply(yaml: &str) {
    kubectl(&["apply", "-f", &file(yaml).path().to_string_lossy()]);
}

/// The same for an admission policy, which Kubernetes 1.29 has only as a beta feature.
pub fn apply_policy(yaml: &str) {
    let are_policies_beta =
        kubectl(&["api-versions"]).contains("admissionregistration.k8s.io/v1beta1");
    let version = if are_policies_beta { "k8s.io/v1beta1" } else { "k8s.io/v1" };
    apply(&yaml.replace("k8s.io/v1", version));
}

/// A file with this content.
pub(crate) fn file(content: &str) -> NamedTempFile {
    let mut file = NamedTempFile::new().unwrap();
    file.write_all(content.as_bytes()).unwrap();
    file
}

/// With the rights of a service account.
pub fn kubeconfig(namespace: &str, account: &str) -> NamedTempFile {
    let token = kubectl(&["-n", namespace, "create", "token", account]);
    file(&kubeconfig_of_user(&format!("token: {token}")))
}

/// A kubeconfig in which the user has these credentials, such as `token: abc`.
pub(crate) fn kubeconfig_of_user(credentials: &str) -> String {
    let cluster = env::var("TMINUS_CLUSTER").expect("run `make test-cluster`");
    format!(
        "apiVersion: v1
kind: Config
current-context: test
clusters: [{{name: test, cluster: {{server: https://10.96.0.1, certificate-authority: {cluster}/certificate}}}}]
users: [{{name: test, user: {{{credentials}}}}}]
contexts: [{{name: test, context: {{cluster: test, user: test}}}}]
",
    )
}

/// Builds an image for the test cluster from the files in `directory`.
///
/// # Panics
/// If that fails.
pub fn build_image(image: &str, dockerfile: &str, directory: &Path) {
    fs::write(directory.join("Dockerfile"), dockerfile).unwrap();
    let mut bake = Command::new(project().join("tests/bake.sh"));
    Process::start(bake.arg(image).arg(directory)).ends_with(0);
}
