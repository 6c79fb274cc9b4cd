//! Finds out what already exists in a cluster, so that `tminus setup` leaves it as it is.
//!
//! `tminus setup` creates two namespaces: one for the load tests, and one for the service account of the CI pipeline
//! that starts them.

use std::fmt::Debug;
use std::time::Duration;

use k8s_openapi::api::core::v1::{Namespace, ResourceQuota};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::{Api, Client};
use kubernetes::manifest::AGENT_ACCOUNT;
use model::Error;
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::time::timeout;

use super::{POD_SECURITY, QUOTA, RUN_BINDING};

/// The RoleBinding that lets the pipeline start load tests.
const PIPELINE_BINDING: &str = "tminus-pipeline";
/// How long to wait for the API server to list what exists. The time includes a login, for which the kubeconfig may
/// start a program.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(30);

/// What already exists in the cluster.
#[derive(Default)]
pub struct Existing {
    /// Whether the load tests' namespace exists.
    pub has_namespace: bool,
    /// Whether that namespace has the label [`POD_SECURITY`].
    pub has_pod_security: bool,
    /// Whether that namespace has the quota that limits the number of Leases, which hold the runners' status reports.
    pub has_quota: bool,
    pub has_pipeline_namespace: bool,
    /// Whether the pipeline's namespace exists, and has no quota that forbids pods. That is a risk, because a pod there
    /// could use the pipeline's account.
    pub pipeline_may_have_pods: bool,
    pub has_agent_role: bool,
    /// Whether an administrator deleted the RoleBinding that lets the pipeline create Jobs.
    pub lacks_run_binding: bool,
}

/// Asks the cluster what exists. Fails if the cluster does not respond, because the manifest that `tminus setup` prints
/// could then replace existing objects.
pub async fn find_existing(client: &Client, namespace: &str) -> Result<Existing, Error> {
    match timeout(LOOKUP_TIMEOUT, look_up(client, namespace)).await {
        Ok(existing) => Ok(existing?),
        Err(_too_late) => {
            let why = "the API server did not list the existing objects in time, and without that list tminus could \
            replace some of them";
            Err(Error::Cluster(why.to_owned()))
        }
    }
}

async fn look_up(client: &Client, namespace: &str) -> kube::Result<Existing> {
    let pipeline_namespace = format!("{namespace}-pipeline");
    let namespaces = Api::<Namespace>::all(client.clone());
    let quotas = Api::<ResourceQuota>::namespaced(client.clone(), namespace);
    let pipeline_quotas = Api::<ResourceQuota>::namespaced(client.clone(), &pipeline_namespace);
    let roles = Api::<Role>::namespaced(client.clone(), namespace);
    let bindings = Api::<RoleBinding>::namespaced(client.clone(), namespace);

    let has_pipeline_namespace = exists(&namespaces, &pipeline_namespace).await?;
    let pipeline_forbids_pods = exists_with(&pipeline_quotas, QUOTA, forbids_pods).await?;
    // `tminus setup` gives the pipeline two RoleBindings: one to start load tests, and the "run binding" to create
    // Jobs. If only the first one exists, the run binding was deleted.
    let is_run_binding_deleted =
        exists(&bindings, PIPELINE_BINDING).await? && !exists(&bindings, RUN_BINDING).await?;
    Ok(Existing {
        has_namespace: exists(&namespaces, namespace).await?,
        has_pod_security: exists_with(&namespaces, namespace, has_pod_security).await?,
        has_quota: exists(&quotas, QUOTA).await?,
        has_pipeline_namespace,
        pipeline_may_have_pods: has_pipeline_namespace && !pipeline_forbids_pods,
        // The runners' Role has the same name as their service account.
        has_agent_role: exists(&roles, AGENT_ACCOUNT).await?,
        lacks_run_binding: is_run_binding_deleted,
    })
}

/// Whether an object with this name exists.
async fn exists<K>(objects: &Api<K>, name: &str) -> kube::Result<bool>
where
    K: Clone + DeserializeOwned + Debug,
{
    exists_with(objects, name, |_object| true).await
}

/// Whether an object with this name exists and meets `condition`.
///
/// Also true if the user is not allowed to read the object. `tminus setup` then leaves the object alone, which is right
/// because such a user cannot create or change it either.
async fn exists_with<K>(
    objects: &Api<K>,
    name: &str,
    condition: impl FnOnce(&K) -> bool,
) -> kube::Result<bool>
where
    K: Clone + DeserializeOwned + Debug,
{
    match objects.get_opt(name).await {
        Ok(Some(object)) => Ok(condition(&object)),
        Ok(None) => Ok(false),
        Err(kube::Error::Api(status)) if status.code == 403 => Ok(true),
        Err(error) => Err(error),
    }
}

fn has_pod_security(namespace: &Namespace) -> bool {
    let labels = namespace.metadata.labels.as_ref();
    labels.is_some_and(|labels| labels.contains_key(POD_SECURITY))
}

fn forbids_pods(quota: &ResourceQuota) -> bool {
    json!(quota)["spec"]["hard"]["pods"] == "0"
}
