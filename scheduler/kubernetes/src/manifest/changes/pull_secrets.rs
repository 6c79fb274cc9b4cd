//! The secrets with which the pods pull private images.
//!
//! Kubernetes gives each pod its service account's secrets. If a manifest names no account, `kubectl apply` uses the
//! account `default`, and so its secrets. But `tminus run` uses the account `tminus-agent`, because runners need its
//! permissions. So it has to add the secrets of `default`.

use k8s_openapi::api::core::v1::{LocalObjectReference, ServiceAccount};
use kube::{Api, Client};
use protocol::store::retry::retry_while_busy;
use serde_json::{Value, json};

use crate::manifest::apply::rbac::AGENT_ACCOUNT;
use crate::manifest::lists::items;
use crate::manifest::pod_spec_mut;

/// Gives a Job's pods the secrets of the account `default`, unless the manifest names an account or secrets.
pub async fn add_pull_secrets(client: &Client, job: &mut Value) {
    let pod = pod_spec_mut(job);
    // If the manifest named no account, `run` has set `tminus-agent` by now.
    let has_own_account = pod["serviceAccountName"] != AGENT_ACCOUNT;
    let has_own_secrets = !items(&pod["imagePullSecrets"]).is_empty();
    if has_own_account || has_own_secrets {
        return;
    }
    let accounts = Api::<ServiceAccount>::default_namespaced(client.clone());
    let mut secrets = pull_secrets_of(&accounts, "default").await;
    if secrets.is_empty() {
        // Kubernetes will give the pods their own account's secrets.
        return;
    }
    // Add the secrets of `tminus-agent` too, because Kubernetes no longer does that once a pod lists any secrets.
    for secret in pull_secrets_of(&accounts, AGENT_ACCOUNT).await {
        if !secrets.contains(&secret) {
            secrets.push(secret);
        }
    }
    pod["imagePullSecrets"] = json!(secrets);
}

/// The secrets with which this account's pods pull private images. Empty if the user cannot read the account.
pub async fn pull_secrets_of(
    accounts: &Api<ServiceAccount>,
    account: &str,
) -> Vec<LocalObjectReference> {
    match retry_while_busy(|| accounts.get_opt(account)).await {
        Ok(Some(found)) => found.image_pull_secrets.unwrap_or_default(),
        Ok(None) | Err(_) => Vec::new(),
    }
}
