//! Creates the Secret with the values that the user passes on from this machine.
//!
//! It is never read or patched, because the right to patch a Secret returns its content.

use k8s_openapi::ByteString;
use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, PostParams};
use kube::core::response::reason;
use kube::{Api, Client};
use model::Error;
use protocol::store::kubernetes::metadata_from_job;
use protocol::store::retry::retry_while_busy;

use crate::manifest::Manifest;

impl Manifest {
    /// Fails if the Job needs a Secret, and the user may not create one.
    pub(super) async fn check_right_to_create_secret(&self, client: &Client) -> Result<(), Error> {
        if self.passed_values.is_empty() {
            return Ok(());
        }
        let namespace = client.default_namespace();
        let action = ResourceAttributes {
            namespace: Some(namespace.to_owned()),
            verb: Some("create".to_owned()),
            resource: Some("secrets".to_owned()),
            ..ResourceAttributes::default()
        };
        let question = SelfSubjectAccessReview {
            spec: SelfSubjectAccessReviewSpec {
                resource_attributes: Some(action),
                ..SelfSubjectAccessReviewSpec::default()
            },
            ..SelfSubjectAccessReview::default()
        };
        let reviews = Api::<SelfSubjectAccessReview>::all(client.clone());
        let options = PostParams::default();
        let answer = retry_while_busy(|| reviews.create(&options, &question)).await?;
        if answer.status.is_some_and(|status| status.allowed) {
            return Ok(());
        }
        Err(Error::Refused(format!(
            "the values of `-e NAME` and --secret-source go into a Secret, but you may not create one in the namespace \
             {namespace}: ask an administrator to run\n  tminus setup -n {namespace} --rights-only | kubectl apply -f -"
        )))
    }

    /// `job`: the Job as the API server has it. It owns the Secret, so Kubernetes deletes both together.
    pub(super) async fn create_secret(
        &self,
        client: &Client,
        name: &str,
        job: &Job,
    ) -> kube::Result<()> {
        if self.passed_values.is_empty() {
            return Ok(());
        }
        let data = self
            .passed_values
            .iter()
            .map(|(key, value)| (key.clone(), ByteString(value.clone())));
        let secret = Secret {
            metadata: ObjectMeta { name: Some(name.to_owned()), ..metadata_from_job(job) },
            data: Some(data.collect()),
            immutable: Some(true),
            ..Secret::default()
        };
        let secrets = Api::<Secret>::default_namespaced(client.clone());
        let options = PostParams::default();
        match retry_while_busy(|| secrets.create(&options, &secret)).await {
            Ok(_) => Ok(()),
            // An earlier attempt succeeded, but its response was lost. No one else uses this partly random name.
            Err(kube::Error::Api(status)) if status.reason == reason::ALREADY_EXISTS => Ok(()),
            Err(error) => Err(error),
        }
    }
}
