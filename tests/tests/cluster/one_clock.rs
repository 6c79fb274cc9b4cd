//! Without NTP, the API server carries one time from node to node: `TMINUS_NTP=api-server`.

mod alone;

use std::thread::sleep;
use std::time::Duration;
use std::{fs, slice};

use chrono::{DateTime, TimeDelta, Utc};
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::api_server::{FIRST_ADDRESS, FIRST_NAME, load_balancer};
use tminus_tests::gateway::{Gateway, GatewayFault};
use tminus_tests::job::{kubeconfig, kubectl, try_kubectl};
use tminus_tests::schema::assert_valid_summaries;
use tminus_tests::{Job, Node, Process, Relay, number, script, until};

/// A tminus that writes its results to a directory of its own.
struct Tminus {
    process: Process,
    results: TempDir,
}

/// What a tminus has printed and written.
struct Delivered {
    output: String,
    /// The `summary.json` of each stage, in the order of their starts.
    stages: Vec<Value>,
}

impl Tminus {
    fn spawn(job: &Job, words: &[&str]) -> Self {
        let results = TempDir::new().unwrap();
        let words = [words, &["--results", results.path().to_str().unwrap()]].concat();
        Self { process: job.command(&words), results }
    }

    /// `tminus start --wait`
    fn start(job: &Job, options: &[&str]) -> Self {
        Self::spawn(job, &[&["start", "--job", &job.name, "--wait"], options].concat())
    }

    #[track_caller]
    fn passes(mut self) -> Delivered {
        let output = self.process.ends_with(0);
        assert_valid_summaries(self.results.path());
        let mut stages: Vec<Value> = Vec::new();
        for entry in fs::read_dir(self.results.path()).unwrap() {
            if let Ok(json) = fs::read(entry.unwrap().path().join("summary.json")) {
                stages.push(serde_json::from_slice(&json).unwrap());
            }
        }
        assert!(!stages.is_empty(), "{output}");
        stages.sort_by_key(start_time);
        Delivered { output, stages }
    }
}

fn start_time(result: &Value) -> DateTime<Utc> {
    result["tminus"]["startAt"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap()
}

/// What the runners have added to their nodes' clocks, in milliseconds. The lowest is first.
fn corrections(result: &Value) -> Vec<f64> {
    let runners = result["tminus"]["runners"].as_array().unwrap();
    let mut corrections: Vec<_> = runners
        .iter()
        .map(|runner| number(&runner["clockCorrection"]))
        .collect();
    corrections.sort_by(f64::total_cmp);
    corrections
}

#[track_caller]
fn assert_api_server_is_the_reference(Delivered { output, stages }: &Delivered) {
    for result in stages {
        for runner in result["tminus"]["runners"].as_array().unwrap() {
            assert_eq!(runner["clockReference"], "api-server", "{output}");
        }
        assert!(result["tminus"]["spread"]["atMost"].is_number(), "{output}");
    }
}

#[test]
fn the_accounts_of_setup_may_ask_for_the_servers_name() {
    let job = Job::new("may-ask", 0);
    let agent = kubeconfig(&job.name, "tminus-agent");
    for path in [agent.path(), &job.kubeconfig_path] {
        let versions = kubectl(&["--kubeconfig", path.to_str().unwrap(), "get", "--raw", "/api"]);
        assert!(versions.contains(FIRST_NAME), "{versions}");
    }
}

#[test]
fn a_time_of_day_is_refused_before_a_job_is_created() {
    let job = Job::new("time-of-day", 0);
    let script = script("pack.js");
    let at = (Utc::now() + TimeDelta::minutes(2)).to_rfc3339();
    let mut words = vec!["run", script.to_str().unwrap(), "--runners", "2"];
    words.extend(["--ntp", "api-server", "--at", &at]);
    let output = job.command(&words).ends_with(64);
    assert!(output.contains("api-server") && output.contains("--at"), "{output}");
    assert_eq!(job.get(&["jobs", "-o", "name"]), "");
}

#[test]
fn a_gateway_that_fails_only_this_request_costs_only_the_common_clock() {
    for (status, ntp, mode) in [
        (301, "none", None),
        (403, "api-server", None),
        (503, "api-server", Some("--start-only")),
    ] {
        let gateway = Gateway::new(GatewayFault::RefusesApi(status));
        let mut job = Job::new(&format!("gateway-{status}"), 2)
            .without_warm_up()
            .with(": 6\n", ": 2\n")
            .with_ntp(ntp);
        job.kubeconfig_path = gateway.kubeconfig.path().to_owned();
        job.create();
        let Delivered { output, .. } = Tminus::start(&job, mode.as_slice()).passes();
        assert_eq!(job.target.loads().len(), 2, "{output}");
        let note = format!(
            "the clocks of 2 runners were not compared, because GET /api got the status {status}"
        );
        assert_eq!(output.contains(&note), ntp != "none", "{output}");
    }
}

/// Two pods on nodes whose clocks are 7 s apart. They and tminus reach the API server only through the relay.
fn job_behind_relay(name: &str, node_number: u8) -> (Node, Relay, Job) {
    let node = Node::add(node_number, 7.0);
    let relay = load_balancer(&[FIRST_ADDRESS]);
    let job = Job::new(name, 2)
        .without_warm_up()
        .with(": 6\n", ": 2\n")
        .with_ntp("api-server")
        .on_nodes(slice::from_ref(&node))
        .with_api_server_at(&relay.address);
    job.create();
    (node, relay, job)
}

#[track_caller]
fn assert_the_7_s_were_corrected(job: &Job, outcome: &Delivered) {
    assert_api_server_is_the_reference(outcome);
    let output = &outcome.output;
    let corrections = corrections(&outcome.stages[0]);
    assert!((corrections[1] - corrections[0] - 7000.0).abs() < 1000.0, "{output}");
    assert_eq!(job.target.loads().len(), 2, "{output}");
    assert!(job.target.spread() < Duration::from_secs(5), "{output}");
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn runners_measure_after_an_outage_before_the_plan() {
    let (_node, relay, job) = job_behind_relay("away-before-plan", 4);
    until("two agents that wait for tminus", || {
        let logs = try_kubectl(&["-n", &job.name, "logs", "--selector", "job-name"]).ok()?;
        (logs.matches("ready for `tminus start`").count() == 2).then_some(())
    });
    let tminus = Tminus::start(&job, &["--start-only"]);
    until("the server's name", || {
        let messages = job.get(&["configmaps", "-o", "jsonpath={.items[*].data}"]);
        messages.contains("api-server").then_some(())
    });
    relay.cut();
    sleep(Duration::from_secs(20));
    assert!(job.target.is_idle(), "{}", tminus.process.output());
    relay.mend();
    assert_the_7_s_were_corrected(&job, &tminus.passes());
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn runners_that_have_the_plan_start_by_one_clock_during_an_outage() {
    let (_node, relay, job) = job_behind_relay("away-after-plan", 5);
    let tminus = Tminus::start(&job, &["--lead", "20s"]);
    job.wait_for(2, "main", "armed");
    relay.cut();
    assert!(job.target.is_idle(), "{}", tminus.process.output());
    until("the load of both runners", || (job.target.loads().len() == 2).then_some(()));
    relay.mend();
    assert_the_7_s_were_corrected(&job, &tminus.passes());
}
