//! A finished Job cannot run again, so pipelines put the build's number into its name. Its history has the name without
//! that number.

use std::collections::{BTreeMap, BTreeSet};

use super::{Owner, TestId};

/// For a name that is nothing but the number.
const UNNAMED: &str = "build";

/// A name that another build has too, such as `load-100` in build 100, only happens to have the number. So does one
/// whose build also has the name without it.
pub fn remove_build_numbers(tests: &mut [&mut TestId]) {
    let mut builds_by_owner: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
    for test in &*tests {
        let builds = builds_by_owner.entry(test.owner.clone()).or_default();
        builds.insert(test.build_number.clone());
    }
    for test in tests {
        let is_of_one_build = builds_by_owner[&test.owner].len() == 1;
        let number = test.build_number.as_deref().filter(|_| is_of_one_build);
        let is_in_same_build = |owner: &Owner| {
            builds_by_owner
                .get(owner)
                .is_some_and(|builds| builds.contains(&test.build_number))
        };
        let shortened = number.and_then(|number| without_number(&test.owner, number));
        test.owner_without_number = shortened.filter(|owner| !is_in_same_build(owner));
    }
}

/// None if none of its names has the number.
fn without_number(owner: &Owner, number: &str) -> Option<Owner> {
    let shorten = |name: &String| without_word(name, number).unwrap_or_else(|| name.clone());
    let names = owner.names.iter().map(shorten).collect();
    (names != owner.names).then(|| Owner { names, ..owner.clone() })
}

/// `load-eu` for `load-41-eu`. If a name has the word twice, the last one goes.
fn without_word(name: &str, word: &str) -> Option<String> {
    let is_separator = |char: char| !char.is_alphanumeric();
    let (before, after) = name
        .rmatch_indices(word)
        .map(|(start, _word)| (&name[..start], &name[start + word.len()..]))
        .find(|(before, after)| {
            !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
        })?;
    Some(
        match (before.trim_end_matches(is_separator), after.trim_start_matches(is_separator)) {
            ("", "") => UNNAMED.to_owned(),
            ("", rest) => rest.to_owned(),
            (start, _) => format!("{start}{after}"),
        },
    )
}

#[cfg(test)]
mod tests {
    use record::{Pipeline, RunMetadata};

    use super::*;

    #[test]
    fn only_a_whole_word_is_the_number() {
        for (name, expected) in [
            ("load-41", Some("load")),
            ("41-load", Some("load")),
            ("load-41-eu", Some("load-eu")),
            ("load_41.sh", Some("load.sh")),
            ("vus-41-load-41", Some("vus-41-load")),
            ("load-41-v41", Some("load-v41")),
            ("41", Some("build")),
            ("load41", None),
            ("load-141", None),
            ("load-41a", None),
        ] {
            assert_eq!(without_word(name, "41").as_deref(), expected, "{name}");
        }
    }

    /// The Jobs' names, then the build's number after `@`, and a `--history-name` after `=`.
    fn run(word: &str) -> TestId {
        let (rest, history_name) = word
            .split_once('=')
            .map_or((word, None), |(rest, name)| (rest, Some(name)));
        let (jobs, number) = rest.split_once('@').unwrap();
        let tested = RunMetadata {
            history_name: history_name.map(str::to_owned),
            pipeline: Pipeline {
                commit: None,
                address: Some(format!("https://ci/job/shop/{number}")),
            },
            ..RunMetadata::default()
        };
        TestId::new(&format!("Job {} in shop", jobs.replace(',', ", ")), &tested)
    }

    #[test]
    fn jobs_that_are_named_after_their_builds_are_one_test() {
        // Whether the last run is of the same test as the first.
        for (words, is_same) in [
            ("load-41@41 load-42@42", true),
            ("load-41@41 load-42@42 load-42@42", true),
            ("a-41,b-41@41 a-42,b-42@42", true),
            ("load@41 load-42@42", true),
            ("load-41@41=load load-42@42", true),
            ("load-41@41 cart-42@42", false),
            ("load-41@ load-42@", false),
            ("load-41@7 load-42@8", false),
            ("load-41@41=load-41 load-42@42=load-42", false),
            // These names last.
            ("load-1@1 load-1@2", true),
            ("load-1-2@1 load-1-2@2", true),
            ("load-100@99 load-100@100", true),
            ("load@99 load-100@99 load-100@100", false),
            ("load@99 load-100@ load-100@100", false),
            ("load@1 load@2 load-2@2", false),
        ] {
            let mut tests: Vec<_> = words.split(' ').map(run).collect();
            // A history knows one more run each time.
            for known in 1..=tests.len() {
                remove_build_numbers(&mut tests.iter_mut().take(known).collect::<Vec<_>>());
            }
            assert_eq!(tests[0].is_same(&tests[tests.len() - 1]), is_same, "{words}");
        }
    }
}
