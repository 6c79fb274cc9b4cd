//! The result of the search for the maximum load (`--find-limit`) as JUnit, for build servers.
//!
//! The names must never change, because build servers track tests by name.

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use results::search::Search;

use super::answer_text::{Mark, answer_mark, answer_text, load_text};
use crate::junit::valid_text;

const SUITE: &str = "limit";

pub fn render(search: &Search) -> Result<String, SerializeError> {
    let answer = search.answer();
    let answer_sentence = answer_text(search);
    let mut suite = TestSuite::new(SUITE);

    let load_holds_case = match &answer.holds {
        Some(sustained) => {
            test_case("a load holds", Mark::Good, &load_text(search.unit, sustained.load))
        }
        None => test_case("a load holds", Mark::Bad, &answer_sentence),
    };
    suite.add_test_case(load_holds_case);

    let limit_known_mark = match answer_mark(search) {
        // An unknown maximum skips this test, so that it does not fail the build.
        Mark::Unsure => Mark::Unsure,
        // `Bad` means that no load was sustained, or less than in earlier searches. The other two tests report that.
        Mark::Good | Mark::Bad => Mark::Good,
    };
    suite.add_test_case(test_case("the limit is known", limit_known_mark, &answer_sentence));

    // There is a difference only if there are earlier searches to compare with.
    if search.difference.is_some() || search.lacks_baseline {
        let mark = if search.misses_baseline() { Mark::Bad } else { Mark::Good };
        suite.add_test_case(test_case(
            "the limit is not lower than before",
            mark,
            &answer_sentence,
        ));
    }
    let mut report = Report::new(valid_text(&search.test_name));
    report.add_test_suite(suite);
    report.to_string()
}

fn test_case(name: &str, mark: Mark, text: &str) -> TestCase {
    let text = valid_text(text);
    let mut status = match mark {
        Mark::Good => TestCaseStatus::success(),
        Mark::Bad => TestCaseStatus::non_success(NonSuccessKind::Failure),
        Mark::Unsure => TestCaseStatus::skipped(),
    };
    // A passed test ignores this message, so the text also goes into `system-out` below.
    status.set_message(&text);
    let mut test = TestCase::new(name, status);
    test.set_classname(SUITE);
    test.set_system_out(&text);
    test
}
