//! Tests that this scheduler can read what released versions left in a cluster, and gets the same results from it.

use std::fs;
use std::path::Path;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use model::Outcome;
use protocol::store::kubernetes;
use protocol::{Published, StageName};
use results::samples;
use serde_json::Value;

#[test]
fn the_runs_of_released_versions_have_the_same_results() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let mut runs = 0;
    for version in fs::read_dir(released).expect("it is a directory") {
        let directory = version.expect("it can be read").path();
        // Version 0.1 had no such objects.
        if directory.join("leases.json").exists() {
            check_result_of_run(&directory);
            runs += 1;
        }
    }
    assert!(runs > 0);
}

/// Checks that this scheduler gets the same result as a released one from what its run left in a cluster.
///
/// `directory`: contains the ConfigMap with the start time, the Leases with the runners' reports, and the result.
fn check_result_of_run(directory: &Path) {
    let read = |name: &str| fs::read_to_string(directory.join(name)).expect("each version has one");
    let version = directory.display();
    let map: ConfigMap = serde_json::from_str(&read("config-map.json")).expect("it is a ConfigMap");
    let data = map.data.expect("it has data");
    let published = Published::from_entries(&data, &StageName::main()).expect("they can be read");
    assert!(published.is_over && published.plan.is_some(), "{version}: {published:?}");

    let leases: Value = serde_json::from_str(&read("leases.json")).expect("they are JSON");
    let mut runners = Vec::new();
    for lease in leases["items"].as_array().expect("there are some") {
        let lease: Lease = serde_json::from_value(lease.clone()).expect("it is a Lease");
        // With `--setup once`, other Leases contain the data of setup().
        if let Some(report) = kubernetes::report(&lease).expect("it can be read")
            && report.stage == StageName::main()
        {
            runners.push(samples::from_report(report));
        }
    }
    let outcome = Outcome { wanted: 2, plan: published.plan, ..samples::outcome(runners) };

    let summary = samples::summary(&outcome);
    assert_eq!(summary.verdict().exit_code(), 0, "{version}: {:?}", summary.findings);
    let today = report::json::render(&summary);
    let released: Value = serde_json::from_str(&read("summary.json")).expect("it is JSON");
    for metric in ["http_reqs", "http_req_duration", "iterations"] {
        let todays_count = &today["metrics"][metric]["count"];
        assert_eq!(todays_count, &released["metrics"][metric]["count"], "{version}: {metric}");
    }
    assert_eq!(today["tminus"]["startAt"], released["tminus"]["startAt"], "{version}");
    assert_eq!(today["tminus"]["requests"], released["tminus"]["requests"], "{version}");
    assert_eq!(today["tminus"]["started"], 2);
}
