//! Tests that need the CPUs, or the list of nodes, to themselves. They run one by one, beside a second cluster.

use std::collections::BTreeSet;

use nix::sys::signal::Signal;
use tminus_tests::job::{apply, kubectl};
use tminus_tests::node::spread_over;
use tminus_tests::run::summary;
use tminus_tests::{Clusters, Job, Node, Process, assert_median_start_is_together, script, until};

/// `tminus run` for a script of the tests. `options` are separated by spaces.
fn run(job: &Job, name: &str, options: &str) -> Process {
    let script = script(name);
    let target = format!("TARGET={}", job.target.url);
    let mut words = vec!["run", script.to_str().unwrap(), "-e", &target];
    words.extend(["--ntp", "10.89.0.1", "--lead", "2s", "--output", "json"]);
    words.extend(options.split(' '));
    job.command(&words)
}

#[test]
fn six_pods_with_a_spike_and_a_rate_reach_the_target_together_in_each_stage() {
    let job = Job::new("together", 0);
    assert_median_start_is_together(|| {
        job.target.forget();
        run(&job, "pack.js", "--runners 6 --warm-up 100% -e RATE=1").ends_with(0);
        ["warm-up", "main"].map(|stage| job.target.start_of_spike(stage, 6))
    });
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "tests/skew.c needs x86-64")]
fn six_pods_on_three_nodes_with_wrong_clocks_reach_the_target_together() {
    let nodes = [Node::add(2, 7.0), Node::add(3, -11.0)];
    let job = Job::new("wrong-clocks", 0);
    let pod = spread_over(&nodes);
    assert_median_start_is_together(|| {
        job.target.forget();
        run(&job, "pack.js", &format!("--runners 6 --pod {pod}")).ends_with(0);
        [job.target.start_of_spike("main", 6)]
    });

    // Confirm that the clocks are wrong: without NTP, no runner starts.
    job.target.forget();
    let script = script("pack.js");
    let target = format!("TARGET={}", job.target.url);
    let mut words = vec!["run", script.to_str().unwrap(), "-e", &target];
    words.extend(["--ntp", "none", "--runners", "3", "--pod", &pod]);
    let output = job.command(&words).ends_with(75);
    assert!(output.contains("clock"), "{output}");
    assert_eq!(job.target.all_requests(), []);
}

#[test]
fn the_pods_of_two_clusters_reach_the_target_together() {
    let clusters = Clusters::new("together-in-two");
    assert_median_start_is_together(|| {
        Clusters::target().forget();
        clusters
            .run("pack.js", &["--runners", "2", "--lead", "2s"])
            .ends_with(0);
        [Clusters::target().start_of_spike("main", 4)]
    });
}

#[test]
fn the_runners_of_both_clusters_take_turns() {
    let clusters = Clusters::new("turns");
    let options = ["--runners", "2", "--env", "DURATION=4s"];
    let output = clusters.run("arrivals.js", &options).ends_with(0);
    let share = Clusters::target().share_in_bursts("/1", 4.0);
    assert!(share < 0.3, "{share} of the requests came in bursts: {output}");
}

#[test]
fn an_overloaded_runner_ends_the_test_before_it_is_killed_and_keeps_what_it_measured() {
    let job = Job::new("overloaded", 0);
    let output = run(&job, "unwritten-samples.js", "--limits memory=300Mi").ends_with(78);
    assert!(output.contains("failed with exit code 78"), "{output}");
    assert!(output.contains("exit code 72: overloaded"), "{output}");
    assert!(!output.contains("more memory"), "{output}");
    let result = summary(&output);
    let counted = result["metrics"]["http_reqs"]["count"].as_u64();
    let seen = job.target.all_requests().len() as u64;
    // k6 has no samples of the requests that it interrupts: at most one per VU.
    assert!(counted.is_some_and(|counted| counted.abs_diff(seen) <= 400), "{seen}: {output}");
}

#[test]
fn the_runners_of_a_script_spread_over_nodes_that_could_each_hold_all() {
    // These nodes have no kubelet. Kubernetes prefers the first, because it stays emptier.
    for (name, cpus) in [("large", 1000), ("small-1", 1), ("small-2", 1)] {
        apply(&format!(
            "apiVersion: v1\nkind: Node\n\
            metadata: {{name: {name}, labels: {{pool: spread, kubernetes.io/os: linux, kubernetes.io/hostname: {name}}}}}\n\
            spec: {{taints: [{{key: spread, effect: NoSchedule}}]}}\n\
            status: {{capacity: {{cpu: {cpus}, memory: {cpus}Gi, pods: 100}}}}"
        ));
    }
    let job = Job::new("spread", 0);
    let pod =
        r#"{"spec":{"nodeSelector":{"pool":"spread"},"tolerations":[{"operator":"Exists"}]}}"#;
    let scheduler = run(&job, "pack.js", &format!("--runners 3 --pod {pod}"));
    let nodes = until("a node for each pod", || {
        let nodes = job.get(&["pods", "-o", "jsonpath={.items[*].spec.nodeName}"]);
        (nodes.split_whitespace().count() == 3).then_some(nodes)
    });
    scheduler.signal(Signal::SIGKILL);
    kubectl(&["delete", "nodes", "--selector", "pool=spread"]);
    let distinct: BTreeSet<_> = nodes.split_whitespace().collect();
    assert_eq!(distinct.len(), 3, "{nodes}");
}

/// Beside other tests, the runner may name the busy machine instead of its limit.
#[test]
fn a_runner_that_is_throttled_says_so() {
    let job = Job::new("throttled", 8)
        .without_warm_up()
        .with("limits: {", "limits: {cpu: 100m, ")
        .with("name: DURATION", "name: K6_VUS, value: '40'}\n            - {name: DURATION")
        .with("parallelism: 6", "parallelism: 1")
        .with("completions: 6", "completions: 1");
    job.create();
    let output = job.scheduler(&["start", "--wait"]).ends_with(0);
    assert!(
        output.contains("had to wait for a CPU") && output.contains("CPU limit of 100m"),
        "{output}"
    );
}
