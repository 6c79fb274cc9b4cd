//! Sends the files of this runner's summary that would be deleted with its pod.

use std::time::Duration;

use protocol::store::{DataKey, DataOf};
use protocol::{ReportedEnd, ReturnedFiles};
use tokio::time::timeout;
use tracing::warn;

use crate::runner::Runner;

/// The runner's result waits for this.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

impl Runner<'_> {
    /// Call this after k6 exits. The report names all files as lost until they are sent.
    pub fn collect_files(&self) -> ReturnedFiles {
        let Some(to_return) = &self.test.files_to_return else {
            return ReturnedFiles::default();
        };
        let (files, mut lost) = to_return.collect();
        lost.extend(files.0.keys().cloned());
        lost.truncate(ReportedEnd::MAX_LOST_FILES);
        self.reporter.change(|report| report.end.lost_files = lost);
        files
    }

    pub async fn send_files(&self, files: ReturnedFiles) {
        if files.0.is_empty() {
            return;
        }
        let options = self.options;
        let key = DataKey { of: DataOf::Files, stage: &options.stage, runner: &options.runner };
        match timeout(SEND_TIMEOUT, self.store.write_data(key, &files.to_json())).await {
            Ok(Ok(_parts)) => self.reporter.change(|report| {
                report.end.has_stored_files = true;
                report
                    .end
                    .lost_files
                    .retain(|path| !files.0.contains_key(path));
            }),
            Ok(Err(error)) => warn!("the files of the summary cannot be sent: {error}"),
            Err(_) => warn!("the files of the summary could not be sent within {SEND_TIMEOUT:?}"),
        }
    }
}
