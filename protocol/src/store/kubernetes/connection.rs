//! Connections to the API server: how this program detects that a connection is dead, and how it describes errors.

use std::io;
use std::time::Duration;

use chrono::{DateTime, Utc};
use kube::client::{AuthError, RustlsTlsError};
use kube::runtime::watcher;
use kube::{Client, Config, Error};
use rustls::CertificateError;
use rustls::pki_types::UnixTime;
use tokio::time::sleep;

use super::client_key;
use crate::StoreError;
use crate::store::jitter::with_jitter;

/// The API server ends each watch after this time, and a new watch begins. So the API server sends something at least
/// this often.
const WATCH_SECONDS: u32 = 10;
/// A connection counts as dead if the API server sends nothing for this long: the length of a watch, plus a margin.
pub(super) const SILENT_FOR: Duration = Duration::from_secs(WATCH_SECONDS as u64 + 2);
/// The longest wait after an error before a watch restarts. By default, kube would wait for up to half a minute, and a
/// runner could miss the start time.
const WATCH_AGAIN_AFTER: Duration = Duration::from_secs(2);
/// The HTTP status with which the API server rejects a login.
const UNAUTHORIZED: u16 = 401;

/// Creates a client that detects a dead connection. By default, kube would wait forever.
pub fn client(mut config: Config) -> Result<Client, StoreError> {
    client_key::accept_any_certificate_version();
    config.connect_timeout = Some(Duration::from_secs(5));
    config.read_timeout = Some(SILENT_FOR);
    // Restart `read_timeout` with each write. Otherwise it could expire while a large request is still being sent.
    config.reset_reader_on_write = true;
    // Turn off kube's own retries, which wait as long as the `Retry-After` header asks. That may be several minutes.
    config.default_retry = false;
    Ok(Client::try_from(config)?)
}

/// What went wrong, in a few words. The text of kube's own error contains the API server's whole response, or an error
/// for each layer of the connection.
pub fn in_short(error: &Error) -> String {
    if let Error::Api(status) = error {
        if status.code == UNAUTHORIZED {
            return "the API server rejected the token, which is invalid or has expired: log in again".to_owned();
        }
        return status.message.clone();
    }
    if let Some(text) = without_credentials(error) {
        return text;
    }
    let cause = innermost_cause(error);
    if matches!(error, Error::RustlsTls(_) | Error::InferKubeconfig(_)) {
        return format!("the certificates or the key for the cluster cannot be used: {cause}");
    }
    if let Some(text) = certificate_out_of_date(error) {
        return text;
    }
    if is_tls_error(error) {
        return format!("TLS with the API server failed: {cause}");
    }
    // The HTTP client reports a "tunnel error" if it cannot connect through a proxy.
    let is_proxy_error = cause.to_string().starts_with("tunnel error");
    let from_whom = if is_proxy_error {
        "from the proxy (HTTPS_PROXY)"
    } else {
        "from the API server"
    };
    format!("no response {from_whom}: {cause}")
}

/// Describes the errors whose own text would show a private key, a token or a proxy's password.
fn without_credentials(error: &Error) -> Option<String> {
    match error {
        Error::RustlsTls(RustlsTlsError::InvalidIdentityPem(_)) => {
            Some("the client certificate or key for the cluster is not valid PEM".to_owned())
        }
        Error::Auth(AuthError::AuthExecRun { out, .. }) => {
            let complaint = String::from_utf8_lossy(&out.stderr);
            Some(format!(
                "the kubeconfig's auth-provider failed ({}): {}",
                out.status,
                complaint.trim()
            ))
        }
        Error::ProxyProtocolUnsupported { proxy_url }
        | Error::ProxyProtocolDisabled { proxy_url, .. } => {
            let scheme = proxy_url.scheme_str().unwrap_or_default();
            Some(format!("the proxy's protocol {scheme} is not supported"))
        }
        _ => None,
    }
}

impl StoreError {
    /// Only its message tells this from other refusals.
    pub fn is_exceeded_quota(&self) -> bool {
        matches!(self, Self::Kubernetes(Error::Api(status)) if status.message.contains("exceeded quota"))
    }

    /// Whether the API server did respond, but no longer accepts this program's token or certificate.
    pub fn is_rejected_login(&self) -> bool {
        matches!(self, Self::Kubernetes(Error::Api(status)) if status.code == UNAUTHORIZED)
    }
}

/// Whether the API server did respond, but one side rejected the other, for example because of its certificate.
pub fn is_tls_error(error: &Error) -> bool {
    innermost_cause(error).is::<rustls::Error>()
}

/// Says so if the API server's certificate is not valid at the time that this machine's clock shows. That is more often
/// the clock's fault than the certificate's. NTP does not help here, because the TLS library reads the clock itself.
pub fn certificate_out_of_date(error: &Error) -> Option<String> {
    let Some(rustls::Error::InvalidCertificate(problem)) = innermost_cause(error).downcast_ref()
    else {
        return None;
    };
    let (now, validity) = match problem {
        CertificateError::NotValidYetContext { time, not_before } => {
            (time, format!("is valid only from {}", minute_text(not_before)))
        }
        CertificateError::ExpiredContext { time, not_after } => {
            (time, format!("expired at {}", minute_text(not_after)))
        }
        _ => return None,
    };
    Some(format!(
        "this machine's clock says {}, but the API server's certificate {validity}: check the clock with \
         `tminus-agent clock --ntp SERVER`",
        minute_text(now)
    ))
}

/// Without seconds, so that a warning is not a new one each time.
fn minute_text(time: &UnixTime) -> String {
    let time = DateTime::<Utc>::from_timestamp_secs(time.as_secs().cast_signed());
    let time = time.unwrap_or(DateTime::<Utc>::MAX_UTC);
    time.format("%Y-%m-%d %H:%M UTC").to_string()
}

/// The innermost error is the most specific one, such as `Connection refused`.
fn innermost_cause(error: &Error) -> &(dyn std::error::Error + 'static) {
    let mut cause: &dyn std::error::Error = error;
    loop {
        // An I/O error does not name the error that it wraps as its source.
        if let Some(wrapped) = cause.downcast_ref().and_then(io::Error::get_ref) {
            cause = wrapped;
        } else if let Some(source) = cause.source() {
            cause = source;
        } else {
            return cause;
        }
    }
}

/// The settings for every watch.
pub fn watch_config() -> watcher::Config {
    watcher::Config::default().timeout(WATCH_SECONDS)
}

/// Waits for a moment after a watch error. The caller then continues to read from the watch, which kube restarts.
///
/// Returns the error if the watch could not begin. Returns `None` if a running watch was interrupted, which is normal.
pub async fn pause_after_watch_error(error: watcher::Error) -> Option<StoreError> {
    sleep(with_jitter(WATCH_AGAIN_AFTER)).await;
    match error {
        watcher::Error::InitialListFailed(cause) | watcher::Error::WatchStartFailed(cause) => {
            Some(cause.into())
        }
        watcher::Error::WatchError(_)
        | watcher::Error::WatchFailed(_)
        | watcher::Error::NoResourceVersion => None,
    }
}
