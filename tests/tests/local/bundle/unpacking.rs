//! How the agent comes into the pods: through a slow uplink, for each architecture of the nodes, and checked.

use std::env::consts::ARCH;
use std::fs;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use tempfile::TempDir;
use tminus_tests::{Process, program, project, write_program};

use super::api_server::{ApiServer, Nodes, Trouble};
use super::{packed_agents, parts_in};

/// A directory with the scheduler, and with an agent for this machine and one for the other architecture.
struct Release {
    directory: TempDir,
}

/// The names of an architecture: that of a release, and that of `uname -m`.
struct Architecture {
    name: &'static str,
    machine: &'static str,
}

const AMD64: Architecture = Architecture { name: "amd64", machine: "x86_64" };
const ARM64: Architecture = Architecture { name: "arm64", machine: "aarch64" };

fn own_and_other_architecture() -> [Architecture; 2] {
    if ARCH == AMD64.machine { [AMD64, ARM64] } else { [ARM64, AMD64] }
}

impl Release {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let copy = |from: &Path, name: &str| {
            fs::copy(from, directory.path().join(name)).unwrap();
        };
        copy(&program("tminus"), "tminus");
        // Any program for this machine will do.
        copy(Path::new("/bin/true"), "tminus-agent");
        // This has the first bytes of a program for the other architecture, and cannot run.
        let [_, other] = own_and_other_architecture();
        let machine = if other.name == "arm64" { 0xb7 } else { 0x3e };
        let mut content = b"\x7fELF\x02\x01\x01".to_vec();
        content.resize(18, 0);
        content.extend([machine, 0]);
        let path = directory
            .path()
            .join(format!("tminus-agent-{}", other.name));
        fs::write(path, content).unwrap();
        Self { directory }
    }

    /// Has the scheduler create a Job for a script. The API server refuses all later requests, which ends the run.
    fn run(&self, trouble: Trouble, nodes: Nodes, options: &[&str]) -> ApiServer {
        let server = ApiServer::start(trouble, nodes);
        let mut command = Command::new(self.directory.path().join("tminus"));
        command
            .args(["run", "part.js", "-n", "test"])
            .args(options)
            .current_dir(project().join("tests/scripts/bundle/load"))
            .env("KUBECONFIG", server.kubeconfig.path());
        // Nothing listens there. Loopback needs no proxy.
        let unused_address =
            TcpListener::bind("127.0.0.1:0").and_then(|listener| listener.local_addr());
        let proxy = format!("http://{}", unused_address.unwrap());
        for variable in ["HTTP_PROXY", "HTTPS_PROXY"] {
            command.env(variable, &proxy);
        }
        let output = Process::start(&mut command).ends_with(69);
        assert!(output.contains("created the Job part"), "{output}");
        server
    }
}

#[test]
fn the_agent_comes_for_each_architecture_that_the_nodes_have() {
    let release = Release::new();
    let [this, other] = own_and_other_architecture();
    let only_this: Nodes = if this.name == "amd64" { Some(&["amd64"]) } else { Some(&["arm64"]) };
    for (nodes, machines) in [
        (only_this, vec![this.machine]),
        (Some(&["amd64", "arm64"][..]), vec![other.machine, this.machine]),
        // Nobody knows what these nodes are.
        (Some(&[]), vec![other.machine, this.machine]),
        (None, vec![other.machine, this.machine]),
    ] {
        let server = release.run(Trouble::None, nodes, &[]);
        let mut expected: Vec<String> = machines
            .iter()
            .map(|machine| format!("agents/{machine}"))
            .collect();
        expected.sort();
        assert_eq!(packed_agents(&server), expected, "{nodes:?}");
    }
}

#[test]
fn config_maps_arrive_through_a_slow_uplink() {
    let directory = tempfile::tempdir().unwrap();
    let agent = directory.path().join("agent");
    // Random bytes cannot be compressed. These take 14 s on their way.
    let mut random = vec![0; 900_000];
    let mut source = fs::File::open("/dev/urandom").unwrap();
    std::io::Read::read_exact(&mut source, &mut random).unwrap();
    fs::write(&agent, random).unwrap();
    let options = ["--agent", &agent.to_string_lossy()];
    let server = Release::new().run(Trouble::SlowUplink, None, &options);
    assert_eq!(packed_agents(&server), ["agents/any"]);
}

#[test]
fn a_pod_takes_the_agent_for_its_node_if_nobody_has_changed_it() {
    let server = Release::new().run(Trouble::None, None, &[]);
    let [this, other] = own_and_other_architecture();
    for (machine, changed_volume, code, says) in [
        (this.machine, None, 0, ""),
        (other.machine, None, 126, "cannot be unpacked or run here"),
        ("riscv64", None, 126, "no tminus-agent for riscv64 was sent"),
        (this.machine, Some("tminus-parts"), 126, "do not match their SHA-256"),
        (this.machine, Some("tminus-file-parts"), 126, "do not match their SHA-256"),
    ] {
        let pod = tempfile::tempdir().unwrap();
        let output = unpack(&server, pod.path(), machine, changed_volume);
        let text = String::from_utf8_lossy(&output.stdout);
        assert_eq!(output.status.code(), Some(code), "{machine}: {output:?}");
        assert!(text.contains(says), "{machine}: {output:?}");
        if code == 0 {
            let agent = fs::read(pod.path().join("tminus/k6")).unwrap();
            assert_eq!(agent, fs::read("/bin/true").unwrap());
            assert!(pod.path().join("tminus/files/part.js").is_file());
        }
    }
}

/// Runs the command of the init container, as on a node whose `uname -m` prints `machine`. `pod`: a directory in place of the
/// root of the pod's file system.
fn unpack(server: &ApiServer, pod: &Path, machine: &str, changed_volume: Option<&str>) -> Output {
    let directory = |name: &str| -> PathBuf {
        let path = pod.join(name);
        fs::create_dir_all(&path).unwrap();
        path
    };
    let programs = directory("programs");
    directory("tminus");
    for part in parts_in(&[server.config_maps(), server.secrets()].concat()) {
        let volume = if part.has_files() { "tminus-file-parts" } else { "tminus-parts" };
        let file = directory(volume).join(part.name);
        fs::write(&file, part.base64).unwrap();
        let script = r#"base64 --decode "$1" >"$1.new" && mv "$1.new" "$1""#;
        let decoded = Command::new("sh")
            .args(["-c", script, "sh"])
            .arg(&file)
            .status();
        assert!(decoded.unwrap().success());
        if changed_volume == Some(volume) {
            let mut content = fs::read(&file).unwrap();
            content.push(0);
            fs::write(&file, content).unwrap();
        }
    }
    let uname = programs.join("uname");
    write_program(&uname, format!("#!/bin/sh\necho {machine}\n"));

    let job = server.job().unwrap();
    let container = &job["spec"]["template"]["spec"]["initContainers"][0];
    let script = container["command"][2].as_str().unwrap();
    let script = script.replace("/tminus", &pod.join("tminus").to_string_lossy());
    let mut command = Command::new("sh");
    command.args(["-c", &script]);
    let path = std::env::var("PATH").unwrap_or_default();
    command.env("PATH", format!("{}:{path}", programs.display()));
    for variable in container["env"].as_array().into_iter().flatten() {
        let text = |field: &str| variable[field].as_str().unwrap_or_default();
        command.env(text("name"), text("value"));
    }
    command.output().unwrap()
}
