//! One load test in two real clusters: `make test-cluster`.

use std::fs;

use nix::sys::signal::Signal;
use tminus_tests::clusters::TARGET;
use tminus_tests::ntp::start_liar;
use tminus_tests::run::summary;
use tminus_tests::{Clusters, until};

const BOTH: [&str; 2] = ["eu", "us"];

#[test]
fn two_clusters_make_one_load_with_one_result() {
    let clusters = Clusters::new("both");
    let results = tempfile::tempdir().unwrap();
    let directory = results.path().to_string_lossy();
    let history = results.path().join("history");
    let history_directory = history.to_string_lossy();
    let options = [
        "--runners",
        "eu=2,us=1",
        "--results",
        &directory,
        "--history",
        &history_directory,
    ];
    let output = clusters.run("load.js", &options).ends_with(0);
    assert!(output.contains("main: 3 of 3 runners"), "{output}");

    let read = |name: &str| {
        let file = results.path().join("main").join(name);
        fs::read_to_string(file).unwrap()
    };
    let json = summary(&read("summary.json").replace('\n', ""));
    let mut requests = 0;
    for (row, cluster) in json["tminus"]["clusters"]
        .as_array()
        .unwrap()
        .iter()
        .zip(BOTH)
    {
        let loads = clusters.loads(cluster);
        assert_eq!(row["cluster"], cluster);
        assert_eq!(row["started"], loads.len());
        assert!(loads.iter().all(|load| !load.is_empty()), "{loads:?}");
        requests += row["requests"].as_u64().unwrap();
        for text in [&output, &read("summary.md"), &read("report.html")] {
            assert!(text.contains(cluster), "{cluster}: {text}");
        }
    }
    assert_eq!(json["metrics"]["http_reqs"]["count"], requests);
    let page = fs::read_to_string(history.join("history.html")).unwrap();
    assert!(page.contains("of eu, us"), "{page}");

    let status = clusters.command(&["status", "--job", "load"]).ends_with(0);
    assert!(status.contains("3 runners on ") && status.contains(": finished"), "{status}");
    // A second call shows the result again, but does not pass with it.
    let again = ["start", "--wait", "--output", "json", "--job", "load"];
    let again = summary(&clusters.command(&again).ends_with(78));
    assert_eq!(again["tminus"]["startAt"], json["tminus"]["startAt"]);
}

#[test]
fn the_parts_of_a_load_and_the_scripts_own_report_are_those_of_all_clusters() {
    let clusters = Clusters::new("parts");
    let options = ["--runners", "eu=2,us=1", "--split"];
    // Its thresholds fail.
    let output = clusters
        .run("handle_summary/report.js", &options)
        .ends_with(99);
    assert!(output.contains("6 iterations of"), "{output}");
    // The data of setup() stay in their cluster.
    let refused = clusters.run("load.js", &["--setup", "once"]).ends_with(64);
    assert!(
        refused.contains("--setup once works only with one script in one cluster"),
        "{refused}"
    );
}

#[test]
fn several_scripts_run_in_several_clusters() {
    let clusters = Clusters::new("mix");
    let scripts = ["search.js", "checkout.js"].map(|name| tminus_tests::script("mix").join(name));
    let scripts = scripts.each_ref().map(|script| script.to_str().unwrap());
    let target = format!("TARGET=http://{TARGET}");
    let options = ["--runners", "eu=1,us=1", "-e", &target, "--output", "json"];
    let run = [&["run"], &scripts[..], &options[..]].concat();
    let result = summary(&clusters.command(&run).ends_with(0));
    let subject = result["tminus"]["subject"].as_str().unwrap();
    assert!(
        subject.starts_with("Jobs checkout, search in ") && subject.ends_with(" of eu, us"),
        "{subject}"
    );
    for (kind, names) in [("scripts", ["checkout", "search"]), ("clusters", BOTH)] {
        let groups = result["tminus"][kind].as_array().unwrap();
        for (group, name) in groups.iter().zip(names) {
            assert_eq!(group[kind.trim_end_matches('s')], name);
            assert_eq!(group["started"], 2, "{group}");
        }
    }
}

#[test]
fn the_runners_of_both_clusters_warm_up_together() {
    let clusters = Clusters::new("warm");
    let options = ["--runners", "eu=1,us=1", "--warm-up", "50%,1s"];
    let output = clusters.run("load.js", &options).ends_with(0);
    for stage in ["warm-up", "main"] {
        assert!(output.contains(&format!("{stage}: 2 of 2 runners")), "{output}");
    }
}

#[test]
fn an_abort_in_one_cluster_ends_the_run_in_all() {
    let clusters = Clusters::new("aborted");
    let mut run = clusters.run("load.js", &["-e", "DURATION=90s"]);
    until("load in both clusters", || {
        let mut loads = BOTH
            .map(|cluster| clusters.loads(cluster))
            .into_iter()
            .flatten();
        (run.output().contains("starts at") && loads.all(|load| !load.is_empty())).then_some(())
    });
    clusters
        .command_in(&["us"], &["abort", "--job", "load"])
        .ends_with(0);
    let output = run.ends_with(76);
    assert!(output.contains("aborted"), "{output}");
}

