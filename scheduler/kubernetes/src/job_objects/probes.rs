//! Probes of k6's REST API. They never pass, because the agent moves that API to a port of its own on loopback.

use k8s_openapi::api::core::v1::Probe;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::PodContainer;

const DEFAULT_PORT: i32 = 6565;

/// The fields of a container that hold such a probe, such as `livenessProbe`.
pub fn probes_of_k6(container: &PodContainer) -> Vec<&'static str> {
    let spec = container.spec;
    let probes = [
        ("startupProbe", spec.startup_probe.as_ref()),
        ("livenessProbe", spec.liveness_probe.as_ref()),
        ("readinessProbe", spec.readiness_probe.as_ref()),
    ];
    probes
        .into_iter()
        .filter(|(_field, probe)| probe.is_some_and(|probe| asks_k6(probe, container)))
        .map(|(field, _probe)| field)
        .collect()
}

fn asks_k6(probe: &Probe, container: &PodContainer) -> bool {
    if let Some(request) = &probe.http_get {
        let path = request.path.as_deref().unwrap_or_default();
        return path.starts_with("/v1/") || is_port_of_k6(&request.port, container);
    }
    if let Some(socket) = &probe.tcp_socket {
        return is_port_of_k6(&socket.port, container);
    }
    let words = probe.exec.as_ref().and_then(|exec| exec.command.as_deref());
    let line = words.unwrap_or_default().join(" ");
    ["k6 status", "k6 stats", "/v1/status", "6565"]
        .iter()
        .any(|sign| line.contains(sign))
}

fn is_port_of_k6(port: &IntOrString, container: &PodContainer) -> bool {
    let number = match port {
        IntOrString::Int(number) => Some(*number),
        IntOrString::String(name) => {
            let mut ports = container.spec.ports.iter().flatten();
            ports
                .find(|port| port.name.as_ref() == Some(name))
                .map(|port| port.container_port)
        }
    };
    let Some(number) = number else {
        return false;
    };
    let end_of_address = format!(":{number}");
    let command = container.command();
    let mut addresses = command
        .values("address")
        .into_iter()
        .chain(container.variable("K6_ADDRESS"));
    number == DEFAULT_PORT || addresses.any(|address| address.ends_with(&end_of_address))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::job_objects::containers;

    #[test]
    fn only_a_probe_of_k6s_api_is_named() {
        for (probe, expected) in [
            (json!({"httpGet": {"path": "/ping", "port": 6565}}), true),
            (json!({"httpGet": {"path": "/v1/status", "port": 80}}), true),
            (json!({"tcpSocket": {"port": "api"}}), true),
            (json!({"exec": {"command": ["k6", "status"]}}), true),
            (json!({"httpGet": {"path": "/ui/", "port": 5665}}), false),
            (json!({"exec": {"command": ["pgrep", "k6"]}}), false),
        ] {
            let pod = json!({"containers": [{
                "name": "k6",
                "args": ["run", "--address", "0.0.0.0:7000", "a.js"],
                "ports": [{"name": "api", "containerPort": 7000}],
                "livenessProbe": probe,
            }]});
            let pod = serde_json::from_value(pod).unwrap();
            assert_eq!(
                probes_of_k6(&containers(&pod)[0]) == ["livenessProbe"],
                expected,
                "{probe}"
            );
        }
    }
}
