//! One more real API server for the cluster that the tests run in, with a clock of its own.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use crate::job::try_kubectl;
use crate::{Daemon, Process, Relay, SkewedClock, until};

/// Where the cluster's own API server listens.
pub const FIRST_ADDRESS: &str = "10.96.0.1:443";
/// What that server calls itself in its answer to `GET /api`.
pub const FIRST_NAME: &str = "10.89.0.1:443";
/// A free port of a host that pods can reach, and that the API server's certificate has.
const FREE_ADDRESS: &str = "10.96.0.1:0";

/// It ends when this is dropped. Only clients that are given its address use it.
pub struct ApiServer {
    pub address: String,
    _process: Process,
    _clock: SkewedClock,
}

impl ApiServer {
    /// Returns once it is ready. It calls itself `name`, and shares the first server's database and certificate.
    ///
    /// # Panics
    /// If it does not become ready.
    pub fn add(name: &str, seconds_ahead: f64) -> Self {
        let first = Daemon("kube-apiserver").id();
        let command_line = fs::read_to_string(format!("/proc/{first}/cmdline")).unwrap();
        let address = TcpListener::bind(FREE_ADDRESS)
            .unwrap()
            .local_addr()
            .unwrap();
        let clock = SkewedClock::ahead_by(seconds_ahead);
        let mut command = clock.command(Path::new("kube-apiserver"));
        // If an option is given twice, the last one counts.
        command
            .args(command_line.split_terminator('\0').skip(1))
            .args(["--secure-port", &address.port().to_string()])
            .args(["--external-hostname", name, "--endpoint-reconciler-type", "none"]);
        let mut process = Process::start(&mut command);

        let url = format!("https://{address}");
        let get = |path| try_kubectl(&["--server", &url, "get", "--raw", path]);
        until("another API server", || {
            assert!(!process.has_ended(), "{}", process.output());
            get("/readyz").ok()
        });
        let versions = get("/api").unwrap();
        assert!(versions.contains(name), "{versions}");
        Self { address: address.to_string(), _process: process, _clock: clock }
    }
}

/// One address for the API servers at these addresses, like that of a control plane's load balancer.
///
/// # Panics
/// If there is no free port.
pub fn load_balancer(addresses: &[&str]) -> Relay {
    Relay::balance(FREE_ADDRESS, addresses).unwrap()
}
