//! Turns a kubeconfig's context into the settings for a client, as kubectl does.
//!
//! This is not left to the kube crate, because it fails on any entry of `NO_PROXY` that it cannot parse, lets
//! `NO_PROXY` overrule the kubeconfig's own proxy, and takes an empty text for a value.

use http::Uri;
use kube::Config;
use kube::config::{AuthInfo, Cluster, Context, ExecAuthCluster, Kubeconfig};
use model::Error;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::access::proxy::proxy_for;

pub fn config_of_context(kubeconfig: &Kubeconfig, name: &str) -> Result<Config, Error> {
    let Some(context) = find_context(kubeconfig, name) else {
        return Err(no_cluster(&format!(
            "the kubeconfig has no context {name}. `kubectl config get-contexts` lists the contexts"
        )));
    };
    let Some(cluster) = find_cluster(kubeconfig, &context.cluster) else {
        return Err(no_cluster(&format!(
            "the context {name} names the cluster {:?}, which is not in the kubeconfig",
            context.cluster
        )));
    };
    // kubectl sends anonymous requests if the user is missing.
    let mut user = find_user(kubeconfig, &context).unwrap_or_default();
    // This reads the certificate authority, whether it is in the kubeconfig or in a file of its own.
    let loaded_cluster =
        ExecAuthCluster::try_from(&cluster).map_err(|error| no_cluster(&error.to_string()))?;

    let Some(mut server) = cluster.server else {
        return Err(no_cluster("the cluster in the kubeconfig has no server"));
    };
    if !server.contains("://") {
        // kubectl then uses plain HTTP, as for `kubectl proxy`, and keeps the credentials to itself.
        server = format!("http://{server}");
        user = AuthInfo::default();
    }

    let mut config = Config::new(parse_server(&server)?);
    if let Some(namespace) = context.namespace {
        config.default_namespace = namespace;
    }
    if let Some(pem) = &loaded_cluster.certificate_authority_data {
        config.root_cert = Some(certificates_in(pem)?);
    }
    config.accept_invalid_certs = cluster.insecure_skip_tls_verify == Some(true);
    config.tls_server_name = cluster.tls_server_name;
    config.proxy_url = proxy_for(&config.cluster_url, cluster.proxy_url)?;
    if let Some(plugin) = &mut user.exec
        && plugin.provide_cluster_info
    {
        plugin.cluster = Some(loaded_cluster);
    }
    config.auth_info = user;
    Ok(config)
}

pub fn find_context(kubeconfig: &Kubeconfig, name: &str) -> Option<Context> {
    let entry = kubeconfig
        .contexts
        .iter()
        .find(|entry| entry.name == name)?;
    Some(without_empty_texts(entry.context.as_ref()?))
}

fn find_cluster(kubeconfig: &Kubeconfig, name: &str) -> Option<Cluster> {
    let entry = kubeconfig
        .clusters
        .iter()
        .find(|entry| entry.name == name)?;
    Some(without_empty_texts(entry.cluster.as_ref()?))
}

fn find_user(kubeconfig: &Kubeconfig, context: &Context) -> Option<AuthInfo> {
    let name = context.user.as_ref()?;
    let entry = kubeconfig
        .auth_infos
        .iter()
        .find(|entry| entry.name == *name)?;
    Some(without_empty_texts(entry.auth_info.as_ref()?))
}

/// For kubectl, a field with an empty text is not set. Templates leave such fields behind, and so does
/// `kubectl config set-context --current --namespace=`.
fn without_empty_texts<T: Clone + Serialize + DeserializeOwned>(entry: &T) -> T {
    let Ok(Value::Object(mut fields)) = serde_json::to_value(entry) else {
        return entry.clone();
    };
    fields.retain(|_name, value| value != "");
    // This fails if a required field is empty, which the caller then reports.
    serde_json::from_value(Value::Object(fields)).unwrap_or_else(|_required| entry.clone())
}

fn parse_server(url: &str) -> Result<Uri, Error> {
    url.parse()
        .map_err(|error| no_cluster(&format!("the server in the kubeconfig is not a URL: {error}")))
}

fn certificates_in(pem: &[u8]) -> Result<Vec<Vec<u8>>, Error> {
    // Like kubectl, skip a damaged certificate in a bundle.
    let certificates: Vec<_> = CertificateDer::pem_slice_iter(pem)
        .flatten()
        .map(|certificate| certificate.to_vec())
        .collect();
    if certificates.is_empty() {
        return Err(no_cluster("the kubeconfig's certificate authority has no PEM certificate"));
    }
    Ok(certificates)
}

pub fn no_cluster(why: &str) -> Error {
    Error::NoCluster(why.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn config(cluster: &str, user: &str) -> Result<Config, Error> {
        let yaml = format!(
            "contexts: [{{name: a, context: {{cluster: a, user: a, namespace: ''}}}}]\n\
             clusters: [{{name: a, cluster: {{{cluster}}}}}]\n\
             users: [{{name: a, user: {{{user}}}}}]"
        );
        config_of_context(&Kubeconfig::from_yaml(&yaml).unwrap(), "a")
    }

    #[test]
    fn a_server_without_a_scheme_gets_plain_http_and_no_credentials() {
        for (cluster, url, has_token) in [
            ("server: 'localhost:8001'", "http://localhost:8001/", false),
            ("server: 'https://localhost/k8s/a'", "https://localhost/k8s/a", true),
        ] {
            let config = config(cluster, "token: secret").unwrap();
            assert_eq!(config.cluster_url.to_string(), url);
            assert_eq!(config.auth_info.token.is_some(), has_token, "{cluster}");
        }
    }

    #[test]
    fn an_empty_text_is_not_a_value() {
        let cluster = "server: 'https://localhost', proxy-url: '', tls-server-name: '', certificate-authority-data: ''";
        let user =
            "token: '', client-key-data: secret, exec: {command: login, provideClusterInfo: true}";
        let config = config(cluster, user).unwrap();
        assert_eq!(config.default_namespace, "default");
        assert_eq!(config.proxy_url, None);
        assert_eq!(config.tls_server_name, None);
        assert_eq!(config.root_cert, None);
        assert!(config.auth_info.token.is_none());
        assert!(config.auth_info.client_key_data.is_some());
        assert!(
            config
                .auth_info
                .exec
                .is_some_and(|plugin| plugin.cluster.is_some())
        );
    }
}
