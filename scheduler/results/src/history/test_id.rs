//! Which results belong to the same test.

/// What identifies a test from run to run: its Jobs or scripts in any order, and its clusters. The namespace does not,
/// because teams create one for each build.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TestId {
    is_job: bool,
    names: Vec<String>,
    clusters: String,
}

impl TestId {
    /// True for `Job load, test 2, search.js in shop`.
    pub fn has_position(&self) -> bool {
        self.names.iter().any(|name| name.starts_with("test "))
    }

    /// `subject`: the name in a result of any version, such as `a.js, b.js` or `Jobs a, b in shop of eu, us`.
    pub fn of(subject: &str) -> Self {
        let after_kind = subject
            .strip_prefix("Job ")
            .or(subject.strip_prefix("Jobs "));
        let jobs_and_place = after_kind.and_then(|rest| rest.split_once(" in "));
        let (list, place) = jobs_and_place.unwrap_or((subject, ""));
        let (_namespace, clusters) = place.split_once(" of ").unwrap_or_default();
        let mut names = Vec::from_iter(list.split(", ").map(str::to_owned));
        names.sort();
        Self { is_job: jobs_and_place.is_some(), names, clusters: clusters.to_owned() }
    }
}

/// The word of a command that named its tests up to 0.12, if it no longer does. It may be a secret.
#[derive(Debug, Clone, Default)]
pub struct FormerName(pub Option<String>);

impl FormerName {
    /// What 0.12 called the test that has this name today, such as `shop.js` or `load.sh, test 2, cart.js`.
    pub fn of(&self, test_name: &str) -> String {
        let Some(word) = &self.0 else {
            return test_name.to_owned();
        };
        match test_name.split_once(", test ") {
            Some((_command, rest)) => format!("{word}, test {rest}"),
            None => word.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
            assert_eq!(TestId::of(one) == TestId::of(other), is_same, "{one}, {other}");
        }
    }
}
