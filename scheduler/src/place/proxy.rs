//! Chooses the proxy for the API server by kubectl's rules. A proxy in the kubeconfig is always used. Otherwise, the
//! one in `HTTPS_PROXY` or `HTTP_PROXY` is used, unless the API server is on loopback or listed in `NO_PROXY`.

use std::env;
use std::net::IpAddr;

use ipnet::IpNet;
use kube::Config;
use kube::config::Kubeconfig;

use crate::error::Error;

/// The parts of the API server's address that `NO_PROXY` can match.
struct Server<'a> {
    host: &'a str,
    port: u16,
}

/// Sets the proxy of a configuration that comes from a kubeconfig. This overrides the kube crate's choice, because kube
/// compares `NO_PROXY` with the proxy's address instead of the API server's.
///
/// `context`: the context that `config` comes from.
pub fn set_proxy(config: &mut Config, kubeconfig: &Kubeconfig, context: &str) -> Result<(), Error> {
    let is_https = config.cluster_url.scheme_str() != Some("http");
    let default_port = if is_https { 443 } else { 80 };
    let server = Server {
        host: config.cluster_url.host().unwrap_or_default(),
        port: config.cluster_url.port_u16().unwrap_or(default_port),
    };
    let variable_name = if is_https { "HTTPS_PROXY" } else { "HTTP_PROXY" };
    let no_proxy = proxy_variable("NO_PROXY").unwrap_or_default();
    let mut proxy = proxy_of_kubeconfig(kubeconfig, context);
    let is_exempt = needs_no_proxy(&server, &no_proxy);
    if proxy.is_none() && !is_exempt {
        proxy = proxy_variable(variable_name);
    }
    config.proxy_url = match proxy {
        None => None,
        Some(proxy) => {
            let url = if proxy.contains("://") { proxy } else { format!("http://{proxy}") };
            // The message leaves out the URL, because it may contain a password.
            let to_usage_error = |error| {
                Error::Usage(format!(
                    "the proxy in the kubeconfig or in {variable_name} is not a URL: {error}"
                ))
            };
            Some(url.parse().map_err(to_usage_error)?)
        }
    };
    Ok(())
}

/// Rewrites `NO_PROXY` in a form that kube accepts, for example without the trailing comma of `localhost,`. Its meaning
/// stays the same, which matters because credential plugins such as `aws` inherit it.
pub fn tidy_no_proxy() {
    for name in ["NO_PROXY", "no_proxy"] {
        let Ok(value) = env::var(name) else {
            continue;
        };
        let tidy = without_empty_entries(&value);
        if tidy != value {
            // SAFETY: main() calls this first, when no other thread exists that could read the environment.
            unsafe { env::set_var(name, tidy) };
        }
    }
}

fn without_empty_entries(no_proxy: &str) -> String {
    let mut entries: Vec<&str> = no_proxy.split(',').map(str::trim).collect();
    entries.retain(|entry| !entry.is_empty());
    // `*` matches every host, so the other entries add nothing.
    if entries.contains(&"*") {
        "*".to_owned()
    } else {
        entries.join(",")
    }
}

/// The value of an environment variable whose name may be in upper or lower case. `None` if it is unset or empty.
fn proxy_variable(name: &str) -> Option<String> {
    for spelling in [name.to_owned(), name.to_lowercase()] {
        if let Ok(value) = env::var(spelling)
            && !value.is_empty()
        {
            return Some(value);
        }
    }
    None
}

/// The `proxy-url` of the cluster that a context refers to.
fn proxy_of_kubeconfig(kubeconfig: &Kubeconfig, context_name: &str) -> Option<String> {
    let context_entry = kubeconfig
        .contexts
        .iter()
        .find(|entry| entry.name == context_name)?;
    let cluster_name = &context_entry.context.as_ref()?.cluster;
    let cluster_entry = kubeconfig
        .clusters
        .iter()
        .find(|entry| entry.name == *cluster_name)?;
    let proxy = cluster_entry.cluster.as_ref()?.proxy_url.clone()?;
    if proxy.is_empty() { None } else { Some(proxy) }
}

