//! Starts k6 paused, and waits for it to exit. In between, the agent talks to k6 through its REST API.

mod added_stats;
pub mod api;
pub mod arguments;
mod control;
mod execution_status;
#[cfg(test)]
pub mod fake;
pub mod flags;
pub mod known_metrics;
mod log;
pub mod own_parts;
mod process_group;
pub mod script;
mod setup_function;
pub mod summary_export;
pub mod whole_test;
pub mod written_files;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::process::Stdio;
use std::time::Duration;

use measure::health::MissingConnections;
use measure::{NewestErrors, SteadyTime};
use nix::sys::signal::Signal;
use nix::unistd::Pid;
use program::{K6Command, signals};
use protocol::{LoggedErrors, exit};
use tokio::net::TcpSocket;
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::clock::ResumedAt;
pub use api::Api;
pub use control::{K6, K6News, POLL_INTERVAL_DURING_TEST};
pub use execution_status::ExecutionStatus;
use log::StdoutReader;
use log::errors_in_log::ErrorsInLog;
pub use log::k6_error::K6Error;
use log::k6_terminal;
use own_parts::OwnParts;
pub use process_group::ProcessGroup;
pub use setup_function::SetupFunction;

/// How long to read k6's output after k6 exits. A process that k6 started may keep the output open for longer.
const OUTPUT_END_TIMEOUT: Duration = Duration::from_secs(5);
/// The ports for k6's API. Higher ones may be taken: Kubernetes uses them for NodePorts, and the kernel for outgoing
/// connections.
const API_PORTS: Range<u16> = 10_000..30_000;
/// How many ports to try before the agent gives up.
const PORTS_TO_TRY: usize = 100;

/// A k6 process that was started.
pub struct Process {
    child: Child,
    pub group: ProcessGroup,
    /// None if the user chose the port.
    _api_port: Option<ReservedPort>,
    /// The task that copies k6's output to the agent's output, and returns the errors that it found there.
    output_task: JoinHandle<ErrorsInLog>,
    /// How k6 exited. None while it runs.
    exit: Option<K6Exit>,
}

/// How k6 exited.
#[derive(Debug, Clone, Default)]
pub struct K6Exit {
    /// The exit code, or 128 + n if signal n killed k6, as in a shell.
    pub code: u8,
    /// Why k6 has failed, as far as its log shows it.
    pub error: Box<K6Error>,
    /// Whether k6's log says that a threshold with abortOnFail stopped it.
    pub ended_by_threshold: bool,
    /// Whether k6's log says that the script called `exec.test.fail()`.
    pub is_marked_as_failed: bool,
    /// How many iterations threw an exception, as far as k6's log shows it. None if k6's output did not end.
    pub exceptions: Option<u64>,
    /// The same for each tenth of a second, by its beginning.
    pub exceptions_by_time: BTreeMap<SteadyTime, u64>,
    /// The most frequent errors in k6's log. Their times are the steady time, in seconds since 1970.
    pub logged_errors: LoggedErrors,
    /// The requests that failed for lack of ports or open files, as far as k6's log shows them.
    pub missing_connections: MissingConnections,
}

/// How to start k6.
pub struct Start<'a> {
    /// The user's command.
    pub command: &'a K6Command,
    /// Additional environment variables for k6.
    pub variables: Vec<(String, String)>,
    /// The value of an `--out` flag that makes k6 send its samples to the agent.
    pub output_for_agent: Option<String>,
    pub added_arguments: Vec<OsString>,
    pub parts: Option<&'a OwnParts>,
    /// Whether k6 waits for a signal after the test.
    pub lingers: bool,
    /// Whether k6 generates only a part of the load: it has an execution segment, or there are other runners.
    pub has_part_of_load: bool,
    /// The address that the user chose for k6's API. None if the agent is free to choose.
    pub users_address: Option<SocketAddr>,
    /// Set later, when the agent resumes k6. Until then, k6's progress output is hidden.
    pub resumed_at: ResumedAt,
    /// Whether k6 gets a terminal, because the user sees its output on one.
    pub has_terminal: bool,
    /// Gets the errors in k6's log while it runs.
    pub newest_errors: NewestErrors,
}

