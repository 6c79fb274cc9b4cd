//! tminus connects wherever kubectl does. The API server is `openssl s_server`, which demands a client certificate.

use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::json;
use tempfile::TempDir;
use tminus_tests::{Process, program, until};

/// What the server answers to a client that it has let in.
const GREETING: &str = "you are logged in";
/// Nothing can listen on port 0.
const DEAD_PROXY: &str = "http://127.0.0.1:0";

/// Creates the authority `ca`, and the certificates `server`, `v1` and `v3` that it has signed.
const CREATE_CERTIFICATES: &str = r#"
for name in ca server v1 v3; do openssl ecparam -genkey -name prime256v1 -out $name.key; done
openssl req -x509 -key ca.key -subj /CN=ca -out ca.crt
sign() {
    name=$1; shift
    openssl req -new -key $name.key -subj /CN=$name | openssl x509 -req -CA ca.crt -CAkey ca.key -set_serial 2 -out $name.crt "$@"
}
echo subjectAltName=IP:127.0.0.1 >extensions
sign server -extfile extensions
sign v3 -extfile extensions
# OpenSSL creates v1 by default before 3.2, and since then only with this option.
openssl req -x509v1 -config /dev/null -key v1.key -subj /CN=v1 -CA ca.crt -CAkey ca.key -out v1.crt || sign v1
openssl x509 -in v1.crt -noout -text | grep 'Version: 1 '
"#;

struct ApiServer {
    directory: TempDir,
    address: String,
    _process: Process,
}

impl ApiServer {
    fn start() -> Self {
        let directory = TempDir::new().unwrap();
        let mut shell = Command::new("sh");
        shell
            .args(["-ec", CREATE_CERTIFICATES])
            .current_dir(&directory);
        Process::start(&mut shell).ends_with(0);
        write_response(directory.path());

        let mut openssl = Command::new("openssl");
        openssl
            .args(["s_server", "-HTTP", "-accept", "127.0.0.1:0"])
            .args(["-cert", "server.crt", "-key", "server.key"])
            .args(["-CAfile", "ca.crt", "-Verify", "1", "-verify_return_error"])
            .current_dir(&directory);
        let process = Process::start(&mut openssl);
        let address = until("the server's address", || {
            let output = process.output();
            let (_, after) = output.split_once("ACCEPT ")?;
            Some(after.split_once('\n')?.0.to_owned())
        });
        Self { directory, address, _process: process }
    }

    /// `tminus status`, for a user with this certificate and key.
    fn status(&self, certificate: &str, key: &str) -> Command {
        let cluster = json!({"server": format!("https://{}", self.address), "certificate-authority": "ca.crt"});
        let kubeconfig = json!({
            "current-context": "a",
            "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
            "clusters": [{"name": "a", "cluster": cluster}],
            "users": [{"name": "a", "user": {"client-certificate": certificate, "client-key": key}}],
        });
        let path = self.directory.path().join("kubeconfig");
        fs::write(&path, kubeconfig.to_string()).unwrap();
        let mut command = Command::new(program("tminus"));
        command
            .args(["status", "--job", "load"])
            .env("KUBECONFIG", path);
        command
    }
}

/// The server answers with the file that has the request's path.
fn write_response(directory: &Path) {
    let jobs = directory.join("apis/batch/v1/namespaces/default/jobs");
    fs::create_dir_all(&jobs).unwrap();
    let status = json!({"kind": "Status", "status": "Failure", "code": 400, "message": GREETING});
    let body = status.to_string();
    let response = format!("HTTP/1.0 400 No\r\ncontent-length: {}\r\n\r\n{body}", body.len());
    fs::write(jobs.join("load"), response).unwrap();
}

/// Even a command that gets through has no access, because the server answers it with an error.
fn output_of(command: &mut Command) -> String {
    Process::start(command).ends_with(69)
}

#[test]
fn a_client_certificate_of_any_version_logs_in() {
    let server = ApiServer::start();
    for (certificate, key, expected) in [
        ("v3.crt", "v3.key", GREETING),
        ("v1.crt", "v1.key", GREETING),
        ("v1.crt", "v1.crt", "the certificates or the key for the cluster cannot be used"),
        ("v1.crt", "v3.key", "TLS with the API server failed"),
    ] {
        let output = output_of(&mut server.status(certificate, key));
        assert!(output.contains(expected), "{certificate} {key}: {output}");
    }
}

#[test]
fn a_credential_plugin_can_ask_and_complain() {
    let directory = TempDir::new().unwrap();
    let line = "echo enter the code >&2; until [ -e entered ]; do sleep 0.1; done; echo a-token; echo session over >&2; exit 255";
    let plugin = json!({"apiVersion": "client.authentication.k8s.io/v1", "command": "sh", "args": ["-c", line]});
    let kubeconfig = json!({
        "current-context": "a",
        "contexts": [{"name": "a", "context": {"cluster": "a", "user": "a"}}],
        "clusters": [{"name": "a", "cluster": {"server": "https://127.0.0.1:0"}}],
        "users": [{"name": "a", "user": {"exec": plugin}}],
    });
    fs::write(directory.path().join("kubeconfig"), kubeconfig.to_string()).unwrap();
    let mut command = Command::new(program("tminus"));
    command
        .args(["status", "--job", "load"])
        .env("KUBECONFIG", "kubeconfig")
        .current_dir(&directory);
    let mut tminus = Process::start(&mut command);
    until("the prompt", || tminus.output().contains("enter the code").then_some(()));
    fs::write(directory.path().join("entered"), "").unwrap();
    let output = tminus.ends_with(69);
    assert!(output.contains("session over") && !output.contains("a-token"), "{output}");
}

