//! Lets programs in one network reach an address in another one of the same machine. Two relays do it together, over a
//! socket in the file system, which both networks see.

use std::fs;
use std::io;
use std::net::{TcpListener, TcpStream};
use std::os::fd::OwnedFd;
use std::os::unix::net::{UnixListener, UnixStream};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;

pub struct Relay {
    /// Where it listens, such as `127.0.0.1:40123`.
    pub address: String,
    connections: Arc<Mutex<Connections>>,
}

#[derive(Default)]
struct Connections {
    is_cut: bool,
    open: Vec<UnixStream>,
}

impl Relay {
    /// Carries what comes to the address `from` on to the address `to`. Each is one such as `127.0.0.1:0`, or the path of
    /// a socket.
    pub fn start(from: &str, to: &str) -> io::Result<Self> {
        Self::balance(from, &[to])
    }

    /// The same for several addresses, which get the connections in turn.
    pub fn balance(from: &str, to: &[&str]) -> io::Result<Self> {
        let mut address = from.to_owned();
        let accept: Box<dyn Fn() -> io::Result<UnixStream> + Send> = if is_path(from) {
            // An earlier relay may have left its socket behind.
            let _ = fs::remove_file(from);
            let listener = UnixListener::bind(from)?;
            Box::new(move || Ok(listener.accept()?.0))
        } else {
            let listener = TcpListener::bind(from)?;
            address = listener.local_addr()?.to_string();
            Box::new(move || any_stream(listener.accept()?.0))
        };
        let servers: Vec<_> = to.iter().map(ToString::to_string).collect();
        let connections = Arc::<Mutex<Connections>>::default();
        let relay = Self { address, connections: connections.clone() };
        thread::spawn(move || {
            for server in servers.iter().cycle() {
                let Ok(client) = accept() else { return };
                let _ = carry(client, server, &connections);
            }
        });
        Ok(relay)
    }

    /// Breaks all connections. New ones are closed at once, until `mend` is called.
    pub fn cut(&self) {
        let mut connections = lock(&self.connections);
        connections.is_cut = true;
        for stream in connections.open.drain(..) {
            close(&stream);
        }
    }

    pub fn mend(&self) {
        lock(&self.connections).is_cut = false;
    }
}

fn lock(connections: &Mutex<Connections>) -> MutexGuard<'_, Connections> {
    connections.lock().unwrap_or_else(PoisonError::into_inner)
}

fn is_path(address: &str) -> bool {
    address.starts_with('/')
}

/// Sockets of both kinds are read, written and closed alike.
fn any_stream(stream: TcpStream) -> io::Result<UnixStream> {
    stream.set_nodelay(true)?;
    Ok(OwnedFd::from(stream).into())
}

fn close(stream: &UnixStream) {
    let _ = stream.shutdown(std::net::Shutdown::Both);
}

/// Connects a client with the address `to`, until one of them closes the connection.
fn carry(client: UnixStream, to: &str, connections: &Mutex<Connections>) -> io::Result<()> {
    let mut connections = lock(connections);
    if connections.is_cut {
        return Ok(());
    }
    let server = if is_path(to) {
        UnixStream::connect(to)?
    } else {
        any_stream(TcpStream::connect(to)?)?
    };
    connections.open.push(client.try_clone()?);
    for (mut source, mut target) in [(client.try_clone()?, server.try_clone()?), (server, client)] {
        thread::spawn(move || {
            let _ = io::copy(&mut source, &mut target);
            close(&source);
            close(&target);
        });
    }
    Ok(())
}