/// Starts the user's command with `--paused`.
///
/// # Errors
/// The program cannot be run, or there is no free port for k6's API.
pub fn start(start: Start, standard_input: Stdio) -> io::Result<(Process, Api)> {
    let command = start.command;
    let (api_address, api_port) = match start.users_address {
        Some(address) => (address, None),
        None => {
            let port = reserve_port()?;
            (port.socket.local_addr()?, Some(port))
        }
    };

    // The agent's `--out` flag comes before the user's flags. k6 closes its outputs in order, and the agent should not
    // have to wait for a slow one to get its last samples.
    let out_flag = start
        .output_for_agent
        .map(|output| format!("--out={output}"));
    let no_flags_to_drop = "";
    let with_parts = |flag: &str, value: &str| start.parts?.value(flag, value);
    // Rebuild the user's command, with the agent's flag right after `run`.
    let mut words =
        command.with_action("run", out_flag.as_deref().as_slice(), no_flags_to_drop, with_parts);
    words.push("--paused".into());
    words.push(format!("--address={api_address}").into());
    words.extend(start.added_arguments);
    let user_wants_linger = command.switch("linger") == Some(true);
    if start.lingers || user_wants_linger {
        // Only the agent decides whether k6 lingers. The user's own `--linger` is turned off, because k6 would wait for
        // a Ctrl+C that never comes in a runner.
        words.push(format!("--linger={}", start.lingers).into());
    }
    let mut k6 = Command::new(&words[0]);
    k6.args(&words[1..])
        .envs(start.variables)
        .stdin(standard_input)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut terminal = None;
    if start.has_terminal {
        // Replace both pipes with a pseudo-terminal: k6 writes to one end, and the agent reads from the other.
        let (own_end, k6_end) = k6_terminal::open()?;
        k6.stdout(k6_end.try_clone()?).stderr(k6_end);
        terminal = Some(own_end);
    }
    signals::end_with_parent(k6.as_std_mut(), Signal::SIGKILL);
    let mut child = k6.spawn()?;
    // The `Command` still holds k6's end of the terminal, which would keep the terminal open after k6 exits.
    drop(k6);

    // `end_with_parent` gave k6 a process group of its own, which has the same ID as k6.
    let group_id = child.id().expect("k6 was not waited for yet");
    let group = ProcessGroup { id: Pid::from_raw(group_id.cast_signed()), lingers: start.lingers };

    let has_secrets = start
        .command
        .setting("secret-source")
        .is_some_and(|source| !source.is_empty());
    let api = Api::new(api_address, has_secrets);
    let logs_to_stdout =
        start.has_terminal || command.setting("log-output").as_deref() == Some("stdout");
    let in_log = ErrorsInLog::new(start.has_part_of_load).sharing(start.newest_errors);
    let elsewhere = ErrorsInLog::new(start.has_part_of_load);
    let (in_stdout, in_stderr) =
        if logs_to_stdout { (in_log, elsewhere) } else { (elsewhere, in_log) };
    let stdout_reader = StdoutReader::new(in_stdout, start.resumed_at.clone());
    let output_task = if let Some(terminal) = terminal {
        tokio::spawn(async move {
            // Until the output ends, also tell k6 whenever the user's terminal is resized.
            let notify_k6 = || group.signal(Signal::SIGWINCH);
            tokio::select! {
                logged = stdout_reader.copy(terminal.output) => logged,
                // `follow` never returns. The empty `match` tells the compiler so.
                never = terminal.size.follow(notify_k6) => match never {},
            }
        })
    } else {
        let stdout = child.stdout.take().expect("stdout is a pipe");
        let stderr = child.stderr.take().expect("stderr is a pipe");
        let stderr_reader = log::copy_stderr(stderr, in_stderr);
        tokio::spawn(async move {
            let (errors_in_stdout, errors_in_stderr) =
                tokio::join!(stdout_reader.copy(stdout), stderr_reader);
            if logs_to_stdout { errors_in_stdout } else { errors_in_stderr }
        })
    };
    let process = Process { child, group, _api_port: api_port, output_task, exit: None };
    Ok((process, api))
}

/// Keeps other programs from taking the port of k6's API.
struct ReservedPort {
    /// Has SO_REUSEADDR, so that k6, which sets it too, can listen on this port. So could another agent's k6.
    socket: TcpSocket,
    /// The same number as a UDP port, which only one agent can hold.
    _lock: UdpSocket,
}

impl ReservedPort {
    fn new(port: u16) -> io::Result<Self> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
        let lock = UdpSocket::bind(address)?;
        let socket = TcpSocket::new_v4()?;
        // gVisor reads this option only when it binds.
        socket.set_reuseaddr(true)?;
        socket.bind(address)?;
        Ok(Self { socket, _lock: lock })
    }
}

/// Binds a free port for k6's API. k6 could choose a port itself, but would not report which one.
fn reserve_port() -> io::Result<ReservedPort> {
    for _ in 0..PORTS_TO_TRY {
        if let Ok(port) = ReservedPort::new(rand::random_range(API_PORTS)) {
            return Ok(port);
        }
    }
    Err(io::ErrorKind::AddrInUse.into())
}

impl Process {
    /// Waits for k6 to exit, then kills any processes it left behind.
    pub async fn wait_for_end(&mut self) -> K6Exit {
        if let Some(k6_exit) = &self.exit {
            return k6_exit.clone();
        }
        let status = self.child.wait().await.expect("k6 is a child process");
        self.group.signal(Signal::SIGKILL);
        let code = exit::code_of(status);
        let k6_exit = match timeout(OUTPUT_END_TIMEOUT, &mut self.output_task).await {
            Ok(Ok(errors_in_log)) => errors_in_log.into_exit(code),
            // Another process keeps the output open, or the task failed, so k6's errors are unknown.
            _ => K6Exit { code, ..K6Exit::default() },
        };
        self.exit = Some(k6_exit.clone());
        k6_exit
    }
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn a_reserved_port_is_open_to_k6_but_to_no_other_agent() {
        let reserved = reserve_port().unwrap();
        let address = reserved.socket.local_addr().unwrap();
        assert!(ReservedPort::new(address.port()).is_err());
        let _listener = TcpListener::bind(address).expect("it sets SO_REUSEADDR, as k6 does");
        drop(reserved);
        assert!(ReservedPort::new(address.port()).is_err());
    }
}
