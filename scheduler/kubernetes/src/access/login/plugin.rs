//! Runs a kubeconfig's credential plugin: a program such as `aws` or `gke-gcloud-auth-plugin`, which logs in and prints
//! a token or a certificate.

use std::io::{IsTerminal, stdin};
use std::process::Stdio;

use chrono::{DateTime, Utc};
use kube::config::{ExecConfig, ExecInteractiveMode};
use model::Error;
use program::terminal::lend_terminal;
use serde::Deserialize;
use serde_json::json;
use tokio::process::Command;

/// A plugin's output: an object of the kind ExecCredential.
#[derive(Deserialize)]
struct ExecCredential {
    status: Credentials,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Credentials {
    pub token: Option<String>,
    /// In PEM format.
    pub client_certificate_data: Option<String>,
    /// In PEM format.
    pub client_key_data: Option<String>,
    /// When the plugin must be run again.
    pub expiration_timestamp: Option<DateTime<Utc>>,
}

/// Runs a credential plugin. It can ask the user for input, such as a password.
pub async fn run(plugin: &ExecConfig) -> Result<Credentials, Error> {
    let program = plugin.command.clone().unwrap_or_default();
    let name = first_word(&program);
    let login_error = |why: String| {
        Error::Cluster(format!(
            "cannot log in to the cluster: the kubeconfig's credential plugin {name} {why}"
        ))
    };

    let may_prompt_user = plugin.interactive_mode != Some(ExecInteractiveMode::Never);
    let is_interactive = may_prompt_user && stdin().is_terminal();
    let mut spec = json!({"interactive": is_interactive});
    if plugin.provide_cluster_info {
        spec["cluster"] = json!(plugin.cluster);
    }
    // Kubernetes defines this object as a plugin's input, which is passed in an environment variable.
    let exec_info =
        json!({"apiVersion": plugin.api_version, "kind": "ExecCredential", "spec": spec});

    let mut command = Command::new(&program);
    command.args(plugin.args.iter().flatten());
    for variable in plugin.env.iter().flatten() {
        if let (Some(name), Some(value)) = (variable.get("name"), variable.get("value")) {
            command.env(name, value);
        }
    }
    command.env("KUBERNETES_EXEC_INFO", exec_info.to_string());
    command.stdin(if is_interactive { Stdio::inherit() } else { Stdio::null() });
    // Let the user see the plugin's prompts and errors. Its standard output contains the credentials.
    command.stderr(Stdio::inherit());
    command.stdout(Stdio::piped());
    command.kill_on_drop(true);

    let _loan = lend_terminal();
    // tokio's `output()` would capture standard error too.
    let running = async { command.spawn()?.wait_with_output().await };
    let output = running.await.map_err(|error| {
        let hint = plugin.install_hint.as_deref().unwrap_or_default();
        let why = format!("cannot be run: {error}. {hint}");
        login_error(why.trim_end().to_owned())
    })?;
    if !output.status.success() {
        return Err(login_error(format!("failed with {}: log in again", output.status)));
    }
    // serde_saphyr parses YAML, which includes JSON. Its error is dropped, because it could quote a token.
    let credential: ExecCredential = serde_saphyr::from_slice(&output.stdout)
        .map_err(|_error| login_error("printed no valid ExecCredential".to_owned()))?;
    Ok(credential.status)
}

/// `command` may be a whole command line by mistake, with a secret among its arguments.
fn first_word(command: &str) -> String {
    match command.split_once(char::is_whitespace) {
        Some((word, _arguments)) => format!("{word} …"),
        None => command.to_owned(),
    }
}
