//! One more node for the cluster that the tests run in. `tests/node.sh` does the work.

use std::process::Command;

use nix::sys::signal::Signal;
use serde_json::json;

use crate::job::try_kubectl;
use crate::{Process, project, until};

/// It leaves the cluster when this is dropped.
pub struct Node {
    pub name: String,
    script: Process,
}

impl Node {
    /// Returns once the node accepts pods. Their clocks are `seconds_ahead` ahead.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn add(number: u8, seconds_ahead: f64) -> Self {
        let mut command = Command::new(project().join("tests/node.sh"));
        command.args([number.to_string(), seconds_ahead.to_string()]);
        let node = Self { name: format!("node-{number}"), script: Process::start(&mut command) };
        until(&node.name, || {
            let taints = ["get", "node", &node.name, "-o", "jsonpath={.spec.taints[*].key}"];
            (try_kubectl(&taints).ok()? == "added").then_some(())
        });
        node
    }

    /// From now on, no packet reaches it or leaves it.
    pub fn cut_off(&self) {
        self.set_link("down");
    }

    pub fn reconnect(&self) {
        self.set_link("up");
    }

    fn set_link(&self, state: &str) {
        let mut ip = Command::new("ip");
        ip.args(["link", "set", &format!("to-{}", self.name)]);
        Process::start(ip.arg(state)).ends_with(0);
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.script.signal(Signal::SIGTERM);
        self.script.wait_however_long_it_takes();
    }
}

/// The value of `--pod` that spreads the runners evenly over the cluster's first node and these.
pub fn spread_over(nodes: &[Node]) -> String {
    let mut names = vec!["node"];
    names.extend(nodes.iter().map(|node| node.name.as_str()));
    let is_one_of_them =
        json!({"key": "kubernetes.io/hostname", "operator": "In", "values": names});
    let spec = json!({
        "tolerations": [{"key": "added", "operator": "Exists"}],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [{"matchExpressions": [is_one_of_them]}],
        }}},
        "topologySpreadConstraints": [{
            "maxSkew": 1,
            "topologyKey": "kubernetes.io/hostname",
            "whenUnsatisfiable": "DoNotSchedule",
            "labelSelector": {"matchExpressions": [{"key": "job-name", "operator": "Exists"}]},
        }],
    });
    json!({"spec": spec}).to_string()
}
