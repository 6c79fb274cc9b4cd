//! Uploads the [`Package`], the archive with tminus-agent and the script's files, in ConfigMaps. It is split into
//! parts, because a ConfigMap holds at most 1 MiB. These ConfigMaps are deleted at the end of the run.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ObjectMeta, PostParams};
use kube::{Api, Client};
use protocol::store::kubernetes::metadata_from_job;
use protocol::store::retry::retry_while_busy;
use tokio::time::timeout;

use super::Package;
use super::create_objects::DELETED_WITHIN;

impl Package {
    /// Creates the ConfigMaps.
    ///
    /// `job`: the Job that needs them. If it already exists in the cluster, it becomes their owner, so that Kubernetes
    /// deletes them with the Job at the latest.
    pub(super) async fn store(&self, client: &Client, job: &Job) -> kube::Result<()> {
        let maps = Api::<ConfigMap>::default_namespaced(client.clone());
        let options = PostParams::default();
        for (name, content) in self.parts() {
            // The key becomes a file name in the pod. It must be unique, because all parts share one directory.
            let data = BTreeMap::from([(name.clone(), ByteString(content.to_owned()))]);
            let map = ConfigMap {
                metadata: ObjectMeta { name: Some(name), ..metadata_from_job(job) },
                binary_data: Some(data),
                immutable: Some(true),
                ..ConfigMap::default()
            };
            match retry_while_busy(|| maps.create(&options, &map)).await {
                Ok(_) => {}
                // An earlier attempt succeeded, but its response was lost. No one else uses this partly random name.
                Err(kube::Error::Api(status)) if status.is_already_exists() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Deletes the ConfigMaps. Otherwise they would stay as long as the Job, which the user may keep for its logs.
    pub async fn delete(&self, client: &Client) {
        let maps = Api::<ConfigMap>::default_namespaced(client.clone());
        let options = DeleteParams::default();
        let delete_all = async {
            for (name, _content) in self.parts() {
                // This fails if the user cannot delete ConfigMaps. Kubernetes then deletes them with the Job.
                let _ = retry_while_busy(|| maps.delete(&name, &options)).await;
            }
        };
        // Give up if the API server is unreachable, so that this program can exit.
        let _ = timeout(DELETED_WITHIN, delete_all).await;
    }
}
