//! `setup`: prints a manifest for a namespace with load tests, and the permissions that runners and a pipeline need
//! there. An administrator applies the manifest with `kubectl apply`.
//!
//! The manifest contains the objects in `docker/kubernetes/setup.yaml`, changed by the user's options. It omits
//! objects that already exist and may have been customized, so that `kubectl apply` does not overwrite them.
//!
//! The pipeline, which starts the load tests, has its service account in a separate namespace. Pods are forbidden
//! there, because a pod can use any service account in its own namespace.

mod egress;
mod existing;
mod observe_rbac;

use kube::Client;
use kubernetes::manifest::{AGENT_ACCOUNT, is_rbac, namespace_with_rbac};
use kubernetes::{ClusterOptions, Resource, multiply};
use model::{Error, check};
use program::terminal;
use results::ExitReason;
use serde_json::{Value, json};
use tracing::warn;

use crate::cli::{Destination, SetupOptions};
use egress::{egress_rules, find_api_server_rule};
use existing::{Existing, find_existing};
use observe_rbac::observe_rbac;

/// The namespace label that specifies which pods are allowed: with `restricted`, only those that cannot take over their
/// node.
const POD_SECURITY: &str = "pod-security.kubernetes.io/enforce";
/// The name of both quotas in `setup.yaml`. One limits the load tests' Leases, because runners could otherwise fill the
/// cluster's database with their reports. The other forbids pods in the pipeline's namespace.
const QUOTA: &str = "tminus";
/// The RoleBinding that lets the pipeline create Jobs, as `tminus run` does. An administrator can delete it.
const RUN_BINDING: &str = "tminus-pipeline-run";
/// The maximum number of runners in a load test, unless the user sets another number with `--runners`.
const DEFAULT_RUNNERS: u32 = 100;
/// How many load tests the quotas allow at once.
const CONCURRENT_LOAD_TESTS: u64 = 2;

pub async fn setup(options: &SetupOptions) -> Result<ExitReason, Error> {
    let namespace = &options.namespace;
    let cluster_options = ClusterOptions {
        namespace: Some(namespace.clone()),
        context: options.context.clone(),
        name: None,
    };
    let client_or_error = kubernetes::client(&cluster_options).await;
    let existing = match &client_or_error {
        Ok(client) => find_existing(client, namespace).await?,
        // The user may want to apply the manifest from another machine.
        Err(no_cluster) => {
            warn!(
                "assuming that the namespace {namespace} is new, because the cluster cannot be queried: {no_cluster}"
            );
            Existing::default()
        }
    };
    let error_message = format!(
        "the namespace {namespace}-pipeline exists, and its pods could use the pipeline's account: allow no pods \
         there, with `kubectl create quota {QUOTA} --hard=pods=0 -n {namespace}-pipeline`, or use another namespace"
    );
    check(!existing.pipeline_may_have_pods, error_message)?;
    let lacks_pod_security = existing.has_namespace && !existing.has_pod_security;
    let stays_without_pod_security = lacks_pod_security && options.pod_security.is_none();
    if stays_without_pod_security && !options.rights_only {
        warn!(
            "the namespace {namespace} has no PodSecurity level, so a pod there could take over its node: \
             --pod-security restricted prevents that"
        );
    }
    let runners = options.runners.unwrap_or(DEFAULT_RUNNERS);
    // Begin with all objects in `setup.yaml`.
    let mut objects = namespace_with_rbac(namespace, &options.service_account);
    objects.retain(|object| is_wanted(object, options, &existing));
    set_quota_of_leases(&mut objects, namespace, runners);
    if let Some(level) = &options.pod_security {
        set_pod_security(&mut objects, namespace, level);
    }
    // With `--egress any`, the NetworkPolicy in `setup.yaml` stays without egress rules.
    let is_egress_limited =
        !options.egress.is_empty() && !options.egress.contains(&Destination::Any);
    if is_egress_limited {
        // This option needs the cluster: the egress rules must allow the API server's addresses, which only it knows.
        let client = client_or_error?;
        limit_egress(&mut objects, options, &client).await?;
    }
    if !options.runner_limits.is_empty() {
        objects.push(quota_of_pods(namespace, runners, &options.runner_limits));
    }
    // `--observe` needs permissions in the namespaces of the system under test.
    objects.extend(observe_rbac(options));
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    terminal::print(&format!("{list:#}\n"));
    Ok(ExitReason::Passed)
}

