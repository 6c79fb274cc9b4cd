//! A test that follows vain attempts at its script may be their retry, or another test of that script. Its order does not
//! count the attempts, so it is right only for a retry. If that matters and is not certain, the test is compared with
//! nothing.

use std::collections::BTreeMap;

use super::TestId;

/// Which test of its script a run is. Only runs with the same kind of place can be of one test.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Place {
    /// Its order or its variant tells.
    #[default]
    Known,
    /// No earlier build ran several tests of its script, but none got by without a vain attempt either. So a first test
    /// may have failed in each of them, and must not inherit this run once it works.
    AlwaysAfterAttempts,
    Unknown,
}

/// `tests`: oldest first, with their variants.
pub fn add_places(tests: &mut [&mut TestId]) {
    for position in 0..tests.len() {
        tests[position].place = place(tests[position], &tests[..position]);
    }
}

fn place(test: &TestId, earlier: &[&mut TestId]) -> Place {
    if !test.may_follow_other_test() {
        return Place::Known;
    }
    let runs = possible_runs(test, earlier);
    let is_of_only_test = |run: &&TestId| run.has_completed && !run.may_follow_other_test();
    if has_build_with_several(&runs) {
        Place::Unknown
    } else if test.variant.is_some() || runs.iter().any(is_of_only_test) {
        Place::Known
    } else {
        Place::AlwaysAfterAttempts
    }
}

/// The runs of other builds that only their order could tell from this test.
fn possible_runs<'a>(test: &TestId, earlier: &'a [&mut TestId]) -> Vec<&'a TestId> {
    let is_possible = |run: &&TestId| {
        let variants = test.variant.as_ref().zip(run.variant.as_ref());
        test.stage == run.stage
            && !test.has_other_scripts(run)
            && !test.is_sibling(run)
            && variants.is_none_or(|(own, other)| own.digests == other.digests)
    };
    let mut runs: Vec<_> = earlier
        .iter()
        .map(|run| &**run)
        .filter(is_possible)
        .collect();
    // The runs of `--baseline` may have any name.
    if runs.iter().any(|run| test.has_same_owner(run)) {
        runs.retain(|run| test.has_same_owner(run));
    }
    runs
}

/// A vain attempt may have a result too, with the order of its retry.
fn has_build_with_several(runs: &[&TestId]) -> bool {
    let mut first_orders = BTreeMap::new();
    runs.iter().any(|run| {
        let order = run.order.map_or(0, |order| order.by_name);
        match run.variant {
            // Its order counts the other variants too.
            Some(_) => order != *first_orders.entry(run.suite_start).or_insert(order),
            None => order > 0,
        }
    })
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::test_id::identify;

    /// Each word is a `k6 run a.js`. Its first letter is the value of its `-e`, and the rest is in its environment. One with
    /// a `!` never started, and has a result only if `are_attempts_stored`.
    fn build(day: usize, words: &str, are_attempts_stored: bool) -> Vec<TestId> {
        let mut attempts = Vec::new();
        let mut order = 0;
        let mut tests = Vec::new();
        for (position, word) in words.split(' ').enumerate() {
            let call = word.trim_end_matches('!');
            let has_run = call == word;
            let were_same_call = attempts.iter().all(|attempt| *attempt == call);
            let vain_attempts = json!({"count": attempts.len(), "wereSameCall": were_same_call});
            // The suite begins with the first test that runs.
            let second = if has_run || order > 0 { 59 } else { position };
            let tested = json!({
                "scripts": ["a.js"], "content": "a", "order": {"byName": order, "byContent": order},
                "vainAttempts": (!attempts.is_empty()).then_some(vain_attempts),
                "digests": {"-e TEST": &word[..1]}, "suiteStartAt": format!("2026-12-1{day}T19:00:{second:02}Z"),
            });
            let subject = model::name_in_suite("load", position + 1, "a.js");
            let fields = json!({"subject": subject, "exitCode": if has_run { 0 } else { 107 }, "tested": tested});
            if has_run || are_attempts_stored {
                tests.push(TestId::from_file(&fixtures::run(json!({"tminus": fields}))));
            }
            if !has_run {
                attempts.push(call);
                continue;
            }
            order += 1;
            if were_same_call {
                attempts.clear();
            }
        }
        tests
    }

    #[test]
    fn a_test_after_a_vain_attempt_has_earlier_runs_only_if_they_are_certain() {
        // For each test of the last build that ran, its number in each earlier build, or 0. `?` if that is not certain.
        for (builds, expected) in [
            // The very same call.
            (&["a", "a! a"][..], &["1"][..]),
            (&["a", "a! a", "a! a! a", "a! a"], &["1 2 3"]),
            (&["a1 a2", "a1! a1 a2"], &["1", "2"]),
            (&["a a b", "a a! a b"], &["1", "2", "3"]),
            (&["a! a", "a"], &["2"]),
            // `-e` tells the tests apart.
            (&["a b", "a! b"], &["2"]),
            (&["a b", "a! b", "a b"], &["1 0", "2 2"]),
            (&["a1 b1", "a1! a2 b1! b2"], &["1", "2"]),
            (&["a1 b1", "a1 b1! b2", "a1! a2 b1"], &["1 1", "2 3"]),
            (&["a! b", "a b"], &["0", "2"]),
            // Each earlier build ran only one test.
            (&["a1", "a1! a2"], &["1"]),
            (&["a", "a! b"], &["1"]),
            (&["a1", "a1! a2", "a1"], &["1 2"]),
            (&["a1! a2", "a1! a2! a3", "a1! a2"], &["2 3"]),
            // A new test inherits no retry, and a test that has never worked does not inherit the next one's runs.
            (&["a", "a! a", "a a"], &["1 2", "0 0"]),
            (&["a1! a2", "a1! a2", "a1"], &["0 0"]),
            // Only the environment tells the tests apart.
            (&["a1 a2", "a1! a2"], &["?"]),
            (&["a1 a2", "a1! a3 a2"], &["?", "?"]),
            (&["a1 a2", "a1 a2! a4"], &["1", "?"]),
            (&["a1 a2", "a1! a3 a2", "a1 a2"], &["1 0", "2 0"]),
            (&["b a1 a2", "b! a1 a2"], &["?", "?"]),
            (&["a1 a2 b", "a1! a2 b"], &["?", "3"]),
        ] {
            for are_attempts_stored in [false, true] {
                let days = builds.iter().enumerate();
                let mut all: Vec<_> = days
                    .map(|(day, words)| build(day, words, are_attempts_stored))
                    .collect();
                identify(all.iter_mut().flatten());
                for tests in &mut all {
                    tests.retain(|test| test.has_completed);
                }
                let (today, earlier) = all.split_last().unwrap();
                let found: Vec<_> = today.iter().map(|test| numbers_in(earlier, test)).collect();
                assert_eq!(found, expected, "{builds:?} {are_attempts_stored}");
            }
        }
    }

    fn numbers_in(builds: &[Vec<TestId>], test: &TestId) -> String {
        if test.is_uncertain() {
            return "?".to_owned();
        }
        let mut numbers = Vec::new();
        for build in builds {
            let same = build.iter().filter(|run| run.is_same(test));
            numbers.push(same.map(|run| run.number).sum::<usize>().to_string());
        }
        numbers.join(" ")
    }
}
