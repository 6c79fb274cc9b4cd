//! The permissions that the pipeline's account needs for `--observe` and `--prometheus`, in the namespaces of the
//! target and of Prometheus.

use serde_json::{Value, json};

use crate::cli::SetupOptions;

/// A Role and a RoleBinding for each namespace that the options name.
pub fn observe_rbac(options: &SetupOptions) -> Vec<Value> {
    let mut objects = Vec::new();
    for selection in &options.observe {
        // RBAC cannot restrict a list by labels, so the permissions apply to all pods in the namespace.
        let rules = json!([
            {"apiGroups": [""], "resources": ["pods"], "verbs": ["list", "watch"]},
            {"apiGroups": ["metrics.k8s.io"], "resources": ["pods"], "verbs": ["list"]},
        ]);
        objects.extend(bound_role(options, "observe", &selection.namespace, rules));
    }
    if let Some(prometheus) = &options.prometheus {
        let rules = json!([{
            "apiGroups": [""],
            "resources": ["services/proxy"],
            "resourceNames": [prometheus.service_and_port],
            "verbs": ["get"],
        }]);
        objects.extend(bound_role(options, "prometheus", &prometheus.namespace, rules));
    }
    objects
}

/// A Role with these rules in `namespace`, and the RoleBinding that gives it to the pipeline's account.
fn bound_role(options: &SetupOptions, purpose: &str, namespace: &str, rules: Value) -> [Value; 2] {
    // The name includes the load tests' namespace, because several teams may observe the same target.
    let name = format!("tminus-{purpose}-{}", options.namespace);
    let pipeline_namespace = format!("{}-pipeline", options.namespace);
    let role = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "Role",
        "metadata": {"name": name, "namespace": namespace},
        "rules": rules,
    });
    let binding = json!({
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": {"name": name, "namespace": namespace},
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": "tminus-scheduler", "namespace": pipeline_namespace}],
    });
    [role, binding]
}
