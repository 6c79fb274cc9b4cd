//! Creates the ConfigMaps with the parts of a [`Package`], and deletes them at the end of the run.

use std::collections::BTreeMap;

use k8s_openapi::ByteString;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, ObjectMeta, PostParams};
use kube::core::response::reason;
use kube::{Api, Client};
use protocol::store::kubernetes::metadata_from_job;
use protocol::store::retry::retry_while_busy;
use tokio::time::timeout;

use super::package::Part;
use crate::manifest::Package;
use crate::manifest::apply::create_objects::DELETE_TIMEOUT;

impl Package {
    /// Creates the ConfigMaps.
    ///
    /// `job`: the Job that needs them. If it already exists in the cluster, it becomes their owner, so that Kubernetes
    /// deletes them with the Job at the latest.
    pub async fn create_config_maps(&self, client: &Client, job: &Job) -> kube::Result<()> {
        let maps = Api::<ConfigMap>::default_namespaced(client.clone());
        let options = PostParams::default();
        for Part { name, content } in self.parts_in_config_maps() {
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
                Err(kube::Error::Api(status)) if status.reason == reason::ALREADY_EXISTS => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Deletes the ConfigMaps. Otherwise they would stay as long as the Job, which the user may keep for its logs.
    pub async fn delete(&self, client: &Client) {
        let parts = self.parts_in_config_maps();
        let names: Vec<_> = parts.into_iter().map(|part| part.name).collect();
        delete_config_maps(client, &names).await;
    }
}

/// Deletes all of them, however long a slow API server takes in total. Gives up if it is unreachable, so that this
/// program can exit. Kubernetes deletes what remains with the Job.
async fn delete_config_maps(client: &Client, names: &[String]) {
    let maps = Api::<ConfigMap>::default_namespaced(client.clone());
    let options = DeleteParams::default();
    for name in names {
        let deletion = retry_while_busy(|| maps.delete(name, &options));
        let Ok(result) = timeout(DELETE_TIMEOUT, deletion).await else {
            return;
        };
        // A refusal is an answer too: the ConfigMap is gone already, or the user may not delete it.
        let has_answered = matches!(result, Ok(_) | Err(kube::Error::Api(_)));
        if !has_answered {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::time::Duration;

    use http::Response;
    use kube::client::Body;
    use serde_json::json;
    use tokio::time::sleep;
    use tower::service_fn;

    use super::*;

    /// A client whose API server answers each request with `code` after `delay`, and the number of requests so far.
    fn client_of_slow_server(delay: Duration, code: u16) -> (Client, Arc<AtomicUsize>) {
        let requests = Arc::new(AtomicUsize::new(0));
        let counter = requests.clone();
        let service = service_fn(move |_request| {
            counter.fetch_add(1, Ordering::Relaxed);
            async move {
                sleep(delay).await;
                let status = json!({"apiVersion": "v1", "kind": "Status", "code": code});
                let body = Body::from(status.to_string().into_bytes());
                Response::builder().status(code).body(body)
            }
        });
        (Client::new(service, "default"), requests)
    }

    #[tokio::test(start_paused = true)]
    async fn all_parts_are_deleted_as_long_as_the_api_server_answers() {
        let names: Vec<_> = (0..20).map(|number| format!("part-{number}")).collect();
        for (seconds, code, expected) in [(0, 200, 20), (5, 200, 20), (5, 404, 20), (3600, 200, 1)]
        {
            let (client, requests) = client_of_slow_server(Duration::from_secs(seconds), code);
            delete_config_maps(&client, &names).await;
            assert_eq!(requests.load(Ordering::Relaxed), expected, "{code} after {seconds} s");
        }
    }
}
