//! How `tminus` and the runners communicate without a cluster: through files in a directory for each run, which may be
//! on a network share. `tminus` writes messages, such as the start time, and each runner writes a status report.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tempfile::{NamedTempFile, PathPersistError, TempPath};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::retry::retry;
use super::{DataKey, Entries, MessageReader, Published, StoreError, on_other_thread};
use crate::{Report, StageName};

/// How often a runner reads the messages.
const READ_INTERVAL: Duration = Duration::from_millis(100);
/// How long reads may keep failing.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The directory with a file for each message, named by its key.
const MESSAGES: &str = "published";
/// The directory with a file for each report.
const REPORTS: &str = "reports";

#[derive(Debug, Clone)]
pub struct Store {
    /// The run's directory.
    path: PathBuf,
    /// Held while a report is written. A cancelled write goes on, and must not replace a later report.
    report_lock: Arc<Mutex<()>>,
}

impl Store {
    /// Opens a run's directory inside the directory `all_runs`. Creates it if it does not exist.
    pub fn open(all_runs: &Path, run: &str) -> Result<Self, StoreError> {
        let path = all_runs.join(run);
        for name in [MESSAGES, REPORTS] {
            let directory = path.join(name);
            fs::create_dir_all(&directory).map_err(|error| store_error(&directory, error))?;
        }
        Ok(Self { path, report_lock: Arc::default() })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Keeps passing the current messages to `reader`. Returns only if an error occurs.
    pub(super) async fn follow(&self, reader: &MessageReader<'_>) -> StoreError {
        let read_messages = || async {
            let store = self.clone();
            let entries = on_other_thread(move || store.read_directory(MESSAGES)).await?;
            reader.read(&entries)
        };
        loop {
            if let Err(error) = retry_read(read_messages).await {
                return error;
            }
            tokio::time::sleep(READ_INTERVAL).await;
        }
    }

    pub(super) async fn read(&self, stage: &StageName) -> Result<Published, StoreError> {
        retry_read(|| async { Published::from_entries(&self.read_directory(MESSAGES)?, stage) })
            .await
    }

    /// Writes a message unless its key is there already.
    pub(super) fn set_once(&self, key: &str, value: &str) -> Result<(), StoreError> {
        let path = self.path.join(MESSAGES).join(key);
        let draft = self.write_draft(value.as_bytes())?;
        // This moves the file into place, but never replaces one, so the first message with this key wins.
        if let Err(PathPersistError { error, .. }) = draft.persist_noclobber(&path)
            && error.kind() != ErrorKind::AlreadyExists
        {
            return Err(store_error(&path, error));
        }
        Ok(())
    }

    pub(super) async fn publish_report(&self, report: &Report) -> Result<(), StoreError> {
        // A runner has one file per stage, so each report replaces its previous one.
        let name = format!("{}.{}", report.stage, report.runner);
        let path = self.path.join(REPORTS).join(name);
        let json = serde_json::to_vec(report)?;
        let store = self.clone();
        let lock = self.report_lock.clone().lock_owned().await;
        on_other_thread(move || {
            let _lock = lock;
            let draft = store.write_draft(&json)?;
            draft
                .persist(&path)
                .map_err(|failure| store_error(&path, failure.error))
        })
        .await
    }

    /// Writes one part of what a runner's setup() or handleSummary() returned. The caller splits that data into parts,
    /// because in a cluster each must fit into a Lease.
    pub(super) fn write_part(
        &self,
        key: DataKey<'_>,
        number: usize,
        part: &str,
    ) -> Result<(), StoreError> {
        let path = self.part_path(key, number);
        fs::write(&path, part).map_err(|error| store_error(&path, error))
    }

    pub(super) async fn read_part(
        &self,
        key: DataKey<'_>,
        number: usize,
    ) -> Result<String, StoreError> {
        let path = self.part_path(key, number);
        retry_read(|| async {
            fs::read_to_string(&path).map_err(|error| store_error(&path, error))
        })
        .await
    }

    /// Removes one part of a runner's data. Returns false if there is no such part.
    pub(super) fn remove_part(&self, key: DataKey<'_>, number: usize) -> Result<bool, StoreError> {
        let path = self.part_path(key, number);
        match fs::remove_file(&path) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(store_error(&path, error)),
        }
    }

    fn part_path(&self, key: DataKey<'_>, number: usize) -> PathBuf {
        // Such as `setup.main.runner-1.0`.
        let file_name = format!("{}.{}.{}.{number}", key.of.name(), key.stage, key.runner);
        self.path.join(file_name)
    }

    /// `command_id`: see [`ReportedProcess::command_id`](crate::ReportedProcess::command_id).
    pub fn write_end_of_command(&self, command_id: u32, exit_code: u8) -> Result<(), StoreError> {
        let path = self.path_of_end(command_id);
        fs::write(&path, format!("{exit_code}\n")).map_err(|error| store_error(&path, error))
    }

