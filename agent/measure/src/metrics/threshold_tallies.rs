//! Tallies each threshold's samples over time, so that `tminus` can judge it for a part of the test, and counts
//! its misses, which decide a percentile that is close to its limit.

use protocol::{Condition, RunnerResult, Tallies, TallyRule};

use super::{Selection, Tags};

/// Only this many are tallied over time, which takes room in the result.
const MAX_OVER_TIME: usize = 50;

#[derive(Default)]
pub struct ThresholdTallies {
    thresholds: Vec<TalliedThreshold>,
}

pub struct TalliedThreshold {
    selection: Selection,
    expression: String,
    rule: TallyRule,
    tallies: Tallies,
    /// Unlike the tallies, this includes setup() and teardown().
    misses: u64,
}

impl TalliedThreshold {
    pub fn new(selection: Selection, expression: String, rule: TallyRule) -> Self {
        Self { selection, expression, rule, tallies: Tallies::default(), misses: 0 }
    }
}

impl ThresholdTallies {
    pub fn new(mut thresholds: Vec<TalliedThreshold>) -> Self {
        // If there are too many, those without tags say the most about the test.
        thresholds.sort_by_key(|threshold| !threshold.selection.is_whole_metric());
        Self { thresholds }
    }

    pub fn judges(&self, metric: &str) -> bool {
        self.thresholds
            .iter()
            .any(|threshold| threshold.selection.metric == metric)
    }

    /// The positions of the thresholds that judge a sample with this metric and these tags.
    pub fn positions(&self, metric: &str, tags: &impl Tags) -> Vec<usize> {
        self.thresholds
            .iter()
            .enumerate()
            .filter(|(_position, threshold)| threshold.selection.includes(metric, tags))
            .map(|(position, _threshold)| position)
            .collect()
    }

    /// `second`: None if the sample belongs to no second of the load.
    pub fn add(&mut self, positions: &[usize], second: Option<u32>, value: f64) {
        for position in positions {
            let TalliedThreshold { rule, tallies, misses, .. } = &mut self.thresholds[*position];
            let tally = rule.tally(1, value);
            *misses += tally.misses;
            if let Some(second) = second.filter(|_| *position < MAX_OVER_TIME) {
                tallies.add(second as usize, tally);
            }
        }
    }

    /// Call this when the result has its metrics.
    pub fn add_to_result(&self, result: &mut RunnerResult) {
        for TalliedThreshold { selection, expression, tallies, .. } in
            self.thresholds.iter().take(MAX_OVER_TIME)
        {
            let mut finite = tallies.clone();
            // JSON has no infinite numbers.
            finite.clean();
            let of_metric = result.tallies.entry(selection.name.clone()).or_default();
            of_metric.insert(expression.clone(), finite);
        }
        for TalliedThreshold { selection, expression, misses, .. } in &self.thresholds {
            let is_percentile =
                Condition::parse(expression).is_some_and(|condition| condition.percent().is_some());
            if is_percentile && let Some(metric) = result.metrics.get_mut(&selection.name) {
                metric.misses.insert(expression.clone(), *misses);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::{Metric, Tally};

    use super::*;

    #[test]
    fn of_too_many_thresholds_those_without_tags_are_tallied_first() {
        let expression = "med<150";
        let condition = Condition::parse(expression).unwrap();
        let rule = TallyRule::for_condition(&condition).unwrap();
        let mut names: Vec<_> = (0..2000)
            .map(|page| format!("took{{page:{page}}}"))
            .collect();
        names.push("took".to_owned());
        let threshold =
            |name: &String| TalliedThreshold::new(Selection::parse(name), expression.into(), rule);
        let mut tallies = ThresholdTallies::new(names.iter().map(threshold).collect());
        for (page, value) in [("7", 600.0), ("8", 100.0), ("1999", 200.0)] {
            let tags = BTreeMap::from([("page".to_owned(), page.to_owned())]);
            tallies.add(&tallies.positions("took", &tags), Some(3), value);
        }
        let metrics = [("took{page:1999}".to_owned(), Metric::default())].into();
        let mut result = RunnerResult { metrics, ..RunnerResult::default() };
        tallies.add_to_result(&mut result);
        assert_eq!(result.metrics["took{page:1999}"].misses[expression], 1);
        assert_eq!(result.tallies.len(), MAX_OVER_TIME);
        let in_fourth_second = |name: &str| result.tallies[name][expression].sum(&(3..4));
        assert_eq!(in_fourth_second("took"), Tally { samples: 3, sum: 0.0, misses: 2 });
        assert_eq!(in_fourth_second("took{page:7}"), Tally { samples: 1, sum: 0.0, misses: 1 });
    }
}
