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
}