    /// None while the command runs, or while its file is not whole.
    pub fn exit_code_of_command(&self, command_id: u32) -> Option<u8> {
        let text = fs::read_to_string(self.path_of_end(command_id)).ok()?;
        text.strip_suffix('\n')?.parse().ok()
    }

    fn path_of_end(&self, command_id: u32) -> PathBuf {
        self.path.join(format!("command-{command_id}.end"))
    }

    /// The reports of all runners for one test stage, such as a warm-up. Skips those with invalid names or times.
    pub async fn reports(&self, stage: &StageName) -> Result<Vec<Report>, StoreError> {
        retry_read(|| async { self.try_reports(stage) }).await
    }

    /// The same without a retry.
    pub fn try_reports(&self, stage: &StageName) -> Result<Vec<Report>, StoreError> {
        let mut reports = Vec::new();
        for json in self.read_directory(REPORTS)?.into_values() {
            let Some(report) = Report::read(&json, "Replace it with")? else {
                continue;
            };
            if report.stage == *stage {
                reports.push(report);
            }
        }
        Ok(reports)
    }

    /// The names and contents of all files in a directory of this run.
    fn read_directory(&self, name: &str) -> Result<Entries, StoreError> {
        let directory = self.path.join(name);
        read_files(&directory).map_err(|error| store_error(&directory, error))
    }

    /// Writes a temporary file, which the caller then moves to its place, so that no reader finds a half-written file.
    fn write_draft(&self, content: &[u8]) -> Result<TempPath, StoreError> {
        // Write it outside `MESSAGES` and `REPORTS`, because readers assume that every file there is complete.
        write_temporary_file(&self.path, content).map_err(|error| {
            // Keep only the error's kind. Its full text contains the file's random name, so the log could not recognize
            // a repeated error, and would show it every time.
            store_error(&self.path, error.kind().into())
        })
    }
}

/// On a share, a file that another machine has just written can be unreadable, empty or cut off for a moment.
async fn retry_read<T, F>(read: impl Fn() -> F) -> Result<T, StoreError>
where
    F: Future<Output = Result<T, StoreError>>,
{
    let mut first_failure = None;
    let is_final = |error: &StoreError| {
        let failing_for = first_failure.get_or_insert_with(Instant::now).elapsed();
        failing_for >= READ_TIMEOUT || matches!(error, StoreError::OtherFormat(_))
    };
    retry(read, is_final).await
}

fn read_files(directory: &Path) -> io::Result<Entries> {
    let mut contents = Entries::new();
    for file in fs::read_dir(directory)? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        // NFS and sshfs keep a replaced file under a hidden name while it is open.
        if name.starts_with('.') {
            continue;
        }
        contents.insert(name, fs::read_to_string(file.path())?);
    }
    Ok(contents)
}

fn write_temporary_file(directory: &Path, content: &[u8]) -> io::Result<TempPath> {
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(content)?;
    // This closes the file. Until then, a share may keep its content from the other machines.
    Ok(file.into_temp_path())
}

fn store_error(path: &Path, error: io::Error) -> StoreError {
    StoreError::Directory { path: path.to_owned(), error }
}

/// Reads the option `--store`, such as `dir:/tmp/runs`.
pub fn parse(text: &str) -> Result<PathBuf, &'static str> {
    match text.strip_prefix("dir:") {
        Some(path) if !path.is_empty() => Ok(path.into()),
        _ => Err("use dir:PATH"),
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_bad_read_fails_only_if_it_lasts() {
        let stage = StageName::main();
        let not_text = &b"\xff"[..];
        for (file, content, lasts, is_read) in [
            ("reports/main.a", not_text, READ_TIMEOUT / 2, true),
            ("reports/main.a", b"", READ_TIMEOUT / 2, true),
            ("reports/main.a", b"", READ_TIMEOUT * 2, false),
            ("reports/.nfs0001", b"", READ_TIMEOUT * 2, true),
            ("published/main", b"{", READ_TIMEOUT / 2, true),
            ("published/main", not_text, READ_TIMEOUT * 2, false),
        ] {
            let directory = tempfile::tempdir().unwrap();
            let store = Store::open(directory.path(), "run").unwrap();
            let path = store.path.join(file);
            fs::write(&path, content).unwrap();
            let recover = async {
                sleep(lasts).await;
                fs::remove_file(&path).unwrap();
            };
            let (reports, messages, ()) =
                tokio::join!(store.reports(&stage), store.read(&stage), recover);
            assert_eq!(
                reports.is_ok() && messages.is_ok(),
                is_read,
                "{file} {content:?} {lasts:?}"
            );
        }
    }
}
