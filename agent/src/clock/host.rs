//! What measuring needs from outside: the clocks, the network and chance. Tests replace them with models.

use std::io;
use std::net::SocketAddr;

use chrono::{DateTime, TimeDelta, Utc};
use program::check_threads;
use protocol::store::kubernetes::server_answer::ServerAnswer;
use rand::RngExt;
use tokio::net::{UdpSocket, lookup_host};

use super::api_request::{NoSample, ask_for_time};
use super::measurement::read_both_clocks;
use super::ntp_answer::{self, Answer};
use super::pacing::NoTime;
use crate::pod;

pub trait Host {
    type Socket;
    type ApiConnection;

    /// What the raw clock and the machine's own clock show at the same moment.
    fn read_both_clocks(&self) -> (TimeDelta, DateTime<Utc>);

    fn random(&self) -> impl RngExt;

    async fn resolve(&self, server: &str) -> io::Result<Vec<SocketAddr>>;

    async fn connect(&self, address: SocketAddr) -> io::Result<Self::Socket>;

    /// Sends one request, and waits for the reply, however long that takes.
    async fn ask_once(&self, socket: &Self::Socket) -> Result<Answer, NoTime>;

    /// The connection is new, and opens with its first request.
    fn connect_to_api_server(&self) -> Result<Self::ApiConnection, NoSample>;

    /// Sends one request, and waits for the response, however long that takes.
    async fn ask_api_server(
        &self,
        connection: &Self::ApiConnection,
    ) -> Result<ServerAnswer, NoSample>;
}

/// The machine that this agent runs on.
#[derive(Debug, Clone, Copy)]
pub struct RealHost;

impl Host for RealHost {
    type Socket = UdpSocket;
    /// A client that sends one request at a time has one connection.
    type ApiConnection = kube::Client;

    fn read_both_clocks(&self) -> (TimeDelta, DateTime<Utc>) {
        read_both_clocks()
    }

    fn random(&self) -> impl RngExt {
        rand::rng()
    }

    async fn resolve(&self, server: &str) -> io::Result<Vec<SocketAddr>> {
        if let Ok(address) = server.parse() {
            return Ok(vec![address]);
        }
        check_threads().map_err(io::Error::other)?;
        Ok(lookup_host(server).await?.collect())
    }

    async fn connect(&self, address: SocketAddr) -> io::Result<UdpSocket> {
        let any_port = if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
        let socket = UdpSocket::bind(any_port).await?;
        socket.connect(address).await?;
        Ok(socket)
    }

    async fn ask_once(&self, socket: &UdpSocket) -> Result<Answer, NoTime> {
        ntp_answer::ask_once(socket).await
    }

    fn connect_to_api_server(&self) -> Result<kube::Client, NoSample> {
        pod::new_client().map_err(|error| NoSample::Other(error.to_string()))
    }

    async fn ask_api_server(&self, client: &kube::Client) -> Result<ServerAnswer, NoSample> {
        ask_for_time(client).await
    }
}
