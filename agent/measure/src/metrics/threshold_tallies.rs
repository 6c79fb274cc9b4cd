//! Tallies each threshold's samples over time, so that `tminus` can judge it for a part of the test.

use protocol::{Tallies, TalliesByThreshold, TallyRule};

use super::{Selection, Tags};

/// Each costs CPU time for each of its samples, and room in the result.
const MAX_THRESHOLDS: usize = 50;

#[derive(Default)]
pub struct ThresholdTallies {
    thresholds: Vec<TalliedThreshold>,
}

pub struct TalliedThreshold {
    selection: Selection,
    expression: String,
    rule: TallyRule,
    tallies: Tallies,
}

impl TalliedThreshold {
    pub fn new(selection: Selection, expression: String, rule: TallyRule) -> Self {
        Self { selection, expression, rule, tallies: Tallies::default() }
    }
}

impl ThresholdTallies {
    pub fn new(mut thresholds: Vec<TalliedThreshold>) -> Self {
        // If there are too many, those without tags say the most about the test.
        thresholds.sort_by_key(|threshold| !threshold.selection.is_whole_metric());
        thresholds.truncate(MAX_THRESHOLDS);
        Self { thresholds }
    }

    pub fn judges(&self, metric: &str) -> bool {
        self.thresholds
            .iter()
            .any(|threshold| threshold.selection.metric == metric)
    }

    /// The positions of the thresholds that judge a sample with this metric and these tags.
    pub fn positions(&self, metric: &str, tags: &impl Tags) -> Vec<usize> {
        // teardown() can begin within the last second of an aborted ramp, but belongs to no load.
        if tags.get("scenario").is_empty() && tags.get("group").starts_with("::teardown") {
            return Vec::new();
        }
        self.thresholds
            .iter()
            .enumerate()
            .filter(|(_position, threshold)| threshold.selection.includes(metric, tags))
            .map(|(position, _threshold)| position)
            .collect()
    }

    pub fn add(&mut self, positions: &[usize], second: u32, value: f64) {
        for position in positions {
            let TalliedThreshold { rule, tallies, .. } = &mut self.thresholds[*position];
            tallies.add(second as usize, rule.tally(1, value));
        }
    }

    pub fn for_result(&self) -> TalliesByThreshold {
        let mut all = TalliesByThreshold::new();
        for TalliedThreshold { selection, expression, tallies, .. } in &self.thresholds {
            let mut finite = tallies.clone();
            // JSON has no infinite numbers.
            finite.clean();
            let of_metric = all.entry(selection.name.clone()).or_default();
            of_metric.insert(expression.clone(), finite);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use protocol::{Condition, Tally};

    use super::*;

    #[test]
    fn of_too_many_thresholds_those_without_tags_are_tallied_first() {
        let expression = "avg<500";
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
            tallies.add(&tallies.positions("took", &tags), 3, value);
        }
        let result = tallies.for_result();
        assert_eq!(result.len(), MAX_THRESHOLDS);
        let in_fourth_second = |name: &str| result[name][expression].sum(&(3..4));
        assert_eq!(in_fourth_second("took"), Tally { samples: 3, sum: 900.0, misses: 1 });
        assert_eq!(in_fourth_second("took{page:7}"), Tally { samples: 1, sum: 600.0, misses: 1 });
    }
}
