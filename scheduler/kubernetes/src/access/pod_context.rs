//! A context without a cluster, as Jenkins' `withKubeConfig` writes it if it gets no credentials. In a pod, kubectl
//! then uses the pod's own cluster and service account.
//!
//! kubectl does the same with many a broken kubeconfig. tminus does not, because the test would run in the wrong cluster.

use kube::config::{Context, Kubeconfig};
use serde_json::{Value, json};

use crate::access::context_config::find_context;

/// Parses a kubeconfig that has only contexts. kube rejects those that lack the field `cluster`.
pub fn parse_contexts_only(yaml: &str) -> Option<Kubeconfig> {
    let mut document: Value = serde_saphyr::from_str(yaml).ok()?;
    for entry in document.get_mut("contexts")?.as_array_mut()? {
        let context = entry.get_mut("context")?.as_object_mut()?;
        context.entry("cluster").or_insert(json!(""));
    }
    let kubeconfig = serde_json::from_value(document).ok()?;
    has_only_contexts(&kubeconfig).then_some(kubeconfig)
}

/// Returns this context if it means the pod's own cluster: nothing in the kubeconfig points to another one.
pub fn find_pod_context(kubeconfig: &Kubeconfig, name: &str) -> Option<Context> {
    let context = find_context(kubeconfig, name)?;
    let names_user = context.user.as_ref().is_some_and(|user| !user.is_empty());
    // An unknown field may be a misspelt `cluster`.
    let may_name_cluster = !context.cluster.is_empty() || !context.other.is_empty();
    let means_pod = has_only_contexts(kubeconfig) && !names_user && !may_name_cluster;
    means_pod.then_some(context)
}

fn has_only_contexts(kubeconfig: &Kubeconfig) -> bool {
    kubeconfig.clusters.is_empty() && kubeconfig.auth_infos.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_context_means_the_pod_only_if_nothing_points_elsewhere() {
        let clusters = "clusters: [{name: b, cluster: {server: 'https://localhost'}}]";
        for (context, rest, means_pod) in [
            ("{}", "", true),
            ("{namespace: load}", "clusters: []\nusers: []", true),
            ("{cluster: '', user: ''}", "clusters: null\nusers: null", true),
            ("{cluster: b}", "", false),
            ("{clutser: b}", "", false),
            ("{user: b}", "", false),
            ("null", "", false),
            ("{}", clusters, false),
            ("{cluster: ''}", clusters, false),
            ("{}", &format!("---\n{clusters}"), false),
            ("{}", "users: [{name: b, user: {token: c}}]", false),
        ] {
            let yaml = format!("contexts: [{{name: a, context: {context}}}]\n{rest}");
            let parsed = Kubeconfig::from_yaml(&yaml)
                .ok()
                .or(parse_contexts_only(&yaml));
            let kubeconfig = parsed.unwrap_or_default();
            assert_eq!(find_pod_context(&kubeconfig, "a").is_some(), means_pod, "{yaml}");
            assert!(find_pod_context(&kubeconfig, "b").is_none(), "{yaml}");
        }
    }
}
