//! Just enough of k6 for unit tests: an API with one answer to all requests, and a process that counts signals.

use std::io;
use std::net::SocketAddr;
use std::process::Stdio;

use nix::unistd::Pid;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines, copy, sink};
use tokio::net::{TcpListener, TcpStream};
use tokio::process::{Child, ChildStdout, Command};
use tokio::sync::watch;

use super::{Api, ExecutionStatus, ProcessGroup};

#[derive(Clone)]
pub enum Answer {
    Attributes(Value),
    Error(&'static str),
    /// Requests wait until there is another answer.
    Never,
}

impl Answer {
    pub fn status(status: ExecutionStatus) -> Self {
        Self::Attributes(json!({"status": status as u8}))
    }

    fn to_http(&self) -> Option<String> {
        let (status, body) = match self {
            Self::Attributes(attributes) => ("200 OK", json!({"data": {"attributes": attributes}})),
            Self::Error(detail) => ("500 Error", json!({"errors": [{"detail": detail}]})),
            Self::Never => return None,
        };
        let length = body.to_string().len();
        Some(format!(
            "HTTP/1.1 {status}\r\nConnection: close\r\nContent-Length: {length}\r\n\r\n{body}"
        ))
    }
}

pub struct FakeApi {
    address: SocketAddr,
    answer: watch::Sender<Answer>,
    open_connections: watch::Sender<usize>,
}

impl FakeApi {
    pub async fn start(answer: Answer) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let fake = Self {
            address: listener.local_addr().unwrap(),
            answer: watch::Sender::new(answer),
            open_connections: watch::Sender::new(0),
        };
        let answer = fake.answer.subscribe();
        let open = fake.open_connections.clone();
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, answer.clone(), open.clone()));
            }
        });
        fake
    }

    pub fn api(&self) -> Api {
        let has_secrets = false;
        Api::new(self.address, has_secrets)
    }

    pub fn set_answer(&self, answer: Answer) {
        self.answer.send_replace(answer);
    }

    pub async fn wait_for_connections(&self, count: usize) {
        let mut open = self.open_connections.subscribe();
        open.wait_for(|open| *open == count).await.unwrap();
    }
}

/// Answers one request, and returns when the client has closed the connection.
async fn serve(
    stream: TcpStream,
    mut answer: watch::Receiver<Answer>,
    open: watch::Sender<usize>,
) -> io::Result<()> {
    let (mut reader, mut writer) = stream.into_split();
    reader.peek(&mut [0]).await?;
    open.send_modify(|count| *count += 1);
    tokio::spawn(async move {
        let response = answer
            .wait_for(|answer| answer.to_http().is_some())
            .await
            .ok()?
            .to_http()?;
        writer.write_all(response.as_bytes()).await.ok()
    });
    let closed = copy(&mut reader, &mut sink()).await;
    open.send_modify(|count| *count -= 1);
    closed.map(drop)
}

pub struct FakeProcess {
    pub group: ProcessGroup,
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
}

impl FakeProcess {
    pub async fn start() -> Self {
        let mut child = Command::new("sh")
            .args(["-c", "trap 'echo signal' TERM; for _ in 1 2 3 4 5 6 7 8; do read -r _ && echo done; done"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .unwrap();
        let id = Pid::from_raw(child.id().unwrap().cast_signed());
        let output = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut process = Self { group: ProcessGroup { id, lingers: true }, child, output };
        // Its first answer shows that the trap is set.
        process.count_new_signals().await;
        process
    }

    pub async fn count_new_signals(&mut self) -> usize {
        self.child
            .stdin
            .as_mut()
            .unwrap()
            .write_all(b"\n")
            .await
            .unwrap();
        let mut count = 0;
        while self.output.next_line().await.unwrap().unwrap() == "signal" {
            count += 1;
        }
        count
    }
}
