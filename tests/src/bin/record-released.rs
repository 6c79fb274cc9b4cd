//! Records the files in `tests/released/VERSION`, with which later versions test that they read what VERSION has written: the
//! ConfigMap and the Leases that a run leaves in a cluster, and its `summary.json`.
//!
//! The run has two runners, figures over time, and one setup() for both. As root:
//!
//! ```console
//! $ tools/get.sh last-release-optimized && cargo build --workspace
//! $ TMINUS_PROGRAMS=.tools/optimized-VERSION tests/cluster.sh target/debug/record-released tests/released/VERSION
//! ```

use std::error::Error;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use std::{env, fs};

use serde_json::Value;
use tminus_tests::job::kubectl;
use tminus_tests::{Process, Target, program, script};

/// Where pods reach this machine, and its NTP server.
const NODE: &str = "10.89.0.1";
const NAMESPACE: &str = "released";

fn main() -> Result<(), Box<dyn Error>> {
    let directory = env::args_os().nth(1).map(PathBuf::from);
    let directory = directory.ok_or("name the directory to write to")?;
    let target = Target::start(&format!("{NODE}:0"), |_| Duration::from_millis(5))?;
    let results = tempfile::tempdir()?;

    kubectl(&["create", "namespace", NAMESPACE]);
    let mut command = Command::new(program("tminus-scheduler"));
    command
        .arg("run")
        .arg(script("load.js"))
        .args(["--namespace", NAMESPACE, "--runners", "2", "--setup", "once", "--ntp", NODE])
        .args(["--env", "DURATION=2s", "--env", &format!("TARGET={}", target.url)])
        .arg("--results")
        .arg(results.path());
    println!("{}", Process::start(&mut command).ends_with(0));

    fs::copy(results.path().join("main/summary.json"), directory.join("summary.json"))?;
    let leases = kubectl(&["-n", NAMESPACE, "get", "leases", "-o", "json"]);
    fs::write(directory.join("leases.json"), leases)?;
    // Each namespace has a ConfigMap with the certificate of the cluster as well.
    let config_maps = kubectl(&["-n", NAMESPACE, "get", "configmaps", "-o", "json"]);
    let config_maps: Value = serde_json::from_str(&config_maps)?;
    for config_map in config_maps["items"].as_array().into_iter().flatten() {
        let name = config_map["metadata"]["name"].as_str().unwrap_or_default();
        if name.starts_with("tminus-") {
            let config_map = serde_json::to_string_pretty(config_map)?;
            fs::write(directory.join("config-map.json"), config_map + "\n")?;
        }
    }
    Ok(())
}
