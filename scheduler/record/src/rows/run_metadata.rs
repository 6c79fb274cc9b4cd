//! The circumstances of a test, such as the hosts, the k6 version and the commit.

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rows::pipeline::Pipeline;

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
    /// The earlier tests of its command that never started its script, and may not have been retried. `order` counts none.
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
    /// Whether all of them had that test's command line and environment, and came directly before it.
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
