//! Fetches the files that the runners have sent because their pods would take them away.

use std::time::Duration;

use model::LostFiles;
use protocol::store::{DataKey, DataOf};
use protocol::{ReturnedFiles, RunnerName};
use tokio::time::{Instant, timeout_at};

use crate::{Backend, StageRun};

/// For all runners together.
const FETCH_TIMEOUT: Duration = Duration::from_mins(2);
/// The same in bytes, because the files stay in memory until the result is written.
const MAX_BYTES: usize = 256 << 20;
/// Only the files themselves have their names.
const UNKNOWN_FILES: &str = "a runner's summary";

#[derive(Default)]
pub struct FetchedFiles {
    pub by_runner: Vec<(RunnerName, ReturnedFiles)>,
    /// Those that have not arrived from all runners.
    pub lost: LostFiles,
}

impl<P: Backend> StageRun<'_, P> {
    pub async fn fetch_files(&mut self) -> FetchedFiles {
        let mut fetched = FetchedFiles::default();
        let deadline = Instant::now() + FETCH_TIMEOUT;
        let mut bytes = 0;
        let outcome = &self.outcome;
        for runner in &outcome.runners {
            let Some(report) = &runner.report else { continue };
            fetched.lost.add_runner(&report.end);
            if !report.end.has_stored_files {
                continue;
            }
            let read = async |backend: &mut P| {
                let (messages, name) = backend.messages_of(&runner.name);
                let key = DataKey { of: DataOf::Files, stage: &outcome.stage, runner: &name };
                let parts = 1;
                timeout_at(deadline, messages.store.read_data(key, parts))
                    .await
                    .ok()?
                    .ok()
            };
            let json = self
                .run
                .unless_cancelled(outcome, read)
                .await
                .flatten()
                .unwrap_or_default();
            bytes += json.len();
            match ReturnedFiles::read(&json).filter(|_| bytes <= MAX_BYTES) {
                Some(files) => fetched.by_runner.push((runner.name.clone(), files)),
                None => fetched.lost.paths.extend([UNKNOWN_FILES.to_owned()]),
            }
        }
        fetched
    }
}
