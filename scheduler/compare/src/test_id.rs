//! Which results belong to the same test: those of the same Job or command that ran the same script.
//!
//! A script is the same if its name or its content is. A test's number in its suite changes whenever somebody adds one
//! before it, so only tests of the same script that nothing else tells apart go by their order.

mod build_names;
mod migrate;
mod retries;
mod variants;

use std::collections::{BTreeMap, BTreeSet};

use chrono::{DateTime, Utc};
use protocol::{ScriptPlan, exit};
use record::{Order, RunMetadata, RunRecord, VainAttempts};

pub(crate) use build_names::remove_build_numbers;
use retries::Place;
use variants::Variant;

#[derive(Debug, Clone, Default)]
pub struct TestId {
    owner: Owner,
    /// The number that ends its build's link. None with `--history-name`.
    build_number: Option<String>,
    /// Takes the place of an `owner` that is named after its build.
    owner_without_number: Option<Owner>,
    /// In its suite. A single test has 1.
    pub number: usize,
    /// Empty if they are unknown.
    scripts: BTreeSet<String>,
    content: Option<String>,
    order: Option<Order>,
    has_stored_order: bool,
    vain_attempts: Option<VainAttempts>,
    place: Place,
    /// Whether nothing failed in it, except for thresholds.
    has_completed: bool,
    /// `scripts`, as far as k6 has named them. Standard input has no name.
    files: BTreeSet<String>,
    stage: Option<String>,
    /// Is the same for all tests of one run of a suite.
    suite_start: Option<DateTime<Utc>>,
    digests: Option<BTreeMap<String, String>>,
    /// The digest of `--scenario` in its result. For an old result, `digests` has that of a later run.
    stored_scenario: Option<String>,
    /// None unless a suite has several tests of its name, and something differs between them.
    variant: Option<Variant>,
}

/// What runs a test: its Jobs, scripts or command, and its clusters. The namespace does not count, because teams create
/// one for each build.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Owner {
    is_job: bool,
    names: BTreeSet<String>,
    clusters: String,
}

impl TestId {
    /// `subject`: the name in a result, such as `a.js, b.js`, `Jobs a, b in shop of eu, us`, or
    /// `Job load, test 2, search.js in shop`.
    pub fn new(subject: &str, tested: &RunMetadata) -> Self {
        let Subject { names, number, script, place } = Subject::parse(subject);
        let (_namespace, clusters) = place
            .and_then(|place| place.split_once(" of "))
            .unwrap_or_default();
        let list = tested.history_name.as_deref().unwrap_or(names);
        let build_number = tested
            .pipeline
            .build_number()
            .filter(|_| tested.history_name.is_none());
        let mut scripts = tested.scripts.clone();
        if scripts.is_empty() && !script.is_empty() {
            scripts.insert(script.to_owned());
        }
        let digests = tested.digests.as_ref();
        let stored_scenario = digests.and_then(|digests| digests.get(ScriptPlan::SCENARIO_KEY));
        Self {
            owner: Owner {
                is_job: place.is_some(),
                names: list.split(", ").map(str::to_owned).collect(),
                clusters: clusters.to_owned(),
            },
            build_number: build_number.map(str::to_owned),
            owner_without_number: None,
            number,
            scripts,
            content: tested.content.clone(),
            order: tested.order.or((number == 1).then(Order::default)),
            has_stored_order: tested.order.is_some(),
            vain_attempts: tested.vain_attempts,
            place: Place::Known,
            has_completed: false,
            files: tested.scripts.clone(),
            stage: None,
            suite_start: tested.suite_start_at,
            digests: digests.cloned(),
            stored_scenario: stored_scenario.cloned(),
            variant: None,
        }
    }

    pub fn from_file(file: &RunRecord) -> Self {
        let subject = file.tminus.subject.as_deref().unwrap_or_default();
        let test = Self::new(subject, &file.tminus.tested.clone().unwrap_or_default());
        Self {
            stage: file.tminus.stage.clone(),
            has_completed: matches!(file.tminus.exit_code, Some(0 | exit::THRESHOLDS)),
            suite_start: test.suite_start.or(file.tminus.start_at),
            ..test
        }
    }

    pub fn is_same(&self, other: &Self) -> bool {
        self.has_same_owner(other) && self.is_counterpart(other)
    }

    /// Whether they are different tests of one run of a suite.
    pub fn is_sibling(&self, other: &Self) -> bool {
        let is_same_run = self.suite_start.is_some() && self.suite_start == other.suite_start;
        is_same_run && self.number != other.number
    }

