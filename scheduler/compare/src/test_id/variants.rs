//! Tells apart the tests of a suite whose scripts have one name, by what differs between them: the script's directory,
//! the variables of `-e`, or `--scenario`. What is the same in all of them does not count, such as a build's number or a
//! token.

use std::collections::{BTreeMap, BTreeSet};

use super::TestId;

/// A test's value changes with each build if it was new in this many builds in a row.
const BUILDS_OF_CHANGE: usize = 3;

#[derive(Debug, Clone)]
pub struct Variant {
    /// One for each key that tells the tests apart.
    pub digests: Vec<Option<String>>,
    /// Whether another test of its suite has the same digests, so that their order decides.
    pub has_twin: bool,
}

/// Gives each test of one name its variant.
pub fn tell_apart(namesakes: &mut [&mut TestId]) {
    let keys = telling_keys(namesakes);
    let digests_of =
        |test: &TestId| -> Vec<_> { keys.iter().map(|key| test.digest(key).cloned()).collect() };
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    for test in &*namesakes {
        *counts
            .entry((test.suite_start, digests_of(test)))
            .or_default() += 1;
    }
    for test in &mut *namesakes {
        let digests = digests_of(test);
        let has_twin = counts[&(test.suite_start, digests.clone())] > 1;
        test.variant = (!keys.is_empty()).then_some(Variant { digests, has_twin });
    }
    for positions in changing_tests(namesakes) {
        let variant = namesakes[positions[0]].variant.clone();
        for position in positions {
            namesakes[position].variant.clone_from(&variant);
        }
    }
}

/// The positions of each test whose digests are new in each build, such as one with `-e TENANT=t-$BUILD`.
///
/// By order, it takes an earlier test of that kind, which no sibling can claim. A test that was added at the front takes
/// none, because it comes before them.
fn changing_tests(tests: &[&mut TestId]) -> Vec<Vec<usize>> {
    let digests = |position: usize| {
        tests[position]
            .variant
            .as_ref()
            .map(|variant| &variant.digests)
    };
    let order = |position: usize| tests[position].order.map(|order| order.by_name);
    let mut counts: BTreeMap<_, usize> = BTreeMap::new();
    let mut suites: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (position, test) in tests.iter().enumerate() {
        *counts.entry(digests(position)).or_default() += 1;
        suites.entry(test.suite_start).or_default().push(position);
    }
    // Each with the number of the last suite that had it.
    let mut found: Vec<(usize, Vec<usize>)> = Vec::new();
    for (suite, positions) in suites.into_values().enumerate() {
        for position in positions
            .into_iter()
            .filter(|position| counts[&digests(*position)] == 1)
        {
            // One build in between may have ended before it came to this test.
            let earlier = found.iter_mut().find(|(last_suite, runs)| {
                (1..=2).contains(&(suite - last_suite))
                    && order(runs[runs.len() - 1]) <= order(position)
            });
            match earlier {
                Some((last_suite, runs)) => {
                    *last_suite = suite;
                    runs.push(position);
                }
                None => found.push((suite, vec![position])),
            }
        }
    }
    let all = found.into_iter().map(|(_last_suite, runs)| runs);
    all.filter(|runs| runs.len() >= BUILDS_OF_CHANGE).collect()
}

fn telling_keys(tests: &[&mut TestId]) -> BTreeSet<String> {
    let mut suites: BTreeMap<_, Vec<&TestId>> = BTreeMap::new();
    for test in tests {
        suites.entry(test.suite_start).or_default().push(test);
    }
    let mut differing = BTreeSet::new();
    for suite in suites.values() {
        let digests = suite.iter().flat_map(|test| test.digests.iter().flatten());
        for (key, digest) in digests {
            if suite.iter().any(|other| other.digest(key) != Some(digest)) {
                differing.insert(key.clone());
            }
        }
    }
    // A timestamp or a temporary directory differs too, but never comes again.
    let largest_suite = suites.values().map(Vec::len).max().unwrap_or(0);
    let comes_again = |key: &&String| {
        let distinct: BTreeSet<_> = tests.iter().map(|test| test.digest(key)).collect();
        2 * (tests.len() - distinct.len()) >= tests.len() - largest_suite
    };
    let lasting: BTreeSet<_> = differing.iter().filter(comes_again).cloned().collect();
    // After only one earlier suite, that looks the same as a new test.
    if lasting.is_empty() && suites.len() <= 2 {
        differing
    } else {
        lasting
    }
}

#[cfg(test)]
mod tests {
    use results::fixtures;
    use serde_json::json;

    use super::*;
    use crate::test_id::add_variants;

