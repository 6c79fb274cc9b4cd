//! The result of the search for the maximum load (`--find-limit`) as JUnit, for build servers.
//!
//! The names must never change, because build servers track tests by name.

use report::junit::junit_file::{Case, CaseStatus, Suite};

use super::answer_text::{Mark, answer_mark, load_text, whole_answer};
use crate::Search;

const SUITE: &str = "limit";

pub fn suite(search: &Search) -> Suite {
    let answer = search.answer();
    let answer_sentence = whole_answer(search).whole_text();
    let mut cases = Vec::new();

    let load_holds_case = match &answer.holds {
        Some(sustained) => {
            test_case("a load holds", Mark::Good, &load_text(search.unit, sustained.load))
        }
        None => test_case("a load holds", Mark::Bad, &answer_sentence),
    };
    cases.push(load_holds_case);

    let limit_known_mark = match answer_mark(search) {
        // An unknown maximum skips this test, so that it does not fail the build.
        Mark::Unsure => Mark::Unsure,
        // `Bad` means that no load was sustained, or less than in earlier searches. The other two tests report that.
        Mark::Good | Mark::Bad => Mark::Good,
    };
    cases.push(test_case("the limit is known", limit_known_mark, &answer_sentence));

    // There is a difference only if there are earlier searches to compare with.
    if search.difference.is_some() || search.lacks_baseline {
        let mark = if search.misses_baseline() { Mark::Bad } else { Mark::Good };
        cases.push(test_case("the limit is not lower than before", mark, &answer_sentence));
    }
    Suite::new(SUITE, cases)
}

fn test_case(name: &str, mark: Mark, text: &str) -> Case {
    let status = match mark {
        Mark::Good => CaseStatus::Passed,
        Mark::Bad => CaseStatus::Failed,
        Mark::Unsure => CaseStatus::Warning,
    };
    Case::new(name, status, text.to_owned())
}