    pub fn is_of_job(&self) -> bool {
        self.owner.is_job
    }

    pub(crate) fn into_owner(self) -> Owner {
        self.owner_without_number.unwrap_or(self.owner)
    }

    fn lasting_owner(&self) -> &Owner {
        self.owner_without_number.as_ref().unwrap_or(&self.owner)
    }

    /// What a history calls its Jobs or its command, if they are named after their build.
    pub(crate) fn name_without_number(&self) -> Option<String> {
        let names: Vec<_> = self
            .owner_without_number
            .as_ref()?
            .names
            .iter()
            .cloned()
            .collect();
        Some(names.join(", "))
    }

    pub fn has_same_owner(&self, other: &Self) -> bool {
        self.lasting_owner() == other.lasting_owner()
    }

    /// Whether they would be the same test if their Jobs or commands had the same name.
    pub fn is_same_but_for_name(&self, other: &Self) -> bool {
        self.owner.is_job == other.owner.is_job
            && self.owner.clusters == other.owner.clusters
            && self.is_counterpart(other)
    }

    /// Whether they would be the same test in the same suite.
    pub(crate) fn is_counterpart(&self, other: &Self) -> bool {
        if self.is_uncertain() || self.place != other.place {
            return false;
        }
        if let Some(is_same) = self.matches_by_variant(other) {
            return is_same;
        }
        if self.scripts.is_empty() || other.scripts.is_empty() {
            return self.number == other.number;
        }
        self.matches_by_name(other) || self.matches_by_content(other)
    }

    /// Finds the earlier runs of this test, for `tminus compare`, `--baseline` and `--history`. If those may be of
    /// different tests, it keeps the closest, as long as `enough` are left.
    pub fn keep_counterparts<T>(&self, runs: &mut Vec<T>, test_of: fn(&T) -> &Self, enough: usize) {
        let prefer = |runs: &mut Vec<T>, is_closer: fn(&Self, &Self) -> bool| {
            if runs
                .iter()
                .filter(|run| is_closer(self, test_of(run)))
                .count()
                >= enough
            {
                runs.retain(|run| is_closer(self, test_of(run)));
            }
        };
        runs.retain(|run| self.is_counterpart(test_of(run)));
        prefer(runs, Self::has_same_owner);
        prefer(runs, |one, other| one.scripts == other.scripts);
        prefer(runs, |one, other| one.matches_by_variant(other).is_some());
        // Files in different directories can have one name, and a new one then changes the order of the others.
        if !runs.iter().all(|run| self.matches_by_name(test_of(run))) {
            prefer(runs, Self::matches_by_content);
        }
    }

    pub fn matches_by_name(&self, other: &Self) -> bool {
        let by_order = || self.scripts == other.scripts && self.has_same_order(other);
        self.matches_by_variant(other).unwrap_or_else(by_order)
    }

    /// None unless both have one name, and digests that tell such tests apart.
    fn matches_by_variant(&self, other: &Self) -> Option<bool> {
        let (own, others) = (self.variant.as_ref()?, other.variant.as_ref()?);
        let are_unique = !own.has_twin && !others.has_twin;
        let is_same = own.digests == others.digests && (are_unique || self.has_same_order(other));
        (self.files == other.files).then_some(is_same)
    }

    /// Whether it may be any of several tests of its script, so that it is the same as no other run.
    pub(crate) fn is_uncertain(&self) -> bool {
        self.place == Place::Unknown
    }

    /// Whether a `k6 run` of its script that never started may have been another test.
    fn may_follow_other_test(&self) -> bool {
        self.vain_attempts
            .is_some_and(|attempts| !attempts.were_same_call)
    }

    fn has_same_order(&self, other: &Self) -> bool {
        match (self.order, other.order) {
            (Some(own), Some(others)) => own.by_name == others.by_name,
            _ => self.number == other.number,
        }
    }

    fn matches_by_content(&self, other: &Self) -> bool {
        let order = |test: &Self| test.order.map(|order| order.by_content);
        self.has_same_content(other) && order(self) == order(other)
    }

    fn has_same_content(&self, other: &Self) -> bool {
        self.content.is_some() && self.content == other.content
    }

    /// Whether it is known to have run other scripts. A command or a Job keeps its name whatever it runs.
    pub fn has_other_scripts(&self, other: &Self) -> bool {
        let are_known = !self.scripts.is_empty() && !other.scripts.is_empty();
        are_known && self.scripts != other.scripts && !self.has_same_content(other)
    }

