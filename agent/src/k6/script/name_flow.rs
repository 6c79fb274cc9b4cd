//! Follows values through the names that [the reader](super::module_reader) has recorded. The order of statements does
//! not matter, and all calls of a function are one call.

use std::collections::HashSet;

use super::module_reader::{Code, Write, WriteKind};
use super::name::Name;

/// Through how many names a number is followed.
const MAX_STEPS_OF_NUMBER: usize = 20;
/// Enough for a helper's helper. Further on, the summary would seem to be all over a library such as lodash.
const MAX_STEPS_OF_SUMMARY: usize = 7;

impl Code {
    /// Whether a number, or one that is calculated from it, is an index. A list that the VUs fill by that number does
    /// not count, as in `tokens[__VU] = login()`.
    pub fn picks_by(&self, number: &str) -> bool {
        let start = match number.split_once('.') {
            Some((object, key)) => Name::field(Some(object), Some(key)),
            None => number.into(),
        };
        let numbers = self.reached_from(start, MAX_STEPS_OF_NUMBER, |_name| true);
        let is_by_number = |write: &&Write| write.index.iter().any(|name| numbers.contains(name));
        let filled: HashSet<_> = self
            .writes
            .iter()
            .filter(is_by_number)
            .map(|write| &write.object)
            .collect();
        self.indexes
            .iter()
            .any(|(list, index)| numbers.contains(index) && !filled.contains(list))
    }

    /// Whether the code reads `object.key`, also after it has given the object another name.
    pub fn reads(&self, object: &str, key: &str) -> bool {
        let names = self.reached_from(object.into(), 1, |_name| true);
        let mut words = names.iter().filter_map(Name::word);
        words.any(|word| self.members.contains(&Name::field(Some(word), Some(key))))
    }

    /// Whether handleSummary() mentions a word, or a function or a variable that depends on it.
    pub fn reaches_summary(&self, word: &str) -> bool {
        let mut reached = HashSet::from([word]);
        let mut pending = vec![word];
        while let Some(next) = pending.pop() {
            for statement in self
                .statements
                .iter()
                .filter(|statement| statement.words.contains(next))
            {
                // A statement that declares nothing may change anything.
                if statement.declared.is_empty() || statement.words.contains("handleSummary") {
                    return true;
                }
                let declared = statement.declared.iter().map(String::as_str);
                pending.extend(declared.filter(|name| reached.insert(name)));
            }
        }
        false
    }

    /// Whether the code may replace a metric of the summary, or remove more than single metrics.
    ///
    /// k6 makes its export from the very object that handleSummary() got. After such a change, the export may fail, and
    /// k6 then writes none of the script's files either.
    pub fn changes_summary(&self) -> bool {
        // A function that returns its argument would take the summary to all of its callers.
        let is_no_result = |name: &Name| !matches!(name, Name::ResultOf(_));
        let data = Name::from("handleSummary").argument(0);
        let summary = self.reached_from(data, MAX_STEPS_OF_SUMMARY, is_no_result);
        self.writes.iter().any(|write| {
            // Any library removes an `object[key]`, so that counts only where the summary is seen to arrive.
            let removes_any_part = write.kind != WriteKind::Set
                && write.keys.ends_with(&[None])
                && summary.contains(&write.object);
            removes_any_part || (self.names_needed_part(write) && !self.is_to_other_object(write))
        })
    }

    fn names_needed_part(&self, write: &Write) -> bool {
        let keys: Vec<_> = write.keys.iter().map(Option::as_deref).collect();
        let is_in_metrics = match keys[..] {
            [.., parent, _key] => parent == Some("metrics"),
            // As after `const all = data.metrics`.
            _ => self
                .sources_of(&write.root)
                .any(|name| matches!(name, Name::Word(word) if &**word == "metrics")),
        };
        let breaks_metric = if write.kind == WriteKind::Delete {
            keys.ends_with(&[Some("values")])
        } else {
            is_in_metrics
        };
        breaks_metric || keys.ends_with(&[Some("metrics")]) || keys.contains(&Some("root_group"))
    }

    /// Whether a write's object is plainly no part of the summary, because the script has made it.
    fn is_to_other_object(&self, write: &Write) -> bool {
        let is_new = |name: &Name| {
            matches!(name, Name::Word(word) if matches!(&**word, "this" | "exports" | "globalThis"))
                || self.is_always(name, &[Name::NewObject, Name::ParsedObject])
        };
        // A new object may hold parts of the summary, as `{ ...data }` does.
        (is_new(&write.root) && is_new(&write.object))
            || self.is_always(&write.root, &[Name::ParsedObject])
    }

    /// Whether all values of a name come from these `origins`.
    fn is_always(&self, name: &Name, origins: &[Name]) -> bool {
        let mut seen = HashSet::from([name]);
        let mut pending = vec![name];
        while let Some(next) = pending.pop() {
            if !self.sources.contains_key(next) && !origins.contains(next) {
                return false;
            }
            pending.extend(self.sources_of(next).filter(|source| seen.insert(source)));
        }
        true
    }

    /// The names that get the value of `start`.
    fn reached_from(
        &self,
        start: Name,
        max_steps: usize,
        is_followed: fn(&Name) -> bool,
    ) -> HashSet<Name> {
        let mut reached = HashSet::from([start.clone()]);
        let mut newest = vec![start];
        for _step in 0..max_steps {
            let mut next = Vec::new();
            for name in &newest {
                next.extend(self.targets.get(name).into_iter().flatten().cloned());
                next.extend(self.same_arguments(name));
            }
            next.retain(|name| is_followed(name) && reached.insert(name.clone()));
            newest = next;
        }
        reached
    }

    /// An argument of `alias` is also one of `pick`, after `alias = pick`, or a bundler's `alias: () => pick`.
    fn same_arguments(&self, name: &Name) -> Vec<Name> {
        let Name::Argument { function: alias, position } = name else {
            return Vec::new();
        };
        let functions = self
            .sources_of(alias)
            .chain(self.sources_of(&alias.result()));
        functions
            .map(|function| function.argument(*position))
            .collect()
    }

    fn sources_of(&self, name: &Name) -> impl Iterator<Item = &Name> + use<'_> {
        self.sources.get(name).into_iter().flatten()
    }
}
