//! A test that follows vain attempts at its script is either their retry, and takes their place in the order, or another
//! test of that script. With the same flags and variables, it is a retry. Otherwise, the earlier runs show which.

use super::TestId;

/// `tests`: oldest first, with their variants.
pub fn count_unstarted_tests(tests: &mut [&mut TestId]) {
    for position in 0..tests.len() {
        let Some(attempts) = tests[position].vain_attempts else {
            continue;
        };
        let (earlier, [test, ..]) = tests.split_at_mut(position) else {
            continue;
        };
        let is_own = |run: &&mut TestId| is_run_of_test_after(attempts.count, test, run);
        let has_only_runs_of_attempt =
            !earlier.iter().any(is_own) && earlier.iter().any(|run| is_run_of_attempt(test, run));
        let is_retry = attempts.were_same_call || has_only_runs_of_attempt;
        test.unstarted_before = if is_retry { 0 } else { attempts.count };
    }
}

/// Whether `run` is of this `test`, if its `attempts` were other tests.
///
/// The stored order counts only tests that ran, so an earlier retry does not pass for such a run.
fn is_run_of_test_after(attempts: usize, test: &TestId, run: &TestId) -> bool {
    let orders = test.order.zip(run.order);
    let variants = test.variant.as_ref().zip(run.variant.as_ref());
    is_of_script_in_other_build(test, run)
        && test.has_same_owner(run)
        && orders.is_some_and(|(own, other)| own.by_name.saturating_add(attempts) == other.by_name)
        && variants.is_none_or(|(own, other)| own.digests == other.digests)
}

/// Whether `run` has the place of the first attempt, and was no vain attempt itself.
fn is_run_of_attempt(test: &TestId, run: &TestId) -> bool {
    let orders = test.order.zip(run.full_order());
    is_of_script_in_other_build(test, run)
        && run.has_completed
        && orders.is_some_and(|(own, other)| own.by_name == other.by_name)
}

fn is_of_script_in_other_build(test: &TestId, run: &TestId) -> bool {
    test.stage == run.stage && !test.has_other_scripts(run) && !test.is_sibling(run)
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::test_id::identify;

    /// Each word is a `k6 run a.js`, with the value of its `-e`. One with a `!` never started, and has no result.
    fn build(day: usize, words: &str) -> Vec<TestId> {
        let mut attempts = Vec::new();
        let mut tests = Vec::new();
        for (position, word) in words.split(' ').enumerate() {
            if let Some(value) = word.strip_suffix('!') {
                attempts.push(value);
                continue;
            }
            let were_same_call = attempts.iter().all(|value| *value == word);
            let vain_attempts = json!({"count": attempts.len(), "wereSameCall": were_same_call});
            let tested = json!({
                "scripts": ["a.js"], "content": "a", "order": {"byName": tests.len(), "byContent": tests.len()},
                "vainAttempts": (!attempts.is_empty()).then_some(vain_attempts),
                "digests": {"-e TEST": word}, "suiteStartAt": format!("2026-12-1{day}T19:00:00Z"),
            });
            let subject = model::name_in_suite("load", position + 1, "a.js");
            let fields = json!({"subject": subject, "exitCode": 0, "tested": tested});
            tests.push(TestId::from_file(&fixtures::run(json!({"tminus": fields}))));
        }
        tests
    }

    #[test]
    fn a_test_takes_the_runs_of_a_vain_attempt_only_if_it_has_none() {
        // For each test of the last build that ran, its number in each earlier build, or 0.
        for (builds, expected) in [
            (&["a b", "a! b"][..], &["2"][..]),
            (&["a b", "a! b", "a b"], &["1 0", "2 2"]),
            // Retries.
            (&["a", "a! a"], &["1"]),
            (&["a", "a! b"], &["1"]),
            (&["a", "a! a", "a! a! a", "a! a"], &["1 2 3"]),
            (&["a", "a! b", "a"], &["1 2"]),
            (&["a a b", "a a! a b"], &["1", "2", "3"]),
            (&["a a", "a! a a"], &["1", "2"]),
            // In the first build, only the same call is a retry.
            (&["a! a", "a"], &["2"]),
            (&["a! b", "a"], &["0"]),
            (&["a! b", "a! b"], &["2"]),
            // A new test inherits no retry.
            (&["a", "a! a", "a a"], &["1 2", "0 0"]),
        ] {
            let days = builds.iter().enumerate();
            let mut all: Vec<_> = days.map(|(day, words)| build(day, words)).collect();
            identify(all.iter_mut().flatten());
            let (today, earlier) = all.split_last().unwrap();
            let found: Vec<_> = today.iter().map(|test| numbers_in(earlier, test)).collect();
            assert_eq!(found, expected, "{builds:?}");
        }
    }

    fn numbers_in(builds: &[Vec<TestId>], test: &TestId) -> String {
        let mut numbers = Vec::new();
        for build in builds {
            let same = build.iter().filter(|run| run.is_same(test));
            numbers.push(same.map(|run| run.number).sum::<usize>().to_string());
        }
        numbers.join(" ")
    }
}
