//! The options of `run` and `start` that show what the target did during a test.

use std::fmt::{self, Display};
use std::str::FromStr;

use clap::{ArgGroup, Args};

/// The options that have a use for `--prometheus`.
const QUESTIONS: &str = "questions";

#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "The target", group = ArgGroup::new(QUESTIONS).multiple(true))]
pub struct ObserveOptions {
    /// Show the CPU, memory and restarts of the target's pods in the result. PODS is NAMESPACE[/LABELS], such as shop
    /// or shop/app=cart. Can be repeated. The threshold 'target_restarts: count==0' then fails the test if one restarts
    #[arg(long, value_name = "PODS", group = QUESTIONS)]
    pub observe: Vec<PodSelection>,
    /// The Prometheus server to use for the observed pods' CPU throttling and for each --query. SERVICE is
    /// `NAMESPACE/[https:]NAME:PORT[/PATH]`, such as monitoring/prometheus:9090 or mimir/https:gateway:443/prometheus
    #[arg(long, value_name = "SERVICE", requires = QUESTIONS)]
    pub prometheus: Option<ServicePort>,
    /// Chart this Prometheus query in the HTML report. A comment at its end is the title: 'sum(up) # Servers'. Can be repeated
    #[arg(long = "query", value_name = "PROMQL", requires = "prometheus", group = QUESTIONS)]
    pub queries: Vec<String>,
}

impl ObserveOptions {
    /// Whether the user wants to know anything about the target.
    pub fn is_wanted(&self) -> bool {
        !self.observe.is_empty() || self.prometheus.is_some()
    }
}

/// The pods of a namespace, or those of them with certain labels.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSelection {
    pub namespace: String,
    /// A label selector as for `kubectl -l`, such as `app=cart`.
    pub labels: Option<String>,
}

impl FromStr for PodSelection {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        // Labels can contain more slashes, as in `shop/app.kubernetes.io/name=cart`.
        let (namespace, labels) = text.split_once('/').unwrap_or((text, ""));
        if !is_kubernetes_name(namespace) {
            return Err("write a namespace, optionally with labels: shop or shop/app=cart");
        }
        let labels = if labels.trim().is_empty() { None } else { Some(labels.to_owned()) };
        Ok(Self { namespace: namespace.to_owned(), labels })
    }
}

impl Display for PodSelection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.labels {
            Some(labels) => write!(f, "{}/{labels}", self.namespace),
            None => f.write_str(&self.namespace),
        }
    }
}

/// A port of a Kubernetes Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicePort {
    pub namespace: String,
    /// Such as `prometheus:9090` or `https:mimir:443`, which is how URLs of the API server and RBAC rules name the port.
    pub service_and_port: String,
    /// What comes before `/api/v1` in the server's URLs, such as `/prometheus`. Usually empty.
    pub path: String,
}

impl FromStr for ServicePort {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const MISTAKE: &str =
            "write it like monitoring/prometheus:9090 or mimir/https:gateway:443/prometheus";
        let mut segments = text.trim_end_matches('/').split('/');
        let namespace = segments.next().ok_or(MISTAKE)?.to_owned();
        let service_and_port = segments.next().ok_or(MISTAKE)?.to_owned();
        let without_scheme = service_and_port.trim_prefix("https:");
        let (service, port) = without_scheme.split_once(':').ok_or(MISTAKE)?;
        if ![&namespace, service, port]
            .into_iter()
            .all(is_kubernetes_name)
        {
            return Err(MISTAKE);
        }
        let mut path = String::new();
        for segment in segments {
            // `..` would lead out of the Service, to other parts of the API server.
            let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-_:.".contains(char);
            if segment.is_empty() || segment.starts_with('.') || !segment.chars().all(is_allowed) {
                return Err(MISTAKE);
            }
            path += &format!("/{segment}");
        }
        Ok(Self { namespace, service_and_port, path })
    }
}

impl Display for ServicePort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}{}", self.namespace, self.service_and_port, self.path)
    }
}

/// Whether a text has only the characters that Kubernetes allows in the name of a namespace, a Service or a port.
pub fn is_kubernetes_name(text: &str) -> bool {
    let is_allowed = |char: char| char.is_ascii_lowercase() || char.is_ascii_digit() || char == '-';
    !text.is_empty() && text.chars().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pods_are_selected_by_namespace_and_labels() {
        for (text, labels) in [
            ("shop", None),
            ("shop/", None),
            ("shop/app=cart,tier!=cache", Some("app=cart,tier!=cache")),
            ("shop/app.kubernetes.io/name=cart", Some("app.kubernetes.io/name=cart")),
        ] {
            let selection: PodSelection = text.parse().unwrap();
            assert_eq!(selection.namespace, "shop");
            assert_eq!(selection.labels.as_deref(), labels);
        }
        for wrong in ["", "app=cart", "/app=cart", "Shop", "http://shop", "shop,db", "../secrets"] {
            assert!(wrong.parse::<PodSelection>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_service_needs_its_namespace_and_its_port() {
        for text in [
            "monitoring/prometheus:9090",
            "monitoring/prometheus-k8s:web",
            "vm/https:vmselect:8481/select/0:0/prometheus",
        ] {
            let service: ServicePort = text.parse().unwrap();
            assert_eq!(service.to_string(), text);
        }
        for wrong in ["prometheus:9090", "a/prometheus", "http://a:9090", "a/b:1/../../secrets"] {
            assert!(wrong.parse::<ServicePort>().is_err(), "{wrong}");
        }
    }
}