    /// Lets its order decide, unless that may be wrong.
    pub(crate) fn forget_variant(&mut self) {
        if !self.may_follow_other_test() {
            self.variant = None;
        }
    }

    fn digest(&self, key: &str) -> Option<&String> {
        self.digests.as_ref()?.get(key)
    }
}

/// Adds what only all tests together show about each of them. `tests`: oldest first.
pub fn identify<'a>(tests: impl Iterator<Item = &'a mut TestId>) {
    let mut all: Vec<_> = tests.collect();
    remove_build_numbers(&mut all);
    add_variants(&mut all);
    retries::add_places(&mut all);
    all.retain(|test| test.stage.as_deref() != Some(protocol::WARM_UP));
    migrate::add_missing_orders(&mut all);
}

fn add_variants(tests: &mut [&mut TestId]) {
    let mut by_name: BTreeMap<_, Vec<&mut TestId>> = BTreeMap::new();
    for test in tests.iter_mut().filter(|test| test.digests.is_some()) {
        let name = (test.files.clone(), test.stage.clone());
        by_name.entry(name).or_default().push(test);
    }
    for mut namesakes in by_name.into_values() {
        migrate::add_missing_scenarios(&mut namesakes);
        variants::tell_apart(&mut namesakes);
    }
}

/// The parts of a result's name, such as `Job load, test 2, search.js in shop of eu, us`.
struct Subject<'a> {
    /// Of its Jobs, its scripts or its command.
    names: &'a str,
    number: usize,
    /// Empty for the first test of a suite.
    script: &'a str,
    /// The namespace and the clusters. None without a Job.
    place: Option<&'a str>,
}

impl<'a> Subject<'a> {
    fn parse(subject: &'a str) -> Self {
        let after_kind = subject
            .strip_prefix("Job ")
            .or(subject.strip_prefix("Jobs "));
        let (jobs, place) = after_kind.and_then(|rest| rest.rsplit_once(" in ")).unzip();
        let name = jobs.unwrap_or(subject);
        let (names, number, script) = split_label(name).unwrap_or((name, 1, ""));
        Self { names, number, script, place }
    }
}

/// What a result would be called if its Job or command had this name.
pub fn subject_with_name(subject: &str, name: &str) -> String {
    let Subject { number, script, place, .. } = Subject::parse(subject);
    let owner = match place {
        Some(place) if name.contains(", ") => format!("Jobs {name} in {place}"),
        Some(place) => format!("Job {name} in {place}"),
        None => name.to_owned(),
    };
    model::name_in_suite(&owner, number, script)
}

/// `Job load in shop` for `Job load, test 2, search.js in shop`.
pub(super) fn subject_of_owner(subject: &str) -> String {
    let Subject { number, script, .. } = Subject::parse(subject);
    subject.replacen(&format!(", {}", model::test_label(number, script)), "", 1)
}

/// Adds the scripts to a result's name that lacks them: `Job load, shop.js in perf`.
pub fn subject_with_scripts(subject: &str, scripts: &BTreeSet<String>) -> String {
    let Subject { names, script, place, .. } = Subject::parse(subject);
    let missing: Vec<_> = scripts
        .iter()
        .map(String::as_str)
        .filter(|file| !names.split(", ").any(|name| name == *file))
        .collect();
    if !script.is_empty() || missing.is_empty() {
        return subject.to_owned();
    }
    let list = missing.join(", ");
    match subject.rsplit_once(" in ").filter(|_| place.is_some()) {
        Some((jobs, place)) => format!("{jobs}, {list} in {place}"),
        None => format!("{subject}, {list}"),
    }
}

/// The name of a result's Jobs, scripts or command: `load` for `Job load, test 2, search.js in shop`.
pub fn owner_name(subject: &str) -> &str {
    Subject::parse(subject).names
}

/// The three parts of `load, test 2, search.js`.
fn split_label(name: &str) -> Option<(&str, usize, &str)> {
    let (list, label) = name.split_once(", test ")?;
    let (number, script) = label.split_once(", ")?;
    Some((list, number.parse().ok()?, script))
}

#[cfg(test)]
mod tests {
    use record::EarlierTest;

    use super::*;

    fn id(subject: &str) -> TestId {
        TestId::new(subject, &RunMetadata::default())
    }

