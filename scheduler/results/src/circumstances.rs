//! Gathers the circumstances of a test, such as the hosts, the k6 version and the commit, for later comparisons.

pub mod build_server;
pub mod note;

use std::collections::BTreeSet;

use model::StageOutcome;
use protocol::measurements::MadeWith;
use protocol::{LiveMetrics, RunnerResult};
use record::{Order, RunMetadata};

use crate::checks::context::Context;

/// How many hosts are named at most.
const MAX_HOSTS: usize = 5;

/// `live_metrics`: the merged metrics of all runners, which list the requests by name.
pub fn run_metadata(
    outcome: &StageOutcome,
    runners: &[RunnerResult],
    live_metrics: &LiveMetrics,
    context: &Context,
) -> RunMetadata {
    // A runner's `made_with` describes its environment: its k6 version, its variables, and its resource limits.
    let environments: Vec<&MadeWith> = runners
        .iter()
        .filter_map(|runner| runner.made_with.as_ref())
        .collect();
    let earlier_tests = context.earlier_tests;
    let content = outcome.script_content();
    let mut metadata = RunMetadata {
        hosts: hosts(live_metrics),
        scripts: script_files(outcome, &environments),
        content: content.map(str::to_owned),
        order: Some(Order::after(earlier_tests, &outcome.name_of_script(), content)),
        digests: Some(outcome.script_digests()),
        suite_start_at: earlier_tests.iter().find_map(|test| test.start_at),
        cpu_limit: common_limit(&environments, |environment| environment.cpu_limit),
        memory_limit: common_limit(&environments, |environment| environment.memory_limit),
        ..context.metadata.clone()
    };
    for environment in environments {
        if !environment.k6_version.is_empty() {
            metadata.k6_versions.insert(environment.k6_version.clone());
        }
        metadata.variables.extend(environment.variables.clone());
    }
    metadata
}

/// The names of the scripts' files. Empty if a runner does not know its own.
fn script_files(outcome: &StageOutcome, environments: &[&MadeWith]) -> BTreeSet<String> {
    if outcome.is_start_only() {
        // There are no results that could name them.
        return outcome
            .script_files()
            .into_iter()
            .map(str::to_owned)
            .collect();
    }
    let names: Option<BTreeSet<_>> = environments
        .iter()
        .map(|environment| environment.script.clone())
        .collect();
    names.unwrap_or_default()
}

/// The hosts in the names of the requests. If the script does not name a request, its name is its URL, as in `GET
/// http://shop/orders`.
fn hosts(live_metrics: &LiveMetrics) -> Vec<String> {
    let mut hosts = Vec::new();
    for name in live_metrics.requests.keys() {
        if let Some(host) = host_of_request(name)
            && !hosts.contains(&host)
            && hosts.len() < MAX_HOSTS
        {
            hosts.push(host);
        }
    }
    hosts
}

/// The host in a request's name, with its port. None if the name is not a URL.
fn host_of_request(name: &str) -> Option<String> {
    let (_method_and_scheme, address) = name.split_once("://")?;
    let before_path = address.split(['/', '?', '#']).next()?;
    // Drop the credentials of a URL such as `https://user:password@shop`.
    let host = before_path.rsplit('@').next()?;
    Some(host.to_owned())
}

/// Finds a URL on the runner's own machine for which every request failed. Returns its host, such as `localhost:3000`.
pub fn unreachable_localhost(live_metrics: &LiveMetrics) -> Option<String> {
    for (name, counts) in &live_metrics.requests {
        let Some(host) = host_of_request(name) else {
            continue;
        };
        let have_all_failed = counts.failed > 0 && counts.failed == counts.requests;
        if is_localhost(&host) && have_all_failed {
            return Some(host);
        }
    }
    None
}

/// Whether a host, with or without a port, is the machine that sends the request.
fn is_localhost(host: &str) -> bool {
    for local_name in ["localhost", "127.0.0.1", "[::1]"] {
        if host == local_name || host.starts_with(&format!("{local_name}:")) {
            return true;
        }
    }
    false
}

/// The CPU or memory limit that all runners share. None if they have none, or different ones.
fn common_limit(
    environments: &[&MadeWith],
    limit_of: impl Fn(&MadeWith) -> Option<u64>,
) -> Option<u64> {
    let first_limit = limit_of(environments.first()?);
    for environment in environments {
        if limit_of(environment) != first_limit {
            return None;
        }
    }
    first_limit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hosts_come_from_urls_and_without_passwords() {
        let mut metrics = LiveMetrics::default();
        for name in [
            "GET http://shop/a?next=http://other/",
            "POST http://shop/b",
            "GET https://a:secret@api.example:8443/",
            "GET /orders",
        ] {
            metrics
                .requests
                .insert(name.to_owned(), protocol::Interval::default());
        }
        assert_eq!(hosts(&metrics), ["shop", "api.example:8443"]);
    }
}
