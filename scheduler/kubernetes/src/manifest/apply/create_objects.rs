//! Creates the objects of a load test in a cluster: the Job, the user's other objects, and the [`Package`], a set of
//! ConfigMaps and Secrets that brings tminus-agent and the script's files into the pods.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams,
    ValidationDirective,
};
use kube::discovery::{Scope, pinned_kind};
use kube::error::DiscoveryError;
use kube::{Api, Client, Resource, ResourceExt};
use model::{Error, check};
use program::warn_once;
use protocol::store::kubernetes::in_short;
use protocol::store::retry::retry_while_busy;
use serde_json::{Value, json};
use tokio::time::timeout;

use super::field_owners::{OWNER, take_over_fields};
use super::job_secrets::JobSecrets;
use super::old_job::still_runs;
use super::try_secrets::{explain_refusal, refusal_of_first_pod};
use crate::manifest::changes::pull_secrets::add_pull_secrets;
use crate::manifest::{Manifest, Package, check_namespace};
use crate::parse_errors::describe_type_error;
use crate::{ClusterOptions, job_objects};

/// How long this program tries to delete one object that it created. It stays if the API server is unreachable.
pub const DELETE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the pods of a Job in a queue wait for the script's files. On a slow uplink, the largest take 5 minutes.
const UPLOAD_DEADLINE: Duration = Duration::from_mins(10);

/// Why a Job was not created, or was deleted again.
pub enum CreationError {
    /// The script's files cannot be in Secrets, for this reason. ConfigMaps may still work.
    FilesRefused(String),
    Other(Error),
}

impl<T: Into<Error>> From<T> for CreationError {
    fn from(error: T) -> Self {
        Self::Other(error.into())
    }
}

/// Who lets a new Job create its pods.
#[derive(Clone, Copy, PartialEq)]
enum Starter {
    ThisProgram,
    /// A queue, or the user.
    Others,
}

