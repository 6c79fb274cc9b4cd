//! Which files `tminus run` packs for the pods of a script: those that the script reads, and no secrets.
//! There is no cluster, only a small API server on loopback, which keeps what would be created.

mod api_server;
mod carriers;
mod created_job;
mod passed_values;
mod secret_files;
mod shell_variables;
mod unpacking;

use std::assert_matches;
use std::fs;
use std::io::{ErrorKind, Write};
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use api_server::{ApiServer, Trouble};
use serde_json::Value;
use tempfile::TempDir;
use tminus_tests::{Process, k6, program, project};

#[test]
fn a_script_takes_along_what_it_reads_and_nothing_that_it_mentions() {
    let expected = [
        "load/main.js",
        "load/products/de.json",
        "load/products/fr.json",
        "shared/shop.js",
        "shared/users.csv",
    ];
    let with_k6 = directory_with_k6();
    for directory_on_path in [Some(&with_k6), None] {
        let Packed { files, output } = pack("main.js", directory_on_path, Trouble::None);
        assert_eq!(files, expected, "{output}");
        assert!(output.contains("plus 4 files that the script uses ("), "{output}");
        for file in &files {
            // The script runs in `load`. Files in that directory are listed without it, and others with their whole paths.
            let name = file.trim_prefix("load/");
            let is_listed = output
                .lines()
                .any(|line| line.starts_with("  ") && line.ends_with(name));
            // The user knows that the script itself comes along.
            let is_script = name == "main.js";
            assert_eq!(is_listed, !is_script, "{name}: {output}");
        }
    }
}