fn starts_at(output: &str) -> Option<String> {
    let (_, after) = output.split_once("starts at ")?;
    Some(after.split(' ').next()?.to_owned())
}

#[test]
fn a_killed_scheduler_leaves_one_start_time() {
    let clusters = Clusters::new("killed");
    let run = clusters.run("load.js", &["--lead", "30s"]);
    let start = until("the start time", || starts_at(&run.output()));
    run.signal(Signal::SIGKILL);
    // The result of one cluster is not that of the test.
    let mut in_one = clusters.command_in(&["eu"], &["start", "--wait", "--job", "load"]);
    assert!(in_one.ends_with(64).contains("--context eu --context us"));
    let again = clusters
        .command(&["start", "--wait", "--job", "load"])
        .ends_with(0);
    assert_eq!(starts_at(&again), Some(start), "{again}");
}

/// Creates runners in both clusters, which wait for somebody to start them. Returns the cluster that decides on the start
/// time: the one whose Job has the lower UID.
fn create_runners(clusters: &Clusters, setup: &str) -> &'static str {
    let mut run = clusters.run("load.js", &["--replace", "--setup", setup]);
    until("both Jobs", || run.output().contains("us: created the Job").then_some(()));
    run.signal(Signal::SIGKILL);
    let uid = |cluster: &&str| {
        clusters.kubectl(cluster, &["get", "job", "load", "-o", "jsonpath={.metadata.uid}"])
    };
    // It may have had time to store its rules.
    run.code();
    for cluster in BOTH {
        let messages = format!("tminus-{}", uid(&cluster));
        clusters.kubectl(cluster, &["delete", "configmap", &messages, "--ignore-not-found"]);
    }
    BOTH.into_iter().min_by_key(uid).unwrap()
}

#[test]
fn a_plan_that_one_cluster_lacks_is_copied() {
    let clusters = Clusters::new("copied");
    let first = create_runners(&clusters, "early");
    let start = ["start", "--wait", "--job", "load"];
    // As if it had been killed between the two clusters.
    let killed = clusters.command_in(&[first], &[&start[..], &["--lead", "30s"]].concat());
    let start_time = until("the start time", || starts_at(&killed.output()));
    killed.signal(Signal::SIGKILL);
    let output = clusters.command(&start).ends_with(0);
    assert_eq!(starts_at(&output), Some(start_time), "{output}");
    assert!(output.contains("2 of 2 runners"), "{output}");
}

#[test]
fn nobody_starts_if_a_cluster_cannot_be_told_the_start_time() {
    let clusters = Clusters::new("untold");
    // Otherwise, the start time would not even stand in the first one.
    // With this setup(), the runners are ready before the others are there.
    while create_runners(&clusters, "k6") != "eu" {}
    let runners = ["--runners", "eu=1,us=2", "--min-runners", "2", "--wait-for-others", "15s"];
    let start = ["start", "--wait", "--job", "load"];
    let mut start = clusters.command(&[&start[..], &runners].concat());
    until("all runners", || {
        start
            .output()
            .contains("2 of 3 runners ready")
            .then_some(())
    });
    clusters.way_to_us.cut();
    let output = start.ends_with(69);
    assert!(output.contains("us: the API server did not confirm the start time"), "{output}");
    clusters.way_to_us.mend();
    for cluster in BOTH {
        let loads = clusters.loads(cluster);
        assert!(loads.iter().all(Vec::is_empty), "{cluster}: {output}");
    }
}

#[test]
fn clusters_whose_clocks_contradict_each_other_do_not_start() {
    let clusters = Clusters::new("clocks");
    // The server at this address is a minute ahead in the other cluster.
    let servers = "10.89.0.1:124";
    start_liar(servers, 0).unwrap();
    let output = clusters.run("load.js", &["--ntp", servers]).ends_with(75);
    assert!(output.contains(" in eu, ") && output.contains(" in us): "), "{output}");
}

#[test]
fn a_cluster_that_cannot_be_reached_ends_the_run_before_its_start() {
    let clusters = Clusters::new("away");
    clusters.way_to_us.cut();
    let output = clusters.run("load.js", &[]).ends_with(69);
    assert!(output.contains("error: us: "), "{output}");
    let jobs = clusters.kubectl("eu", &["get", "jobs", "-o", "name"]);
    assert_eq!(jobs, "");

    let output = clusters
        .run("load.js", &["--min-runners", "1"])
        .ends_with(78);
    assert!(output.contains("continues without one of the clusters: us: "), "{output}");
    assert!(output.contains("1 of 2 runners"), "{output}");
}
