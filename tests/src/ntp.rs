//! NTP servers on this machine: the real chronyd, and one that lies.

use std::io;
use std::net::UdpSocket;
use std::process::Command;
use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tempfile::TempDir;

use crate::{Process, project, until};

/// chronyd with this machine's clock, which it does not set.
pub struct Chronyd {
    pub address: String,
    _process: Process,
    _directory: TempDir,
}

impl Chronyd {
    /// `options`: lines for its configuration. With `local stratum 1` it vouches for the time.
    ///
    /// # Panics
    /// If it does not start.
    pub fn start(options: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let socket = UdpSocket::bind("127.0.0.1:0").and_then(|socket| socket.local_addr());
        let port = socket.unwrap().port();
        let path = directory.path().display();
        let lines = format!(
            "{options}\nport {port}\nbindaddress 127.0.0.1\nallow all\ncmdport 0\nbindcmdaddress /\npidfile {path}/pid\nuser root\n"
        );
        let configuration = directory.path().join("chrony.conf");
        std::fs::write(&configuration, lines).unwrap();
        let installed = project().join(".tools/chrony/usr/sbin/chronyd");
        let program = if installed.is_file() { installed } else { "chronyd".into() };
        let mut command = Command::new(program);
        let process = Process::start(command.args(["-x", "-d", "-U", "-f"]).arg(configuration));
        let address = format!("127.0.0.1:{port}");
        let asked = UdpSocket::bind("127.0.0.1:0").unwrap();
        asked
            .set_read_timeout(Some(Duration::from_millis(100)))
            .unwrap();
        until("chronyd", || {
            let mut packet = [0; 48];
            packet[0] = 0b00_100_011;
            asked.send_to(&packet, &address).ok()?;
            asked.recv(&mut packet).ok()
        });
        Self { address, _process: process, _directory: directory }
    }
}

/// A server whose time is so many seconds ahead. It answers as long as the test runs. `address`: such as `127.0.0.1:0`.
///
/// # Errors
/// This machine has no port for it.
pub fn start_liar(address: &str, ahead: u64) -> io::Result<String> {
    let socket = UdpSocket::bind(address)?;
    let address = socket.local_addr()?.to_string();
    thread::spawn(move || {
        let mut packet = [0; 48];
        while let Ok((_, client)) = socket.recv_from(&mut packet) {
            let now = SystemTime::now()
                .duration_since(UNIX_EPOCH)
                .unwrap_or_default();
            let seconds = now.as_secs() + 2_208_988_800 + ahead;
            let fraction = (u64::from(now.subsec_nanos()) << 32) / 1_000_000_000;
            let time = (seconds << 32 | fraction).to_be_bytes();
            packet.copy_within(40..48, 24);
            packet[32..40].copy_from_slice(&time);
            packet[40..48].copy_from_slice(&time);
            // Version 4, server, stratum 1, precise to a microsecond.
            packet[..4].copy_from_slice(&[0b00_100_100, 1, 6, 236]);
            packet[4..12].fill(0);
            let _ = socket.send_to(&packet, client);
        }
    });
    Ok(address)
}
