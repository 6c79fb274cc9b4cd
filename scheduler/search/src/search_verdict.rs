//! The verdict of a whole search.

use results::{Difference, Severity, Verdict};

use crate::Search;

impl Search {
    pub fn verdict(&self) -> Verdict {
        let mut severities = vec![Severity::Failure(self.exit_reason())];
        let is_excused = self.difference.as_ref().is_some_and(Difference::is_excused);
        if is_excused || self.accepted_change.is_some() || !self.history_ruled_out.is_empty() {
            severities.push(Severity::Warning);
        }
        Verdict::from_severities(severities)
    }
}

#[cfg(test)]
mod tests {
    use results::Mismatch;

    use super::*;
    use crate::calculated_targets::{answers, search_on};

    #[test]
    fn a_search_that_could_not_be_compared_is_amber() {
        let mut search =
            search_on(|load, _second| answers(load, if load < 100.0 { 10.0 } else { 900.0 }));
        assert_eq!(search.verdict(), Verdict::Passed);
        search.history_ruled_out.push(Mismatch::OtherUnit);
        assert_eq!(search.verdict(), Verdict::Doubtful);
    }
}
