//! The part of a report that says what load the runner's script plans. It is known before the start.

use std::collections::BTreeMap;
use std::mem;
use std::num::NonZeroU64;
use std::time::Duration;

use program::url_text::file_name_of_segment;
use serde::{Deserialize, Serialize};

use super::IMPOSSIBLE_SECOND;
use super::clean::{clean_count, clean_text, clean_texts};
use crate::load_part::MAX_DENOMINATOR;
use crate::measurements::{Arrivals, UnevenSplit};
use crate::{LoadPart, RepeatedNumber};

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScriptPlan {
    /// The name of the script's file. None if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_file: Option<String>,
    /// A checksum of the script's code, with the modules that it imports. None if it is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_content: Option<String>,
    /// What tells tests of one name apart: a short digest for each directory of the script, for each variable of `-e`,
    /// and for `--scenario`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub digests: BTreeMap<String, String>,
    /// The longest time that the test can take, as k6 writes it: `10m30s`.
    pub max_duration: Option<String>,
    /// For how long k6 starts iterations. None if the test ends after a number of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_duration: Option<Duration>,
    /// About how many iterations this runner plans. None if its VUs run as many as they can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub planned_iterations: Option<u64>,
    /// How long after its start the script stops starting iterations, even if a warm-up stops it sooner. None if that
    /// is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub script_duration: Option<Duration>,
    /// None if the load is unknown or has no end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load_times: Option<LoadTimes>,
    /// Whether any of the script's scenarios plans a number of iterations. None if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plans_iterations: Option<bool>,
    /// A number by which the script picks data, and that has the same values in the script's other runners.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeated_number: Option<RepeatedNumber>,
    /// Whether the runner has `--split`.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub is_split: bool,
    /// Set if `--split` cannot divide the script's VUs evenly, and that does harm.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uneven_split: Option<UnevenSplit>,
    /// Set if the runner was told to generate only a part of the script's load, as with `--find-limit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scaled_load: Option<ScaledLoad>,
    /// Set if this runner's warm-up ends far below the peak of a ramp.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ramp_foot: Option<RampFoot>,
    /// How much of the test's beginning this runner leaves out (`--skip-first`).
    #[serde(default, skip_serializing_if = "Duration::is_zero")]
    pub skipped: Duration,
    /// How many thresholds its test has, with those from `--threshold`.
    #[serde(default)]
    pub threshold_count: usize,
    /// The beat of this runner's arrival rates.
    #[serde(default)]
    pub arrivals: Arrivals,
    /// Whether k6 runs setup() itself, after the start time.
    #[serde(default, skip_serializing_if = "super::is_false")]
    pub k6_runs_setup: bool,
    /// The VUs that k6 activates at once, times the variables that Kubernetes has set for Services. None if that is 0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_variable_copies: Option<NonZeroU64>,
}

/// When a script's load ends, after its start.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct LoadTimes {
    /// Until then, some scenario has neither lowered its load nor ended.
    pub kept_up_until: Duration,
}

/// How far a ramp gets before it is stopped. Both numbers are VUs, or for a rate, iterations per minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RampFoot {
    pub reached: u64,
    pub peak: u64,
    pub is_rate: bool,
}

/// The load that a runner generates in a search for the maximum load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ScaledLoad {
    /// The fraction of its normal load that the runner generates.
    pub part: LoadPart,
    /// Whether the test has thresholds that can show when the load is too high. True if that is unknown.
    pub has_thresholds: bool,
    /// Whether a scenario starts iterations at its own rate, however long responses take.
    pub has_arrival_rate: bool,
    /// How many VUs the script's largest scenario has. k6 can divide the load no finer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most_vus: Option<u64>,
}

impl ScriptPlan {
    pub const MAX_DIGESTS: usize = 50;
    /// In hexadecimal digits. Too few to guess a password from.
    pub const DIGEST_LENGTH: usize = 3;
    /// The key of the digest of the scenarios that k6's flag selects.
    pub const SCENARIO_KEY: &str = "--scenario";

    pub(super) fn clean(&mut self) {
        self.arrivals.clean();
        if let Some(split) = &mut self.uneven_split {
            split.clean();
        }
        if let Some(load) = &mut self.scaled_load {
            load.most_vus = load
                .most_vus
                .filter(|vus| (1..MAX_DENOMINATOR).contains(vus));
        }
        self.digests = mem::take(&mut self.digests)
            .into_iter()
            .filter(|(key, digest)| *key == clean_text(key) && digest.len() == Self::DIGEST_LENGTH)
            .filter(|(_key, digest)| digest.chars().all(|digit| digit.is_ascii_hexdigit()))
            .take(Self::MAX_DIGESTS)
            .collect();
        clean_texts(self.max_duration.as_mut());
        self.script_file = self.script_file.as_deref().map(file_name_of_segment);
        clean_texts(self.script_file.as_mut());
        clean_texts(self.script_content.as_mut());
        let longest_test = Duration::from_secs(IMPOSSIBLE_SECOND.into());
        self.planned_duration = self.planned_duration.filter(|time| *time < longest_test);
        self.load_times = self
            .load_times
            .filter(|times| times.kept_up_until < longest_test);
        self.planned_iterations = self.planned_iterations.map(clean_count);
    }
}
