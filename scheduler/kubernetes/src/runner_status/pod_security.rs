//! Gives advice on a pod that the namespace's PodSecurity level forbids.

/// Adds advice to a message such as `… violates PodSecurity "restricted:latest": …`. Returns other messages unchanged.
pub fn with_advice(message: String, namespace: &str) -> String {
    if !message.contains("violates PodSecurity") {
        return message;
    }
    format!(
        "{message}: add these settings to the manifest, or have an administrator allow such pods with `tminus setup -n {namespace} --pod-security baseline | kubectl apply -f -`"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_messages_about_pod_security_get_the_advice() {
        let quota = "exceeded quota: small";
        assert_eq!(with_advice(quota.to_owned(), "shop"), quota);

        let forbidden = "violates PodSecurity \"restricted:latest\"";
        let message = with_advice(forbidden.to_owned(), "shop");
        assert!(message.contains("tminus setup -n shop --pod-security baseline"), "{message}");
    }
}
