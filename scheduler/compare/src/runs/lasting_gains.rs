//! Which of a value's earlier numbers no longer count, because it has been far better since.

use std::collections::BTreeMap;

use chrono::{DateTime, Utc};
use record::RunRecord;

use crate::values::ValueName;
use crate::values::limit_values::limit_of_search;

/// For each value with such a gain, the start of the first run that had it. That is None for a file of k6, which is older
/// than all others. Only a history has gains.
#[derive(Debug, Clone, Default)]
pub struct LastingGains(pub(crate) BTreeMap<ValueName, Option<DateTime<Utc>>>);

impl LastingGains {
    /// Whether this run's number of the value still counts.
    pub(crate) fn counts(&self, value: &ValueName, run: &RunRecord) -> bool {
        let since = self.0.get(value);
        since.is_none_or(|since| run.tminus.start_at >= *since)
    }

    /// The same for the only value of a search. `unit`: that of its load.
    pub fn counts_limit(&self, unit: &str, search: &RunRecord) -> bool {
        self.counts(&limit_of_search(0.0, unit).name, search)
    }

    pub(crate) fn runs_that_count<'a>(
        &self,
        value: &ValueName,
        runs: &[&'a RunRecord],
    ) -> Vec<&'a RunRecord> {
        let mut runs = runs.to_vec();
        runs.retain(|run| self.counts(value, run));
        runs
    }
}
