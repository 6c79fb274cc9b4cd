//! Chooses the proxy for the API server by kubectl's rules. A proxy in the kubeconfig is always used. Otherwise, the
//! one in `HTTPS_PROXY` or `HTTP_PROXY` is used, unless the API server is on loopback or listed in `NO_PROXY`.

use std::env;
use std::net::IpAddr;

use http::Uri;
use ipnet::IpNet;
use model::Error;

/// The parts of the API server's address that `NO_PROXY` can match.
struct Server<'a> {
    host: &'a str,
    port: u16,
}

/// The proxy for an API server, if it needs one.
///
/// `of_kubeconfig`: the cluster's `proxy-url`.
pub fn proxy_for(server_url: &Uri, of_kubeconfig: Option<String>) -> Result<Option<Uri>, Error> {
    if let Some(proxy) = of_kubeconfig {
        return parse_proxy(&proxy, "the kubeconfig").map(Some);
    }
    let is_https = server_url.scheme_str() != Some("http");
    let default_port = if is_https { 443 } else { 80 };
    let server = Server {
        host: server_url.host().unwrap_or_default(),
        port: server_url.port_u16().unwrap_or(default_port),
    };
    let no_proxy = proxy_variable("NO_PROXY").unwrap_or_default();
    if needs_no_proxy(&server, &no_proxy) {
        return Ok(None);
    }
    let variable_name = if is_https { "HTTPS_PROXY" } else { "HTTP_PROXY" };
    match proxy_variable(variable_name) {
        Some(proxy) => parse_proxy(&proxy, variable_name).map(Some),
        None => Ok(None),
    }
}

/// `origin`: where the proxy is set.
fn parse_proxy(proxy: &str, origin: &str) -> Result<Uri, Error> {
    let url = match proxy.split_once("://") {
        None => format!("http://{proxy}"),
        // For kubectl, both are the same: the proxy resolves the server's name. kube knows only one of them.
        Some(("socks5h", address)) => format!("socks5://{address}"),
        Some(_) => proxy.to_owned(),
    };
    // The message leaves out the URL, because it may contain a password.
    url.parse()
        .map_err(|error| Error::Usage(format!("the proxy in {origin} is not a URL: {error}")))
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
/// subdomains, or `.example.com` and `*.example.com` for subdomains only. Anything else, such as `<local>` or
/// `169.254/16`, is no error, but matches no host.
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
    let pattern = name.trim_prefix('*');
    let is_for_subdomains_only = pattern.starts_with('.');
    let domain = pattern.trim_prefix('.');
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
            ("10.1.2.3", "169.254/16,<local>,a b,,10.1.2.3", true),
            ("10.1.2.3", "10.1/16", false),
            ("10.1.2.3", "<local>", false),
            ("10.1.2.3", "localhost 10.1.2.3", false),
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
    fn a_proxy_is_spelled_as_for_kubectl() {
        for (proxy, expected) in [
            ("proxy:3128", "http://proxy:3128/"),
            ("https://me:secret@proxy", "https://me:secret@proxy/"),
            ("socks5h://proxy:1080", "socks5://proxy:1080/"),
        ] {
            let url = parse_proxy(proxy, "HTTPS_PROXY").unwrap();
            assert_eq!(url.to_string(), expected);
        }
    }
}
