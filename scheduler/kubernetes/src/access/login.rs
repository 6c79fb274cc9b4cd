//! Logs in to each cluster once, and again only when that login expires. A login can take seconds, or ask the user for
//! a second factor.
//!
//! This is not left to the kube crate, because it runs a kubeconfig's credential plugin three times per client, and
//! does not run it again when the API server rejects the token.

mod plugin;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use chrono::{DateTime, Utc};
use http::{HeaderValue, Request, Response, StatusCode};
use kube::client::Body;
use kube::config::AuthInfo;
use kube::{Client, Config};
use model::Error;
use program::{check_threads, lock, read_text, warn_once};
use protocol::store::kubernetes;
use secrecy::ExposeSecret;
use tokio::time::{Instant, timeout};
use tower::service_fn;

use crate::ClusterOptions;
use crate::access::kubeconfig::{Access, find_access};

/// Do not log in more often than this, because the user may have to confirm each login.
const MIN_TIME_BETWEEN_LOGINS: Duration = Duration::from_secs(5);
/// After each failed login, that time doubles up to this, because the plugin prints its error each time.
const MAX_TIME_BETWEEN_LOGINS: Duration = Duration::from_secs(40);
/// How long requests wait for a new login.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The connections that this program has opened so far, by kubeconfig context. `None` is the current context.
static CONNECTIONS: tokio::sync::Mutex<BTreeMap<Option<String>, Arc<Connection>>> =
    tokio::sync::Mutex::const_new(BTreeMap::new());

/// Returns a client for a cluster. Finds the cluster and the namespace as kubectl does. All clients for the same
/// context share one login.
pub async fn client(cluster: &ClusterOptions) -> Result<Client, Error> {
    let mut connections = CONNECTIONS.lock().await;
    let connection = match connections.get(&cluster.context) {
        Some(connection) => connection.clone(),
        None => {
            let connection = Arc::new(Connection::open(cluster.context.as_deref()).await?);
            connections.insert(cluster.context.clone(), connection.clone());
            connection
        }
    };
    let default_namespace = &connection.access.config.default_namespace;
    let namespace = cluster
        .namespace
        .as_ref()
        .unwrap_or(default_namespace)
        .clone();
    // The client sends all its requests through the shared connection, which keeps the login valid.
    let service = service_fn(move |request| {
        let connection = connection.clone();
        async move { connection.send(request).await }
    });
    Ok(Client::new(service, namespace))
}

/// Whether the API server, or the proxy before it, has a name instead of an IP address.
fn needs_lookup(config: &Config) -> bool {
    let url = config.proxy_url.as_ref().unwrap_or(&config.cluster_url);
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    host.parse::<IpAddr>().is_err()
}

/// A connection to an API server that logs in again when its login expires.
struct Connection {
    /// The API server's address and the user's credentials, as they were when the connection was opened.
    access: Access,
    login: Mutex<Login>,
    /// Locked while this program logs in again.
    renewal: tokio::sync::Mutex<()>,
}

#[derive(Clone)]
struct Login {
    /// Sends this login's token or certificate with each request.
    client: Client,
    /// When this program logged in, or last tried to log in again.
    tried_at: Instant,
    /// How long after `tried_at` this program may try again.
    pause: Duration,
    /// When the login expires. `None` if the credential plugin does not specify it.
    expires_at: Option<DateTime<Utc>>,
}

impl Connection {
    async fn open(context: Option<&str>) -> Result<Self, Error> {
        let access = find_access(context)?;
        if needs_lookup(&access.config) {
            check_threads().map_err(Error::Cluster)?;
        }
        let login = Mutex::new(log_in(access.config.clone()).await?);
        Ok(Self { access, login, renewal: tokio::sync::Mutex::default() })
    }

    /// Sends a request. If the API server rejects the login, renews the login and sends the request once more.
    async fn send(self: Arc<Self>, request: Request<Body>) -> kube::Result<Response<Body>> {
        // A body can be read only once, so keep its bytes for a second attempt.
        let (head, body) = request.into_parts();
        let body = body.collect_bytes().await?;
        let copy_of_request = || Request::from_parts(head.clone(), Body::from(body.clone()));

        let refused_login = None;
        let login = self.valid_login(refused_login).await;
        let response = login.client.send(copy_of_request()).await?;
        if response.status() != StatusCode::UNAUTHORIZED {
            return Ok(response);
        }
        let refused_login = Some(login);
        let new_login = self.valid_login(refused_login).await;
        new_login.client.send(copy_of_request()).await
    }

