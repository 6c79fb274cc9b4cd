//! What happens if the values that the user passes on from this machine cannot have their Secret.

use std::collections::BTreeSet;

use k8s_openapi::api::authorization::v1::{
    ResourceAttributes, SelfSubjectAccessReview, SelfSubjectAccessReviewSpec,
};
use kube::api::PostParams;
use kube::{Api, Client};
use model::Error;
use program::warn_once;
use protocol::store::retry::retry_while_busy;

use super::owned_secret::cure;
use crate::manifest::Manifest;
use crate::manifest::changes::typed_values::TypedValue;

impl Manifest {
    /// If the user may not create a Secret, this leaves the typed values in the Job. It fails if one of them looks
    /// like a secret, or if there are others.
    pub async fn check_right_to_create_secret(&mut self, client: &Client) -> Result<(), Error> {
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

    /// `refusal`: why the API server has refused the Secret of a user who has the right to create one.
    pub(super) fn refusal_of_values(&self, refusal: &str, namespace: &str) -> Error {
        let cure = cure(refusal, namespace);
        let typing = if self.passed_values.is_empty() {
            ""
        } else {
            "write the values out as `-e NAME=VALUE` or `--secret-source mock=KEY=VALUE`, "
        };
        Error::Refused(format!(
            "values such as those of -e go into a Secret, which the cluster refuses: {refusal}. {cure}. Or leave them in \
             the Job, where anyone who can read it sees them: {typing}add `--dry-run > printed.yaml`, and then run \
             `tminus run -f printed.yaml` without these values"
        ))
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
