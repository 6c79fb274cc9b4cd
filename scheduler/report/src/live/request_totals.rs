//! Adds up the few requests that each running runner lists by name.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use model::StageOutcome;
use protocol::Interval;

pub struct RequestTotals {
    pub name: String,
    pub totals: Interval,
    /// False if a runner may have made such requests without listing them.
    pub is_complete: bool,
}

impl RequestTotals {
    /// Failing requests come first, and then the busiest.
    pub fn for_all_runners(outcome: &StageOutcome) -> Vec<Self> {
        let mut sums: BTreeMap<&String, Interval> = BTreeMap::new();
        let mut shortened_lists = Vec::new();
        for (_runner, metrics) in outcome.reported.all_runners() {
            let listed = &metrics.highlights.requests;
            for (name, totals) in listed {
                sums.entry(name).or_default().add_other_runner(totals);
            }
            if metrics.highlights.has_other_requests {
                shortened_lists.push(listed);
            }
        }
        let mut rows: Vec<_> = sums
            .into_iter()
            .map(|(name, totals)| {
                let is_complete = shortened_lists.iter().all(|list| list.contains_key(name));
                Self { name: name.clone(), totals, is_complete }
            })
            .collect();
        // Rows with similar counts keep the order of their names, instead of changing places all the time.
        let most = rows
            .iter()
            .map(|row| row.totals.requests)
            .max()
            .unwrap_or(0);
        let rarity = |row: &Self| (most / row.totals.requests.max(1)).max(1).ilog2();
        rows.sort_by_key(|row| (Reverse(row.totals.failed > 0), rarity(row)));
        rows
    }
}
