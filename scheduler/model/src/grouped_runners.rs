//! Groups runners with the same status text, so that a thousand runners fit on one line.

use std::collections::BTreeMap;

use protocol::RunnerName;

/// A line shows the number of runners instead of their names if a group is larger than this.
const MAX_LISTED_NAMES: usize = 2;

#[derive(Debug, Default)]
pub struct GroupedRunners {
    /// The runners' names, grouped by status text.
    groups: BTreeMap<String, Vec<RunnerName>>,
}

impl GroupedRunners {
    /// Adds a runner to the group with this status text.
    pub fn add(&mut self, runner: &RunnerName, status_text: impl Into<String>) {
        self.groups
            .entry(status_text.into())
            .or_default()
            .push(runner.clone());
    }

    /// One line per group: `load-test-3: image k6:typo cannot be pulled`, `12 runners: k6 builds its VUs`
    pub fn lines(self) -> Vec<String> {
        let mut lines = Vec::new();
        for (status_text, names) in self.groups {
            if names.len() > MAX_LISTED_NAMES {
                lines.push(format!("{} runners: {status_text}", names.len()));
            } else {
                let name_texts: Vec<String> = names.iter().map(RunnerName::to_string).collect();
                lines.push(format!("{}: {status_text}", name_texts.join(", ")));
            }
        }
        lines
    }
}
