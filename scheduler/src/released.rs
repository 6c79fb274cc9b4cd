//! Tests that this scheduler can read what released versions left in a cluster, and gets the same results from it.

use std::fs;
use std::path::Path;

use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use model::Outcome;
use protocol::store::kubernetes;
use protocol::{Published, StageName};
use results::fixtures;
use serde_json::Value;

#[test]
fn the_runs_of_released_versions_have_the_same_results() {
    let released = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/released");
    let mut runs = 0;
    for version in fs::read_dir(released).unwrap() {
        let directory = version.unwrap().path();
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
    let read = |name: &str| fs::read_to_string(directory.join(name)).unwrap();
    let version = directory.display();
    let map: ConfigMap = serde_json::from_str(&read("config-map.json")).unwrap();
    let data = map.data.unwrap();
    let published = Published::from_entries(&data, &StageName::main()).unwrap();
    assert!(published.is_over && published.plan.is_some(), "{version}: {published:?}");

    let leases: Value = serde_json::from_str(&read("leases.json")).unwrap();
    let mut runners = Vec::new();
    for lease in leases["items"].as_array().unwrap() {
        let lease: Lease = serde_json::from_value(lease.clone()).unwrap();
        // With `--setup once`, other Leases contain the data of setup().
        if let Some(report) = kubernetes::report(&lease).unwrap()
            && report.stage == StageName::main()
        {
            runners.push(fixtures::from_report(report));
        }
    }
    let outcome = Outcome { wanted: 2, plan: published.plan, ..fixtures::outcome(runners) };

    let summary = fixtures::summary(&outcome);
    assert_eq!(summary.verdict().exit_code(), 0, "{version}: {:?}", summary.findings);
    let today = report::json::render(&summary);
    let released: Value = serde_json::from_str(&read("summary.json")).unwrap();
    for metric in ["http_reqs", "http_req_duration", "iterations"] {
        let todays_count = &today["metrics"][metric]["count"];
        assert_eq!(todays_count, &released["metrics"][metric]["count"], "{version}: {metric}");
    }
    assert_eq!(today["tminus"]["startAt"], released["tminus"]["startAt"], "{version}");
    assert_eq!(today["tminus"]["requests"], released["tminus"]["requests"], "{version}");
    assert_eq!(today["tminus"]["started"], 2);
}
