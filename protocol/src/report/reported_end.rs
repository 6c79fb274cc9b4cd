//! The part of a report that says how the runner ends, from its last request to the verdict.

use serde::{Deserialize, Serialize};

use super::clean::{clean_texts, first_clean_line};
use super::is_false;
use crate::Refusal;

/// Its booleans do not exclude each other. After a threshold has stopped k6, for example, a runner can have failed
/// before teardown(), await it, and be in it. None but `is_in_teardown` is reset when its step is over.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ReportedEnd {
    /// Whether k6 generates no more load, for whatever reason. It may still run teardown() or write its summary.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_past_load: bool,
    /// Whether a threshold with abortOnFail stopped k6 early.
    #[serde(default, skip_serializing_if = "is_false")]
    pub ended_by_threshold: bool,
    /// Whether this runner is going to exit with an error after teardown() and its summary, for example after `exec.test.abort()`.
    #[serde(default, skip_serializing_if = "is_false")]
    pub failed_before_teardown: bool,
    /// Whether this runner's load is over, and it will run teardown() as soon as that of all others is.
    #[serde(default, skip_serializing_if = "is_false")]
    pub awaits_teardown: bool,
    /// Whether teardown() has begun, and has not reached its end. If the runner has ended, it was cut off.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_in_teardown: bool,
    /// For the user: how teardown() differs here from that of one big k6, for example because it could not wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note_on_teardown: Option<String>,
    /// The runner's exit code: k6's, or one of the agent's in [`exit`](crate::exit). None until it ends, unless it is
    /// known when its load ends.
    pub exit_code: Option<u8>,
    /// The error that has ended k6, if it has the script's words. Those may be secret, so they are only for terminals.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error_of_script: Option<String>,
    /// Set if this is a further `k6 run` in its container, and the agent has refused it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub refusal: Option<Refusal>,
    /// Whether the next `k6 run` in its container was refused, because it got no Lease for a report of its own.
    #[serde(default, skip_serializing_if = "is_false")]
    pub is_out_of_leases: bool,
    /// Whether this runner ended because setup() failed in it.
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_setup_failed: bool,
    /// Whether this runner has finished, and waits for the metrics of all runners, to call the script's handleSummary()
    /// with them.
    #[serde(default, skip_serializing_if = "is_false", rename = "awaitsFigures")]
    pub awaits_metrics: bool,
    /// How many parts this runner has stored of what handleSummary() returned. None if it has stored nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub summary_parts: Option<usize>,
    /// Whether this runner has stored [`ReturnedFiles`](crate::ReturnedFiles).
    #[serde(default, skip_serializing_if = "is_false")]
    pub has_stored_files: bool,
    /// The paths of the files that it could not store.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub lost_files: Vec<String>,
    /// How many those are. None if the list has them all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_file_count: Option<usize>,
}

impl ReportedEnd {
    pub const MAX_LOST_FILES: usize = 20;

    pub fn set_lost_files(&mut self, mut paths: Vec<String>) {
        self.lost_file_count = (paths.len() > Self::MAX_LOST_FILES).then_some(paths.len());
        paths.truncate(Self::MAX_LOST_FILES);
        self.lost_files = paths;
    }

    pub(super) fn clean(&mut self) {
        self.note_on_teardown = self.note_on_teardown.as_deref().map(first_clean_line);
        self.error_of_script = self.error_of_script.as_deref().map(first_clean_line);
        self.lost_files.truncate(Self::MAX_LOST_FILES);
        self.lost_files.shrink_to_fit();
        clean_texts(&mut self.lost_files);
    }
}