#[test]
fn a_dry_run_says_what_the_runners_will_lack() {
    let with_k6 = directory_with_k6();
    let directory = tempfile::tempdir().unwrap();
    fs::write(directory.path().join("prices.js"), "").unwrap();
    let reads_orders = "import './prices.js'; __ENV.ORDERS";
    for (code, options, says, does_not_say) in [
        (reads_orders, "-v", "\n  prices.js\n", "not be able to load"),
        (reads_orders, "", "-e K6_VUS -e ORDERS", "UNUSED"),
        (reads_orders, "-e ORDERS -e K6_VUS", "key: ORDERS", "do not get"),
        (reads_orders, "-e K6_VUS", "name: K6_VUS", "-e K6_VUS"),
        ("import './missing.js'", "", "\"./missing.js\", which does not exist", "rejects"),
        ("const = 1", "", "syntax error", "rejects"),
        ("throw Error(__ENV.ORDERS)", "", "not be able to load", "syntax error"),
        (
            "import read from 'https://module.invalid/a.js'; read('prices.js')",
            "",
            "`k6 archive main.js`",
            "not be able to load",
        ),
        (
            "import 'k6/x/faker'; open(JSON.parse('1').file)",
            "",
            "may be incomplete",
            "download its modules",
        ),
        ("import 'k6/x/faker'; open('prices.js')", "", "k6/x/faker", "may be incomplete"),
        (
            "",
            "-- --out json=samples.json",
            "samples.json is deleted with the pod",
            "overwrite",
        ),
        ("", "-- --config k6.json", "a.csv is deleted with the pod", "overwrite"),
        (
            "",
            "-- --config k6.json -o json=b.json",
            "b.json is deleted",
            "a.csv is deleted",
        ),
        ("", "-- --tag pod=$(HOSTNAME)", "name: HOSTNAME", "$$(HOSTNAME)"),
    ] {
        let script = format!("{code}; export default () => {{}}");
        fs::write(directory.path().join("main.js"), script).unwrap();
        fs::write(directory.path().join("k6.json"), r#"{"out": ["csv=a.csv"]}"#).unwrap();
        let mut command = Command::new(program("tminus"));
        command
            .args(["run", "main.js", "--dry-run"])
            .args(options.split_whitespace())
            .envs([("ORDERS", "10"), ("K6_VUS", "2"), ("UNUSED", "1")])
            .env("PATH", with_k6.path())
            .current_dir(&directory);
        let output = Process::start(&mut command).ends_with(0);
        assert!(
            output.contains(says) && !output.contains(does_not_say),
            "{code} {options}: {output}"
        );
    }
}

#[test]
fn a_dry_run_says_that_its_size_limit_is_its_own() {
    let directory = tempfile::tempdir().unwrap();
    let code = "open('words.txt'); export default () => {}";
    fs::write(directory.path().join("main.js"), code).unwrap();
    fs::write(directory.path().join("words.txt"), "word ".repeat(300_000)).unwrap();
    let server = ApiServer::start(Trouble::None, None);
    let mut command = scheduler("main.js", directory.path(), None, &server);
    let output = Process::start(&mut command).ends_with(69);
    assert_eq!(packed_files(&server), ["main.js", "words.txt"], "{output}");
    let output = Process::start(command.arg("--dry-run")).ends_with(64);
    assert!(output.contains("only that of --dry-run"), "{output}");
}

/// Its CSV file is opened by a module of k6, and not by the usual `open()`.
#[test]
fn the_example_with_test_data_takes_its_file_along() {
    let with_k6 = directory_with_k6();
    let directory = tempfile::tempdir().unwrap();
    for (example, name) in [("login.js", "main.js"), ("users.csv", "users.csv")] {
        let example = project().join("examples").join(example);
        fs::copy(example, directory.path().join(name)).unwrap();
    }
    for directory_on_path in [Some(&with_k6), None] {
        let server = ApiServer::start(Trouble::None, None);
        let mut command = scheduler("main.js", directory.path(), directory_on_path, &server);
        let output = Process::start(&mut command).ends_with(69);
        assert_eq!(packed_files(&server), ["main.js", "users.csv"], "{output}");
    }
}

#[test]
fn what_grants_access_stays_here_and_other_files_from_outside_are_named() {
    let with_k6 = directory_with_k6();
    let directory = tempfile::tempdir().unwrap();
    let repository = directory.path().join("repository");
    fs::create_dir_all(repository.join(".git")).unwrap();
    fs::write(directory.path().join("users.csv"), "ann").unwrap();
    fs::write(repository.join("credentials.json"), "{}").unwrap();
    fs::write(repository.join(".env"), "PASSWORD=a").unwrap();
    fs::write(directory.path().join("login.json"), r#"{"token": "a"}"#).unwrap();
    symlink("../users.csv", repository.join("link.csv")).unwrap();
    let (with, without) = (Some(&with_k6), None);
    for (path, directory_on_path, code, says) in [
        ("../users.csv", with, 69, "uses files from outside"),
        ("../users.csv", without, 69, "uses files from outside"),
        ("link.csv", with, 64, "which is a link to"),
        ("link.csv", without, 64, "which is a link to"),
        (".env", with, 64, "(PASSWORD)"),
        (".env", without, 64, "To send it anyway: --allow-file .env"),
        ("../login.json", with, 64, "(token)"),
        ("../login.json", without, 64, "(token)"),
        ("credentials.json", with, 64, "GOOGLE_APPLICATION_CREDENTIALS points to it"),
        ("credentials.json", without, 64, "GOOGLE_APPLICATION_CREDENTIALS points to it"),
        ("../../KUBECONFIG", with, 64, "gives this machine access to a cluster"),
        ("../../KUBECONFIG", without, 64, "gives this machine access to a cluster"),
        // In a pod, this is another file. But k6 runs the script here first, which could then tell its pods what it has
        // read.
        ("/tmp/KUBECONFIG", with, 64, "gives this machine access to a cluster"),
        ("/tmp/KUBECONFIG", without, 69, "created the Job main"),
    ] {
        let server = ApiServer::start(Trouble::None, None);
        let kubeconfig = server.kubeconfig.path().file_name().unwrap();
        let path = path.replace("KUBECONFIG", &kubeconfig.to_string_lossy());
        let script = format!("open('{path}'); export default () => {{}}");
        fs::write(repository.join("main.js"), script).unwrap();
        let mut command = scheduler("main.js", &repository, directory_on_path, &server);
        command
            .env("GOOGLE_APPLICATION_CREDENTIALS", repository.join("credentials.json"))
            .env("SCRIPT", repository.join("main.js"));
        let output = Process::start(&mut command).ends_with(code);
        assert!(output.contains(says), "{path}: {output}");
        assert_eq!(server.job().is_some(), code == 69, "{path}: {output}");
    }
}

#[test]
fn a_file_with_secrets_comes_along_if_the_user_names_it() {
    let with_k6 = directory_with_k6();
    let directory = tempfile::tempdir().unwrap();
    let code = "open('./.env'); export default () => {}";
    fs::write(directory.path().join("main.js"), code).unwrap();
    fs::write(directory.path().join(".env"), "PASSWORD=a").unwrap();
    fs::write(directory.path().join("secrets.env"), "token=a").unwrap();

    let server = ApiServer::start(Trouble::None, None);
    let mut command = scheduler("main.js", directory.path(), Some(&with_k6), &server);
    command.args(["--allow-file", ".env", "--", "--secret-source=file=secrets.env"]);
    let output = Process::start(&mut command).ends_with(69);
    assert_eq!(packed_files(&server), [".env", "main.js"], "{output}");
}

#[test]
fn a_private_key_is_sent_only_if_the_user_allows_its_file() {
    let with_k6 = directory_with_k6();
    let directory = tempfile::tempdir().unwrap();
    let key = "-----BEGIN EC PRIVATE KEY-----";
    for (name, content) in [
        ("main.js", "open('./client.pem'); export default () => {}".to_owned()),
        ("parser.js", format!("const first = '{key}'; export default () => first")),
        ("client.pem", key.to_owned()),
        ("k6.json", format!(r#"{{"tlsAuth": [{{"key": "{key}"}}]}}"#)),
        ("keys.txt", format!("key={key}")),
    ] {
        fs::write(directory.path().join(name), content).unwrap();
    }
    for name in ["main", "parser"] {
        let mut archive = Command::new(k6());
        archive.args(["archive", &format!("{name}.js"), "-O", &format!("{name}.tar")]);
        Process::start(archive.current_dir(&directory)).ends_with(0);
    }
    for (script, flags, refused_file) in [
        ("main.js", "", Some("client.pem")),
        ("main.tar", "", Some("main.tar")),
        ("parser.js", "--config k6.json", Some("k6.json")),
        ("parser.tar", "", None),
        // This file goes into the Secret.
        ("parser.js", "--secret-source file=name=shop,keys.txt", None),
    ] {
        let server = ApiServer::start(Trouble::None, None);
        let run = |options: &[&str]| {
            let mut command = scheduler(script, directory.path(), Some(&with_k6), &server);
            Process::start(
                command
                    .args(options)
                    .arg("--")
                    .args(flags.split_whitespace()),
            )
        };
        let mut options = Vec::new();
        if let Some(file) = refused_file {
            let output = run(&[]).ends_with(64);
            let advice = format!("--allow-file {file} (it then goes into a Secret");
            assert!(output.contains(&advice) && !output.contains("--pod"), "{output}");
            assert!(server.job().is_none() && server.secrets().is_empty());
            options = vec!["--allow-file", file];
        }
        let output = run(&options).ends_with(69);
        assert!(output.contains("created the Job"), "{output}");
    }
}

#[test]
fn extensions_from_the_internet_are_named_and_can_be_forbidden() {
    let with_k6 = directory_with_k6();
    let directory = tempfile::tempdir().unwrap();
    let code = "import 'k6/x/faker'; export default () => {}";
    fs::write(directory.path().join("main.js"), code).unwrap();
    for (options, is_forbidden) in [(&[][..], false), (&["--no-extensions"], true)] {
        let server = ApiServer::start(Trouble::None, None);
        let mut command = scheduler("main.js", directory.path(), Some(&with_k6), &server);
        let output = Process::start(command.args(options)).ends_with(69);
        assert_eq!(output.contains("k6/x/faker"), !is_forbidden, "{output}");
        let job = server.job().unwrap().to_string();
        let variable = r#"{"name":"K6_AUTO_EXTENSION_RESOLUTION","value":"false"}"#;
        assert_eq!(job.contains(variable), is_forbidden, "{job}");
    }
}

#[test]
fn k6_reports_its_use_only_if_the_manifest_says_so() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("job.yaml");
    for (variables, value) in
        [("[]", "true"), ("[{name: K6_NO_USAGE_REPORT, value: 'false'}]", "false")]
    {
        let manifest = format!(
            "{{apiVersion: batch/v1, kind: Job, metadata: {{name: a}}, spec: {{template: {{spec: \
             {{containers: [{{name: k6, image: k6, args: [run, a.js], env: {variables}}}]}}}}}}}}"
        );
        fs::write(&file, manifest).unwrap();
        let server = ApiServer::start(Trouble::None, None);
        let mut command = Command::new(program("tminus"));
        command
            .args(["run", "-n", "test", "--agent", "/bin/true", "-f"])
            .arg(&file)
            .env("KUBECONFIG", server.kubeconfig.path());
        let output = Process::start(&mut command).ends_with(69);
        let job = server.job().unwrap();
        let variables = &job["spec"]["template"]["spec"]["containers"][0]["env"];
        let variables = variables.as_array().unwrap();
        let mut values = variables
            .iter()
            .filter(|it| it["name"] == "K6_NO_USAGE_REPORT");
        assert_eq!(values.next().unwrap()["value"], value, "{output}");
        assert!(values.next().is_none());
    }
}

/// Otherwise, a script could send away what it reads here.
#[test]
fn a_script_has_no_network_where_the_job_is_created() {
    let proxy = TcpListener::bind("127.0.0.1:0").unwrap();
    proxy.set_nonblocking(true).unwrap();
    let address = proxy.local_addr().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let code = "import 'https://module.invalid/a.js'; open('./users.csv'); export default () => {}";
    fs::write(directory.path().join("main.js"), code).unwrap();
    fs::write(directory.path().join("users.csv"), "ann").unwrap();

    let server = ApiServer::start(Trouble::None, None);
    let with_k6 = directory_with_k6();
    let mut command = scheduler("main.js", directory.path(), Some(&with_k6), &server);
    command.env("HTTPS_PROXY", format!("http://{address}"));
    let output = Process::start(&mut command).ends_with(69);
    assert_eq!(packed_files(&server), ["main.js", "users.csv"], "{output}");
    let connection = proxy.accept().map_err(|error| error.kind());
    assert_matches!(connection, Err(ErrorKind::WouldBlock), "{connection:?}");
}

#[test]
fn files_that_only_a_runner_can_tell_come_along_as_far_as_they_are_here() {
    let with_k6 = directory_with_k6();
    for directory_on_path in [Some(&with_k6), None] {
        let packed = pack("part.js", directory_on_path, Trouble::None);
        let expected = ["part.js", "products/de.json", "products/fr.json"];
        assert_eq!(packed.files, expected, "{}", packed.output);
    }
}

#[test]
fn an_api_server_that_is_busy_or_loses_an_answer_is_asked_again() {
    for trouble in [Trouble::Refused(429), Trouble::Refused(503), Trouble::Unanswered] {
        let Packed { files, output } = pack("part.js", None, trouble);
        assert_eq!(files.len(), 3, "{trouble:?}: {output}");
        assert!(output.contains("created the Job part"), "{trouble:?}: {output}");
    }
}

/// A directory that has k6 under its usual name, for the PATH. The tests may run a k6 with another name.
fn directory_with_k6() -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    symlink(k6(), directory.path().join("k6")).unwrap();
    directory
}

struct Packed {
    /// The files that the pods would get, sorted.
    files: Vec<String>,
    /// What the scheduler wrote to the terminal.
    output: String,
}

/// Has the scheduler run a script in the directory `load`.
///
/// `directory_on_path`: the only directory in the PATH, or none.
fn pack(script: &str, directory_on_path: Option<&TempDir>, trouble: Trouble) -> Packed {
    let server = ApiServer::start(trouble, None);
    let directory = project().join("tests/scripts/bundle/load");
    let mut command = scheduler(script, &directory, directory_on_path, &server);
    // When the Job is created, the API server refuses all further requests: no access to the cluster.
    let output = Process::start(&mut command).ends_with(69);
    Packed { files: packed_files(&server), output }
}

/// The command that runs a script in a directory. `directory_on_path`: as for `pack`.
fn scheduler(
    script: &str,
    directory: &Path,
    directory_on_path: Option<&TempDir>,
    server: &ApiServer,
) -> Command {
    let path = match directory_on_path {
        Some(directory) => directory.path(),
        None => Path::new(""),
    };
    let mut command = Command::new(program("tminus"));
    command
        .args(["run", script, "--verbose", "-e", "TARGET=http://127.0.0.1:1", "-n", "test"])
        // No pod will run the agent, so any small file will do.
        .args(["--agent", "main.js"])
        .current_dir(directory)
        .env("KUBECONFIG", server.kubeconfig.path())
        .env("TMINUS_NTP", "none")
        .env("PATH", path);
    command
}

/// The files of the script that the Secrets bring.
fn packed_files(server: &ApiServer) -> Vec<String> {
    files_in(&server.secrets())
}

/// The files of the script that these ConfigMaps or Secrets bring.
fn files_in(objects: &[Value]) -> Vec<String> {
    let names = names_in_archive(&parts_in(objects));
    names
        .iter()
        .filter_map(|name| Some(name.strip_prefix("files/")?.to_owned()))
        .collect()
}

/// All that the ConfigMaps bring.
fn packed_agents(server: &ApiServer) -> Vec<String> {
    names_in_archive(&parts_in(&server.config_maps()))
}

/// A part of the archive with the agents, or of that with the script's files.
struct Part {
    name: String,
    base64: String,
}

impl Part {
    fn has_files(&self) -> bool {
        self.name.contains("-files-")
    }
}

/// An object has a part under its own name.
fn parts_in(objects: &[Value]) -> Vec<Part> {
    let mut parts = Vec::new();
    for object in objects {
        let name = object["metadata"]["name"].as_str().unwrap();
        let field = if object["kind"] == "Secret" { "data" } else { "binaryData" };
        if let Some(base64) = object[field][name].as_str() {
            parts.push(Part { name: name.to_owned(), base64: base64.to_owned() });
        }
    }
    parts
}

/// Joins the parts as a pod does, and lists all files that they bring.
fn names_in_archive(parts: &[Part]) -> Vec<String> {
    let mut list = Command::new("sh")
        .args(["-c", "base64 --decode | tar --list --gzip"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut archive = list.stdin.take().unwrap();
    for part in parts {
        archive.write_all(part.base64.as_bytes()).unwrap();
    }
    // Only then, `base64` sees the end of its input.
    drop(archive);

    let list = list.wait_with_output().unwrap();
    let mut names: Vec<String> = String::from_utf8_lossy(&list.stdout)
        .lines()
        .map(str::to_owned)
        .collect();
    names.sort();
    names
}
