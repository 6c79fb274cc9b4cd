//! Sends signals to k6, which may be behind a wrapper such as `sudo`.

use std::fs::{self, File};
use std::io::{BufRead, BufReader};
use std::path::Path;

use nix::sys::signal::{Signal, kill, killpg};
use nix::unistd::{Pid, getpgid};

/// The state of a listening socket in `/proc/net/tcp`.
const LISTENING: &str = "0A";

/// k6's process group. Signals go to the whole group, because k6 v2 may start another k6 process that does the work,
/// and does not pass signals on to that one.
#[derive(Debug, Clone, Copy)]
pub struct ProcessGroup {
    pub(super) id: Pid,
    /// Whether k6 has the flag `--linger`. If so, its API still responds after the test, and k6 exits only when it gets
    /// a signal.
    pub lingers: bool,
}

impl ProcessGroup {
    pub fn signal(self, signal: Signal) {
        // An error means that the whole group has exited already.
        let _ = killpg(self.id, signal);
    }

    /// Signals only the process that listens on this port, or the whole group if none can be found.
    pub fn signal_listener_on(self, port: u16, signal: Signal) {
        let mut members = process_ids().filter(|id| getpgid(Some(*id)) == Ok(self.id));
        let listener = listening_socket(port)
            .and_then(|socket| members.find(|id| has_open(*id, socket.as_ref())));
        match listener {
            // An error means that it has exited already.
            Some(listener) => _ = kill(listener, signal),
            None => self.signal(signal),
        }
    }
}

fn process_ids() -> impl Iterator<Item = Pid> {
    let entries = fs::read_dir("/proc").into_iter().flatten().flatten();
    entries.filter_map(|entry| Some(Pid::from_raw(entry.file_name().to_str()?.parse().ok()?)))
}

fn has_open(process: Pid, file: &Path) -> bool {
    let Ok(descriptors) = fs::read_dir(format!("/proc/{process}/fd")) else {
        return false;
    };
    descriptors
        .flatten()
        .any(|descriptor| fs::read_link(descriptor.path()).is_ok_and(|path| path == file))
}

/// The name that this IPv4 socket has among the open files of a process.
fn listening_socket(port: u16) -> Option<String> {
    let table = BufReader::new(File::open("/proc/net/tcp").ok()?);
    let end_of_address = format!(":{port:04X}");
    // Listening sockets come before the test's connections, which may be very many.
    for line in table.lines().map_while(Result::ok) {
        let columns: Vec<_> = line.split_whitespace().collect();
        if let [_, address, _, LISTENING, _, _, _, _, _, inode, ..] = columns[..]
            && address.ends_with(&end_of_address)
        {
            return Some(format!("socket:[{inode}]"));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_is_found_by_its_port() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port();
        let socket = listening_socket(port).unwrap();
        assert!(has_open(Pid::this(), socket.as_ref()));
        assert!(!has_open(Pid::parent(), socket.as_ref()));
    }
}
