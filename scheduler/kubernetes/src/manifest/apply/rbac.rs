//! The permissions that runners and a pipeline need, from `docker/kubernetes/setup.yaml`.

use serde_json::{Value, json};

/// `scheduler/kubernetes/setup.yaml` is a symbolic link to `docker/kubernetes/setup.yaml`.
const SETUP: &str = include_str!("../../../setup.yaml");
/// The runners' service account if the manifest names none. Its Role and its RoleBinding have the same name.
pub const AGENT_ACCOUNT: &str = "tminus-agent";
/// The namespace in `setup.yaml`.
const NAMESPACE: &str = "load-test";

/// Everything that a namespace with load tests needs: all objects in `setup.yaml`.
///
/// `account`: the runners' service account. The objects include it only if it is [`AGENT_ACCOUNT`]. Any other account
/// must already exist.
pub fn namespace_with_rbac(namespace: &str, account: &str) -> Vec<Value> {
    let setup: Vec<Value> = serde_saphyr::from_multiple(SETUP).expect("it is valid YAML");
    let mut objects = Vec::new();
    for mut object in setup {
        let is_agent_account =
            object["kind"] == "ServiceAccount" && object["metadata"]["name"] == AGENT_ACCOUNT;
        if is_agent_account && account != AGENT_ACCOUNT {
            // Leave out the default account, because the runners use another one.
            continue;
        }
        set_namespace(&mut object, namespace);
        // Point the runners' RoleBinding to their account. Each binding in `setup.yaml` has exactly one subject.
        if let Some(subject) = object.pointer_mut("/subjects/0")
            && subject["name"] == AGENT_ACCOUNT
        {
            subject["name"] = json!(account);
            object["metadata"]["name"] = json!(binding_name(account));
        }
        objects.push(object);
    }
    objects
}

/// For the namespace `shop`, replaces `load-test` with `shop`, and `load-test-pipeline` with `shop-pipeline`.
fn set_namespace(value: &mut Value, namespace: &str) {
    match value {
        Value::String(text) => {
            if let Some(suffix) = text.strip_prefix(NAMESPACE) {
                *text = format!("{namespace}{suffix}");
            }
        }
        Value::Array(items) => {
            for item in items {
                set_namespace(item, namespace);
            }
        }
        Value::Object(fields) => {
            for (_name, field) in fields {
                set_namespace(field, namespace);
            }
        }
        _ => {}
    }
}

/// The objects in `setup.yaml` that grant permissions.
pub fn rbac(namespace: &str, account: &str) -> Vec<Value> {
    let mut objects = namespace_with_rbac(namespace, account);
    objects.retain(is_rbac);
    objects
}

/// Whether an object grants permissions. The others create the namespaces, and restrict what their pods can do.
pub fn is_rbac(object: &Value) -> bool {
    ["ServiceAccount", "Role", "RoleBinding"]
        .iter()
        .any(|kind| object["kind"] == *kind)
}

/// The name of the RoleBinding for the runners' service account.
pub fn binding_name(account: &str) -> String {
    if account == AGENT_ACCOUNT {
        AGENT_ACCOUNT.to_owned()
    } else {
        format!("{AGENT_ACCOUNT}-{account}")
    }
}

/// Whether the runners' Role has exactly the rules that tminus 0.1 or 0.2 created, which are no longer enough. Any
/// other difference from the rules in `setup.yaml` is assumed to be an administrator's deliberate change.
pub fn is_role_of_older_version(rules: &Value) -> bool {
    let mut rules = rules.clone();
    let rules_of_0_2 = json!([
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "list", "watch"]},
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create", "patch"]},
    ]);
    if rules == rules_of_0_2 {
        return true;
    }
    // Version 0.1 also limited the first rule to certain ConfigMaps. Ignore their names in the comparison.
    if let Some(rule) = rules.pointer_mut("/0").and_then(Value::as_object_mut) {
        rule.remove("resourceNames");
    }
    let rules_of_0_1 = json!([
        {"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get", "list", "watch"]},
        {"apiGroups": ["coordination.k8s.io"], "resources": ["leases"], "verbs": ["create", "get", "update"]},
    ]);
    rules == rules_of_0_1
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The rules of a Role in `setup.yaml`.
    fn rules(role: &str) -> Value {
        for object in rbac("test", AGENT_ACCOUNT) {
            if object["kind"] == "Role" && object["metadata"]["name"] == role {
                return object["rules"].clone();
            }
        }
        panic!("there is no Role {role}")
    }

    #[test]
    fn only_those_who_use_run_may_change_jobs_and_delete_config_maps() {
        for (role, may_change) in [
            ("tminus-agent", false),
            ("tminus-scheduler", false),
            ("tminus-scheduler-run", true),
        ] {
            let rules = rules(role).to_string();
            assert_eq!(rules.contains("delete"), may_change, "{rules}");
        }
    }

    #[test]
    fn only_roles_of_older_versions_are_replaced() {
        let today = rules(AGENT_ACCOUNT);
        assert!(!is_role_of_older_version(&today));
        let mut tightened = today.clone();
        tightened[0]["resourceNames"] = json!(["tminus-1"]);
        assert!(!is_role_of_older_version(&tightened));
        assert!(!is_role_of_older_version(&json!([])));

        let mut of_0_2 = today.clone();
        of_0_2[1]["verbs"] = json!(["create", "patch"]);
        assert!(is_role_of_older_version(&of_0_2));
        let mut of_0_1 = tightened;
        of_0_1[1]["verbs"] = json!(["create", "get", "update"]);
        assert!(is_role_of_older_version(&of_0_1));
    }
}