/// Whether the manifest gets this object from `setup.yaml`, so that `kubectl apply` creates or changes it.
fn is_wanted(object: &Value, options: &SetupOptions, existing: &Existing) -> bool {
    let kind = &object["kind"];
    let name = &object["metadata"]["name"];
    if kind == "RoleBinding" && name == RUN_BINDING {
        // An administrator who deleted this RoleBinding does not want it back.
        return !existing.lacks_run_binding;
    }
    if kind == "Role" && name == AGENT_ACCOUNT {
        // The runners' Role may have been changed on purpose.
        return !existing.has_agent_role;
    }
    // All other service accounts, Roles and RoleBindings are always included.
    if is_rbac(object) {
        return true;
    }

    // The remaining objects are namespaces, quotas and a NetworkPolicy.
    let is_for_pipeline = !is_of_namespace(object, &options.namespace);
    if is_for_pipeline {
        // The pipeline's account needs its namespace even with `--rights-only`.
        return !existing.has_pipeline_namespace;
    }
    if options.rights_only {
        return false;
    }
    // An existing object is changed only if the user set the option for it.
    if kind == "Namespace" {
        return !existing.has_namespace || options.pod_security.is_some();
    }
    if kind == "ResourceQuota" {
        return !existing.has_quota || options.runners.is_some();
    }
    // The NetworkPolicy. In an existing namespace, it could cut off pods that are already there.
    !existing.has_namespace || !options.egress.is_empty()
}

/// Whether an object is this namespace itself, or belongs to it.
fn is_of_namespace(object: &Value, namespace: &str) -> bool {
    let metadata = &object["metadata"];
    let namespace_of_object = match object["kind"].as_str() {
        Some("Namespace") => &metadata["name"],
        _ => &metadata["namespace"],
    };
    namespace_of_object == namespace
}

/// Limits the Leases to the number that the load tests need.
fn set_quota_of_leases(objects: &mut [Value], namespace: &str, runners: u32) {
    // Each runner has a Lease for the warm-up, one for the main test, and one for the files of its summary.
    let leases_of_runners = 3 * u64::from(runners);
    // The return values of setup() and handleSummary() are stored in Leases too. Each can take up to 60 Leases.
    let leases_of_script = 2 * 60;
    let leases = CONCURRENT_LOAD_TESTS * (leases_of_runners + leases_of_script);
    for object in objects {
        if object["kind"] == "ResourceQuota" && is_of_namespace(object, namespace) {
            let hard = json!({"count/leases.coordination.k8s.io": leases.to_string()});
            object["spec"]["hard"] = hard;
        }
    }
}

/// `--runner-limits`: a quota that limits the number of pods, and what they can use together. It is separate from the
/// quota for Leases, so that it stays if `setup` runs again without this option.
///
/// `limits`: what each runner can use.
fn quota_of_pods(namespace: &str, runners: u32, limits: &[Resource]) -> Value {
    let pods = CONCURRENT_LOAD_TESTS * u64::from(runners);
    let mut hard = json!({"pods": pods.to_string()});
    for limit in limits {
        // `cpu=none` has no amount, and means no limit.
        let Some(amount) = &limit.amount else {
            continue;
        };
        if let Some(total) = multiply(amount, pods) {
            hard[format!("limits.{}", limit.name)] = json!(total);
        }
    }
    json!({
        "apiVersion": "v1",
        "kind": "ResourceQuota",
        "metadata": {"name": "tminus-pods", "namespace": namespace},
        "spec": {"hard": hard},
    })
}

fn set_pod_security(objects: &mut [Value], namespace: &str, level: &str) {
    for object in objects {
        if object["kind"] == "Namespace" && is_of_namespace(object, namespace) {
            object["metadata"]["labels"] = json!({POD_SECURITY: level});
        }
    }
}

