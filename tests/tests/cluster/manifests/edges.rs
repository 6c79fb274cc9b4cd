//! Manifests with what is rare, and what is left of their Jobs when their run is over.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use nix::sys::signal::Signal;
use tminus_tests::job::{kubectl, try_kubectl};
use tminus_tests::{Process, program, project, until};

use super::{NODE, run};
use crate::stage_failures;

/// A manifest in `tests/jobs/edges`, whose namespace has the same name.
struct Edge {
    manifest: &'static str,
    options: &'static [&'static str],
    code: i32,
    /// A part of what the scheduler says.
    says: &'static str,
    /// Arguments for kubectl, and a part of what it prints then.
    shows: (&'static [&'static str], &'static str),
}

const CONDITIONS: &str = "jsonpath={.items[*].status.conditions[*].type}";

const EDGES: [Edge; 15] = [
    Edge {
        manifest: "second-k6",
        options: &[],
        code: 0,
        says: "passed: 2 tests",
        shows: (&["logs", "job/second-k6", "-c", "k6"], "the end"),
    },
    Edge {
        manifest: "named-twice",
        options: &[],
        code: 0,
        says: "",
        shows: (&["logs", "job/named-twice", "-c", "k6"], "X is new"),
    },
    Edge {
        manifest: "stage-names",
        options: &[],
        code: 0,
        says: r#""stage":"init-abort""#,
        shows: (&["logs", "job/stage-names", "-c", "k6"], "X is"),
    },
    Edge {
        manifest: "operator",
        options: &[],
        code: 0,
        says: r#""iterations":{"count":7"#,
        shows: (
            &["get", "pods", "-l", "app=k6,k6_cr=operator,runner=true", "-o", "name"],
            "pod/",
        ),
    },
    Edge {
        manifest: "operator-in-image",
        options: &[],
        code: 0,
        says: "",
        shows: (&["logs", "job/operator-in-image", "-c", "k6"], "X is 1 2"),
    },
    Edge {
        manifest: "several",
        options: &[
            "--job=nightly",
            "--image=grafana/k6:2.2.0",
            "-e=X=$5 (new)",
            "--",
            "--iterations=4",
        ],
        code: 0,
        says: r#""iterations":{"count":4"#,
        shows: (&["logs", "job/nightly", "-c", "k6"], "X is $5 (new)"),
    },
    Edge {
        manifest: "several",
        options: &["--job=nightly", "--image=grafana/k6:2.2.0", "--replace"],
        code: 0,
        says: "",
        shows: (&["get", "jobs", "-l", "team=shop", "-o", "name"], "job.batch/nightly"),
    },
    Edge {
        manifest: "completions",
        options: &[],
        code: 0,
        says: "warning: the Job has `completions: 3`, but runs one test with 1 runner",
        shows: (
            &["get", "pods", "-o", "jsonpath=pods: {.items[*].status.phase}."],
            "pods: Succeeded.",
        ),
    },
    Edge {
        manifest: "one-fits",
        options: &["--max-wait=5s"],
        code: 75,
        says: "not enough runners were ready within 5s",
        shows: (&["get", "jobs", "-o", CONDITIONS], "Failed"),
    },
    Edge {
        manifest: "failed-warm-up",
        options: &[],
        code: 99,
        says: "stage warmup failed, so no other stage starts",
        shows: (&["logs", "job/failed-warm-up", "-c", "warmup"], "thresholds"),
    },
    Edge {
        manifest: "steps-after-k6",
        options: &["--warm-up=100%"],
        code: 0,
        says: "warning: /tmp/s.json is deleted with the pod",
        shows: (&["logs", "job/steps-after-k6", "-c", "warm-up"], "X is set"),
    },
    Edge {
        manifest: "first-day",
        options: &[],
        code: 0,
        says: r#""iterations":{"count":1,"#,
        shows: (&["get", "configmap", "settings", "-o", "jsonpath={.data}"], r#"{"K6_VUS":"1"}"#),
    },
    Edge {
        manifest: "small-quota",
        options: &[],
        code: 75,
        says: "must specify limits.cpu for: k6,tminus-agent: set them with",
        shows: (&["get", "job", "small-quota", "-o", "name"], "small-quota"),
    },
    Edge {
        manifest: "small-quota",
        options: &["--limits=cpu=500m", "--replace"],
        code: 75,
        says: "not enough for all runners",
        shows: (&["get", "jobs", "-o", CONDITIONS], "Failed"),
    },
    Edge {
        manifest: "sidecar",
        options: &[],
        code: 0,
        says: "still running holder. To stop them: kubectl delete job sidecar -n sidecar",
        shows: (&["get", "pods", "-o", "jsonpath={.items[*].status.phase}"], "Running"),
    },
];

impl Edge {
    fn check(&self) {
        let namespace = self.manifest;
        let name = format!("{namespace} {:?}", self.options);
        let output = run_edge(self.manifest, namespace, self.options).ends_with(self.code);
        assert!(output.contains(self.says), "{name}: {output}");
        let warnings = |text: &str| text.matches("warning: ").count();
        assert_eq!(warnings(&output), warnings(self.says), "{name}: {output}");

        let (arguments, expected) = self.shows;
        until(&format!("{expected} in {arguments:?} of {name}, after {output}"), || {
            let shown = try_kubectl(&[&["-n", namespace], arguments].concat());
            shown
                .is_ok_and(|shown| shown.contains(expected))
                .then_some(())
        });
        wait_until_no_pod_waits(namespace);
    }
}

fn run_edge(manifest: &str, namespace: &str, options: &[&str]) -> Process {
    let [script, manifest] = ["script", manifest].map(|name| {
        let file = project().join(format!("tests/jobs/edges/{name}.yaml"));
        file.to_string_lossy().into_owned()
    });
    run(&[&["-f", &script, "-f", &manifest, "-n", namespace], options].concat())
}

fn wait_until_no_pod_waits(namespace: &str) {
    until(&format!("no pod to wait in {namespace}"), || {
        let pending = ["get", "pods", "--field-selector=status.phase=Pending", "-o", "name"];
        kubectl(&[&["-n", namespace], &pending[..]].concat())
            .is_empty()
            .then_some(())
    });
}

#[test]
fn a_pod_without_a_node_is_removed_and_the_one_that_ran_keeps_its_log() {
    let namespace = "one-ran";
    kubectl(&["create", "namespace", namespace]);
    let mut scheduler = run_edge("one-fits", namespace, &[]);
    until("the wait for the second runner", || {
        let is_waiting =
            |line: &str| line.contains("1 of 2 runners ready") && line.contains("more min");
        scheduler.output().lines().any(is_waiting).then_some(())
    });
    let on_node = ["get", "pods", "--field-selector=spec.nodeName=node", "-o", "name"];
    let pod = kubectl(&[&["-n", namespace], &on_node[..]].concat());
    scheduler.signal(Signal::SIGINT);
    let output = scheduler.ends_with(76);

    wait_until_no_pod_waits(namespace);
    let log = try_kubectl(&["-n", namespace, "logs", pod.trim(), "-c", "k6"]);
    assert!(log.as_ref().is_ok_and(|log| log.contains("aborted")), "{log:?} after {output}");
    kubectl(&["delete", "namespace", namespace, "--wait=false"]);
}

#[test]
fn no_job_of_a_pack_expires_before_the_run_is_over_and_all_do_then() {
    let namespace = "short-lived";
    kubectl(&["create", "namespace", namespace]);
    let output = run_edge("short-lived", namespace, &[]).ends_with(0);
    assert!(output.contains(r#""iterations":{"count":2"#), "{output}");

    until("both Jobs to expire", || {
        kubectl(&["-n", namespace, "get", "jobs", "-o", "name"])
            .is_empty()
            .then_some(())
    });
    kubectl(&["delete", "namespace", namespace, "--wait=false"]);
}

#[test]
fn rare_manifests_run_and_leave_no_pod_that_waits() {
    // Rows with the same manifest run one after another.
    let rows_by_manifest = EDGES.chunk_by(|edge, next| edge.manifest == next.manifest);
    let rows_by_manifest: Vec<&[Edge]> = rows_by_manifest.collect();
    for some in rows_by_manifest.chunks(4) {
        thread::scope(|scope| {
            for rows in some {
                scope.spawn(|| {
                    let namespace = rows[0].manifest;
                    kubectl(&["create", "namespace", namespace]);
                    if namespace == "operator" {
                        let level = "pod-security.kubernetes.io/enforce=restricted";
                        kubectl(&["label", "namespace", namespace, level]);
                    }
                    if namespace == "first-day" {
                        // The manifest no longer has the second variable.
                        let old = ["--from-literal=K6_VUS=1", "--from-literal=K6_ITERATIONS=3"];
                        let create = ["-n", namespace, "create", "configmap", "settings"];
                        kubectl(&[&create[..], &old, &["--save-config"]].concat());
                    }
                    rows.iter().for_each(Edge::check);
                    if namespace == "sidecar" {
                        // The next run replaces a Job whose run is over. Whether it warns of the old pod depends
                        // on how soon the node removes that.
                        let output = run_edge(namespace, namespace, &[]).ends_with(0);
                        assert!(output.contains("created the Job sidecar"), "{output}");
                        assert!(output.contains(rows[0].says), "{output}");
                    }
                    kubectl(&["delete", "namespace", namespace, "--wait=false"]);
                });
            }
        });
    }
}

#[test]
fn failures_of_stages_end_as_on_one_machine() {
    kubectl(&["create", "namespace", "stages"]);
    stage_failures::check_all(NODE, "main", |index, arguments| {
        run(&[arguments, &["-n", "stages", "--name", &format!("row-{index}")]].concat())
    });
    kubectl(&["delete", "namespace", "stages", "--wait=false"]);
}

#[test]
fn a_proxy_is_not_asked_where_no_proxy_names_the_api_server() {
    // This proxy refuses everything.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let proxy = format!("http://{}", listener.local_addr().unwrap());
    let asked = Arc::new(AtomicUsize::new(0));
    let counted = asked.clone();
    thread::spawn(move || {
        for mut client in listener.incoming().flatten() {
            counted.fetch_add(1, Ordering::Relaxed);
            let _ = BufReader::new(&client).read_line(&mut String::new());
            let _ = client.write_all(b"HTTP/1.1 403 Forbidden\r\ncontent-length: 0\r\n\r\n");
        }
    });
    for (no_proxy, is_asked) in [
        ("10.96.0.1", false),
        ("localhost, 10.96.0.0/16,", false),
        ("10.97.0.0/16", true),
    ] {
        let before = asked.load(Ordering::Relaxed);
        let mut command = std::process::Command::new(program("tminus"));
        command.args(["abort", "--job", "none", "-n", "default"]);
        command.env("HTTPS_PROXY", &proxy).env("NO_PROXY", no_proxy);
        let output = command.output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        let was_asked = asked.load(Ordering::Relaxed) > before;
        assert_eq!(was_asked, is_asked, "{no_proxy}: {error}");
        assert_eq!(error.contains("from the proxy"), is_asked, "{no_proxy}: {error}");
    }
}
