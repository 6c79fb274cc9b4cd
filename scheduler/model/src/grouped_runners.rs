//! Groups runners with the same status text, so that a thousand runners fit on one line.

use std::collections::{BTreeMap, BTreeSet};

use protocol::RunnerName;

use crate::RunnerState;

/// A line shows the number of runners instead of their names if a group is larger than this.
const MAX_LISTED_NAMES: usize = 2;
/// A line only counts the nodes beyond these.
const MAX_LISTED_NODES: usize = 3;

#[derive(Debug, Default)]
pub struct GroupedRunners {
    /// The runners, grouped by status text.
    groups: BTreeMap<String, Vec<PlacedRunner>>,
}

#[derive(Debug)]
struct PlacedRunner {
    name: RunnerName,
    node: Option<String>,
}

impl GroupedRunners {
    /// Adds a runner to the group with this status text.
    pub fn add(&mut self, runner: &RunnerState, status_text: impl Into<String>) {
        self.add_by_name(&runner.name, runner.node.as_deref(), status_text);
    }

    pub fn add_by_name(
        &mut self,
        name: &RunnerName,
        node: Option<&str>,
        status_text: impl Into<String>,
    ) {
        let runner = PlacedRunner { name: name.clone(), node: node.map(str::to_owned) };
        self.groups
            .entry(status_text.into())
            .or_default()
            .push(runner);
    }

    /// One line per group: `load-3 on node2: image k6:typo cannot be pulled`, `12 runners: k6 builds its VUs`
    pub fn lines(self) -> Vec<String> {
        self.groups
            .into_iter()
            .map(|(status_text, runners)| format!("{}: {status_text}", group_text(&runners, ", ")))
            .collect()
    }

    /// One sentence per group, for texts that begin with a verb: `12 runners were short of memory`
    ///
    /// `in_plural`: rewrites a text for several runners.
    pub fn sentences(self, in_plural: fn(&str) -> String) -> Vec<String> {
        self.groups
            .into_iter()
            .map(|(text, runners)| {
                let predicate = if runners.len() > 1 { in_plural(&text) } else { text };
                format!("{} {predicate}", group_text(&runners, " and "))
            })
            .collect()
    }
}

/// `load-3 on node2`, or only the name if the node is unknown.
pub fn name_with_node(name: &RunnerName, node: Option<&str>) -> String {
    match node {
        Some(node) => format!("{name} on {node}"),
        None => name.to_string(),
    }
}

fn group_text(runners: &[PlacedRunner], separator: &str) -> String {
    if runners.len() > MAX_LISTED_NAMES {
        return format!("{} runners{}", runners.len(), nodes_text(runners));
    }
    let texts: Vec<_> = runners
        .iter()
        .map(|runner| name_with_node(&runner.name, runner.node.as_deref()))
        .collect();
    texts.join(separator)
}

/// ` on a, b, c and 2 more`. Empty unless the nodes of all runners are known.
fn nodes_text(runners: &[PlacedRunner]) -> String {
    let mut nodes = BTreeSet::new();
    for runner in runners {
        let Some(node) = &runner.node else {
            return String::new();
        };
        nodes.insert(node.as_str());
    }
    let listed: Vec<_> = nodes.iter().copied().take(MAX_LISTED_NODES).collect();
    match nodes.len() - listed.len() {
        0 => format!(" on {}", listed.join(", ")),
        others => format!(" on {} and {others} more", listed.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_the_nodes_of_its_runners() {
        // An empty name stands for an unknown node.
        let cases: [(&[&str], &str); 6] = [
            (&[""], "r0: lost"),
            (&["a", "b"], "r0 on a, r1 on b: lost"),
            (&["b", "b", "b"], "3 runners on b: lost"),
            (&["b", "a", "b"], "3 runners on a, b: lost"),
            (&["a", "", "b"], "3 runners: lost"),
            (&["a", "b", "c", "d", "e"], "5 runners on a, b, c and 2 more: lost"),
        ];
        for (nodes, expected) in cases {
            let mut grouped = GroupedRunners::default();
            for (number, node) in nodes.iter().enumerate() {
                let known_node = (!node.is_empty()).then_some(*node);
                grouped.add_by_name(&RunnerName::new(format!("r{number}")), known_node, "lost");
            }
            assert_eq!(grouped.lines(), [expected]);
        }
    }
}
