//! Where the scheduler and the runners exchange messages and reports: in a cluster, or in a directory for runners on
//! one machine.
//!
//! - A message goes from the scheduler to the runners, such as the start plan, which contains the start time. Most
//!   messages are for one test stage, such as a warm-up or the main test. All of a run's messages are stored in one map
//!   from keys to texts.
//! - A report is a runner's status report to the scheduler.

pub mod directory;
pub mod jitter;
pub mod kubernetes;
mod messages;
pub mod retry;

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use program::check_threads;
use tokio::sync::watch;
use tokio::task::spawn_blocking;

use kubernetes::connection::certificate_out_of_date;
pub use messages::{Entries, Message, Published, RunMessage};

use crate::measurements::{deflate, inflate};
use crate::{Report, RunnerName, StageName};

/// How long a runner that knows its start time waits at most after an error before it reads messages again.
const READ_AGAIN_AFTER: Duration = Duration::from_secs(2);
/// In a cluster, runners write their reports and data into the annotations of Lease objects. This is the longest text
/// for one Lease, in bytes. Kubernetes allows 256 KiB for all of an object's annotations together.
pub const LEASE_CAPACITY: usize = 240_000;
/// Large data, such as what setup() returned, is split into parts, each in its own Lease. 60 parts are enough for a
/// setup() that returns 10,000 login tokens.
pub(crate) const MAX_PARTS: usize = 60;

/// What a runner stores for others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataOf {
    /// With `--setup once`, the other runners need what setup() returned.
    Setup,
    /// The scheduler needs what handleSummary() returned for the whole test.
    Summary,
    /// See [`ReturnedFiles`](crate::ReturnedFiles).
    Files,
}

impl DataOf {
    /// The word for this data in the names of its Leases or files.
    fn name(self) -> &'static str {
        match self {
            Self::Setup => "setup",
            Self::Summary => "summary",
            Self::Files => "files",
        }
    }

    /// The maximum size of the unpacked data in bytes.
    pub fn most_bytes(self) -> u64 {
        match self {
            Self::Setup => 100 << 20,
            // Smaller, because the scheduler reads it, and often runs in a container with little memory.
            Self::Summary => 20 << 20,
            Self::Files => 4 << 20,
        }
    }
}

/// Names the data that a runner stores for others.
#[derive(Debug, Clone, Copy)]
pub struct DataKey<'a> {
    pub of: DataOf,
    pub stage: &'a StageName,
    pub runner: &'a RunnerName,
}

#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    #[error("{}", kubernetes::in_short(.0))]
    Kubernetes(#[from] kube::Error),
    /// The API server lets this program read the run's messages, but not write them.
    #[error("{0}")]
    MayNotWrite(String),
    #[error("{}: {error}", path.display())]
    Directory { path: PathBuf, error: io::Error },
    /// The messages are in another [`Format`](crate::Format). Contains the version of the tminus that wrote them.
    #[error(
        "tminus {0} has started this run. Follow it with that version, or end it with `tminus abort`."
    )]
    OtherFormat(String),
    #[error("a runner's data {0}")]
    TooLarge(#[from] TooLarge),
    /// Data from setup() or handleSummary() is damaged. Contains the reason.
    #[error("a runner's data cannot be shared: {0}")]
    Data(String),
    #[error("this run's shared data is corrupt, so start a new run: {0}")]
    Json(#[from] serde_json::Error),
}

/// Why a runner's data does not fit. The numbers are bytes.
#[derive(Debug, thiserror::Error)]
pub enum TooLarge {
    #[error("takes up {} MiB, but the limit is {} MiB", .size.div_ceil(1 << 20), .limit >> 20)]
    Unpacked { size: u64, limit: u64 },
    #[error(
        "takes up {} MB when compressed and in Base64, but the limit is {} MB",
        .size.div_ceil(1_000_000), .limit / 1_000_000
    )]
    Packed { size: usize, limit: usize },
}

