//! A script whose module the pods cannot reach runs as an archive, and its samples stay on a volume.

use std::fs::{self, Permissions};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use tminus_tests::job::kubectl;
use tminus_tests::run::summary;
use tminus_tests::{Process, k6, until};

use super::run;

/// Serves the files of a directory over HTTPS on this machine's loopback, which no pod can reach. Returns the URL. The
/// certificate is in the file `certificate`.
fn serve(directory: &Path) -> (Process, String) {
    let openssl = |arguments: &str| {
        let mut command = Command::new("openssl");
        Process::start(command.args(arguments.split(' ')).current_dir(directory))
    };
    openssl(
        "req -x509 -newkey ed25519 -nodes -subj /CN=modules -addext subjectAltName=IP:127.0.0.1 -keyout key -out certificate",
    )
    .ends_with(0);
    let address = TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
    let address = address.unwrap();
    let server = openssl(&format!("s_server -WWW -accept {address} -key key -cert certificate"));
    until("the server of modules", || TcpStream::connect(address).ok());
    (server, format!("https://{address}"))
}

#[test]
fn an_archive_brings_modules_and_files_to_pods_without_internet() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name).display().to_string();
    let (_server, url) = serve(directory.path());
    let script = format!(
        "import {{ first }} from '{url}/module.js';
         const user = first(open(JSON.parse(open('settings.json')).users).split(','));
         export const options = {{ thresholds: {{ iterations: ['count==2'] }} }};
         export default () => {{}};
         export const handleSummary = (data) => ({{ stdout: `${{data.metrics.iterations.values.count}} for ${{user}}\\n` }});"
    );
    let module = "export const first = (list) => list[0];";
    for (name, content) in [
        ("load.js", &*script),
        ("module.js", module),
        // k6 also asks with this query, which openssl takes for a part of the file's name.
        ("module.js?_k6=1", module),
        ("settings.json", r#"{"users": "users.csv"}"#),
        ("users.csv", "ann,ben"),
    ] {
        fs::write(path(name), content).unwrap();
    }
    kubectl(&["create", "namespace", "archive"]);

    let mut without_archive = run(&[&path("load.js"), "-n", "archive"]);
    // The exit code depends on k6's version.
    let code = without_archive.code();
    let output = without_archive.output();
    assert!([107, 255].contains(&code), "{code}: {output}");
    for advice in ["may be incomplete", "cannot reach this module, pack it with `k6 archive"] {
        assert!(output.contains(advice), "{output}");
    }

    let mut pack = Command::new(k6());
    pack.args(["archive", "load.js"])
        .env("SSL_CERT_FILE", "certificate")
        .current_dir(&directory);
    Process::start(&mut pack).ends_with(0);
    let samples = path("samples");
    fs::create_dir(&samples).unwrap();
    fs::set_permissions(&samples, Permissions::from_mode(0o777)).unwrap();
    let pod = format!(
        "spec: {{volumes: [{{name: samples, hostPath: {{path: {samples}}}}}], \
         containers: [{{name: k6, volumeMounts: [{{name: samples, mountPath: /samples}}]}}]}}"
    );
    let out = "--out=json=/samples/$(HOSTNAME).json";
    let archive = path("archive.tar");
    let output =
        run(&[&archive, "-n", "archive", "--runners", "2", "--pod", &pod, "--", out]).ends_with(0);
    assert_eq!(summary(&output)["metrics"]["iterations"]["count"], 2, "{output}");
    assert!(output.contains("2 for ann") && !output.contains("warning: "), "{output}");
    assert_eq!(fs::read_dir(&samples).unwrap().count(), 2);
    kubectl(&["delete", "namespace", "archive", "--wait=false"]);
}
