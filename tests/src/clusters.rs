//! Two clusters, `eu` and `us`, which `tests/clusters.sh` has started, and a namespace in each of them.

use std::env;
use std::fs;
use std::process::Command;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use tempfile::NamedTempFile;

use crate::job::{file, kubectl};
use crate::{Process, Relay, Target, program, project};

/// The target is there for the pods of both clusters.
pub const TARGET: &str = "10.89.0.1:8080";

/// All tests share it, as there is only one way to it from the other cluster.
static SHARED_TARGET: LazyLock<(Target, Relay)> = LazyLock::new(|| {
    let target = Target::start(TARGET, |_| Duration::ZERO).unwrap();
    let way_from_us = Relay::start(&other_cluster("target"), TARGET).unwrap();
    (target, way_from_us)
});

pub struct Clusters {
    /// Of both namespaces.
    pub name: String,
    /// The way to the API server of `us`.
    pub way_to_us: Relay,
    admin: NamedTempFile,
    /// With the rights that a pipeline has.
    pipeline: NamedTempFile,
}

impl Clusters {
    /// # Panics
    /// If one of the clusters refuses the namespace.
    pub fn new(name: &str) -> Self {
        let way_to_us = Relay::start("127.0.0.1:0", &other_cluster("api")).unwrap();
        let admin = kubeconfig(&way_to_us.address, "admin", "admin");
        let setup = project().join("docker/kubernetes/setup.yaml");
        let setup = fs::read_to_string(setup).unwrap();
        let setup = file(&setup.replace("load-test", name));
        let [eu, us] = ["eu", "us"].map(|cluster| {
            let admin = ["--kubeconfig", path(&admin), "--context", cluster];
            kubectl(&[&admin[..], &["apply", "-f", path(&setup)]].concat());
            let of_pipeline = format!("{name}-pipeline");
            let token = ["-n", &of_pipeline, "create", "token", "tminus-scheduler"];
            kubectl(&[&admin[..], &token].concat())
        });
        let pipeline = kubeconfig(&way_to_us.address, &eu, &us);
        Self { name: name.to_owned(), way_to_us, admin, pipeline }
    }

    /// Runs a script in both clusters, as a pipeline does.
    pub fn run(&self, script: &str, options: &[&str]) -> Process {
        let script = crate::script(script);
        let target = format!("TARGET=http://{TARGET}");
        let run = ["run", &script.to_string_lossy(), "-e", &target];
        self.command(&[&run[..], options].concat())
    }

    /// Calls `tminus` for both clusters.
    pub fn command(&self, options: &[&str]) -> Process {
        self.command_in(&["eu", "us"], options)
    }

    pub fn command_in(&self, contexts: &[&str], options: &[&str]) -> Process {
        let mut command = Command::new(program("tminus"));
        command.args(options);
        for context in contexts {
            command.args(["--context", context]);
        }
        command
            .env("TMINUS_NAMESPACE", &self.name)
            // The node of each cluster has an NTP server at this address.
            .env("TMINUS_NTP", "10.89.0.1")
            .env("KUBECONFIG", self.pipeline.path());
        Process::start(&mut command)
    }

    /// What kubectl says, with the rights of an administrator.
    #[track_caller]
    pub fn kubectl(&self, cluster: &str, arguments: &[&str]) -> String {
        let place = ["--kubeconfig", path(&self.admin), "--context", cluster, "-n", &self.name];
        kubectl(&[&place[..], arguments].concat())
    }

    /// The target of all tests in both clusters.
    pub fn target() -> &'static Target {
        &SHARED_TARGET.0
    }

    /// When each pod of a cluster has made its requests, without those of setup() and teardown().
    pub fn loads(&self, cluster: &str) -> Vec<Vec<Instant>> {
        let names = self.kubectl(cluster, &["get", "pods", "-o", "name"]);
        let mut loads = Vec::new();
        for name in names.lines() {
            let pod = name.trim_start_matches("pod/");
            loads.push(SHARED_TARGET.0.requests(&format!("/load/{pod}")));
        }
        loads
    }
}

impl Drop for Clusters {
    fn drop(&mut self) {
        self.way_to_us.mend();
        for cluster in ["eu", "us"] {
            let _ = Command::new("kubectl")
                .args(["--kubeconfig", path(&self.admin), "--context", cluster])
                .args(["delete", "namespace", &self.name, "--wait=false"])
                .output();
        }
    }
}

fn path(file: &NamedTempFile) -> &str {
    file.path().to_str().unwrap()
}

/// The path of something that both clusters share.
fn other_cluster(name: &str) -> String {
    let directory = env::var("TMINUS_OTHER_CLUSTER").expect("run it by tests/clusters.sh");
    format!("{directory}/{name}")
}

fn kubeconfig(way_to_us: &str, token_of_eu: &str, token_of_us: &str) -> NamedTempFile {
    LazyLock::force(&SHARED_TARGET);
    let cluster = env::var("TMINUS_CLUSTER").expect("run it by tests/clusters.sh");
    let certificate_of_us = other_cluster("certificate");
    file(&format!(
        "apiVersion: v1
kind: Config
current-context: eu
clusters:
- {{name: eu, cluster: {{server: https://10.96.0.1, certificate-authority: {cluster}/certificate}}}}
- name: us
  cluster: {{server: https://{way_to_us}, tls-server-name: 10.96.0.1, certificate-authority: {certificate_of_us}}}
users: [{{name: eu, user: {{token: {token_of_eu}}}}}, {{name: us, user: {{token: {token_of_us}}}}}]
contexts: [{{name: eu, context: {{cluster: eu, user: eu}}}}, {{name: us, context: {{cluster: us, user: us}}}}]
"
    ))
}