    /// Returns the login for the next request. Logs in again if the current one has expired or was rejected.
    ///
    /// `refused`: the login that the API server has just rejected, if any.
    async fn valid_login(self: &Arc<Self>, refused: Option<Login>) -> Login {
        if self.needs_renewal(refused.as_ref()) {
            // Spawn a task, so that cancelling the request does not cancel a login that the user is still confirming.
            let renewal = tokio::spawn(self.clone().renew(refused));
            // After the timeout, use the old login, and let the request fail. A request that hangs would be worse: with
            // no error and no new status reports, `tminus` would take the runners for lost.
            let _ = timeout(RENEWAL_TIMEOUT, renewal).await;
        }
        self.login().clone()
    }

    /// Logs in again, unless another request has just done so.
    async fn renew(self: Arc<Self>, refused: Option<Login>) {
        let _only_one_at_a_time = self.renewal.lock().await;
        if !self.needs_renewal(refused.as_ref()) {
            return;
        }
        match self.log_in_again().await {
            Ok(new_login) => *self.login() = new_login,
            Err(error) => {
                // Keep the old login. A later request tries again, after a pause.
                warn_once(error);
                let mut login = self.login();
                login.tried_at = Instant::now();
                login.pause = (login.pause * 2).min(MAX_TIME_BETWEEN_LOGINS);
            }
        }
    }

    fn needs_renewal(&self, refused: Option<&Login>) -> bool {
        let login = self.login();
        // The refusal only counts if it was for the current login. `tried_at` identifies a login, because each renewal
        // changes it.
        let is_refused = refused.is_some_and(|refused| refused.tried_at == login.tried_at);
        let has_expired = login
            .expires_at
            .is_some_and(|expires_at| expires_at <= Utc::now());
        let may_try_again = login.tried_at.elapsed() > login.pause;
        (is_refused || has_expired) && may_try_again
    }

    fn login(&self) -> MutexGuard<'_, Login> {
        lock(&self.login)
    }

    async fn log_in_again(&self) -> Result<Login, Error> {
        let mut config = self.access.config.clone();
        // There is no context if this program runs in a pod and uses the pod's own credentials.
        if let Some(context) = &self.access.context {
            // The kubeconfig may contain new credentials by now, for example from `oc login`. Use nothing else from it,
            // because the load test must stay in its cluster, even if the context names another one now.
            config.auth_info = find_access(Some(context))?.config.auth_info;
        }
        log_in(config).await
    }
}

/// Gets a token or a certificate, and creates a client that uses it.
async fn log_in(mut config: Config) -> Result<Login, Error> {
    // `take()` removes the token file and the plugin from the configuration, so that kube does not use them itself.
    let user = &mut config.auth_info;
    let mut expires_at = None;
    if let Some(file) = user.token_file.take() {
        // The error leaves the path out, because that may be the token itself, under the wrong key.
        let token = read_text(&file).map_err(|error| {
            Error::Cluster(format!("the Kubernetes user's tokenFile cannot be read: {error}"))
        })?;
        user.token = Some(token.trim().into());
    }
    // `exec` is the kubeconfig's credential plugin: a command that prints a token or a certificate.
    if user.token.is_none()
        && let Some(plugin) = user.exec.take()
    {
        let credentials = plugin::run(&plugin).await?;
        user.token = credentials.token.map(Into::into);
        // The plugin prints plain PEM, but kube expects it in Base64, as in a kubeconfig.
        if let Some(certificate) = credentials.client_certificate_data {
            user.client_certificate_data = Some(BASE64_STANDARD.encode(certificate));
        }
        if let Some(key) = credentials.client_key_data {
            user.client_key_data = Some(BASE64_STANDARD.encode(key).into());
        }
        expires_at = credentials.expiration_timestamp;
    }
    check_token(user)?;
    let client = kubernetes::client(config)?;
    Ok(Login {
        client,
        tried_at: Instant::now(),
        pause: MIN_TIME_BETWEEN_LOGINS,
        expires_at,
    })
}

/// kube panics if it cannot put the token into a header.
fn check_token(user: &AuthInfo) -> Result<(), Error> {
    let token = match &user.auth_provider {
        Some(provider) => provider.config.get("id-token").map(String::as_str),
        None => user.token.as_ref().map(ExposeSecret::expose_secret),
    };
    if token.is_some_and(|token| HeaderValue::from_str(token).is_err()) {
        return Err(Error::Cluster(
            "the Kubernetes user's token contains a line break or another control character: remove it".to_owned(),
        ));
    }
    Ok(())
}
