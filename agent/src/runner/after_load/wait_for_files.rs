//! A command that follows k6 may read its summary files. On one machine, another runner writes those. With
//! `--start-only`, `k6` waits for no verdict, so the command could otherwise find the files of an earlier run.

use program::Signals;
use protocol::{EndedK6, ExitMeaning};
use tokio::time::sleep;
use tracing::info;

use crate::runner::Runner;

impl Runner<'_> {
    /// Call this after the last report. Each runner writes its files before that, so all exist once the stage is over.
    pub async fn wait_for_summary_files(&self, ended: EndedK6, signals: &mut Signals) {
        let has_failed = ExitMeaning::from_code(ended.own_code).is_failure();
        let has_run_test = self.has_started() && !has_failed && !ended.has_got_signal;
        let needs_files =
            ended.is_behind_script && self.test.leaves_file_to_first_runner(self.options);
        if !has_run_test || !needs_files {
            return;
        }
        info!("waiting for the other runners, because the first one writes the summary files");
        let after_load = self.test.longest_teardown() + self.test.longest_summary();
        tokio::select! {
            () = self.wait_until(|messages| messages.is_over) => {}
            _signal = signals.next() => {}
            // The scheduler is gone.
            () = sleep(self.longest_time_left().saturating_add(after_load)) => {}
        }
    }
}
