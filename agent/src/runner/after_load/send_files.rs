//! Sends the files of this runner's summary that would be deleted with its pod.

use std::time::Duration;

use protocol::store::{DataKey, DataOf};
use tokio::time::timeout;
use tracing::warn;

use crate::runner::Runner;
use crate::runner::load_test::CollectedFiles;

/// The runner's result waits for this.
const SEND_TIMEOUT: Duration = Duration::from_mins(1);

impl Runner<'_> {
    /// Call this after k6 exits. The report names all files as lost until they are sent.
    pub fn collect_files(&self) -> CollectedFiles {
        let Some(to_return) = &self.test.files_to_return else {
            return CollectedFiles::default();
        };
        let files = to_return.collect();
        let mut all_paths = files.left_out.clone();
        all_paths.extend(files.to_send.0.keys().cloned());
        self.reporter
            .change(|report| report.end.set_lost_files(all_paths));
        files
    }

    pub async fn send_files(&self, files: CollectedFiles) {
        let CollectedFiles { to_send, left_out } = files;
        if to_send.0.is_empty() {
            return;
        }
        let options = self.options;
        let key = DataKey { of: DataOf::Files, stage: &options.stage, runner: &options.runner };
        match timeout(SEND_TIMEOUT, self.store.write_data(key, to_send.to_json())).await {
            Ok(Ok(_parts)) => self.reporter.change(|report| {
                report.end.has_stored_files = true;
                report.end.set_lost_files(left_out);
            }),
            Ok(Err(error)) => warn!("the files of the summary cannot be sent: {error}"),
            Err(_) => warn!("the files of the summary could not be sent within {SEND_TIMEOUT:?}"),
        }
    }
}
