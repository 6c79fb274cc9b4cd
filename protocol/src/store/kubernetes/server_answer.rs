//! Asks an API server for its name and its time.

use chrono::{DateTime, Utc};
use http::Request;
use http::header::{ACCEPT, DATE};
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::APIVersions;
use kube::client::Body;
use kube::core::Status;
use kube::{Api, Client, Error};

use crate::is_plausible;

/// A server gives its own address as the one for clients in this network.
const ANY_CLIENT: &str = "0.0.0.0/0";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerAnswer {
    /// Empty if the server gives none. It then counts as one of several servers that share a name.
    pub name: String,
    /// The whole second that its clock showed. None if the response has no usable `Date`.
    pub date: Option<DateTime<Utc>>,
}

/// Every account may send this request, because Kubernetes gives the role `system:discovery` to all of them.
pub async fn ask_server(client: &Client) -> Result<ServerAnswer, Error> {
    // With the `Accept` of aggregated discovery, the response would have no address.
    let request = Request::get("/api").header(ACCEPT, "application/json");
    let request = request.body(Body::empty()).map_err(Error::HttpError)?;
    let (head, body) = client.send(request).await?.into_parts();
    let json = body.collect_bytes().await?;
    if !head.status.is_success() {
        let status = Status::failure(&format!("GET /api: {}", head.status), "");
        return Err(Error::Api(status.with_code(head.status.as_u16()).boxed()));
    }
    let date = head.headers.get(DATE).and_then(|date| date.to_str().ok());
    Ok(ServerAnswer {
        name: name_in(&json).unwrap_or_default(),
        date: date.and_then(parse_date),
    })
}

/// Succeeds if a test could start now, because messages can be read. After a failure of [`ask_server`], this tells an
/// outage from a gateway that does not pass on that one path.
pub async fn check_store(client: &Client) -> Result<(), Error> {
    let config_maps: Api<ConfigMap> = Api::default_namespaced(client.clone());
    // It does not matter that there is none of this name.
    config_maps.get_metadata_opt("tminus").await.map(drop)
}

fn name_in(json: &[u8]) -> Option<String> {
    let versions: APIVersions = serde_json::from_slice(json).ok()?;
    let mut addresses = versions.server_address_by_client_cidrs.into_iter();
    let own = addresses.find(|address| address.client_cidr == ANY_CLIENT)?;
    Some(own.server_address)
}

fn parse_date(text: &str) -> Option<DateTime<Utc>> {
    let date = DateTime::parse_from_rfc2822(text).ok()?.to_utc();
    is_plausible(date).then_some(date)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_server_is_named_by_its_address_for_any_client() {
        let json = br#"{"kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": [
            {"clientCIDR": "10.96.0.0/24", "serverAddress": "10.96.0.1:443"},
            {"clientCIDR": "0.0.0.0/0", "serverAddress": "10.89.0.1:6443"}]}"#;
        assert_eq!(name_in(json).as_deref(), Some("10.89.0.1:6443"));
        assert_eq!(name_in(br#"{"kind": "APIVersions", "versions": ["v1"]}"#), None);
    }

    #[test]
    fn only_a_plausible_date_is_read() {
        let date = parse_date("Fri, 08 Jan 2027 15:30:10 GMT");
        assert_eq!(date, "2027-01-08T15:30:10Z".parse().ok());
        assert_eq!(parse_date("Thu, 01 Jan 1970 00:00:00 GMT"), None);
        assert_eq!(parse_date("today"), None);
    }
}