impl Manifest {
    /// Fails if an object names a different namespace than `-n`, like `kubectl apply`. Cluster-scoped objects are
    /// exempt, and only the API server knows which kinds those are.
    ///
    /// `namespace`: the value of `-n`.
    pub async fn check_namespaces(&self, client: &Client, namespace: &str) -> Result<(), Error> {
        for object in &self.other_objects {
            let Err(mistake) = check_namespace(object, namespace) else {
                continue;
            };
            match find_resource(client, &read_object(object)?).await {
                Ok((_resource, Scope::Namespaced)) => return Err(mistake),
                Ok((_resource, Scope::Cluster)) => {}
                // The cluster does not know this kind, so the object will not be created anyway.
                Err(Error::UnknownKind { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Creates the Job and everything that it needs.
    ///
    /// - `cluster`: the user's `--context` and `-n`, which error messages repeat in the commands that they suggest.
    /// - `package`: brings the agent into the pods. `None` if the Job's images contain one.
    pub async fn create(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        package: Option<&Package>,
    ) -> Result<(), CreationError> {
        // Create the Job last, because its pods may need the other objects, such as a service account or a ConfigMap.
        for object in &self.other_objects {
            match apply(client, object).await {
                // Charts often contain objects for software that not every cluster has, such as a Prometheus operator.
                Err(error @ Error::UnknownKind { .. }) => {
                    warn_once(format!("{error}. The test runs without this object"));
                }
                Err(error) => return Err(error.into()),
                Ok(()) => {}
            }
        }
        // Create the permissions of the runners' service account, if they are missing.
        self.apply_rbac(client).await?;
        let (mut job, secrets) = self.job_with_secrets(package);
        // The runners use their own service account, so they would lack the pull secrets of the account `default`.
        add_pull_secrets(client, &mut job).await;
        if package.is_none() && secrets.is_empty() {
            return Ok(self.create_job(client, cluster, &job).await?);
        }

        let completed = if is_started_by_others(&self.typed_job()?) {
            if has_files_in_secrets(package) {
                // A queue may start the Job at once. Its pods then wait for the Secrets, but must not keep their place
                // in the queue forever if this program is killed.
                job["spec"]["activeDeadlineSeconds"] = json!(UPLOAD_DEADLINE.as_secs());
            }
            match package {
                Some(package) => {
                    self.create_after_package(client, cluster, &job, package)
                        .await?
                }
                None => self.create_job(client, cluster, &job).await?,
            }
            self.complete(client, cluster, secrets, package, Starter::Others)
                .await
        } else {
            // Create the Job first, because its Secrets and ConfigMaps need its UID to name it as their
            // owner. Keep it suspended until they exist, so that no pod starts without them.
            job["spec"]["suspend"] = json!(true);
            self.create_job(client, cluster, &job).await?;
            self.complete(client, cluster, secrets, package, Starter::ThisProgram)
                .await
        };
        if completed.is_err() {
            self.delete_job(client).await;
        }
        completed
    }

    /// `job`: `self.job` with the changes for this cluster, such as its pull secrets.
    async fn create_job(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        job: &Value,
    ) -> Result<(), Error> {
        let Err(error) = apply(client, job).await else {
            return Ok(());
        };
        // `run` has already deleted any old Job with this name. If there is one now, a concurrent `run` created it, and
        // the API server rejected this Job as an invalid change to that one.
        let jobs = Api::<Job>::default_namespaced(client.clone());
        if matches!(error, Error::InvalidObject(_))
            && let Ok(Some(job_of_other_run)) = retry_while_busy(|| jobs.get_opt(self.name())).await
        {
            return Err(still_runs(&job_of_other_run, cluster));
        }
        Err(error)
    }

    /// Creates a Job that stays suspended until a queue such as Kueue starts it. The package's ConfigMaps have to
    /// exist first, because the queue may start the Job at once.
    async fn create_after_package(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        job: &Value,
        package: &Package,
    ) -> Result<(), Error> {
        let creation = async {
            package
                .create_config_maps(client, &self.typed_job()?)
                .await?;
            self.create_job(client, cluster, job).await
        };
        if let Err(error) = creation.await {
            // No Job owns the ConfigMaps, so Kubernetes would never delete them.
            package.delete(client).await;
            return Err(error);
        }

        // Make the Job their owner, so that Kubernetes cleans up if this program is killed. Errors are ignored,
        // because this program normally deletes them itself at the end of the run.
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let Ok(created_job) = retry_while_busy(|| jobs.get(self.name())).await else {
            return Ok(());
        };
        let owner = created_job.owner_ref(&());
        let change = Patch::Merge(json!({"metadata": {"ownerReferences": [owner]}}));
        let config_maps = Api::<ConfigMap>::default_namespaced(client.clone());
        let options = PatchParams::default();
        for part in package.parts_in_config_maps() {
            let _ = retry_while_busy(|| config_maps.patch(&part.name, &options, &change)).await;
        }
        Ok(())
    }

    /// Gives the new Job what it still lacks, and then lets it create its pods. Its Secrets must come after it, because
    /// a pipeline could neither give them their owner later, nor delete them.
    async fn complete(
        &self,
        client: &Client,
        cluster: &ClusterOptions,
        secrets: JobSecrets,
        package: Option<&Package>,
        starter: Starter,
    ) -> Result<(), CreationError> {
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let job = retry_while_busy(|| jobs.get(self.name())).await?;
        let has_files = has_files_in_secrets(package);
        self.create_secrets(client, cluster, secrets, &job, has_files)
            .await?;

        if starter == Starter::ThisProgram {
            if let Some(package) = package {
                package.create_config_maps(client, &job).await?;
            }
            // The manifest named no queue, but Kueue may have put the Job into a default one. Only Kueue may resume it then.
            if job_objects::queue(&job).is_none() {
                self.change_job(client, json!({"suspend": false})).await?;
            }
        } else if has_files {
            self.change_job(client, json!({"activeDeadlineSeconds": null}))
                .await?;
        }

        if has_files && let Some(refusal) = refusal_of_first_pod(client, &job).await {
            let why = explain_refusal(&refusal, cluster, client.default_namespace());
            return Err(CreationError::FilesRefused(why));
        }
        Ok(())
    }

    async fn change_job(&self, client: &Client, spec: Value) -> kube::Result<()> {
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let change = Patch::Merge(json!({"spec": spec}));
        let options = PatchParams::default();
        retry_while_busy(|| jobs.patch(self.name(), &options, &change)).await?;
        Ok(())
    }

    /// Deletes a Job that is no longer needed, or that did not get its package and would stay suspended forever.
    pub async fn delete_job(&self, client: &Client) {
        let jobs = Api::<Job>::default_namespaced(client.clone());
        let options = DeleteParams::background();
        let deletion = retry_while_busy(|| jobs.delete(self.name(), &options));
        // If this fails, the user can replace the Job with `run --replace`.
        let _ = timeout(DELETE_TIMEOUT, deletion).await;
    }
}

/// Whether a queue or the user decides when the Job starts, so that this program must not resume it.
fn is_started_by_others(job: &Job) -> bool {
    job_objects::is_suspended(job) || job_objects::queue(job).is_some()
}

fn has_files_in_secrets(package: Option<&Package>) -> bool {
    package.is_some_and(|package| package.in_secrets.is_some())
}

/// Creates or changes an object as `kubectl apply --server-side` does.
pub async fn apply(client: &Client, object: &Value) -> Result<(), Error> {
    let mut object = read_object(object)?;
    let (resource, scope) = find_resource(client, &object).await?;
    // An empty namespace counts as none.
    let own_namespace = object.namespace().filter(|name| !name.is_empty());
    let namespace = own_namespace
        .as_deref()
        .unwrap_or(client.default_namespace());
    let api: Api<DynamicObject> = match scope {
        Scope::Cluster => Api::all_with(client.clone(), &resource),
        Scope::Namespaced => Api::namespaced_with(client.clone(), namespace, &resource),
    };
    // Without this step, fields from an earlier `kubectl apply` would stay even if the manifest no longer has them.
    take_over_fields(&api, &mut object).await?;

    // `OWNER` is the field manager's name. With `force`, the API server also changes fields that another manager set.
    let mut options = PatchParams::apply(OWNER).force();
    // With `Strict`, it rejects unknown fields.
    options.field_validation = Some(ValidationDirective::Strict);
    let name = object.name_any();
    let patch = Patch::Apply(&object);
    match retry_while_busy(|| api.patch(&name, &options, &patch)).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if status.code == 403 => Err(Error::Refused(status.message)),
        Err(kube::Error::Api(status)) if status.code == 400 || status.code == 422 => {
            Err(Error::InvalidObject(status.message))
        }
        Err(error) => Err(error.into()),
    }
}

/// Reads an object that has an apiVersion, a kind and a name.
fn read_object(object: &Value) -> Result<DynamicObject, Error> {
    let object: DynamicObject = serde_json::from_value(object.clone())
        .map_err(describe_type_error)
        .map_err(|why| Error::Usage(format!("this is not a Kubernetes object: {why}")))?;
    let is_complete = object.metadata.name.is_some() && object.types.is_some();
    check(is_complete, "an object in the manifest has no apiVersion, kind or name")?;
    Ok(object)
}

/// Asks the API server for the path of this kind of object, and whether such objects belong to a namespace.
async fn find_resource(
    client: &Client,
    object: &DynamicObject,
) -> Result<(ApiResource, Scope), Error> {
    let types = object.types.clone().unwrap_or_default();
    let name = object.name_any();
    let kind = GroupVersionKind::try_from(&types)
        .map_err(|error| Error::Usage(format!("the {} {name}: {error}", types.kind)))?;
    match retry_while_busy(|| pinned_kind(client, &kind)).await {
        Ok((resource, capabilities)) => Ok((resource, capabilities.scope)),
        Err(error) if is_kind_missing(&error) => {
            Err(Error::UnknownKind { kind: kind.kind, name, api: types.api_version })
        }
        Err(error) => {
            let why = in_short(&error);
            Err(Error::Cluster(format!("the {} {name} cannot be created: {why}", kind.kind)))
        }
    }
}

/// Whether the API server does not know a kind: it lacks the API version, or the kind in that version.
fn is_kind_missing(error: &kube::Error) -> bool {
    match error {
        kube::Error::Api(status) => status.code == 404,
        kube::Error::Discovery(DiscoveryError::MissingKind(_)) => true,
        _ => false,
    }
}
