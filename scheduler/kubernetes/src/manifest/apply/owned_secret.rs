//! Creates a Secret that a Job owns, and says what to do if the cluster refuses it.
//!
//! It is never read or patched, because the right to patch a Secret returns its content.

use std::time::Duration;

use k8s_openapi::ByteString;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Secret;
use kube::api::{ObjectMeta, PostParams};
use kube::core::response::reason;
use kube::{Api, Client};
use protocol::store::kubernetes::metadata_from_job;
use protocol::store::retry::retry_while_busy;
use tokio::time::{Instant, sleep};

use crate::manifest::changes::typed_values::SecretData;

/// How long Kubernetes may take to delete the Secrets of a Job that was just replaced, and to update their quota.
const QUOTA_TIMEOUT: Duration = Duration::from_secs(10);
const QUOTA_POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What keeps a Secret from being created.
#[derive(Debug, PartialEq)]
enum Obstacle {
    MissingRight,
    QuotaOfZero,
    FullQuota,
    Policy,
}

impl Obstacle {
    /// Only the API server's message tells them apart.
    fn from_message(message: &str) -> Self {
        // Such as `exceeded quota: few, requested: secrets=1, used: secrets=5, limited: secrets=5`.
        let is_quota = message.contains("exceeded quota");
        if is_quota && message.contains("secrets=0") {
            Self::QuotaOfZero
        } else if is_quota {
            Self::FullQuota
        } else if message.contains(r#"cannot create resource "secrets""#) {
            Self::MissingRight
        } else {
            Self::Policy
        }
    }
}

/// `job`: the Job as the API server has it. It owns the Secret, so Kubernetes deletes both together.
pub fn owned_secret(name: &str, data: SecretData, job: &Job) -> Secret {
    let entries = data
        .into_iter()
        .map(|(key, value)| (key, ByteString(value)));
    Secret {
        metadata: ObjectMeta { name: Some(name.to_owned()), ..metadata_from_job(job) },
        data: Some(entries.collect()),
        immutable: Some(true),
        ..Secret::default()
    }
}

pub async fn create_secret(client: &Client, secret: &Secret) -> kube::Result<()> {
    let options = PostParams::default();
    let secrets = Api::<Secret>::default_namespaced(client.clone());
    let began = Instant::now();
    loop {
        let error = match retry_while_busy(|| secrets.create(&options, secret)).await {
            Ok(_) => return Ok(()),
            // An earlier attempt succeeded, but its response was lost. No one else uses this partly random name.
            Err(kube::Error::Api(status)) if status.reason == reason::ALREADY_EXISTS => {
                return Ok(());
            }
            Err(error) => error,
        };
        if !refusal_in(&error).is_some_and(is_full_quota) || began.elapsed() > QUOTA_TIMEOUT {
            return Err(error);
        }
        sleep(QUOTA_POLL_INTERVAL).await;
    }
}

/// The API server's message, if a missing right, a quota or a policy has caused the error.
pub fn refusal_in(error: &kube::Error) -> Option<&str> {
    let kube::Error::Api(status) = error else {
        return None;
    };
    // An admission policy refuses with any code, and so does a webhook that is out of order.
    let is_from_policy = status.message.contains("denied") || status.message.contains("webhook");
    (status.code == 403 || is_from_policy).then_some(status.message.as_str())
}

/// Whether a message from [`refusal_in`] says that there would be room without the Secrets that exist.
pub fn is_full_quota(refusal: &str) -> bool {
    Obstacle::from_message(refusal) == Obstacle::FullQuota
}

/// What to do about a message from [`refusal_in`].
pub fn cure(refusal: &str, namespace: &str) -> String {
    match Obstacle::from_message(refusal) {
        Obstacle::MissingRight => format!(
            "Ask an administrator to run `tminus setup -n {namespace} --rights-only | kubectl apply -f -`"
        ),
        Obstacle::QuotaOfZero => {
            format!("Ask an administrator to raise that quota: `kubectl edit quota -n {namespace}`")
        }
        Obstacle::FullQuota => format!(
            "Finished Jobs keep their Secrets: list them with `kubectl get jobs -n {namespace}`, and delete old ones, \
             or raise that quota with `kubectl edit quota -n {namespace}`"
        ),
        Obstacle::Policy => "Ask an administrator to allow it".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    #[test]
    fn each_refusal_has_its_cure_and_a_busy_api_server_refuses_nothing() {
        for (code, message, expected) in [
            (403, r#"User "ci" cannot create resource "secrets""#, Some("--rights-only")),
            (403, "exceeded quota: a, limited: count/secrets=0", Some("to raise that quota")),
            (403, "exceeded quota: a, limited: secrets=10", Some("delete old ones")),
            (422, "ValidatingAdmissionPolicy 'a' denied request", Some("to allow it")),
            (500, r#"failed calling webhook "a""#, Some("to allow it")),
            (404, r#"namespaces "shop" not found"#, None),
            (429, "too many requests", None),
        ] {
            let error = kube::Error::Api(Status::failure(message, "").with_code(code).boxed());
            let advice = refusal_in(&error).map(|refusal| cure(refusal, "shop"));
            assert_eq!(advice.is_some(), expected.is_some(), "{message}");
            assert!(
                advice
                    .unwrap_or_default()
                    .contains(expected.unwrap_or_default()),
                "{message}"
            );
        }
    }
}
