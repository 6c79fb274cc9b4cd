//! Gives the tests of a command their earlier runs from the history that `tminus local` has parsed.
//!
//! A test that gets no answer reads the history itself, so no error here fails anything.

use std::fs::{self, Permissions};
use std::future::pending;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use compare::history::answer_test;
use results::ResultOptions;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{UnixListener, UnixStream};
use tracing::debug;

pub async fn answer_tests(socket: &Path, options: &ResultOptions) -> ! {
    if options.history.is_some() {
        let Err(error) = listen(socket, options).await;
        debug!("{}: {error}", socket.display());
    }
    pending().await
}

async fn listen(socket: &Path, options: &ResultOptions) -> io::Result<!> {
    let listener = UnixListener::bind(socket)?;
    // Other users can enter the directory of root's command.
    fs::set_permissions(socket, Permissions::from_mode(0o600))?;
    loop {
        let (stream, _address) = listener.accept().await?;
        if let Err(error) = answer(stream, options).await {
            debug!("a test gets no earlier runs: {error}");
        }
    }
}

async fn answer(mut stream: UnixStream, options: &ResultOptions) -> io::Result<()> {
    let mut question = Vec::new();
    stream.read_to_end(&mut question).await?;
    stream.write_all(&answer_test(&question, options)?).await
}