impl StoreError {
    /// How long to retry a request that fails with this error. If the API server is unreachable or busy, this is
    /// `Duration::MAX`, so callers must set their own timeout.
    pub fn worth_retrying_for(&self) -> Duration {
        match self {
            // Retry even a refusal briefly, because a freshly started API server rejects everything until it has loaded
            // the RBAC roles.
            Self::Kubernetes(kube::Error::Api(status)) if is_refusal(status.code) => {
                Duration::from_secs(10)
            }
            // A node that has just booted may be about to set its clock.
            Self::Kubernetes(error) if certificate_out_of_date(error).is_some() => {
                Duration::from_secs(30)
            }
            // Any other error, such as a broken connection.
            Self::Kubernetes(_) => Duration::MAX,
            // A retry would change nothing. A directory has retried its reads already.
            Self::MayNotWrite(_)
            | Self::Directory { .. }
            | Self::OtherFormat(_)
            | Self::TooLarge(_)
            | Self::Data(_)
            | Self::Json(_) => Duration::ZERO,
        }
    }
}

/// Whether the API server rejects a request with this HTTP status: because of its content (400, 422), or because the
/// sender is unknown (401) or lacks the permission (403).
fn is_refusal(status: u16) -> bool {
    matches!(status, 400..=403 | 422)
}

/// The place where one run's messages and reports are kept.
#[derive(Clone)]
pub enum Store {
    Kubernetes(Box<kubernetes::Store>),
    Directory(directory::Store),
}

impl Store {
    /// Keeps `published` up to date with a stage's messages.
    ///
    /// Returns only if an error occurs before the start plan has arrived. Later errors are retried forever, because a
    /// runner that knows its start time can run the test without the store.
    pub async fn follow(
        &self,
        stage: &StageName,
        published: &watch::Sender<Published>,
    ) -> StoreError {
        let reader = MessageReader { stage, published };
        loop {
            // These calls keep passing messages to the reader, and return only if they fail.
            let error = match self {
                Self::Kubernetes(store) => store.follow(&reader).await,
                Self::Directory(store) => store.follow(&reader).await,
            };
            if !reader.has_plan() {
                return error;
            }
            tokio::time::sleep(jitter::with_jitter(READ_AGAIN_AFTER)).await;
        }
    }

    /// Reads a stage's messages once.
    pub async fn read(&self, stage: &StageName) -> Result<Published, StoreError> {
        match self {
            Self::Kubernetes(store) => {
                let entries = retry::retry_unless_refused(|| store.entries()).await?;
                Published::from_entries(&entries, stage)
            }
            Self::Directory(store) => store.read(stage).await,
        }
    }

    /// Publishes a message for a stage's runners, unless there is one of its kind already. Returns all of the stage's
    /// messages, so that the caller can see whether its own message or an earlier one is in effect.
    pub async fn publish(
        &self,
        stage: &StageName,
        message: &Message,
    ) -> Result<Published, StoreError> {
        let (key, value) = message.entry(stage)?;
        match self {
            Self::Kubernetes(store) => {
                let entries = store.set_once(&key, &value).await?;
                Published::from_entries(&entries, stage)
            }
            Self::Directory(store) => {
                store.set_once(&key, &value)?;
                store.read(stage).await
            }
        }
    }

    /// Publishes a message for the runners of all stages, unless there is one of its kind already.
    pub async fn publish_to_run(&self, message: &RunMessage) -> Result<(), StoreError> {
        let (key, value) = message.entry();
        match self {
            Self::Kubernetes(store) => store.set_once(key, value).await.map(|_entries| ()),
            Self::Directory(store) => store.set_once(key, value),
        }
    }

    /// Publishes a runner's report, which replaces the previous one.
    pub async fn publish_report(&self, report: &Report) -> Result<(), StoreError> {
        match self {
            Self::Kubernetes(store) => store.publish_report(report).await,
            Self::Directory(store) => store.publish_report(report).await,
        }
    }

    /// Stores data for the scheduler or for the other runners. Returns the number of parts, which is at least 1, even
    /// for empty data.
    pub async fn write_data(
        &self,
        key: DataKey<'_>,
        data: impl AsRef<[u8]> + Send + 'static,
    ) -> Result<usize, StoreError> {
        let of = key.of;
        let packed = on_other_thread(move || pack(data.as_ref(), of)).await?;
        // The packed text is Base64, so cutting it at any byte never splits a character, and nothing is lost.
        let parts: Vec<_> = packed
            .as_bytes()
            .chunks(LEASE_CAPACITY)
            .map(String::from_utf8_lossy)
            .collect();
        for (number, part) in parts.iter().enumerate() {
            match self {
                Self::Kubernetes(store) => store.write_part(key, number, part).await?,
                Self::Directory(store) => store.write_part(key, number, part)?,
            }
        }
        Ok(parts.len())
    }

