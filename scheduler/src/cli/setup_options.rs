//! The options of `tminus setup`, which prints the manifests that prepare a namespace for load tests.

use std::net::IpAddr;

use clap::Args;
use ipnet::IpNet;
use kubernetes::{Resource, parse_resource};
use observe::{PodSelection, ServicePort, is_kubernetes_name};

#[derive(Debug, Args)]
pub struct SetupOptions {
    /// The namespace for the load tests
    #[arg(value_name = "NAME", short, long)]
    pub namespace: String,
    /// The kubeconfig context [default: the current one]
    #[arg(value_name = "NAME", long)]
    pub context: Option<String>,
    /// The service account that the runners use
    #[arg(value_name = "NAME", long, default_value = "tminus-agent")]
    pub service_account: String,
    /// Size the quotas for load tests with up to this many runners [default: 100; an existing quota is not changed]
    #[arg(value_name = "N", long)]
    pub runners: Option<u32>,
    /// Add a quota for pods, CPU and memory, with room for two load tests whose runners each stay within these limits,
    /// such
    /// as cpu=2,memory=2Gi
    #[arg(value_name = "NAME=AMOUNT,…", long, value_delimiter = ',', value_parser = parse_resource)]
    pub runner_limits: Vec<Resource>,
    /// Namespaces and addresses that load tests can reach in addition to DNS, NTP servers and the API server, such as
    /// shop,10.1.0.0/16, or `any` [default: any; an existing namespace is not changed]
    #[arg(value_name = "DESTINATION,…", long, value_delimiter = ',', value_parser = parse_destination)]
    pub egress: Vec<Destination>,
    /// The namespace's PodSecurity level: restricted, baseline or privileged [default: `restricted` if it is new; an
    /// existing namespace is not changed]
    #[arg(value_name = "LEVEL", long, value_parser = ["restricted", "baseline", "privileged"])]
    pub pod_security: Option<String>,
    /// Let the pipeline see the pods in this namespace and their CPU and memory usage, for `run --observe`. Can be
    /// repeated
    #[arg(long, value_name = "NAMESPACE")]
    pub observe: Vec<PodSelection>,
    /// Let the pipeline query this Prometheus, such as monitoring/prometheus:9090, for `run --prometheus`
    #[arg(long, value_name = "SERVICE")]
    pub prometheus: Option<ServicePort>,
    /// Set up permissions only: add no PodSecurity label, quotas or NetworkPolicy to the namespace
    #[arg(long, conflicts_with_all = ["pod_security", "runner_limits", "egress"])]
    pub rights_only: bool,
}

/// A value of `--egress`: something that load tests are allowed to connect to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    Any,
    Addresses(IpNet),
    /// All pods of a namespace.
    Namespace(String),
}

/// Reads `any`, `10.1.0.0/16`, `10.1.2.3` or `shop`.
fn parse_destination(text: &str) -> Result<Destination, &'static str> {
    if text == "any" {
        return Ok(Destination::Any);
    }
    if let Ok(addresses) = text.parse::<IpNet>() {
        return Ok(Destination::Addresses(addresses));
    }
    if let Ok(address) = text.parse::<IpAddr>() {
        return Ok(Destination::Addresses(address.into()));
    }
    if !is_kubernetes_name(text) {
        return Err("specify a namespace, or addresses such as 10.1.0.0/16");
    }
    Ok(Destination::Namespace(text.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_destination_is_a_namespace_or_addresses() {
        let addresses = |text: &str| Ok(Destination::Addresses(text.parse().unwrap()));
        assert_eq!(parse_destination("any"), Ok(Destination::Any));
        assert_eq!(parse_destination("shop-2"), Ok(Destination::Namespace("shop-2".to_owned())));
        assert_eq!(parse_destination("10.1.0.0/16"), addresses("10.1.0.0/16"));
        assert_eq!(parse_destination("10.1.2.3"), addresses("10.1.2.3/32"));
        assert_eq!(parse_destination("fd00::1"), addresses("fd00::1/128"));
        // NetworkPolicies know no names of hosts.
        for wrong in ["", "shop.example.com", "http://shop", "10.1.0.0/99"] {
            assert!(parse_destination(wrong).is_err(), "{wrong}");
        }
    }
}
