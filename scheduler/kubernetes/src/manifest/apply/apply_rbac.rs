//! Gives the runners' service account its permissions, if the user is allowed to do that.

use k8s_openapi::api::core::v1::ServiceAccount;
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::core::response::reason;
use kube::{Api, Client};
use model::Error;
use program::terminal::print_error_line;
use protocol::store::retry::retry_while_busy;
use serde_json::{Value, json};

use super::create_objects::apply;
use super::rbac::{AGENT_ACCOUNT, binding_name, rbac};
use crate::manifest::Manifest;
use crate::manifest::changes::pull_secrets::pull_secrets_of;

impl Manifest {
    /// Creates the runners' permissions if they are missing. If the user is not allowed to do that, the error says what
    /// an administrator can do.
    pub async fn apply_rbac(&self, client: &Client) -> Result<(), Error> {
        let account_in_job = self.job.pointer("/spec/template/spec/serviceAccountName");
        let account = account_in_job
            .and_then(Value::as_str)
            .unwrap_or(AGENT_ACCOUNT);
        let namespace = client.default_namespace();
        let missing_rbac_error = |why| Error::MissingRbac {
            namespace: namespace.to_owned(),
            account: account.to_owned(),
            why,
        };

        let accounts = Api::<ServiceAccount>::default_namespaced(client.clone());
        let bindings = Api::<RoleBinding>::default_namespaced(client.clone());
        let name_of_binding = binding_name(account);
        let has_binding = match retry_while_busy(|| bindings.get_opt(&name_of_binding)).await {
            Ok(binding) => binding.is_some(),
            Err(kube::Error::Api(status)) if status.reason == reason::FORBIDDEN => {
                // The user is not allowed to read the binding. If the account exists, an administrator has probably
                // created both.
                let existing_account = retry_while_busy(|| accounts.get_opt(account)).await;
                let is_account_missing = matches!(existing_account, Ok(None));
                return if is_account_missing {
                    Err(missing_rbac_error(status.message))
                } else {
                    Ok(())
                };
            }
            Err(error) => return Err(error.into()),
        };

        // An administrator may have tightened an existing Role. One that the user may not read is applied anyway.
        let roles = Api::<Role>::default_namespaced(client.clone());
        let role = retry_while_busy(|| roles.get_opt(AGENT_ACCOUNT)).await;
        let has_role = matches!(role, Ok(Some(_)));
        let mut applied = Vec::new();
        // These are the ServiceAccounts, Roles and RoleBindings that `tminus setup` prints.
        for mut object in rbac(namespace, account) {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            let kind_and_name = format!("{} {name}", object["kind"].as_str().unwrap_or_default());
            // The runners' objects are all named `tminus-agent…`. The others are for pipelines, and an administrator
            // creates them with `tminus setup`.
            let is_for_runners = name.starts_with(AGENT_ACCOUNT);
            let exists = if object["kind"] == "Role" {
                has_role
            } else {
                // If the binding exists, so does the service account, because they are created together.
                has_binding
            };
            if !is_for_runners || exists {
                continue;
            }
            if object["kind"] == "ServiceAccount" {
                // The runners can then pull the same private images as pods with the account `default`.
                object["imagePullSecrets"] = json!(pull_secrets_of(&accounts, "default").await);
            }
            // Copy the Job's labels, because the cluster's policies may require some of them.
            if let Some(labels) = self.job["metadata"].get("labels") {
                object["metadata"]["labels"] = labels.clone();
            }
            match apply(client, &object).await {
                Ok(()) => applied.push(kind_and_name),
                // The binding exists, so this object is the Role. The user is not allowed to change it, so assume that
                // the administrator who created the binding keeps the Role up to date.
                Err(Error::Refused(_)) if has_binding => {}
                Err(Error::Refused(why)) => return Err(missing_rbac_error(why)),
                Err(error) => return Err(error),
            }
        }
        if !applied.is_empty() {
            print_error_line(format_args!(
                "created so that the runners can read ConfigMaps and write Leases in the namespace {namespace}: {}",
                applied.join(", ")
            ));
        }
        Ok(())
    }
}
