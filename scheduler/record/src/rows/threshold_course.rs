//! A threshold over time.

use std::ops::Range;

use protocol::{Tallies, Tally, TallyRule};

/// How a threshold's samples were spread over the test.
#[derive(Debug, Clone)]
pub struct ThresholdCourse {
    pub rule: TallyRule,
    pub tallies: Tallies,
    /// From this second on, the tallies may have samples of teardown(). None if they have none.
    pub teardown_from: Option<usize>,
}

impl ThresholdCourse {
    /// The tally of these seconds after the start, and whether the threshold holds in them. None without samples.
    pub fn judge(&self, seconds: &Range<usize>) -> Option<(Tally, bool)> {
        let tally = self.tallies.sum(seconds);
        Some((tally, self.rule.holds(tally)?))
    }

    /// Whether it is missed in these seconds together. False without samples.
    pub fn is_missed_in(&self, seconds: &Range<usize>) -> bool {
        self.judge(seconds).is_some_and(|(_tally, holds)| !holds)
    }

    /// Whether it is missed over all the time from this second to the end of the last iteration.
    pub fn is_missed_from(&self, second: usize) -> bool {
        self.is_missed_in(&(second..self.teardown_from.unwrap_or(usize::MAX)))
    }
}
