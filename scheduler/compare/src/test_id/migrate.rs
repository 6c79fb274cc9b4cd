//! Gives the tests of old releases today's identity. Unlike the migration of a file, this needs the other results, and
//! the command that runs today.

use std::collections::{BTreeMap, BTreeSet};

use protocol::ScriptPlan;
use record::Order;
use results::OtherNames;

use super::TestId;
use super::variants::tell_apart;

impl TestId {
    /// Before 0.14, commands had other names, and some such as `npm run k6:dev` and `npm run k6:staging` had the same.
    pub fn may_have_old_name(&self) -> bool {
        !self.has_stored_order
    }

    /// Lets a test that is stored under one of a command's other names count as that command's.
    pub fn rename(&mut self, names: &OtherNames) {
        let is_named_after_a_script = names.scripts.iter().any(|script| self.has_name(script));
        if !self.owner.is_job && (is_named_after_a_script || self.has_fallback_name(names)) {
            self.owner.names = BTreeSet::from([names.current.clone()]);
        }
    }

    /// Whether it has a name that some release gives a command that has no script and does not end with a name.
    fn has_fallback_name(&self, names: &OtherNames) -> bool {
        let Some(program) = &names.program else {
            return false;
        };
        if !names.scripts.is_empty() || names.ends_with_name {
            return false;
        }
        // Up to 0.12, any last word was a name.
        if names
            .last_word
            .as_ref()
            .is_some_and(|word| self.has_name(word))
        {
            return true;
        }
        // Before 0.14, a task such as `k6:dev` was no name.
        let was_nameless = self.may_have_old_name() || *program == names.current;
        // The first test of a nameless command has the name of its script, and the others that of the program.
        was_nameless && (self.owner.names == self.scripts || self.has_name(program))
    }

    fn has_name(&self, name: &str) -> bool {
        self.owner.names.iter().eq([name])
    }

    fn set_scenario(&mut self, digest: Option<String>) {
        let digests = self.digests.get_or_insert_default();
        match digest {
            Some(digest) => digests.insert(ScriptPlan::SCENARIO_KEY.to_owned(), digest),
            None => digests.remove(ScriptPlan::SCENARIO_KEY),
        };
    }
}

/// Before 0.14, a result has only its number. Its [`Order`] follows from the results before it, if all are there.
///
/// `tests`: oldest first.
pub fn add_missing_orders(tests: &mut [&mut TestId]) {
    for position in 0..tests.len() {
        if tests[position].order.is_none() {
            tests[position].order = order_after(&tests[..position], tests[position]);
        }
    }
}

fn order_after(older: &[&mut TestId], test: &TestId) -> Option<Order> {
    let mut newest_first = older
        .iter()
        .rev()
        .filter(|earlier| earlier.has_same_owner(test));
    let mut order = Order::default();
    for number in (1..test.number).rev() {
        let earlier = newest_first
            .next()
            .filter(|earlier| earlier.number == number)?;
        order.by_name += usize::from(earlier.scripts == test.scripts);
    }
    Some(order)
}

/// Before 0.24, a result does not say what `--scenario` selected. So a run from before the first suite that says it gets
/// the scenarios of the next run that is the same test in all else.
///
/// `namesakes`: oldest first.
pub fn add_missing_scenarios(namesakes: &mut [&mut TestId]) {
    let mut first_suites = BTreeMap::new();
    for test in namesakes
        .iter()
        .filter(|test| test.stored_scenario.is_some())
    {
        if let Some(start) = test.suite_start {
            first_suites
                .entry(test.lasting_owner().clone())
                .or_insert(start);
        }
    }
    if first_suites.is_empty() {
        return;
    }
    for test in &mut *namesakes {
        test.set_scenario(None);
    }
    tell_apart(namesakes);

    let is_old = |test: &TestId| {
        let first_suite = first_suites.get(test.lasting_owner());
        first_suite.is_some_and(|first| test.suite_start.is_none_or(|start| start < *first))
            && test.stored_scenario.is_none()
    };
    let (mut old, mut new): (Vec<_>, Vec<_>) = namesakes.iter_mut().partition(|test| is_old(test));
    for test in &mut old {
        // After vain attempts, a run's order is not known yet.
        let next_run = new
            .iter()
            .find(|run| run.vain_attempts.is_none() && run.is_same(test));
        test.set_scenario(next_run.and_then(|run| run.stored_scenario.clone()));
    }
    for test in &mut new {
        let stored = test.stored_scenario.clone();
        test.set_scenario(stored);
    }
}

#[cfg(test)]
mod tests {
    use record::RunMetadata;

    use super::*;

    #[test]
    fn a_test_gets_the_name_of_the_command_that_may_have_stored_it() {
        let task = OtherNames {
            current: "k6:dev".to_owned(),
            program: Some("npm".to_owned()),
            last_word: Some("k6:dev".to_owned()),
            ..OtherNames::default()
        };
        let nameless = OtherNames {
            current: "npm".to_owned(),
            last_word: Some("build42".to_owned()),
            ..task.clone()
        };
        let named = OtherNames { ends_with_name: true, ..task.clone() };
        let with_script = OtherNames { scripts: vec!["b.js".to_owned()], ..nameless.clone() };
        // The stored name of a test of `a.js`, whether it is from before 0.14, and its name afterwards.
        for (names, stored, is_old, expected) in [
            (&task, "npm", true, "k6:dev"),
            (&task, "a.js", true, "k6:dev"),
            (&task, "npm", false, "npm"),
            (&task, "other", true, "other"),
            (&nameless, "build42", true, "npm"),
            (&nameless, "a.js", false, "npm"),
            (&named, "npm", true, "npm"),
            (&with_script, "b.js", false, "npm"),
            (&with_script, "build42", true, "build42"),
            (&OtherNames::default(), "a.js", true, "a.js"),
        ] {
            let tested = RunMetadata {
                scripts: BTreeSet::from(["a.js".to_owned()]),
                order: (!is_old).then(Order::default),
                ..RunMetadata::default()
            };
            let mut test = TestId::new(stored, &tested);
            test.rename(names);
            assert!(test.has_name(expected), "{stored}, {names:?}: {test:?}");
        }
    }
}
