//! Chooses the earlier searches that a new one is compared with.

use compare::history::History;
use compare::{Baselines, compare_searches};
use record::RunRecord;
use results::{ComparisonFinding, Mismatch, ResultOptions};

use crate::Search;
use crate::output::search_json::{STAGE, identity};

impl Search {
    /// Compares the maximum load with that of earlier searches. If that is not possible, and no gate says so, this
    /// returns why the history has none.
    pub fn compare(&mut self, history: &History, options: &ResultOptions) -> Option<Vec<Mismatch>> {
        let max_load = self.limit()?;
        let now = RunRecord { tminus: identity(self), ..RunRecord::default() };
        let Baselines { mut runs, ruled_out, gains, .. } = history.baselines(options, &now);
        runs.retain(|run| {
            let why = run.why_unusable(Some(STAGE), Some(self.skipped), Some(false));
            why.is_none() && ruled_out.is_empty() && gains.counts_limit(self.unit.name(), &run.file)
        });
        let mut comparison =
            compare_searches(Some(max_load), self.unit.name(), &runs, options.baseline_fail);
        self.short_history = comparison
            .findings
            .iter()
            .find_map(|finding| match finding {
                ComparisonFinding::ShortHistory(history) => Some(*history),
                _ => None,
            });
        self.difference = comparison.differences.pop();
        if let Some(difference) = &mut self.difference {
            if options.accept && difference.fails {
                difference.fails = false;
                self.accepted_change = options.baseline_fail;
            }
            return None;
        }
        let has_gate = options.baseline_fail.is_some();
        let mismatches = if runs.is_empty() { ruled_out } else { vec![Mismatch::OtherUnit] };
        if !options.baselines.is_empty() && mismatches != [Mismatch::UncertainTest] {
            self.lacks_baseline = has_gate;
        } else if has_gate {
            self.history_ruled_out = mismatches;
        } else if options.history.is_some() {
            return Some(mismatches);
        }
        None
    }
}
