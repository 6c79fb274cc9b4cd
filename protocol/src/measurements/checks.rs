//! A script's checks, which k6 writes into a tree of groups.

use std::cmp::Reverse;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Check {
    /// The names of the check's groups and of the check itself: `::pay::order is paid`.
    pub path: String,
    pub passes: u64,
    pub fails: u64,
}

impl Check {
    pub fn total(&self) -> u64 {
        self.passes.saturating_add(self.fails)
    }

    /// The path in a readable form: `pay › order is paid`.
    pub fn name(&self) -> String {
        let name = if self.path.ends_with("::") {
            "(systemTags lacks check)"
        } else {
            ""
        };
        let path = format!("{}{name}", self.path);
        path.trim_start_matches("::").replace("::", " › ")
    }
}

/// Collects all checks in or below a node of the tree.
pub fn checks(node: &Value) -> Vec<Check> {
    // Parsing fails for a group, because it has no `passes` and `fails`.
    if let Ok(check) = Check::deserialize(node) {
        return vec![check];
    }
    // The node is a group, or a group's map of `groups` or of `checks`. Search all of its fields.
    let mut checks_within = Vec::new();
    if let Some(fields) = node.as_object() {
        for field in fields.values() {
            checks_within.extend(checks(field));
        }
    }
    checks_within
}

/// Keeps the `most_kept` checks that failed most often, and merges the rest into one check. Returns how many it merged.
/// If it merges any, or if there are more groups than that, it also flattens the tree with [`in_one_group`].
pub fn keep_worst_checks(root_group: &mut Value, most_kept: usize) -> usize {
    let mut kept = checks(root_group);
    if kept.len() <= most_kept {
        if count_groups(root_group) > most_kept {
            *root_group = in_one_group(&kept);
        }
        return 0;
    }
    kept.sort_by_key(|check| Reverse(check.fails));
    let others = kept.split_off(most_kept);
    let path = format!("::{} more checks", others.len());
    let mut sum = Check { path, passes: 0, fails: 0 };
    for check in &others {
        sum.passes = sum.passes.saturating_add(check.passes);
        sum.fails = sum.fails.saturating_add(check.fails);
    }
    kept.push(sum);
    *root_group = in_one_group(&kept);
    others.len()
}

/// How many groups there are within a group.
fn count_groups(group: &Value) -> usize {
    let inner_groups = group["groups"].as_object().into_iter().flatten();
    inner_groups
        .map(|(_name, inner)| 1 + count_groups(inner))
        .sum()
}

/// Builds a tree in k6's format whose root group contains all checks. Their paths still name their original groups.
pub fn in_one_group(checks: &[Check]) -> Value {
    let mut by_path = json!({});
    for check in checks {
        // Two checks have the same path if both are sums such as `9 more checks`.
        let path = &check.path;
        let so_far = |count: &str| by_path[path][count].as_u64().unwrap_or(0);
        let passes = check.passes.saturating_add(so_far("passes"));
        let fails = check.fails.saturating_add(so_far("fails"));
        by_path[path] =
            json!({"name": check.name(), "path": path, "passes": passes, "fails": fails});
    }
    json!({"name": "", "path": "", "groups": {}, "checks": by_path})
}

/// Whether [`in_one_group`] created this tree. Its keys are the checks' paths, which begin with `::`. k6's own keys are
/// the checks' names, which cannot contain `::`.
pub fn is_in_one_group(root_group: &Value) -> bool {
    root_group["checks"]
        .as_object()
        .is_some_and(|checks| checks.keys().any(|key| key.starts_with("::")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checks_in_one_group_keep_names_for_people() {
        let mut checks_of_k6 = json!({});
        for fails in 0..3 {
            let path = format!("::shop::paid {fails}");
            checks_of_k6[&path] =
                json!({"name": format!("paid {fails}"), "path": path, "passes": 1, "fails": fails});
        }
        let mut root_group = json!({"groups": {"shop": {"checks": checks_of_k6}}});
        assert_eq!(keep_worst_checks(&mut root_group, 1), 2);
        let checks = &root_group["checks"];
        assert_eq!(checks["::shop::paid 2"]["name"], "shop › paid 2");
        assert_eq!(checks["::2 more checks"]["name"], "2 more checks");
    }
}