#[test]
fn a_context_without_a_cluster_needs_a_pod() {
    let directory = TempDir::new().unwrap();
    let path = directory.path().join("kubeconfig");
    for (context, says) in [
        (json!({"namespace": "load"}), "works only in a pod"),
        (json!({"cluster": "b"}), "which is not in the kubeconfig"),
    ] {
        let contexts = json!([{"name": "a", "context": context}]);
        let kubeconfig = json!({"current-context": "a", "contexts": contexts});
        fs::write(&path, kubeconfig.to_string()).unwrap();
        let mut command = Command::new(program("tminus"));
        command
            .args(["status", "--job", "load"])
            .env("KUBECONFIG", &path)
            .env_remove("KUBERNETES_SERVICE_HOST");
        let output = output_of(&mut command);
        assert!(output.contains(says), "{context}: {output}");
    }
}

#[test]
fn proxy_variables_that_kubectl_ignores_do_no_harm() {
    let server = ApiServer::start();
    for (proxy, no_proxy) in [
        (DEAD_PROXY, "169.254/16"),
        (DEAD_PROXY, "<local>"),
        (DEAD_PROXY, "a.example b.example"),
        (DEAD_PROXY, "localhost,"),
        ("not a URL", "127.0.0.1"),
    ] {
        let mut command = server.status("v3.crt", "v3.key");
        command.env("HTTPS_PROXY", proxy).env("NO_PROXY", no_proxy);
        let output = output_of(&mut command);
        assert!(output.contains(GREETING), "{proxy} {no_proxy}: {output}");
    }
}

#[test]
fn no_error_quotes_a_kubeconfig() {
    let server = ApiServer::start();
    let directory = server.directory.path();
    let key = "-----BEGIN PRIVATE KEY----- hunter2";
    fs::write(directory.join("one-line.key"), key).unwrap();
    fs::write(directory.join("login"), "echo hunter2; echo expired >&2; exit 1").unwrap();
    fs::write(directory.join("two-lines"), "a warning\nhunter2\n").unwrap();
    fs::write(directory.join("credential"), r#"status: {token: "hunter2\n"}"#).unwrap();
    for (cluster, user, says) in [
        ("", "\n    token: hunter2\n preferences: {}", "at line 8"),
        ("", "hunter2", "the kubeconfig my-config cannot be read: expected"),
        ("", "{token: *hunter2}", "at line 6"),
        ("", "{token: 'hunter2}", "at line "),
        ("", "{hunter2, hunter2}", "duplicate key at line 6"),
        ("", "{exec: {env: [TOKEN=hunter2]}}", "at line 6"),
        ("", "{exec: {interactiveMode: hunter2}}", "at line 6"),
        ("", "{token: &a hunter2, exec: {interactiveMode: *a}}", "at line 6"),
        (
            "",
            "{exec: {command: echo, args: ['status: hunter2']}}",
            "no valid ExecCredential",
        ),
        ("", "\n    token: |\n      hunter2", "a line break"),
        ("", "{tokenFile: two-lines}", "a line break"),
        ("", "{exec: {command: cat, args: [credential]}}", "a line break"),
        (
            "",
            r#"{auth-provider: {name: oidc, config: {id-token: "hunter2\n"}}}"#,
            "a line break",
        ),
        ("", "{exec: {command: log-in --secret hunter2}}", "log-in … cannot be run"),
        ("", "{tokenFile: hunter2}", "tokenFile cannot be read: No such file"),
        ("", "{client-certificate: v3.crt, client-key: hunter2}", "cannot be used"),
        ("", "{client-certificate: v3.crt, client-key: one-line.key}", "not valid PEM"),
        (
            "",
            "{auth-provider: {name: gcp, config: {cmd-path: sh, cmd-args: login}}}",
            "expired",
        ),
        ("proxy-url: 'ftp://me:hunter2@127.0.0.1:0'", "{}", "ftp is not supported"),
    ] {
        let kubeconfig = format!(
            "current-context: a\n\
             contexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
             clusters: [{{name: a, cluster: {{server: 'https://{}', certificate-authority: ca.crt, {cluster}}}}}]\n\
             users:\n- name: a\n  user: {user}\n",
            server.address
        );
        fs::write(directory.join("my-config"), kubeconfig).unwrap();
        let mut command = Command::new(program("tminus"));
        command
            .args(["status", "--job", "load"])
            .env("KUBECONFIG", "my-config")
            .current_dir(directory);
        let output = output_of(&mut command);
        assert!(output.contains(says) && !output.contains("hunter2"), "{user}: {output}");
    }
}

#[test]
fn no_error_quotes_a_kubeconfig_that_is_in_the_variable_itself() {
    // As long as a service account's token.
    let secret = "hunter2".repeat(130);
    let advice = "set KUBECONFIG to the file's path";
    for (case, variable, says) in [
        ("YAML", format!("users:\n- name: a\n  user:\n    token: {secret}\n"), advice),
        ("JSON", format!(r#"{{"users":[{{"user":{{"token":"{secret}"}}}}]}}"#), advice),
        ("base64", format!("{secret}=="), advice),
        ("base64 with slashes", "hunter2/".repeat(700), advice),
        ("a short token", "token: hunter2".to_owned(), "KUBECONFIG are missing"),
        ("a wrong path", "/dev/null/a".to_owned(), "/dev/null/a cannot be read"),
    ] {
        let mut command = Command::new(program("tminus"));
        command
            .args(["status", "--job", "load"])
            .env("KUBECONFIG", variable);
        let output = output_of(&mut command);
        assert!(output.contains(says) && !output.contains("hunter2"), "{case}: {output}");
    }
}
