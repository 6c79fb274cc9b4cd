//! The search for the highest load that the target sustains: `--find-limit` of `run` and `local`.
//!
//! A *trial* is an ordinary run whose runners generate part of the script's load. A load *holds* if all thresholds pass
//! and all iterations finish in time. Otherwise it *fails*, unless the runners were the bottleneck: then the trial is
//! inconclusive.
//!
//! `judge.rs` evaluates a trial, `bounds.rs` narrows down the limit, `next.rs` chooses the next step, and `answer.rs`
//! gives the answer. These are pure functions of the trials so far. [`output`] shows them. The scheduler's
//! `find_limit.rs` runs the trials.

mod answer;
mod bounds;
#[cfg(test)]
mod calculated_targets;
mod earlier_searches;
mod failures;
mod judge;
mod measured;
mod next;
pub mod output;
mod recovery;
mod search_verdict;
mod trial_verdict;

use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::LoadPart;
use record::RunMetadata;
use record::summary_file::SummaryFile;
use results::{Difference, Mismatch, ShortHistory};
use serde::Serialize;

pub use answer::{Answer, Bound, SearchEnding};
pub use bounds::lightest_that_holds;
pub use failures::{FailedShares, Failing, TrialFailure};
pub use judge::judge_all;
pub use measured::{Measurements, MissingRunner, TargetShortage};
pub use next::{SearchStep, next_step};
pub use recovery::RecoveryGoal;
pub use trial_verdict::{TrialVerdict, Weakness};

/// The state of a search.
pub struct Search {
    /// What was tested, such as `Job checkout in load-test`.
    pub test_name: String,
    /// How many runners generate the load.
    pub runners: usize,
    pub start_at: DateTime<Utc>,
    /// Where its page is written. Those of its trials are in subdirectories.
    pub directory: PathBuf,
    /// How much of each trial is not judged (`--skip-first`).
    pub skipped: Duration,
    pub unit: LoadUnit,
    /// How many VUs the largest scenario has. k6 divides a load by whole VUs. None until the runners report it.
    pub most_vus: Option<u64>,
    pub trials: Vec<Trial>,
    /// None while the search goes on.
    pub ending: Option<SearchEnding>,
    /// The comparison with the limits that earlier searches found (`--baseline`).
    pub difference: Option<Difference>,
    /// Whether `--baseline-fail` could not be evaluated, because no `--baseline` has a load in this unit.
    pub lacks_baseline: bool,
    /// Only with `--baseline-fail`.
    pub short_history: Option<ShortHistory>,
    /// Why `--baseline-fail` could use none of the earlier searches in the history. Empty if it could.
    pub history_ruled_out: Vec<Mismatch>,
    /// Only if `--accept` has let it pass `--baseline-fail`: the change that this option allowed.
    pub accepted_change: Option<f64>,
    /// The error that has kept a part of the result from being written.
    pub not_saved: Option<String>,
}

impl Search {
    /// The name, the number of runners and the unit are placeholders until the first trial has run.
    pub fn new(start_at: DateTime<Utc>, skipped: Duration) -> Self {
        Self {
            test_name: String::new(),
            runners: 0,
            start_at,
            directory: PathBuf::new(),
            skipped,
            unit: LoadUnit::RequestsPerSecond,
            most_vus: None,
            trials: Vec::new(),
            ending: None,
            difference: None,
            lacks_baseline: false,
            short_history: None,
            history_ruled_out: Vec::new(),
            accepted_change: None,
            not_saved: None,
        }
    }
}

/// The unit of a load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LoadUnit {
    RequestsPerSecond,
    /// The script makes no HTTP requests.
    IterationsPerSecond,
    /// The script has no arrival rate. Its users wait for responses, so they send fewer requests once the target is
    /// slow.
    Users,
}

impl LoadUnit {
    /// `has_arrival_rate`: whether any of the load is a rate. Its idle VUs are no users.
    pub fn new(has_arrival_rate: bool, trials: &[Trial]) -> Self {
        // Look at all trials, because one in which the target never responded has no finished requests.
        let has_requests = trials.iter().any(|trial| trial.measured.has_requests);
        if !has_arrival_rate {
            Self::Users
        } else if has_requests {
            Self::RequestsPerSecond
        } else {
            Self::IterationsPerSecond
        }
    }

    /// `requests/s`
    pub fn name(self) -> &'static str {
        match self {
            Self::RequestsPerSecond => "requests/s",
            Self::IterationsPerSecond => "iterations/s",
            Self::Users => "users",
        }
    }
}

#[derive(Debug, Clone)]
pub struct Trial {
    /// Starts at 1.
    pub number: usize,
    /// The fraction of the script's load that the trial ran with, such as 3/16.
    pub part: LoadPart,
    pub measured: Measurements,
    pub verdict: TrialVerdict,
    /// How many seconds after the start of the search this trial began.
    pub began_after: f64,
    /// The directory with this trial's result. `None` without `--results`.
    pub directory: Option<PathBuf>,
    /// This trial's result, in the format of k6's summary. The result of the search includes it.
    pub summary: SummaryFile,
}

impl Search {
    /// Whether offsets spread the runners' arrivals.
    pub fn is_interleaved(&self) -> bool {
        self.trials
            .iter()
            .any(|trial| trial.measured.is_interleaved)
    }

    /// What was tested, and by which build. None before the first trial has ended.
    pub fn metadata(&self) -> Option<&RunMetadata> {
        self.trials.first()?.summary.tminus.tested.as_ref()
    }

    /// The load that a trial sent, in the search's unit.
    pub fn load(&self, trial: &Trial) -> f64 {
        match self.unit {
            LoadUnit::Users => trial.measured.users,
            LoadUnit::RequestsPerSecond | LoadUnit::IterationsPerSecond => trial.measured.sent_rate,
        }
    }
}
