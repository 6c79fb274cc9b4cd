//! Records the circumstances of a test, such as the hosts, the k6 version and the commit, for later comparisons.

pub mod note;
pub mod pipeline;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use model::Outcome;
use protocol::measurements::MadeWith;
use protocol::{LiveMetrics, RunnerResult};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::checks::context::Context;
use crate::run_metadata::pipeline::Pipeline;

/// How many hosts are named at most.
const MAX_HOSTS: usize = 5;

#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct RunMetadata {
    /// The hosts that got requests. A host is missing if the script gave all requests to it a name other than the URL.
    pub hosts: Vec<String>,
    /// The names of the scripts' files. Empty if a runner does not know its own.
    pub scripts: BTreeSet<String>,
    /// A checksum of the script's code. None if it is unknown, or if the runners have different ones.
    pub content: Option<String>,
    /// None if the file does not say it.
    pub order: Option<Order>,
    /// The earlier tests of its command that had its script, and never started. `order` does not count them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vain_attempts: Option<VainAttempts>,
    /// What tells tests of one name apart: three hexadecimal digits for each of the script's last three directories,
    /// for each variable of `-e`, and for `--scenario`. That is too short to guess a password from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digests: Option<BTreeMap<String, String>>,
    /// When the first test of its suite started. Missing in that test.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suite_start_at: Option<DateTime<Utc>>,
    /// `--history-name`, which a history uses instead of the name of the Job or command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub history_name: Option<String>,
    /// `--note`: the user's words about what was tested, as one line of up to 200 characters.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// The versions of k6. Runners may have different ones.
    pub k6_versions: BTreeSet<String>,
    /// The names of the script's environment variables. Their values are left out, because they may be secrets.
    pub variables: BTreeSet<String>,
    /// The CPU limit of a runner, in thousandths of a CPU. None if there is none, or if it differs between runners.
    pub cpu_limit: Option<u64>,
    /// The memory limit of a runner, in bytes. None if there is none, or if it differs between runners.
    pub memory_limit: Option<u64>,
    #[serde(flatten)]
    pub pipeline: Pipeline,
}

/// How many earlier tests of a suite have the same script.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct Order {
    pub by_name: usize,
    pub by_content: usize,
}

/// A test that follows these may be their retry, or another test of the same script.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "camelCase")]
pub struct VainAttempts {
    pub count: usize,
    /// Whether all of them had that test's `-e`, `--scenario` and environment.
    pub were_same_call: bool,
}

#[derive(Debug, Clone)]
pub struct EarlierTest {
    pub script: String,
    pub content: Option<String>,
    pub start_at: Option<DateTime<Utc>>,
}

impl Order {
    pub fn after(earlier: &[EarlierTest], script: &str, content: Option<&str>) -> Self {
        Self {
            by_name: earlier.iter().filter(|test| test.script == script).count(),
            by_content: earlier
                .iter()
                .filter(|test| test.content.as_deref() == content)
                .count(),
        }
    }
}

impl RunMetadata {
    /// Adds what tells this test from the others of its suite and its history.
    #[must_use]
    pub(crate) fn with_identity(mut self, outcome: &Outcome, context: &Context) -> Self {
        let Context { earlier_tests, vain_attempts, history_name, .. } = *context;
        if outcome.is_start_only() {
            // There are no results that could name them.
            self.scripts = outcome
                .script_files()
                .into_iter()
                .map(str::to_owned)
                .collect();
        }
        let content = outcome.script_content().map(str::to_owned);
        let order = Order::after(earlier_tests, &outcome.name_of_script(), content.as_deref());
        Self {
            content,
            order: Some(order),
            vain_attempts,
            digests: Some(outcome.script_digests()),
            suite_start_at: earlier_tests.iter().find_map(|test| test.start_at),
            history_name: history_name.map(str::to_owned),
            ..self
        }
    }

    /// `live_metrics`: the merged metrics of all runners, which list the requests by name.
    pub fn new(runners: &[RunnerResult], live_metrics: &LiveMetrics, context: &Context) -> Self {
        // A runner's `made_with` describes its environment: its k6 version, its variables, and its resource limits.
        let environments: Vec<&MadeWith> = runners
            .iter()
            .filter_map(|runner| runner.made_with.as_ref())
            .collect();
        let mut metadata = Self {
            hosts: hosts(live_metrics),
            scripts: script_files(runners),
            cpu_limit: common_limit(&environments, |environment| environment.cpu_limit),
            memory_limit: common_limit(&environments, |environment| environment.memory_limit),
            note: context.note.clone(),
            pipeline: context.pipeline.clone(),
            ..Self::default()
        };
        for environment in environments {
            if !environment.k6_version.is_empty() {
                metadata.k6_versions.insert(environment.k6_version.clone());
            }
            metadata.variables.extend(environment.variables.clone());
        }
        metadata
    }
}

/// The names of the scripts' files. Empty if a runner does not know its own.
fn script_files(runners: &[RunnerResult]) -> BTreeSet<String> {
    // A partial result says nothing about the runner's environment.
    let environments = runners
        .iter()
        .filter_map(|runner| runner.made_with.as_ref());
    let names: Option<BTreeSet<_>> = environments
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
