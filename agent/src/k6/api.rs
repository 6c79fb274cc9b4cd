//! Asks k6 for its status through its REST API, and makes it run setup() and teardown().

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::time::Duration;

use protocol::exit;
use reqwest::{Method, StatusCode};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::ExecutionStatus;
use super::log::k6_error::K6Error;

/// How long to wait for a response, except while setup() or teardown() runs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
const HIDDEN_MESSAGE: &str = "the error is hidden, because it may contain a secret (--secret-source): `tminus local` with one runner shows it";
const NO_BODY: Vec<u8> = Vec::new();

#[derive(Clone)]
pub struct Api {
    pub address: SocketAddr,
    http: reqwest::Client,
    /// Whether the script can use `k6/secrets`. k6 hides their values in its log, but not in the API's errors.
    has_secrets: bool,
}

/// k6 did not answer in time, or not with what it was asked for.
#[derive(Debug)]
pub struct NoAnswer;

/// Why setup() or teardown() failed.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{}", .error.reason)]
pub struct FunctionError {
    pub error: K6Error,
    /// The exit code that a plain `k6 run` would return for this failure.
    pub exit_code: u8,
    /// Whether setup() failed only because k6 is paused. Some APIs, such as `exec.instance`, need a running test.
    pub needs_running_test: bool,
}

impl FunctionError {
    /// - `timeout_code`: k6's exit code if this function takes too long.
    /// - `has_secrets`: whether `reason` may contain values from `k6/secrets`.
    fn new(reason: &str, timeout_code: u8, has_secrets: bool) -> Self {
        let exit_code = exit_code_for(reason, timeout_code);
        // setup() is not init code, but k6 uses the same message for APIs that are unavailable while it is paused.
        let needs_running_test = reason.contains("in the init context is not supported");
        let mut error = if exit_code == timeout_code {
            K6Error::of_k6(reason)
        } else {
            K6Error::of_script(reason, exit_code)
        };
        if has_secrets && let Some(message) = &mut error.of_script {
            HIDDEN_MESSAGE.clone_into(message);
        }
        Self { error, exit_code, needs_running_test }
    }
}

/// The exit code of a plain k6 whose setup() or teardown() fails for this reason.
fn exit_code_for(reason: &str, timeout_code: u8) -> u8 {
    let begins_with = |words: &str| reason.starts_with(words);
    let is_async_exception = begins_with("Uncaught (in promise)");
    // The script can throw the same words, but only an exception ends with a stack trace and a line break.
    let is_aborted = begins_with("test aborted") && !reason.ends_with('\n');
    let has_timed_out = (begins_with("setup() execution timed out")
        || begins_with("teardown() execution timed out"))
        && !reason.ends_with('\n');
    if is_async_exception {
        exit::K6_FAILED
    } else if has_timed_out {
        timeout_code
    } else if is_aborted {
        exit::SCRIPT_ABORTED
    } else if begins_with("error marshaling") || begins_with("error unmarshaling") {
        // setup()'s data cannot be converted to or from JSON.
        exit::K6_FAILED
    } else {
        exit::SCRIPT_THREW
    }
}

impl Api {
    pub fn new(address: SocketAddr, has_secrets: bool) -> Self {
        let http = reqwest::Client::builder()
            // k6 is on this machine, so ignore any proxy that the environment sets.
            .no_proxy()
            // Keep idle connections for later requests. That is safe, because k6 never closes them.
            .pool_idle_timeout(None)
            .build()
            .expect("a client without TLS has nothing to load");
        Self { address, http, has_secrets }
    }

    /// None while k6 does not respond, for example before it has read its script.
    pub async fn status(&self) -> Option<ExecutionStatus> {
        let status = self.get("status").await?;
        status["attributes"]["status"]
            .as_u64()
            .map(ExecutionStatus::from)
    }

    /// Whether k6 refuses connections. A busy or frozen one does not.
    pub async fn is_closed(&self) -> bool {
        let connected = timeout(RESPONSE_TIMEOUT, TcpStream::connect(self.address)).await;
        matches!(connected, Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused)
    }

    /// Whether a threshold had failed when k6 last evaluated them.
    pub async fn has_failed_threshold(&self) -> bool {
        let status = self.get("status").await.unwrap_or_default();
        status["attributes"]["tainted"] == true
    }

    /// The metrics that have thresholds or samples. None if k6 does not respond.
    pub async fn metrics(&self) -> Option<Value> {
        self.get("metrics").await
    }

    /// A statistic of one metric, such as a Counter's `count`. None if the metric has no samples.
    ///
    /// Never ask for a Trend during the load, because k6 would sort all of its samples.
    pub async fn metric(&self, name: &str, statistic: &str) -> Result<Option<f64>, NoAnswer> {
        let request = self
            .http
            .get(self.url(&format!("metrics/{name}")))
            .timeout(RESPONSE_TIMEOUT);
        let response = request.send().await.map_err(|_| NoAnswer)?;
        let has_samples = response.status() != StatusCode::NOT_FOUND;
        // The connection is kept only if the body is read.
        let document: Value = response.json().await.map_err(|_| NoAnswer)?;
        if !has_samples {
            return Ok(None);
        }
        let value = document["data"]["attributes"]["sample"][statistic].as_f64();
        value.map(Some).ok_or(NoAnswer)
    }

