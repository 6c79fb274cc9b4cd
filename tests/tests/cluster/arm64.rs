//! One load test on nodes of two architectures. The cluster has one node, of amd64. Three of the pods get an image whose
//! programs are for arm64, which the kernel has an emulator run. So they look like pods on a node of arm64.

use std::fs;
use std::process::Command;
use std::time::Duration;

use tminus_tests::job::{kubectl, try_kubectl};
use tminus_tests::run::summary;
use tminus_tests::{Process, Target, number, program, until};

const NODE: &str = "10.89.0.1";
const SCRIPT: &str = "
import http from 'k6/http';
import { sleep } from 'k6';
export const options = { duration: '30s' };
export default function () { http.get(`${__ENV.TARGET}/load`); sleep(0.5); }
";
/// A node of arm64 that takes no pods, so that the cluster has one.
const NODE_OF_ARM64: &str = r#"{"apiVersion": "v1", "kind": "Node",
    "metadata": {"name": "other", "labels": {"kubernetes.io/arch": "arm64"}}, "spec": {"unschedulable": true}}"#;

#[test]
fn a_job_on_mixed_nodes_has_one_start_and_one_result() {
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::ZERO).unwrap();
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, content: &str| {
        let path = directory.path().join(name);
        fs::write(&path, content).unwrap();
        path.to_string_lossy().into_owned()
    };
    kubectl(&["create", "-f", &write("node.json", NODE_OF_ARM64)]);
    kubectl(&["create", "namespace", "mixed"]);
    // Until the pods have their images, no node takes them.
    kubectl(&["cordon", "node"]);
    let mut command = Command::new(program("tminus"));
    command.args(["run", &write("mixed.js", SCRIPT), "--runners", "6", "-n", "mixed"]);
    command.args(["--ntp", NODE, "--output", "json", "-e", &format!("TARGET={}", target.url)]);
    // This would be the only agent that comes along.
    command.env_remove("TMINUS_AGENT");
    let mut run = Process::start(&mut command);
    let pods = until("six pods", || {
        assert!(!run.has_ended(), "{}", run.output());
        let pods = kubectl(&["-n", "mixed", "get", "pods", "-o", "name"]);
        let pods: Vec<String> = pods.lines().map(str::to_owned).collect();
        (pods.len() == 6).then_some(pods)
    });
    let (on_arm64, on_amd64) = pods.split_at(3);
    for pod in on_arm64 {
        let images = ["tminus-agent=grafana/k6:arm64", "k6=grafana/k6:arm64"];
        kubectl(&[&["-n", "mixed", "set", "image", pod], &images[..]].concat());
    }
    kubectl(&["uncordon", "node"]);

    // Byte 18 of a program names its architecture.
    for (pods, machine) in [(on_arm64, "b7"), (on_amd64, "3e")] {
        for pod in pods {
            let read = ["-c", "k6", "--", "od", "-An", "-tx1", "-j18", "-N1", "/tminus/k6"];
            let read = [&["-n", "mixed", "exec", pod], &read[..]].concat();
            let read = until(&format!("the agent of {pod}"), || try_kubectl(&read).ok());
            assert_eq!(read.trim(), machine, "{pod}");
        }
    }
    let summary = summary(&run.ends_with(0));
    assert_eq!(summary["tminus"]["started"], 6, "{summary}");
    assert!(number(&summary["tminus"]["spread"]["atMost"]) < 1000.0, "{summary}");
    assert!(summary["metrics"]["http_reqs"]["count"].as_u64() > Some(100), "{summary}");
    kubectl(&["delete", "namespace", "mixed", "--wait=false"]);
    kubectl(&["delete", "node", "other"]);
}