    /// Each word has the digests of one test of `api.js`: that of its API, and then that of another variable.
    fn suite(day: usize, words: &str) -> Vec<TestId> {
        let start = format!("2026-12-1{day}T19:00:00Z");
        let test = |(position, word): (usize, &str)| {
            let (api, other) = word.split_at(1);
            let digests = (word != "?").then(|| json!({"-e API": api, "-e OTHER": other}));
            let subject = model::name_in_suite("load", position + 1, "api.js");
            TestId::from_file(&fixtures::run(json!({"tminus": {"subject": subject, "tested": {
                "scripts": ["api.js"], "content": "a", "order": {"byName": position, "byContent": position},
                "digests": digests, "suiteStartAt": start,
            }}})))
        };
        words.split(' ').enumerate().map(test).collect()
    }

    #[test]
    fn what_differs_between_tests_of_one_name_tells_them_apart() {
        // For each test of the last suite, its number in the suite before it, or 0.
        for (suites, expected) in [
            (&["a b", "c a b"][..], &[0, 1, 2][..]),
            (&["a", "c a"], &[0, 1]),
            // A build's number is the same in all of its tests.
            (&["a1 b1", "b2 a2"], &[2, 1]),
            // A timestamp is not.
            (&["a1 b2", "b3 a4"], &[2, 1]),
            (&["a1 a2", "a3 a4", "a5 a6"], &[1, 2]),
            (&["a1 a1", "a2 a2"], &[1, 2]),
            // Only one test's variable changes with each build.
            (&["a b1", "a b2", "a b3"], &[1, 2]),
            (&["a x", "a y", "a z"], &[1, 2]),
            (&["a x", "a y", "c a z"], &[0, 1, 2]),
            (&["a x", "a y", "c a z", "c a w"], &[1, 2, 3]),
            (&["a b", "c a b", "d c a b"], &[0, 1, 2, 3]),
            (&["a b", "a b", "a c"], &[1, 0]),
            (&["a a b", "a a b"], &[1, 2, 3]),
            (&["a", "b"], &[1]),
            (&["? ?", "b a"], &[1, 2]),
        ] {
            let days = suites.iter().enumerate();
            let mut all: Vec<_> = days.map(|(day, words)| suite(day, words)).collect();
            add_variants(&mut all.iter_mut().flatten().collect::<Vec<_>>());
            let [.., before, today] = &all[..] else { unreachable!() };
            let number_before = |test: &TestId| -> usize {
                let same = before.iter().filter(|old| old.is_same(test));
                same.map(|old| old.number).sum()
            };
            let found: Vec<_> = today.iter().map(number_before).collect();
            assert_eq!(found, expected, "{suites:?}");
        }
    }

    /// Each word is a test of `api.js` with the digest of its `--scenario`, or `-` if its result has none. The digest of a
    /// variable may follow.
    fn suite_of_scenarios(day: usize, words: &str) -> Vec<TestId> {
        let start = format!("2026-12-1{day}T19:00:00Z");
        let test = |(position, word): (usize, &str)| {
            let (scenario, variable) = word.split_at(1);
            let mut digests = json!({"-e SHOP": variable});
            if scenario != "-" {
                digests["--scenario"] = scenario.into();
            }
            let subject = model::name_in_suite("load", position + 1, "api.js");
            TestId::from_file(&fixtures::run(json!({"tminus": {"subject": subject, "tested": {
                "scripts": ["api.js"], "order": {"byName": position}, "digests": digests, "suiteStartAt": start,
            }}})))
        };
        words.split(' ').enumerate().map(test).collect()
    }

    #[test]
    fn scenarios_tell_tests_apart_and_old_results_keep_their_tests() {
        // For each test of the last suite, its number in the first suite, or 0.
        for (suites, expected) in [
            (&["a b", "c b a"][..], &[0, 2, 1][..]),
            (&["a -", "- a"], &[2, 1]),
            (&["- -", "a b"], &[1, 2]),
            (&["- - -", "a"], &[1]),
            (&["-", "a b"], &[1, 0]),
            (&["- -", "a b", "b a"], &[2, 1]),
            (&["- -", "a", "a b", "b a"], &[2, 1]),
            (&["- -", "- a", "a -"], &[2, 1]),
            (&["-x -y", "by ax"], &[2, 1]),
            (&["-x -x -y -y", "ax bx ay by"], &[1, 2, 3, 4]),
        ] {
            let days = suites.iter().enumerate();
            let mut all: Vec<_> = days
                .map(|(day, words)| suite_of_scenarios(day, words))
                .collect();
            // A history knows one more run each time.
            for known in 1..=all.iter().map(Vec::len).sum() {
                add_variants(&mut all.iter_mut().flatten().take(known).collect::<Vec<_>>());
            }
            let [first, .., today] = &all[..] else { unreachable!() };
            let first_number = |test: &TestId| -> usize {
                let same = first.iter().filter(|old| old.is_same(test));
                same.map(|old| old.number).sum()
            };
            let found: Vec<_> = today.iter().map(first_number).collect();
            assert_eq!(found, expected, "{suites:?}");
        }
    }
}
