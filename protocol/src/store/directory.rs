//! How `tminus` and the runners on one machine communicate: through files in a directory for each run. `tminus` writes
//! messages, such as the start time, and each runner writes a status report.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::{NamedTempFile, PersistError};

use super::{DataKey, Entries, MessageReader, StoreError};
use crate::{Report, StageName};

/// How often a runner reads the messages.
const READ_EVERY: Duration = Duration::from_millis(100);
/// The directory with a file for each message, named by its key.
const MESSAGES: &str = "published";
/// The directory with a file for each report.
const REPORTS: &str = "reports";

#[derive(Debug, Clone)]
pub struct Store {
    /// The run's directory.
    path: PathBuf,
}

impl Store {
    /// Opens a run's directory inside the directory `all_runs`. Creates it if it does not exist.
    pub fn open(all_runs: &Path, run: &str) -> Result<Self, StoreError> {
        let path = all_runs.join(run);
        for name in [MESSAGES, REPORTS] {
            let directory = path.join(name);
            fs::create_dir_all(&directory).map_err(|error| store_error(&directory, error))?;
        }
        Ok(Self { path })
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Keeps passing the current messages to `reader`. Returns only if an error occurs.
    pub(super) async fn follow(&self, reader: &MessageReader<'_>) -> StoreError {
        loop {
            let entries = match self.read_directory(MESSAGES) {
                Ok(entries) => entries,
                Err(error) => return error,
            };
            if let Err(error) = reader.read(&entries) {
                return error;
            }
            tokio::time::sleep(READ_EVERY).await;
        }
    }

    pub(super) fn entries(&self) -> Result<Entries, StoreError> {
        self.read_directory(MESSAGES)
    }

    /// Writes a message unless its key is there already, and returns all messages.
    pub(super) fn set_once(&self, key: &str, value: &str) -> Result<Entries, StoreError> {
        let path = self.path.join(MESSAGES).join(key);
        let draft = self.write_draft(value.as_bytes())?;
        // This moves the file into place, but never replaces one, so the first message with this key wins.
        if let Err(PersistError { error, .. }) = draft.persist_noclobber(&path)
            && error.kind() != ErrorKind::AlreadyExists
        {
            return Err(store_error(&path, error));
        }
        self.read_directory(MESSAGES)
    }

    pub(super) fn publish_report(&self, report: &Report) -> Result<(), StoreError> {
        // A runner has one file per stage, so each report replaces its previous one.
        let name = format!("{}.{}", report.stage, report.runner);
        let path = self.path.join(REPORTS).join(name);
        let json = serde_json::to_vec(report)?;
        let draft = self.write_draft(&json)?;
        match draft.persist(&path) {
            Ok(_file) => Ok(()),
            Err(PersistError { error, .. }) => Err(store_error(&path, error)),
        }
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

    pub(super) fn read_part(&self, key: DataKey<'_>, number: usize) -> Result<String, StoreError> {
        let path = self.part_path(key, number);
        fs::read_to_string(&path).map_err(|error| store_error(&path, error))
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

    /// The reports of all runners for one test stage, such as a warm-up. Skips those with invalid names or times.
    pub fn reports(&self, stage: &StageName) -> Result<Vec<Report>, StoreError> {
        let mut reports = Vec::new();
        for json in self.read_directory(REPORTS)?.into_values() {
            let Some(report) = Report::read(&json)? else {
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
    fn write_draft(&self, content: &[u8]) -> Result<NamedTempFile, StoreError> {
        // Write it outside `MESSAGES` and `REPORTS`, because readers assume that every file there is complete.
        write_temporary_file(&self.path, content).map_err(|error| {
            // Keep only the error's kind. Its full text contains the file's random name, so the log could not recognize
            // a repeated error, and would show it every time.
            store_error(&self.path, error.kind().into())
        })
    }
}

fn read_files(directory: &Path) -> io::Result<Entries> {
    let mut contents = Entries::new();
    for file in fs::read_dir(directory)? {
        let file = file?;
        let name = file.file_name().to_string_lossy().into_owned();
        contents.insert(name, fs::read_to_string(file.path())?);
    }
    Ok(contents)
}

fn write_temporary_file(directory: &Path, content: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(content)?;
    Ok(file)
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
