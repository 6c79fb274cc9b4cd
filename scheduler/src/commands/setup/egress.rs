//! The NetworkPolicy rules for `tminus setup --egress`, which limit what the load tests' pods can reach.

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::cli::Destination;

/// Returns the rules that let pods reach these destinations, and what each runner needs: DNS, NTP servers and the API
/// server.
///
/// `api_server_rule`: what [`find_api_server_rule`] returns.
pub fn egress_rules(destinations: &[Destination], api_server_rule: Value) -> Value {
    let mut peers = Vec::new();
    for destination in destinations {
        match destination {
            // Cannot occur: with `--egress any`, the NetworkPolicy gets no egress rules at all.
            Destination::Any => {}
            Destination::Addresses(addresses) => peers.push(ip_block(&addresses.to_string())),
            Destination::Namespace(name) => {
                let labels = json!({"kubernetes.io/metadata.name": name});
                peers.push(json!({"namespaceSelector": {"matchLabels": labels}}));
            }
        }
    }
    // DNS servers use port 53, or 5353 if they are OpenShift's pods. NTP servers use port 123.
    let ports = [("UDP", 53), ("TCP", 53), ("UDP", 5353), ("TCP", 5353), ("UDP", 123)]
        .map(|(protocol, port)| json!({"protocol": protocol, "port": port}));
    // A rule without `to` allows its ports at any address.
    let dns_and_ntp_rule = json!({"ports": ports});
    let destinations_rule = json!({"to": peers});
    json!([dns_and_ntp_rule, api_server_rule, destinations_rule])
}

/// Returns the rule that lets pods reach the API server.
///
/// Pods call the address of the Service `kubernetes`, which forwards them to the API server's own address. The rule
/// allows both addresses, because some network plugins apply it before the forwarding, and others after it.
pub async fn find_api_server_rule(client: &Client) -> kube::Result<Value> {
    let services = Api::<Service>::namespaced(client.clone(), "default");
    let service = services.get("kubernetes").await?.spec.unwrap_or_default();
    // The Service's EndpointSlice lists the API server's own addresses and ports.
    let slices = Api::<EndpointSlice>::namespaced(client.clone(), "default");
    let slice = slices.get("kubernetes").await?;

    let mut addresses = service.cluster_ips.unwrap_or_default();
    for endpoint in slice.endpoints {
        addresses.extend(endpoint.addresses);
    }
    let of_service = service.ports.iter().flatten().map(|port| Some(port.port));
    let of_endpoints = slice.ports.iter().flatten().map(|port| port.port);
    let ports: Vec<_> = of_service
        .chain(of_endpoints)
        .map(|port| json!({"protocol": "TCP", "port": port}))
        .collect();
    let peers: Vec<_> = addresses
        .iter()
        .map(|address| {
            let is_ipv6 = address.contains(':');
            let prefix_length = if is_ipv6 { 128 } else { 32 };
            ip_block(&format!("{address}/{prefix_length}"))
        })
        .collect();
    Ok(json!({"to": peers, "ports": ports}))
}

/// `addresses`: such as `10.1.0.0/16`.
fn ip_block(addresses: &str) -> Value {
    json!({"ipBlock": {"cidr": addresses}})
}