/// Whether the API server is on loopback, or `NO_PROXY` names it.
fn needs_no_proxy(server: &Server, no_proxy: &str) -> bool {
    // In a URL, an IPv6 address is in brackets.
    let host = server.host.trim_matches(['[', ']']).to_lowercase();
    let address: Option<IpAddr> = host.parse().ok();
    let is_loopback = match address {
        Some(address) => address.is_loopback(),
        None => host == "localhost",
    };
    let mut entries = no_proxy.split(',').map(|entry| entry.trim().to_lowercase());
    is_loopback || entries.any(|entry| matches_entry(&host, address, server.port, &entry))
}

/// Whether an entry of `NO_PROXY` matches a host: `*`, `10.0.0.0/8`, `10.1.2.3:443`, `example.com` including its
/// subdomains, or `.example.com` and `*.example.com` for subdomains only.
///
/// `address`: `host` as an IP address. `None` if it is a domain name.
fn matches_entry(host: &str, address: Option<IpAddr>, port: u16, entry: &str) -> bool {
    if entry == "*" {
        return true;
    }
    if let Ok(network) = entry.parse::<IpNet>() {
        return address.is_some_and(|address| network.contains(&address));
    }
    let (name, port_of_entry) = split_port(entry);
    let is_for_another_port = port_of_entry.is_some() && port_of_entry != Some(port);
    if is_for_another_port {
        return false;
    }
    if let Ok(address_of_entry) = name.parse::<IpAddr>() {
        return address == Some(address_of_entry);
    }
    let pattern = name.strip_prefix('*').unwrap_or(name);
    let is_for_subdomains_only = pattern.starts_with('.');
    let domain = pattern.strip_prefix('.').unwrap_or(pattern);
    if domain.is_empty() {
        return false;
    }
    let is_subdomain = host.ends_with(&format!(".{domain}"));
    is_subdomain || (host == domain && !is_for_subdomains_only)
}

/// Splits `example.com:443` or `[::1]:443`. An IPv6 address without brackets has no port.
fn split_port(entry: &str) -> (&str, Option<u16>) {
    let is_bare_address = entry.parse::<IpAddr>().is_ok();
    if !is_bare_address
        && let Some((name, port_text)) = entry.rsplit_once(':')
        && let Ok(port) = port_text.parse()
    {
        return (name.trim_matches(['[', ']']), Some(port));
    }
    (entry.trim_matches(['[', ']']), None)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_is_obeyed_as_kubectl_obeys_it() {
        for (host, no_proxy, expected) in [
            ("10.1.2.3", "", false),
            ("10.1.2.3", "10.1.2.3", true),
            ("10.1.2.3", "localhost, 10.1.2.3", true),
            ("10.1.2.3", "10.1.2.0/24,", true),
            ("10.1.2.3", "10.1.3.0/24", false),
            ("10.1.2.3", "10.1.2.3:443", true),
            ("10.1.2.3", "10.1.2.3:6443", false),
            ("10.1.2.3", "a.example,*", true),
            ("[fd00::1]", "fd00::/8", true),
            ("[fd00::1]", "[fd00::1]:443", true),
            ("api.example.com", "example.com", true),
            ("api.example.com", "Example.com", true),
            ("api.example.com", ".example.com", true),
            ("api.example.com", "*.example.com", true),
            ("api.example.com", "api.example.com:443", true),
            ("example.com", ".example.com", false),
            ("my-example.com", "example.com", false),
            ("127.0.0.1", "", true),
            ("localhost", "", true),
            ("[::1]", "", true),
        ] {
            let server = Server { host, port: 443 };
            assert_eq!(needs_no_proxy(&server, no_proxy), expected, "{host} {no_proxy}");
        }
    }

    #[test]
    fn entries_that_kube_refuses_are_left_out() {
        for (no_proxy, expected) in [
            ("localhost,", "localhost"),
            ("a, ,b", "a,b"),
            ("a,*", "*"),
            ("a,10.0.0.0/8", "a,10.0.0.0/8"),
        ] {
            assert_eq!(without_empty_entries(no_proxy), expected);
        }
    }
}
