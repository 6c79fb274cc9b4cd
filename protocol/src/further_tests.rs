//! A *suite* is a container that runs `k6 run` several times. Each agent claims the next number in its container, and
//! each test after the first is a further stage in the store, such as `main.test-2`.

use serde::{Deserialize, Serialize};

use crate::{Published, StageName};

/// Each test leaves its messages in the run's ConfigMap, which can hold 1 MiB.
pub const MAX_TESTS: usize = 100;
const BEFORE_NUMBER: &str = ".test-";

/// Whether the scheduler starts further tests in a stage's containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum FurtherTests {
    Accepted,
    Refused(Refusal),
}

/// Why a further `k6 run` cannot be a test. Each text continues "starts k6 more than once, but".
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(rename_all = "camelCase")]
pub enum Refusal {
    #[error(
        "its tests must run one after another: remove the `&`, or give each test a Job of its own"
    )]
    AtSameTime,
    #[error(
        "a stage before the main test can have only one test: end its script after the first, or give each an init container"
    )]
    BeforeMainTest,
    #[error("a suite needs a single Job in one cluster: run tminus once for each test")]
    SeveralJobs,
    #[error("--find-limit takes only one test: search with a Job that runs only that")]
    InSearch,
    #[error("a suite needs `tminus start --wait`")]
    WithoutWait,
    #[error("a suite can have at most {MAX_TESTS} tests: divide it among several runs")]
    TooMany,
    #[error(
        "each test needs a Lease for each pod, and their quota is used up. Finished Jobs hold theirs: list them with \
         `kubectl get jobs -n NAMESPACE`, and delete old ones, or raise the quota"
    )]
    NoLease,
    #[error(
        "tminus was stopped, or the pause before this test was too long: see --max-wait in docs/entrypoint-scripts.md"
    )]
    TooLate,
}

impl Published {
    /// Why the `k6 run` with this number in its container is refused. None if it is not.
    pub fn refusal_of_test(&self, number: usize) -> Option<Refusal> {
        if number == 1 {
            return None;
        }
        match self.further_tests {
            // The scheduler's messages were deleted.
            None => Some(Refusal::TooLate),
            Some(FurtherTests::Refused(refusal)) => Some(refusal),
            Some(FurtherTests::Accepted) if number > MAX_TESTS => Some(Refusal::TooMany),
            Some(FurtherTests::Accepted) => self.is_closed.then_some(Refusal::TooLate),
        }
    }
}

impl StageName {
    /// The stage of the test with this number in the same container. The first has the container's own.
    #[must_use]
    pub fn for_test(&self, number: usize) -> Self {
        let (of_container, _own_number) = self.split_number();
        if number == 1 {
            of_container.into()
        } else {
            Self::new(format!("{of_container}{BEFORE_NUMBER}{number}"))
        }
    }

    /// The stage as the manifest names it.
    #[must_use]
    pub fn for_container(&self) -> Self {
        self.for_test(1)
    }

    #[must_use]
    pub fn for_next_test(&self) -> Self {
        self.for_test(self.test_number() + 1)
    }

    /// Starts at 1.
    pub fn test_number(&self) -> usize {
        self.split_number().1
    }

    pub fn is_further_test(&self) -> bool {
        self.test_number() > 1
    }

    /// For people: `main`, or `test 2`.
    pub fn label(&self) -> String {
        if self.is_further_test() {
            format!("test {}", self.test_number())
        } else {
            self.to_string()
        }
    }

    fn split_number(&self) -> (&str, usize) {
        let (of_container, digits) = self.rsplit_once(BEFORE_NUMBER).unwrap_or_default();
        match digits.parse::<u16>() {
            Ok(number @ 2..) => (of_container, number.into()),
            _ => (self, 1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_further_test_needs_a_scheduler_that_still_waits_for_it() {
        let accepted = Some(FurtherTests::Accepted);
        for (further_tests, is_closed, number, expected) in [
            (None, true, 1, None),
            (None, false, 2, Some(Refusal::TooLate)),
            (accepted, false, MAX_TESTS, None),
            (accepted, false, MAX_TESTS + 1, Some(Refusal::TooMany)),
            (accepted, true, 2, Some(Refusal::TooLate)),
            (Some(FurtherTests::Refused(Refusal::InSearch)), true, 2, Some(Refusal::InSearch)),
        ] {
            let published = Published { further_tests, is_closed, ..Published::default() };
            assert_eq!(published.refusal_of_test(number), expected, "{further_tests:?} {number}");
        }
    }

    #[test]
    fn a_users_name_for_a_stage_is_that_of_a_first_test() {
        for name in ["main", "test-2", "load-test-2", "a.test-0", "a.test-x"] {
            let first = StageName::new(name);
            let third = first.for_next_test().for_next_test();
            assert_eq!((first.label(), third.label()), (name.to_owned(), "test 3".to_owned()));
            assert_eq!(third.for_container(), first);
        }
    }
}