    /// Reads the data that a runner stored in this many parts.
    pub async fn read_data(&self, key: DataKey<'_>, parts: usize) -> Result<Vec<u8>, StoreError> {
        let mut packed = String::new();
        // `parts` comes from a report or message, which may be damaged and claim more parts than there can be.
        for number in 0..parts.min(MAX_PARTS) {
            let part = match self {
                Self::Kubernetes(store) => store.read_part(key, number).await?,
                Self::Directory(store) => store.read_part(key, number).await?,
            };
            packed += &part;
        }
        inflate(&packed, key.of.most_bytes()).map_err(|error| StoreError::Data(error.to_string()))
    }

    /// Removes the data that a runner has stored, if any.
    pub async fn remove_data(&self, key: DataKey<'_>) -> Result<(), StoreError> {
        for number in 0..MAX_PARTS {
            let was_there = match self {
                Self::Kubernetes(store) => store.remove_part(key, number).await?,
                Self::Directory(store) => store.remove_part(key, number)?,
            };
            // The parts are numbered without gaps, so no more can follow.
            if !was_there {
                break;
            }
        }
        Ok(())
    }

    /// A directory for files that must outlive a runner's process, such as the marker file that keeps a restarted
    /// container from repeating the test. It is deleted with the run.
    pub fn runner_directory(&self) -> PathBuf {
        match self {
            // A pod's shared memory still exists when one of its containers is restarted.
            Self::Kubernetes(_) => "/dev/shm".into(),
            Self::Directory(store) => store.path().into(),
        }
    }
}

/// Compresses data. Fails if it needs too many parts, or if its reader would cut it off.
fn pack(data: &[u8], of: DataOf) -> Result<String, StoreError> {
    let size = data.len() as u64;
    if size > of.most_bytes() {
        return Err(TooLarge::Unpacked { size, limit: of.most_bytes() }.into());
    }
    let packed = deflate(data).map_err(|error| StoreError::Data(error.to_string()))?;
    let limit = LEASE_CAPACITY * MAX_PARTS;
    if packed.len() > limit {
        return Err(TooLarge::Packed { size: packed.len(), limit }.into());
    }
    Ok(packed)
}

/// Neither a slow share nor packing megabytes may block the agent's only async thread, which also renews its report,
/// measures the clock and prepares the start.
async fn on_other_thread<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    if check_threads().is_err() {
        // Only `tminus` gets this far without threads, and it can wait.
        return work();
    }
    spawn_blocking(work)
        .await
        .expect("packing, reading and writing do not panic")
}

/// Reads one stage's messages from the map that contains all of the run's messages.
struct MessageReader<'a> {
    stage: &'a StageName,
    /// Where the messages go. The runner waits there for changes.
    published: &'a watch::Sender<Published>,
}

impl MessageReader<'_> {
    /// Parses the stage's messages, and passes them on to the runner.
    fn read(&self, entries: &Entries) -> Result<(), StoreError> {
        let mut new = Published::from_entries(entries, self.stage)?;
        if new.plan.is_none() {
            // The ConfigMap may have been deleted, and created again by a later message.
            new.plan.clone_from(&self.published.borrow().plan);
        }
        // Wake the runner only if something has changed.
        self.published.send_if_modified(|old| {
            let is_changed = *old != new;
            *old = new;
            is_changed
        });
        Ok(())
    }

    /// Whether the start plan has been read.
    fn has_plan(&self) -> bool {
        self.published.borrow().plan.is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::thread::{self, ThreadId};

    use super::*;

    /// Data that the thread with this ID must not read.
    struct NotFor(ThreadId);

    impl AsRef<[u8]> for NotFor {
        fn as_ref(&self) -> &[u8] {
            assert_ne!(thread::current().id(), self.0);
            b"token"
        }
    }

    #[tokio::test]
    async fn packing_leaves_the_thread_free_that_renews_the_report() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::Directory(directory::Store::open(directory.path(), "run").unwrap());
        let key = DataKey { of: DataOf::Setup, stage: &StageName::main(), runner: &"a".into() };
        let data = NotFor(thread::current().id());
        let parts = store.write_data(key, data).await.unwrap();
        assert_eq!(store.read_data(key, parts).await.unwrap(), b"token");
    }
}
