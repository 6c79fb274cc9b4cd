//! Stands between a scheduler and the API server, and loses one event of a watch.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tempfile::NamedTempFile;

use crate::until;

pub struct Forgetful {
    pub kubeconfig: NamedTempFile,
    /// The event has come, and was lost.
    pub has_lost: Arc<AtomicBool>,
    proxy: Child,
}

impl Forgetful {
    /// Loses the first event on this kind of objects in which this text stands.
    ///
    /// # Panics
    /// Outside of a cluster.
    pub fn new(kind: &'static str, text: &'static str) -> Self {
        // It has the rights of the cluster's administrator.
        let mut proxy = Command::new("kubectl");
        let mut proxy = proxy
            .args(["proxy", "--port", "0"])
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut line = String::new();
        let stdout = proxy.stdout.as_mut().unwrap();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        let server = line
            .trim()
            .rsplit(' ')
            .next()
            .unwrap_or_default()
            .to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let has_lost = Arc::new(AtomicBool::new(false));
        let lost = has_lost.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (server, lost) = (server.clone(), lost.clone());
                let is_meant = move |path: &str, event: &str| {
                    path.contains(kind)
                        && event.contains(text)
                        && !lost.swap(true, Ordering::Relaxed)
                };
                thread::spawn(move || serve(client, &server, is_meant));
            }
        });
        let mut kubeconfig = NamedTempFile::new().unwrap();
        let config = format!(
            "{{kind: Config, apiVersion: v1, current-context: a, clusters: [{{name: a, cluster: {{server: 'http://{address}'}}}}], \
             users: [{{name: a, user: {{}}}}], contexts: [{{name: a, context: {{cluster: a, user: a}}}}]}}"
        );
        kubeconfig.write_all(config.as_bytes()).unwrap();
        until("the proxy", || TcpStream::connect(address).ok());
        Self { kubeconfig, has_lost, proxy }
    }
}

impl Drop for Forgetful {
    fn drop(&mut self) {
        let _ = self.proxy.kill();
        let _ = self.proxy.wait();
    }
}

/// Passes one request on. With HTTP/1.0, the end of the answer is that of the connection.
fn serve(
    mut client: TcpStream,
    server: &str,
    is_lost: impl Fn(&str, &str) -> bool,
) -> io::Result<()> {
    let mut reader = BufReader::new(client.try_clone()?);
    let (mut head, mut length) = (String::new(), 0);
    while !head.ends_with("\r\n\r\n") {
        let from = head.len();
        if reader.read_line(&mut head)? == 0 {
            return Ok(());
        }
        if let Some(value) = head[from..].to_lowercase().strip_prefix("content-length:") {
            length = value.trim().parse().map_err(io::Error::other)?;
        }
    }
    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    let path = head.lines().next().unwrap_or_default().to_owned();
    let mut server = TcpStream::connect(server)?;
    server.write_all(head.replacen(" HTTP/1.1", " HTTP/1.0", 1).as_bytes())?;
    server.write_all(&body)?;
    let (mut answer, mut line) = (BufReader::new(server), Vec::new());
    while answer.read_until(b'\n', &mut line)? > 0 {
        let is_event = path.contains("watch=true") && line.starts_with(b"{");
        if !is_event || !is_lost(&path, &String::from_utf8_lossy(&line)) {
            client.write_all(&line)?;
        }
        line.clear();
    }
    Ok(())
}
