//! Creates the Secret with the values that the user passes on from this machine.
//!
//! It is never read or patched, because the right to patch a Secret returns its content.

use bundle::may_be_secret;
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
use program::warn_once;
use protocol::store::kubernetes::metadata_from_job;
use protocol::store::retry::retry_while_busy;

use crate::manifest::Manifest;
use crate::manifest::changes::typed_values::SecretData;

impl Manifest {
    /// If the user may not create a Secret, this leaves the values of `-e NAME=VALUE` in the Job. It fails if one of them
    /// looks like a secret, or if there are others.
    pub(super) async fn check_right_to_create_secret(
        &mut self,
        client: &Client,
    ) -> Result<(), Error> {
        let needs_secret = !self.passed_values.is_empty() || !self.typed_variables.is_empty();
        if !needs_secret || may_create_secret(client).await? {
            return Ok(());
        }
        let namespace = client.default_namespace();
        let advice = format!(
            "you may not create one in the namespace {namespace}: ask an administrator to run\n  \
             tminus setup -n {namespace} --rights-only | kubectl apply -f -"
        );
        if !self.passed_values.is_empty() {
            return Err(Error::Refused(format!(
                "the values of `-e NAME` and the files of --secret-source go into a Secret, but {advice}"
            )));
        }
        for (name, value) in self
            .typed_variables
            .iter()
            .filter_map(|variable| variable.split_once('='))
        {
            if may_be_secret(name, value) {
                return Err(Error::Refused(format!(
                    "the value of `-e {name}` may be confidential, so it goes into a Secret, but {advice}"
                )));
            }
        }
        warn_once(format!(
            "anyone who can read the Job sees the values of -e. A Secret would hide them, but {advice}"
        ));
        self.typed_variables.clear();
        Ok(())
    }
}

async fn may_create_secret(client: &Client) -> kube::Result<bool> {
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
    Ok(answer.status.is_some_and(|status| status.allowed))
}

/// `job`: the Job as the API server has it. It owns the Secret, so Kubernetes deletes both together.
pub(super) async fn create_secret(
    client: &Client,
    name: &str,
    data: SecretData,
    job: &Job,
) -> kube::Result<()> {
    if data.is_empty() {
        return Ok(());
    }
    let entries = data
        .into_iter()
        .map(|(key, value)| (key, ByteString(value)));
    let secret = Secret {
        metadata: ObjectMeta { name: Some(name.to_owned()), ..metadata_from_job(job) },
        data: Some(entries.collect()),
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
