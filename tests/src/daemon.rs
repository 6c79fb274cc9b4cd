//! What tests/cluster.sh has started, such as `kube-apiserver`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

pub struct Daemon(pub &'static str);

impl Daemon {
    fn file(&self, extension: &str) -> PathBuf {
        let cluster = env::var_os("TMINUS_CLUSTER").expect("run `make test-cluster`");
        Path::new(&cluster).join(format!("{}.{extension}", self.0))
    }

    /// # Panics
    /// If it has never run.
    pub fn id(&self) -> Pid {
        let id = fs::read_to_string(self.file("pid")).unwrap();
        Pid::from_raw(id.trim().parse().unwrap())
    }

    pub fn signal(&self, signal: Signal) {
        let _ = kill(self.id(), signal);
    }

    /// # Panics
    /// If it cannot be started.
    pub fn start(&self) {
        let started = Command::new(self.file("sh")).status();
        assert!(started.unwrap().success());
    }

    /// After an outage, these wait for up to a minute before they ask again, in which no new pod would start.
    pub fn restart_clients_of_api_server() {
        for daemon in ["kube-controller-manager", "kube-scheduler", "kubelet"].map(Self) {
            daemon.signal(Signal::SIGKILL);
            daemon.start();
        }
    }
}
