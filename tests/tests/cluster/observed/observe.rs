//! `--observe` and `--prometheus`, with a real metrics-server and a real Prometheus, and a pipeline's permissions.

use std::env;
use std::fs;
use std::path::Path;
use std::process::Command;

use chrono::{DateTime, Utc};
use serde_json::Value;
use tempfile::{NamedTempFile, TempDir};
use tminus_tests::job::{apply, kubeconfig, kubectl};
use tminus_tests::monitoring::Monitoring;
use tminus_tests::schema::assert_valid;
use tminus_tests::{Process, program, project, script};

/// Where pods reach this machine's NTP server.
const NODE: &str = "10.89.0.1";

/// The steps share one test, because a cluster has only one metrics-server.
#[test]
fn the_result_shows_what_the_target_did_or_how_to_get_that() {
    let shop = fs::read_to_string(project().join("tests/jobs/overloaded-shop.yaml"));
    apply(&shop.unwrap());
    set_up(&[]);
    let pipeline = kubeconfig("observe-pipeline", "tminus-scheduler");
    kubectl(&[
        "-n",
        "shop",
        "wait",
        "--for=condition=Available",
        "deployment/cart",
        "--timeout=3m",
    ]);
    set_up(&["--observe", "shop"]);

    what_is_missing_is_only_a_note(&pipeline);
    set_up(&["--prometheus", Monitoring::PROMETHEUS]);
    let _monitoring = Monitoring::start();
    an_overloaded_target_is_named_with_the_seconds(&pipeline);
    kubectl(&["delete", "namespace", "shop", "observe", "observe-pipeline", "--wait=false"]);
}

fn what_is_missing_is_only_a_note(pipeline: &NamedTempFile) {
    let results = TempDir::new().unwrap();
    let mut command = run(pipeline, "three-requests.js", results.path());
    for selection in ["shop", "shop/app=none", "shop/=", "default"] {
        command.args(["--observe", selection]);
    }
    command.args(["--prometheus", Monitoring::PROMETHEUS]);
    let output = Process::start(&mut command).ends_with(0);
    for note in [
        "! the CPU and memory of shop cannot be read: the cluster has no metrics-server. To install it: kubectl apply",
        "! --observe found no pods in shop/app=none. To check: kubectl get pods -n shop -l 'app=none'",
        "! the pods of shop/= cannot be watched: ",
        "! the pods of default cannot be watched: no permission. To grant it to the pipeline: tminus setup -n observe \
         --observe default | kubectl apply -f -",
        "tminus setup -n observe --prometheus default/prometheus:9090 | kubectl apply -f -",
    ] {
        assert!(output.contains(note), "{note}: {output}");
    }
    assert!(
        output
            .trim_end()
            .lines()
            .last()
            .is_some_and(|last| last.contains("✓ passed")),
        "{output}"
    );
}

fn an_overloaded_target_is_named_with_the_seconds(pipeline: &NamedTempFile) {
    let results = TempDir::new().unwrap();
    let mut command = run(pipeline, "overload.js", results.path());
    command.args(["--observe", "shop", "--prometheus", Monitoring::PROMETHEUS]);
    command.args([
        "--query",
        "count(up) # Servers",
        "--query",
        "sum(",
        "--query",
        "no_such_metric",
    ]);
    command.args(["--query", "up / 0", "--threshold", "target_restarts: count==0"]);
    let output = Process::start(&mut command).ends_with(99);
    eprintln!("{output}");
    let (before_start, _) = output.split_once("starts at").unwrap();
    assert!(before_start.contains("rejected the query sum("), "{output}");

    let read = |name: &str| fs::read_to_string(results.path().join("main").join(name)).unwrap();
    let json: Value = serde_json::from_str(&read("summary.json")).unwrap();
    assert_valid(&json);
    let cart = &json["tminus"]["target"]["workloads"][0];
    assert_eq!(cart["name"], "cart");
    let second = |value: &Value| value.as_i64().unwrap_or_else(|| panic!("{cart}"));

    // The heavy load takes from 15 s to 90 s. The first reading at the limit can begin one measurement later.
    let at_limit_from = second(&cart["atCpuLimit"][0]["from"]);
    assert!((1..=45).contains(&at_limit_from), "{cart}");
    assert!(cart["throttled"].as_f64().is_some_and(|share| share > 0.5), "{cart}");

    let thresholds = json["tminus"]["thresholds"].as_array().unwrap();
    assert_eq!(thresholds[1]["verdict"], "failed", "{thresholds:?}");
    assert_eq!(cart["events"][0]["kind"], "killedForMemory", "{cart}");
    let killed = second(&cart["events"][0]["second"]);
    let time = |text: &str| text.parse::<DateTime<Utc>>().unwrap();
    let start_at = time(json["tminus"]["startAt"].as_str().unwrap());
    let killed_at =
        time(&cart_field("status.containerStatuses[0].lastState.terminated.finishedAt"));
    assert!(
        (killed - (killed_at - start_at).num_seconds()).abs() <= 1,
        "{killed_at}: {cart}"
    );

    let page = read("report.html");
    for shown in [&output, &page, &read("summary.md"), &read("summary.json")] {
        for text in [
            "cart reached its CPU limit of 100m by ",
            "p(95) exceeded 200ms at 0:",
            &format!("cart was killed for memory at 1:{:02}", killed - 60),
            "throttled",
            "target_restarts",
            "Servers: highest value 1 at 0:",
            "has no numbers for up / 0",
            "rejected the query sum(",
            "has no data for no_such_metric",
        ] {
            assert!(shown.contains(text), "{text}: {shown}");
        }
    }
    for text in ["CPU of cart", "Memory of cart", r#"<g class="mark bad">"#] {
        assert!(page.contains(text), "{text}: {page}");
    }
}

/// `tminus setup`, applied by an administrator.
fn set_up(options: &[&str]) {
    let mut command = Command::new(program("tminus"));
    command.args(["setup", "-n", "observe"]).args(options);
    apply(&Process::start(&mut command).ends_with(0));
}

/// `tminus run` in a pipeline.
fn run(pipeline: &NamedTempFile, name: &str, results: &Path) -> Command {
    let target = format!("TARGET=http://{}:8080", cart_field("status.podIP"));
    let mut command = Command::new(program("tminus"));
    command
        .arg("run")
        .arg(script(name))
        .arg("--results")
        .arg(results);
    command.args(["-n", "observe", "--ntp", NODE, "--lead", "2s", "-e", &target]);
    command
        .arg("--agent")
        .arg(env::var_os("TMINUS_AGENT").expect("run `make test-cluster`"));
    command.env("KUBECONFIG", pipeline.path());
    command
}

/// A field of the target's pod.
fn cart_field(field: &str) -> String {
    kubectl(&[
        "-n",
        "shop",
        "get",
        "pods",
        "-l",
        "app=cart",
        "-o",
        &format!("jsonpath={{.items[0].{field}}}"),
    ])
}
