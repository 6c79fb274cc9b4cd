//! What a test is called: in the log, the live block, the files and the history.

use std::collections::{BTreeMap, BTreeSet};

use crate::{RunnerState, StageOutcome};

/// If the pods run different scripts as one test, its name lists this many.
const MAX_SCRIPTS_IN_NAME: usize = 3;

/// For a script that has no file, such as one on standard input.
pub const UNNAMED_SCRIPT: &str = "k6 run";

/// `test 2, search.js`
pub fn test_label(number: usize, script: &str) -> String {
    format!("test {number}, {script}")
}

/// `load, test 2, search.js` for a command, or `Job load, test 2, search.js in shop`. The first test has the name of the
/// command or the Job, because nobody knows yet whether others follow.
pub fn name_in_suite(suite: &str, number: usize, script: &str) -> String {
    if number == 1 {
        return suite.to_owned();
    }
    let label = test_label(number, script);
    match suite.split_once(" in ") {
        Some((job, namespace)) if job.starts_with("Job ") => {
            format!("{job}, {label} in {namespace}")
        }
        _ => format!("{suite}, {label}"),
    }
}

impl StageOutcome {
    /// Whether its container is known to have several tests.
    pub fn is_in_suite(&self) -> bool {
        self.stage.is_further_test() || self.expects_further_test
    }

    pub fn name_of_test(&self) -> String {
        name_in_suite(&self.test_name, self.stage.test_number(), &self.name_of_script())
    }

    /// `search.js`, or `a mix of browse.js and search.js`
    pub fn name_of_script(&self) -> String {
        let mut files: Vec<_> = self.script_files().into_iter().collect();
        if !self.has_different_scripts() {
            return files.first().copied().unwrap_or(UNNAMED_SCRIPT).to_owned();
        }
        if files.len() > MAX_SCRIPTS_IN_NAME {
            files.splice(MAX_SCRIPTS_IN_NAME.., ["others"]);
        }
        format!("a mix of {}", files.join(" and "))
    }

    /// Scripts are the same if either their names or their contents are. A script in a temporary file has another name in
    /// each pod, and one from a template may have the pod's own values.
    pub fn has_different_scripts(&self) -> bool {
        self.script_files().len() > 1 && self.script_content().is_none()
    }

    /// The checksum of the runners' script. None if it is unknown, or differs between them.
    pub fn script_content(&self) -> Option<&str> {
        let scripts = self
            .runners
            .iter()
            .filter_map(|runner| Some(&runner.report.as_ref()?.script));
        let known = scripts.filter(|script| script.script_file.is_some());
        let mut contents = known.map(|script| script.script_content.as_deref());
        let first = contents.next()?;
        first.filter(|_| contents.all(|other| other == first))
    }

    /// The digests that all runners agree on.
    pub fn script_digests(&self) -> BTreeMap<String, String> {
        let reports = self
            .runners
            .iter()
            .filter_map(|runner| runner.report.as_ref());
        let mut known = reports
            .map(|report| &report.script.digests)
            .filter(|all| !all.is_empty());
        let mut shared = known.next().cloned().unwrap_or_default();
        for others in known {
            shared.retain(|key, digest| others.get(key) == Some(digest));
        }
        shared
    }

    pub fn script_files(&self) -> BTreeSet<&str> {
        self.runners
            .iter()
            .filter_map(RunnerState::script_file)
            .collect()
    }
}
