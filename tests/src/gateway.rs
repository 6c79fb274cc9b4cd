//! Stands between a scheduler and the API server, and has one fault.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use tempfile::NamedTempFile;

use crate::until;

pub struct Gateway {
    pub kubeconfig: NamedTempFile,
    /// Whether the fault has occurred.
    pub has_failed: Arc<AtomicBool>,
    proxy: Child,
}

#[derive(Debug, Clone, Copy)]
pub enum GatewayFault {
    /// Loses the first event of a watch on this kind of objects that contains this text.
    LosesEvent { kind: &'static str, text: &'static str },
    /// Answers each `GET /api` itself, with this status.
    RefusesApi(u16),
}

impl Gateway {
    /// # Panics
    /// Outside of a cluster.
    pub fn new(fault: GatewayFault) -> Self {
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
        let has_failed = Arc::new(AtomicBool::new(false));
        let shared = has_failed.clone();
        thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let (server, has_failed) = (server.clone(), shared.clone());
                thread::spawn(move || serve(client, &server, fault, &has_failed));
            }
        });
        let mut kubeconfig = NamedTempFile::new().unwrap();
        let config = format!(
            "{{kind: Config, apiVersion: v1, current-context: a, clusters: [{{name: a, cluster: {{server: 'http://{address}'}}}}], \
             users: [{{name: a, user: {{}}}}], contexts: [{{name: a, context: {{cluster: a, user: a}}}}]}}"
        );
        kubeconfig.write_all(config.as_bytes()).unwrap();
        until("the proxy", || TcpStream::connect(address).ok());
        Self { kubeconfig, has_failed, proxy }
    }
}

impl Drop for Gateway {
    fn drop(&mut self) {
        let _ = self.proxy.kill();
        let _ = self.proxy.wait();
    }
}

/// Passes one request on. With HTTP/1.0, the end of the answer is that of the connection.
fn serve(
    mut client: TcpStream,
    server: &str,
    fault: GatewayFault,
    has_failed: &AtomicBool,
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
    if let GatewayFault::RefusesApi(status) = fault
        && path.starts_with("GET /api ")
    {
        has_failed.store(true, Ordering::Relaxed);
        return write!(client, "HTTP/1.0 {status} No\r\nLocation: /api/\r\n\r\n");
    }
    let mut server = TcpStream::connect(server)?;
    server.write_all(head.replacen(" HTTP/1.1", " HTTP/1.0", 1).as_bytes())?;
    server.write_all(&body)?;
    let (mut answer, mut line) = (BufReader::new(server), Vec::new());
    while answer.read_until(b'\n', &mut line)? > 0 {
        let is_event = path.contains("watch=true") && line.starts_with(b"{");
        let is_meant = matches!(fault, GatewayFault::LosesEvent { kind, text }
            if is_event && path.contains(kind) && String::from_utf8_lossy(&line).contains(text));
        let is_lost = is_meant && !has_failed.swap(true, Ordering::Relaxed);
        if !is_lost {
            client.write_all(&line)?;
        }
        line.clear();
    }
    Ok(())
}
