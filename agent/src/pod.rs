//! What the agent finds out from its pod, so that manifests need not specify it: the pod's name, and how to reach the
//! API server.

use std::collections::HashSet;
use std::path::Path;
use std::{env, fs};

use anyhow::{Context, Result};
use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use program::TERMINATION_LOG;
use protocol::RunnerName;
use protocol::store::kubernetes;
use serde_json::Value;

/// Where Kubernetes puts the token of the pod's service account.
const TOKEN: &str = "/var/run/secrets/kubernetes.io/serviceaccount/token";

/// Any one sign is enough, because a command can clear the variables, and a manifest can leave out either file.
pub fn is_in_pod() -> bool {
    env::var_os("KUBERNETES_SERVICE_HOST").is_some()
        || Path::new(TOKEN).exists()
        || Path::new(TERMINATION_LOG).exists()
}

/// The name of the pod that this process runs in. `tminus` identifies the runner by that name.
pub fn runner_name() -> Result<RunnerName> {
    let token = fs::read_to_string(TOKEN).context(
        "there is no service-account token: give the pod one (serviceAccountName, automountServiceAccountToken), or --store dir:PATH on one machine",
    )?;
    let name = pod_of_token(&token).context("the service-account token does not name a pod")?;
    Ok(RunnerName::new(name))
}

/// Reads the pod's name from a service-account token. That is a JWT: three parts separated by dots, of which the second
/// contains the claims.
///
/// The third part, the signature, is not checked, because only Kubernetes writes this file.
fn pod_of_token(token: &str) -> Result<String> {
    let encoded_claims = token.split('.').nth(1).context("it is not a JWT")?;
    let json = BASE64_URL_SAFE_NO_PAD.decode(encoded_claims)?;
    let claims: Value = serde_json::from_slice(&json)?;
    let name = claims["kubernetes.io"]["pod"]["name"].as_str();
    Ok(name.context("it is not bound to a pod")?.to_owned())
}

/// Opens the store in this pod's cluster: the ConfigMap and the Leases that the runners and `tminus` use to
/// communicate. `run` is the Job's UID.
pub fn open_store(run: &str) -> Result<kubernetes::Store> {
    // A runner knows only its Job's UID. The store copies the Job's other metadata from the ConfigMap instead.
    let job = None;
    Ok(kubernetes::Store::new(new_client()?, run, job))
}

/// A client for this pod's API server, which shares no connection with any other.
pub fn new_client() -> Result<kube::Client> {
    // Avoid `Config::infer`, because it prefers a kubeconfig, which an image may contain by accident.
    Ok(kubernetes::client(kube::Config::incluster()?)?)
}

/// Whether the container ends with this process. Its parent is then outside the pod, and so has no ID here. That also
/// holds with `shareProcessNamespace`, where it is not process 1.
pub fn is_main_process() -> bool {
    std::os::unix::process::parent_id() == 0
}

/// How many of these variables `enableServiceLinks: false` would remove. For a Service `shop`, their names begin with
/// `SHOP_SERVICE_` or `SHOP_PORT`.
pub fn count_service_variables(names: &[String]) -> usize {
    let mut services: HashSet<&str> = names
        .iter()
        .filter_map(|name| name.strip_suffix("_SERVICE_HOST"))
        .collect();
    // Every pod has those of the API server.
    services.remove("KUBERNETES");
    let is_of_service = |name: &&String| {
        let mut suffixes = name
            .match_indices("_SERVICE")
            .chain(name.match_indices("_PORT"));
        suffixes.any(|(position, _suffix)| services.contains(&name[..position]))
    };
    names.iter().filter(is_of_service).count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_names_its_pod() {
        let claims =
            r#"{"kubernetes.io":{"namespace":"load","pod":{"name":"a-0-b","uid":"1"}},"sub":"x"}"#;
        let token = format!("e30.{}.sig", BASE64_URL_SAFE_NO_PAD.encode(claims));
        assert_eq!(pod_of_token(&token).unwrap(), "a-0-b");
    }

    #[test]
    fn only_the_variables_of_a_namespaces_services_count() {
        for (names, count) in [
            ("A_SERVICE_HOST A_SERVICE_PORT A_SERVICE_PORT_HTTP A_PORT A_PORT_80_TCP_ADDR", 5),
            ("PAY_SERVICE_SERVICE_HOST PAY_SERVICE_PORT PAY_TOKEN", 2),
            ("KUBERNETES_SERVICE_HOST KUBERNETES_PORT DB_PORT PATH", 0),
        ] {
            let names: Vec<_> = names.split(' ').map(str::to_owned).collect();
            assert_eq!(count_service_variables(&names), count, "{names:?}");
        }
    }
}