/// Lets the load tests' pods reach only what the user specifies, and what each runner needs.
async fn limit_egress(
    objects: &mut [Value],
    options: &SetupOptions,
    client: &Client,
) -> Result<(), Error> {
    let api_server_rule = find_api_server_rule(client).await.map_err(|error| {
        Error::Cluster(format!("--egress needs the addresses of the API server: {error}"))
    })?;
    for object in objects {
        if object["kind"] == "NetworkPolicy" {
            object["spec"]["policyTypes"] = json!(["Ingress", "Egress"]);
            object["spec"]["egress"] = egress_rules(&options.egress, api_server_rule.clone());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Options {
        #[command(flatten)]
        setup: SetupOptions,
    }

    /// The kinds and namespaces of the objects that are printed in addition to the permissions.
    fn wanted(options: &str, existing: &Existing) -> String {
        let words = format!("setup -n a {options}");
        let options = Options::parse_from(words.split_whitespace()).setup;
        let mut wanted = Vec::new();
        for object in namespace_with_rbac("a", "tminus-agent") {
            if !is_rbac(&object) && is_wanted(&object, &options, existing) {
                let kind = object["kind"].as_str().unwrap();
                let owner = if is_of_namespace(&object, "a") { "" } else { " of the pipeline" };
                wanted.push(format!("{kind}{owner}"));
            }
        }
        wanted.join(", ")
    }

    #[test]
    fn namespaces_that_exist_stay_as_they_are_unless_an_option_says_otherwise() {
        let of_pipeline = "Namespace of the pipeline, ResourceQuota of the pipeline";
        let all = format!("Namespace, ResourceQuota, NetworkPolicy, {of_pipeline}");
        assert_eq!(wanted("", &Existing::default()), all);
        assert_eq!(wanted("--rights-only", &Existing::default()), of_pipeline);

        let existing = Existing {
            has_namespace: true,
            has_quota: true,
            has_pipeline_namespace: true,
            ..Existing::default()
        };
        for (options, expected) in [
            ("", ""),
            ("--rights-only", ""),
            ("--runner-limits cpu=2", ""),
            ("--pod-security baseline", "Namespace"),
            ("--runners 7", "ResourceQuota"),
            ("--egress any", "NetworkPolicy"),
        ] {
            assert_eq!(wanted(options, &existing), expected, "{options}");
        }
    }

    #[test]
    fn rights_that_an_administrator_has_taken_away_stay_away() {
        let options = Options::parse_from(["setup", "-n", "a"]).setup;
        let existing =
            Existing { has_agent_role: true, lacks_run_binding: true, ..Existing::default() };
        let mut left_out = Vec::new();
        for object in namespace_with_rbac("a", "tminus-agent") {
            if !is_wanted(&object, &options, &existing) {
                left_out.push(format!("{} {}", object["kind"], object["metadata"]["name"]));
            }
        }
        let expected = [r#""Role" "tminus-agent""#, r#""RoleBinding" "tminus-pipeline-run""#];
        assert_eq!(left_out, expected);
    }

    #[test]
    fn the_quota_in_setup_yaml_is_the_one_for_100_runners() {
        let as_in_file = namespace_with_rbac("a", "tminus-agent");
        let mut objects = as_in_file.clone();
        set_quota_of_leases(&mut objects, "a", DEFAULT_RUNNERS);
        assert_eq!(objects, as_in_file);
        set_quota_of_leases(&mut objects, "a", 1000);
        assert_ne!(objects, as_in_file);
    }

    #[test]
    fn the_quota_of_pods_follows_the_runners() {
        let limit = |name: &str, amount: Option<&str>| Resource {
            name: name.to_owned(),
            amount: amount.map(str::to_owned),
        };
        let limits = [limit("cpu", None), limit("memory", Some("2Gi"))];
        let quota = quota_of_pods("a", 100, &limits);
        assert_eq!(quota["spec"]["hard"], json!({"pods": "200", "limits.memory": "400Gi"}));
    }

    /// A line for each rule of a Role, and for each account that is given one.
    fn permission_lines(object: &Value) -> Vec<String> {
        let metadata = &object["metadata"];
        let mut lines = Vec::new();
        for field in ["rules", "subjects"] {
            for item in object[field].as_array().into_iter().flatten() {
                lines.push(format!("  {item}"));
            }
        }
        if let Some(role) = object.get("roleRef") {
            lines.push(format!("  gets {} {}", role["kind"], role["name"]));
        }
        if !lines.is_empty() {
            let title =
                format!("{} {} in {}", object["kind"], metadata["name"], metadata["namespace"]);
            lines.insert(0, title);
        }
        lines
    }

    #[test]
    fn nobody_gets_more_permissions_than_these() {
        let words = "setup -n a --observe shop --prometheus monitoring/prometheus:9090";
        let options = Options::parse_from(words.split(' ')).setup;
        let mut objects = namespace_with_rbac("a", AGENT_ACCOUNT);
        objects.extend(observe_rbac(&options));
        let lines: Vec<_> = objects.iter().flat_map(permission_lines).collect();
        insta::assert_snapshot!(lines.join("\n").replace('"', ""));
    }
}
