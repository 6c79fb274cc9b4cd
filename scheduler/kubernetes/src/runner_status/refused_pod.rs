//! Explains why a Job cannot create a pod, and whether a retry can succeed without a change. Kubernetes has no codes
//! for these reasons, only messages.

use std::collections::BTreeMap;

use model::{Status, Stuck};

use super::waiting_because;
use crate::parse_quantity;

/// The relative rounding error allowed when comparing with a quota. Without it, three pods with 0.1 CPUs each would
/// exceed a quota of 0.3, because of floating-point arithmetic.
const ROUNDING_TOLERANCE: f64 = 1e-9;

/// The status of a runner whose pod the API server rejected.
///
/// - `message`: from the Job's event, such as `Error creating: pods "load-0-abcde" is forbidden: exceeded quota: …`.
/// - `number`: the pod's number in the Job, starting at 1. A quota needs room for this pod and the ones before it.
pub fn refused_pod_status(message: &str, number: usize) -> Status {
    let why = without_pod_name(message);
    if has_wrong_resources(why) {
        return needs_change(format!(
            "{why}: set them with --requests and --limits of `tminus run`"
        ));
    }
    if why.contains("exceeded quota") {
        if is_quota_large_enough(why, number) {
            // Other Jobs' pods are using the quota now. They may end and make room.
            return waiting_because(why.to_owned());
        }
        return needs_change(format!(
            "{why}: that is not enough for all runners. Lower their --requests and --limits, or use fewer --runners"
        ));
    }
    // Search the whole message here, because `without_pod_name` may have removed the word `forbidden`.
    let is_refused_for_good = is_refusal(message) && !is_temporary(why);
    if is_refused_for_good {
        needs_change(why.to_owned())
    } else {
        waiting_because(why.to_owned())
    }
}

/// The reason in a `message` as above, if a rule forbids the pod for good, and speaks of Secrets.
pub fn refusal_of_pod_with_secret(message: &str) -> Option<String> {
    let why = without_pod_name(message);
    let is_for_good = matches!(refused_pod_status(message, 1), Status::Stuck(_));
    (is_for_good && why.to_lowercase().contains("secret")).then(|| why.to_owned())
}

fn needs_change(why: String) -> Status {
    Status::Stuck(Stuck::NeedsChange(why))
}

/// Whether the pod lacks requests or limits that a ResourceQuota requires, or has values that a LimitRange forbids.
fn has_wrong_resources(message: &str) -> bool {
    // For example, `failed quota: small: must specify limits.cpu`.
    let is_from_quota = message.contains("must specify");
    // For example, `maximum cpu usage per Container is 1`.
    let is_from_limit_range =
        message.contains(" usage per ") || message.contains(" request ratio per ");
    is_from_quota || is_from_limit_range
}

/// Whether a rule forbids the pod, or something that it needs does not exist. Any other message is about a problem in
/// the cluster, such as a server that does not respond.
fn is_refusal(message: &str) -> bool {
    let refusals = ["forbidden", "denied the request", "is invalid", "not found"];
    refusals.iter().any(|refusal| message.contains(refusal))
}

/// Whether a retry may succeed without any change, even if the message looks like a refusal.
fn is_temporary(why: &str) -> bool {
    // The API server has only just learned of the quota, and does not know yet how much of it is used.
    let is_quota_new = why.contains("status unknown for quota");
    let is_webhook_unreachable = why.contains("failed calling webhook");
    is_quota_new || is_webhook_unreachable
}

/// Removes the start of the message, which names the pod. The Job uses a new name for each attempt, so the same problem
/// would look like a new one each time.
fn without_pod_name(message: &str) -> &str {
    match message.split_once(" is forbidden: ") {
        Some((_pod, why)) => why,
        None => message.trim_start_matches("Error creating: "),
    }
}

/// Whether a quota would have room for `pods` pods of this Job if nothing else used the quota.
///
/// `message`: `exceeded quota: small, requested: limits.cpu=2,pods=1, used: limits.cpu=2, limited: limits.cpu=3`
fn is_quota_large_enough(message: &str, pods: usize) -> bool {
    let requested = amounts_after(message, "requested: ");
    let quota = amounts_after(message, "limited: ");
    for (resource, amount_of_one_pod) in requested {
        let amount_of_all_pods = amount_of_one_pod * pods as f64;
        if let Some(limit) = quota.get(resource)
            && amount_of_all_pods > limit * (1.0 + ROUNDING_TOLERANCE)
        {
            return false;
        }
    }
    true
}

/// Parses the amounts after a label in a message, such as `limits.cpu=2,pods=1` after `requested: `.
fn amounts_after<'a>(message: &'a str, label: &str) -> BTreeMap<&'a str, f64> {
    let Some((_before, after)) = message.split_once(label) else {
        return BTreeMap::new();
    };
    // The amounts are separated by commas only. The next label comes after a comma and a space.
    let list = after.split(", ").next().unwrap_or_default();
    list.split(',')
        .filter_map(|amount| amount.split_once('='))
        .filter_map(|(resource, quantity)| Some((resource, parse_quantity(quantity)?)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_refusal_that_speaks_of_secrets_is_blamed_on_them() {
        let pod = r#"Error creating: pods "secrets-0-x7k2p" is forbidden:"#;
        let webhook = r#"Error creating: admission webhook "a" denied the request:"#;
        for (message, expected) in [
            (format!("{pod} the policy 'a' denied request: do not mount Secrets"), true),
            (format!("{webhook} spec.volumes[2].projected.sources[0].secret is set"), true),
            (format!("{pod} violates PodSecurity"), false),
            (format!("{webhook} no limits"), false),
            (r#"Error creating: failed calling webhook "secrets": EOF"#.to_owned(), false),
        ] {
            assert_eq!(refusal_of_pod_with_secret(&message).is_some(), expected, "{message}");
        }
    }

    #[test]
    fn a_pod_that_can_never_be_created_is_told_from_one_that_has_to_wait() {
        let pod = r#"Error creating: pods "load-2-x7k2p" is forbidden: "#;
        let quota = "exceeded quota: small, requested: limits.cpu=100m,pods=1, used: limits.cpu=300m,pods=3, \
                     limited: limits.cpu=300m,pods=5";
        let policy = r#"Error creating: admission webhook "validate.kyverno.svc-fail" denied the request: no limits"#;
        for (message, number, expected_text, needs_change) in [
            (format!("{pod}{quota}"), 3, "exceeded quota: small", false),
            (format!("{pod}{quota}"), 4, "--limits", true),
            (
                format!("{pod}failed quota: q: must specify limits.cpu for: k6"),
                1,
                "--limits",
                true,
            ),
            (
                format!("{pod}status unknown for quota: q, resources: pods"),
                1,
                "unknown",
                false,
            ),
            (format!("{pod}violates PodSecurity \"baseline:latest\""), 1, "violates", true),
            (
                format!("{pod}maximum cpu usage per Container is 1, but limit is 2"),
                1,
                "--limits",
                true,
            ),
            (
                format!("{pod}no PriorityClass with name high was found"),
                1,
                "no Priority",
                true,
            ),
            (policy.to_owned(), 1, "kyverno", true),
            (
                "Error creating: Internal error occurred: failed calling webhook \"a\": EOF"
                    .to_owned(),
                1,
                "Internal error",
                false,
            ),
        ] {
            let status = refused_pod_status(&message, number);
            assert!(status.to_string().contains(expected_text), "{status}");
            assert!(!status.to_string().contains("x7k2p"), "{status}");
            assert_eq!(matches!(status, Status::Stuck(_)), needs_change, "{status}");
        }
    }
}
