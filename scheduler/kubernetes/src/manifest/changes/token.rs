//! Gives the containers that run k6 their service account's token, because their agent reports to the API server.

use serde_json::{Value, json};

use crate::job_objects::TOKEN_VOLUME;
use crate::manifest::lists::{append, items};

/// Where Kubernetes itself puts the token, and where programs look for it.
const TOKEN_DIRECTORY: &str = "/var/run/secrets/kubernetes.io/serviceaccount";

/// Mounts the token into these containers. Others, such as sidecars, get one only if the manifest requests it.
///
/// - `pod`: the pod's spec, before `tminus run` sets its own service account in it.
/// - `containers`: JSON pointers to the containers in `pod`.
pub fn mount_token(pod: &mut Value, containers: &[String]) {
    for pointer in containers {
        let container = pod
            .pointer_mut(pointer)
            .expect("the pointer leads to a container");
        let mut mounts = items(&container["volumeMounts"]).iter();
        let has_token = mounts.any(|mount| mount["mountPath"] == TOKEN_DIRECTORY);
        if !has_token {
            let mount =
                json!({"name": TOKEN_VOLUME, "mountPath": TOKEN_DIRECTORY, "readOnly": true});
            append(&mut container["volumeMounts"], mount);
        }
    }
    // This is a copy of the volume that Kubernetes mounts by default, including its odd lifetime of 3607 seconds.
    let token = json!({"serviceAccountToken": {"path": "token", "expirationSeconds": 3607}});
    let certificate = json!({"key": "ca.crt", "path": "ca.crt"});
    let namespace = json!({"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}});
    let sources = json!([
        token,
        {"configMap": {"name": "kube-root-ca.crt", "items": [certificate]}},
        {"downwardAPI": {"items": [namespace]}},
    ]);
    append(
        &mut pod["volumes"],
        json!({"name": TOKEN_VOLUME, "projected": {"sources": sources}}),
    );

    // Stop Kubernetes from mounting the token into all other containers too. But keep that default if the manifest
    // names its own service account, because those containers may need its token. `serviceAccount` is the deprecated
    // name of `serviceAccountName`.
    let names_account = !pod["serviceAccountName"].is_null() || !pod["serviceAccount"].is_null();
    let sets_automount = !pod["automountServiceAccountToken"].is_null();
    if !names_account && !sets_automount {
        pod["automountServiceAccountToken"] = json!(false);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_k6_gets_a_token_unless_the_manifest_wants_more() {
        for (fields, mounted_everywhere) in [
            (json!({}), json!(false)),
            (
                json!({"automountServiceAccountToken": false, "serviceAccountName": "a"}),
                json!(false),
            ),
            (json!({"serviceAccountName": "a"}), json!(null)),
            (json!({"automountServiceAccountToken": true}), json!(true)),
        ] {
            let mut pod = fields.clone();
            pod["containers"] = json!([{"name": "sidecar"}, {"name": "k6"}]);
            mount_token(&mut pod, &["/containers/1".to_owned()]);
            assert_eq!(pod["automountServiceAccountToken"], mounted_everywhere, "{fields}");
            assert_eq!(pod["containers"][0], json!({"name": "sidecar"}));
            assert_eq!(pod["containers"][1]["volumeMounts"][0]["mountPath"], TOKEN_DIRECTORY);
        }
    }
}
