//! The verdict of a whole search.

use super::Search;
use crate::differences::difference::Difference;
use crate::verdict::{Severity, Verdict};

impl Verdict {
    pub fn for_search(search: &Search) -> Self {
        let mut severities = vec![Severity::Failure(search.exit_reason())];
        let is_excused = search
            .difference
            .as_ref()
            .is_some_and(Difference::is_excused);
        if is_excused || !search.history_ruled_out.is_empty() {
            severities.push(Severity::Warning);
        }
        Self::from_severities(severities)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::differences::comparison_finding::Mismatch;
    use crate::search::calculated_targets::{answers, search_on};

    #[test]
    fn a_search_that_could_not_be_compared_is_amber() {
        let mut search =
            search_on(|load, _second| answers(load, if load < 100.0 { 10.0 } else { 900.0 }));
        assert_eq!(Verdict::for_search(&search), Verdict::Passed);
        search.history_ruled_out.push(Mismatch::OtherUnit);
        assert_eq!(Verdict::for_search(&search), Verdict::Doubtful);
    }
}