    /// Whether k6 has thresholds, or does not tell. Call this while it is paused.
    pub async fn may_have_thresholds(&self) -> bool {
        // A paused k6 always lists `vus` and `vus_max`. Any other metric is listed only if it has a threshold.
        let Some(Value::Array(metrics)) = self.metrics().await else {
            return true;
        };
        metrics
            .iter()
            .any(|metric| metric["id"] != "vus" && metric["id"] != "vus_max")
    }

    /// Runs setup() while k6 is paused, and returns its data as JSON, which is empty if the script has no setup().
    /// There is no timeout here, because k6 itself stops a setup() that takes too long.
    pub async fn set_up(&self) -> Result<Vec<u8>, FunctionError> {
        let response = self
            .call(Method::POST, "setup", NO_BODY)
            .await
            .map_err(|reason| {
                FunctionError::new(&reason, exit::SETUP_TIMED_OUT, self.has_secrets)
            })?;
        Ok(setup_data(&response).unwrap_or_default().to_vec())
    }

    /// What setup() returned in this k6, as JSON.
    pub async fn get_setup_data(&self) -> Result<Vec<u8>, String> {
        let response = self.call(Method::GET, "setup", NO_BODY).await?;
        Ok(setup_data(&response).unwrap_or_default().to_vec())
    }

    /// Gives k6 the data that setup() returned in another runner.
    pub async fn put_setup_data(&self, data: Vec<u8>) -> Result<(), String> {
        self.call(Method::PUT, "setup", data).await?;
        Ok(())
    }

    /// Runs teardown(), and returns when it has finished.
    pub async fn tear_down(&self) -> Result<(), FunctionError> {
        self.call(Method::POST, "teardown", NO_BODY)
            .await
            .map_err(|reason| {
                FunctionError::new(&reason, exit::TEARDOWN_TIMED_OUT, self.has_secrets)
            })?;
        Ok(())
    }

    /// Tells k6 to stop the test gracefully, with teardown(). Returns false if k6 does not respond.
    pub async fn stop(&self) -> bool {
        let stopped =
            json!({"data": {"type": "status", "id": "default", "attributes": {"stopped": true}}});
        let request = self.http.patch(self.url("status")).json(&stopped);
        request.timeout(RESPONSE_TIMEOUT).send().await.is_ok()
    }

    /// Requests a document from k6, and returns its field `data`. None if k6 does not respond.
    async fn get(&self, path: &str) -> Option<Value> {
        let request = self.http.get(self.url(path)).timeout(RESPONSE_TIMEOUT);
        let response = request.send().await.ok()?;
        let mut document: Value = response.json().await.ok()?;
        Some(document.get_mut("data")?.take())
    }

    /// Sends a request, and waits indefinitely for the response, because k6 may first run code from the script. Fails
    /// with k6's reason.
    async fn call(&self, method: Method, path: &str, body: Vec<u8>) -> Result<Vec<u8>, String> {
        let request = self.http.request(method, self.url(path)).body(body);
        // This fails, for example, if setup() or teardown() awaits a promise that never settles, because k6 then drops
        // the connection.
        let response = request
            .send()
            .await
            .map_err(|error| format!("k6 did not respond ({error})"))?;
        let is_success = response.status().is_success();
        let body = response.bytes().await.map_err(|error| error.to_string())?;
        if is_success {
            return Ok(body.to_vec());
        }
        // k6 responds with `{"errors": [{"detail": "…"}]}`.
        let document: Value = serde_json::from_slice(&body).unwrap_or_default();
        let reason = document["errors"][0]["detail"].as_str();
        Err(reason.unwrap_or("k6 gave no reason").to_owned())
    }

    fn url(&self, path: &str) -> String {
        format!("http://{}/v1/{path}", self.address)
    }
}

/// Finds setup()'s data in k6's response, `{"data": {"attributes": {"data": …}}}`. None if the script has no setup().
///
/// The data may be large. It is not parsed, because a [`Value`] would take up several times as much memory.
fn setup_data(response: &[u8]) -> Option<&[u8]> {
    let resource = json_field(response, "data")?;
    let attributes = json_field(resource, "attributes")?;
    json_field(attributes, "data")
}

/// The unparsed JSON of one field of an object.
fn json_field<'a>(object: &'a [u8], name: &str) -> Option<&'a [u8]> {
    let fields: BTreeMap<&str, &RawValue> = serde_json::from_slice(object).ok()?;
    let value: &'a RawValue = fields.get(name)?;
    Some(value.get().as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_exception_with_the_words_of_k6_is_an_exception() {
        for (reason, code) in [
            ("setup() execution timed out after 1 seconds", exit::SETUP_TIMED_OUT),
            ("test aborted: closed at setup (file:///a.js:3:5(11))", exit::SCRIPT_ABORTED),
            ("error marshaling setup() data to JSON: json: unsupported type", exit::K6_FAILED),
            ("Uncaught (in promise) test aborted", exit::K6_FAILED),
            ("Error: query execution timed out\n\tat setup (a.js:3)\n", exit::SCRIPT_THREW),
            ("Error: marshaling the order\n\tat setup (a.js:3)\n", exit::SCRIPT_THREW),
            ("test aborted\n\tat setup (a.js:3)\n", exit::SCRIPT_THREW),
        ] {
            assert_eq!(exit_code_for(reason, exit::SETUP_TIMED_OUT), code, "{reason}");
        }
    }
}
