//! The script's groups and checks, and how often each check passed and failed.

use std::collections::{HashMap, HashSet};

use program::url_text::name_without_secrets;
use protocol::OTHERS;
use protocol::error_message::shortened;
use serde_json::{Value, json};

use crate::steady_time::SteadyTime;

/// The checks of any further groups are in one group, [`OTHERS`]. A name with an ID makes any number of groups.
const MAX_GROUPS: usize = 1000;
/// Any further checks are added up as [`OTHERS`].
const MAX_CHECKS: usize = 10_000;
/// How many characters of a check's name, and of a group's path, are kept. A script may put a whole response there.
const MAX_NAME_LEN: usize = 200;

pub struct Groups {
    /// The paths of all groups, in the order in which the script reached them.
    groups: Vec<String>,
    /// The same paths, to look them up.
    known_groups: HashSet<String>,
    checks: Vec<CheckCounts>,
    /// Maps a check's path to its position in `checks`. Searching the list would be slow with thousands of checks.
    positions_of_checks: HashMap<String, usize>,
}

struct CheckCounts {
    /// The path of the group, such as `::shop::pay`.
    group: String,
    name: String,
    passes: u64,
    fails: u64,
    /// None if it has not failed.
    first_failed_at: Option<SteadyTime>,
}

impl Default for Groups {
    /// Starts with the root group, which every script has. Its path is empty.
    fn default() -> Self {
        Self {
            groups: vec![String::new()],
            known_groups: HashSet::from([String::new()]),
            checks: Vec::new(),
            positions_of_checks: HashMap::new(),
        }
    }
}

impl Groups {
    /// Adds the group of this tag, such as `::shop::pay`, if it is new and there is room. Returns whether it is known.
    pub fn add_group(&mut self, tag: &str) -> bool {
        let path = path_of_tag(tag);
        let has_room = self.groups.len() <= MAX_GROUPS;
        if has_room && self.known_groups.insert(path.clone()) {
            self.groups.push(path.clone());
        }
        self.known_groups.contains(&path)
    }

    /// Adds a check unless it is already known, and returns its position for [`Self::count_check`]. That saves looking
    /// up the check's path for each of its results.
    pub fn find_or_add_check(&mut self, group: &str, full_name: &str) -> usize {
        let name = &shortened(&name_without_secrets(full_name), MAX_NAME_LEN);
        let kept_group = if self.add_group(group) {
            path_of_tag(group)
        } else {
            format!("::{OTHERS}")
        };
        if let Some(position) = self.position_of_check(&kept_group, name) {
            position
        } else if self.checks.len() < MAX_CHECKS {
            self.add_check(&kept_group, name)
        } else {
            self.position_of_check("", OTHERS)
                .unwrap_or_else(|| self.add_check("", OTHERS))
        }
    }

    fn position_of_check(&self, group: &str, name: &str) -> Option<usize> {
        self.positions_of_checks
            .get(&format!("{group}::{name}"))
            .copied()
    }

    fn add_check(&mut self, group: &str, name: &str) -> usize {
        let path = format!("{group}::{name}");
        let position = self.checks.len();
        self.positions_of_checks.insert(path, position);
        self.checks.push(CheckCounts {
            group: group.to_owned(),
            name: name.to_owned(),
            passes: 0,
            fails: 0,
            first_failed_at: None,
        });
        position
    }

    /// Counts a result of the check at this position.
    pub fn count_check(&mut self, position: usize, has_passed: bool, at: SteadyTime) {
        let check = &mut self.checks[position];
        if has_passed {
            check.passes += 1;
        } else {
            check.fails += 1;
            check.first_failed_at.get_or_insert(at);
        }
    }

    /// The name of each check that has failed, with the time of its first failure.
    pub fn first_failures(&self) -> impl Iterator<Item = (&str, SteadyTime)> {
        let checks = self.checks.iter();
        checks.filter_map(|check| Some((check.name.as_str(), check.first_failed_at?)))
    }

    /// The groups and checks as a tree, in the shape of k6's `--summary-export`.
    pub fn tree(&self) -> Value {
        let mut root = json!({"name": "", "path": "", "groups": {}, "checks": {}});
        // Add every group first, because those without checks belong in the tree, too.
        for path in &self.groups {
            find_or_add_group(&mut root, path);
        }
        for check in &self.checks {
            let path = format!("{}::{}", check.group, check.name);
            let group = find_or_add_group(&mut root, &check.group);
            group["checks"][&check.name] = json!({
                "name": check.name, "path": path, "passes": check.passes, "fails": check.fails,
            });
        }
        root
    }

    /// The paths of all groups, and then of all checks, each in the order in which the script reached them. k6's
    /// summary uses this order, which a JSON tree does not keep.
    pub fn paths_in_order(&self) -> Vec<String> {
        let mut paths = self.groups.clone();
        for check in &self.checks {
            paths.push(format!("{}::{}", check.group, check.name));
        }
        paths
    }
}

/// The path of the group with this tag, shortened and without secrets.
pub fn path_of_tag(tag: &str) -> String {
    let mut path = String::new();
    if !tag.is_empty() {
        // A script that sets the tag `group` itself may leave out the `::` with which k6 begins each path.
        for name in tag.trim_prefix("::").split("::") {
            path += &format!("::{}", name_without_secrets(name));
        }
    }
    shortened(&path, MAX_NAME_LEN)
}

/// Returns the group with this path, such as `::shop::pay`, and adds it to the tree if it is missing.
fn find_or_add_group<'a>(root: &'a mut Value, path: &str) -> &'a mut Value {
    let mut group = root;
    let mut path_so_far = String::new();
    // Skip the empty text before the `::` with which every path begins.
    for name in path.split("::").skip(1) {
        path_so_far += &format!("::{name}");
        let subgroup = &mut group["groups"][name];
        if subgroup.is_null() {
            *subgroup = json!({"name": name, "path": path_so_far, "groups": {}, "checks": {}});
        }
        group = subgroup;
    }
    group
}
