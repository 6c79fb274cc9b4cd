//! Load tests on two nodes. One node loses its network during the load.

use std::slice;
use std::thread::sleep;
use std::time::{Duration, Instant};

use tminus_tests::node::spread_over;
use tminus_tests::run::summary;
use tminus_tests::{Job, Node, Process, number, script, until};

/// Returns when both runners make load, with the name of the one on this node.
fn start_load(job: &Job, node: &Node) -> (Process, String) {
    let script = script("load.js");
    let target = format!("TARGET={}", job.target.url);
    let pod = spread_over(slice::from_ref(node));
    let mut words = vec!["run", script.to_str().unwrap(), "--pod", &pod];
    words.extend(["--runners", "2", "--ntp", "10.89.0.1", "--output", "json"]);
    words.extend(["-e", &target, "-e", "DURATION=until-enough"]);
    let scheduler = job.command(&words);
    job.wait_for(2, "main", "running");
    until("the load of both runners", || (job.target.loads().len() == 2).then_some(()));
    let on_node = format!("--field-selector=spec.nodeName={}", node.name);
    let runner = job.get(&["pods", &on_node, "-o", "jsonpath={.items[0].metadata.name}"]);
    (scheduler, runner)
}

#[test]
fn a_node_that_is_cut_off_for_good_fails_the_run_and_leaves_the_others_result() {
    let (node, job) = (Node::add(2, 0.0), Job::new("cut-off", 0));
    let (mut scheduler, lost) = start_load(&job, &node);
    node.cut_off();
    job.target.end_load();
    let output = scheduler.ends_with(78);

    let mut loads = job.target.loads();
    let of_lost = loads.remove(&lost).unwrap().len();
    let (other, of_other) = loads.iter().next().unwrap();
    assert_eq!(job.target.requests(&format!("/teardown/{other}")).len(), 1, "{output}");
    assert!(job.target.requests(&format!("/teardown/{lost}")).is_empty(), "{output}");
    let result = summary(&output);
    assert!(result["tminus"]["problems"].to_string().contains(&lost), "{output}");
    let counted = number(&result["metrics"]["http_reqs"]["count"]) as usize;
    // Beside the load, there are two setup(), one teardown(), and a request of each VU that was cut off.
    let most = of_other.len() + of_lost + 5;
    assert!((of_other.len()..=most).contains(&counted), "at most {most}: {output}");
}

#[test]
fn a_node_that_comes_back_after_45_s_brings_its_whole_result() {
    let (node, job) = (Node::add(3, 0.0), Job::new("back-again", 0));
    let (mut scheduler, away) = start_load(&job, &node);
    node.cut_off();
    let cut_at = Instant::now();
    sleep(Duration::from_secs(45));
    let lease = format!("tminus-{away}-main");
    let report = || job.get(&["lease", &lease, "-o", "jsonpath={.metadata.resourceVersion}"]);
    let last_report = report();
    node.reconnect();
    let back_at = Instant::now();
    let requests = || job.target.requests(&format!("/load/{away}"));
    until("its load", || requests().pop().filter(|last| *last > back_at));
    until("its next report", || (report() != last_report).then_some(()));
    job.target.end_load();
    let output = scheduler.ends_with(0);

    let silence = cut_at + Duration::from_secs(5)..back_at - Duration::from_secs(5);
    for (runner, requests) in job.target.loads() {
        let went_on = requests.iter().any(|time| silence.contains(time));
        assert_eq!(went_on, runner != away, "{runner}: {output}");
    }
    let result = summary(&output);
    assert_eq!(result["tminus"]["amber"], true, "{output}");
    let counted = number(&result["metrics"]["http_reqs"]["count"]) as usize;
    let seen = job.target.all_requests().len();
    // The request of each VU that was cut off may have failed before it arrived.
    assert!((seen..=seen + 2).contains(&counted), "{seen}: {output}");
}