    #[test]
    fn neither_the_namespace_nor_the_order_names_a_test() {
        for (one, other, is_same) in [
            ("Job shop in perf-101", "Job shop in perf-102", true),
            ("Jobs a, b in one of eu, us", "Jobs b, a in two of eu, us", true),
            ("pay.js, browse.js", "browse.js, pay.js", true),
            ("Job shop in perf", "Job cart in perf", false),
            ("Job shop in perf of eu, us", "Job shop in perf of eu, in", false),
            ("Job shop in perf", "shop", false),
            ("pay.js, browse.js", "pay.js", false),
            ("log in a.js", "log in b.js", false),
            ("load, test 2, a.js", "load, test 3, a.js", false),
        ] {
            assert_eq!(id(one).is_same(&id(other)), is_same, "{one}, {other}");
        }
    }

    #[test]
    fn a_history_name_replaces_only_the_name_of_the_job_or_command() {
        let tested =
            RunMetadata { history_name: Some("load".to_owned()), ..RunMetadata::default() };
        for (subject, as_if) in [
            ("Job load-42 in perf", "Job load in perf"),
            ("Jobs a-42, b-42 in perf of eu, us", "Job load in perf of eu, us"),
            ("Job load-42, test 2, a.js in perf", "Job load, test 2, a.js in perf"),
            ("run 42", "load"),
            ("load-42.sh, test 2, a.js", "load, test 2, a.js"),
        ] {
            let named = TestId::new(subject, &tested);
            assert!(named.is_same(&id(as_if)), "{subject}");
            assert!(!named.is_same(&id(subject)), "{subject}");
            assert_eq!(subject_with_name(subject, "load"), as_if);
        }
    }

    #[test]
    fn a_name_gets_only_the_scripts_that_it_lacks() {
        for (subject, files, expected) in [
            ("nightly", &["a.js"][..], "nightly, a.js"),
            ("log in", &["a.js"], "log in, a.js"),
            ("Job load in perf of eu, us", &["a.js"], "Job load, a.js in perf of eu, us"),
            ("Jobs a, b in perf", &["a.js", "b.js"], "Jobs a, b, a.js, b.js in perf"),
            ("Job load, test 2, a.js in perf", &["a.js"], "Job load, test 2, a.js in perf"),
            ("b.js, a.js", &["a.js", "b.js"], "b.js, a.js"),
            ("Job load in perf", &[], "Job load in perf"),
        ] {
            let scripts = files.iter().map(ToString::to_string).collect();
            assert_eq!(subject_with_scripts(subject, &scripts), expected);
        }
    }

    /// Each word is `FILE=CONTENT`, or only the file for a result of 0.13.
    fn suite(words: &str) -> Vec<TestId> {
        let mut earlier = Vec::new();
        let mut tests = Vec::new();
        for word in words.split(' ') {
            let (script, content) = word
                .split_once('=')
                .map_or((word, None), |(file, sum)| (file, Some(sum)));
            let tested = RunMetadata {
                scripts: BTreeSet::from([script.to_owned()]),
                content: content.map(str::to_owned),
                order: content.map(|_| Order::after(&earlier, script, content)),
                ..RunMetadata::default()
            };
            tests.push(TestId::new(
                &model::name_in_suite("Job load in shop", tests.len() + 1, script),
                &tested,
            ));
            earlier.push(EarlierTest {
                script: script.to_owned(),
                content: tested.content,
                start_at: None,
            });
        }
        identify(tests.iter_mut());
        tests
    }

    #[test]
    fn a_test_is_found_by_its_script_and_only_then_by_its_order() {
        // For each test of today, its number before, or 0.
        for (before, today, expected) in [
            ("b=1 c=2", "a=3 b=1 c=2", &[0, 1, 2][..]),
            ("b=1 c=2", "c=4 b=5", &[2, 1]),
            ("b=1 b=1", "a=3 b=1 b=1 b=1", &[0, 1, 2, 0]),
            ("x=1 y=2 z=2", "u=2 v=2 w=1", &[2, 3, 1]),
            ("b c c", "a=3 b=1 c=2 c=2", &[0, 1, 2, 3]),
        ] {
            let earlier = suite(before);
            let number_before = |test: &TestId| {
                earlier
                    .iter()
                    .filter(|it| it.is_same(test))
                    .map(|it| it.number)
                    .sum::<usize>()
            };
            assert_eq!(
                suite(today).iter().map(number_before).collect::<Vec<_>>(),
                expected,
                "{today}"
            );
        }
    }
}
