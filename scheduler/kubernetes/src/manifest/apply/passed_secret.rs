//! Creates the Secret with the values that the user passes on from this machine.

use std::collections::BTreeSet;

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use k8s_openapi::api::batch::v1::Job;
use kube::api::PostParams;
use kube::{Api, Client};
use model::Error;
use program::warn_once;
use protocol::store::retry::retry_while_busy;

use super::owned_secret::{create_secret, cure, owned_secret, refusal_in};
use crate::manifest::Manifest;
use crate::manifest::changes::typed_values::{SecretData, TypedValue};

impl Manifest {
    /// If the user may not create a Secret, this leaves the typed values in the Job. It fails if one of them looks
    /// like a secret, or if there are others.
    pub(super) async fn check_right_to_create_secret(
        &mut self,
        client: &Client,
    ) -> Result<(), Error> {
        let needs_secret = !self.passed_values.is_empty() || !self.typed_values.is_empty();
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
        let mut typed_values = self.typed_values.iter();
        if let Some(name) = typed_values.find_map(TypedValue::name_if_confidential) {
            return Err(Error::Refused(format!(
                "the value of `{name}` may be confidential, so it goes into a Secret, but {advice}"
            )));
        }
        warn_once(format!(
            "anyone who can read the Job sees the values of {}. A Secret would hide them, but {advice}",
            self.options_with_typed_values()
        ));
        self.typed_values.clear();
        Ok(())
    }

    /// Such as `--out and -e`.
    fn options_with_typed_values(&self) -> String {
        let options: BTreeSet<_> = self.typed_values.iter().map(TypedValue::option).collect();
        let options: Vec<_> = options.into_iter().collect();
        options.join(" and ")
    }

    /// `job`: the Job as the API server has it.
    pub(super) async fn create_passed_secret(
        &self,
        client: &Client,
        name: &str,
        data: SecretData,
        job: &Job,
    ) -> Result<(), Error> {
        if data.is_empty() {
            return Ok(());
        }
        let secret = owned_secret(name, data, job);
        let Err(error) = create_secret(client, &secret, &PostParams::default()).await else {
            return Ok(());
        };
        let Some(refusal) = refusal_in(&error) else {
            return Err(error.into());
        };
        let has_passed_values = !self.passed_values.is_empty();
        Err(Error::Refused(explain_refusal(
            refusal,
            client.default_namespace(),
            has_passed_values,
        )))
    }
}

/// `message`: why the API server has refused the Secret of a user who has the right to create one.
fn explain_refusal(message: &str, namespace: &str, has_passed_values: bool) -> String {
    let cure = cure(message, namespace);
    let typing = if has_passed_values {
        "write the values out as `-e NAME=VALUE` or `--secret-source mock=KEY=VALUE`, "
    } else {
        ""
    };
    format!(
        "values such as those of -e go into a Secret, which the cluster refuses: {message}. {cure}. Or leave them in \
         the Job, where anyone who can read it sees them: {typing}add `--dry-run > printed.yaml`, and then run \
         `tminus run -f printed.yaml` without these values"
    )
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
