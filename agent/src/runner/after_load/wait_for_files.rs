//! A command that follows k6 may read its files, so `k6` returns only when `tminus local` has joined their parts.

use program::Signals;
use protocol::EndedK6;
use tokio::time::sleep;
use tracing::info;

use crate::runner::Runner;

impl Runner<'_> {
    /// Call this when the runner writes nothing more.
    pub async fn wait_for_joined_files(&self, ended: EndedK6, signals: &mut Signals) {
        let Some(parts) = &self.test.parts else {
            return;
        };
        parts.end();
        let may_have_files = parts.has_named_files() || self.test.script.has_handle_summary;
        if !may_have_files || !ended.is_behind_script || ended.has_got_signal {
            return;
        }
        info!("waiting for the files of the other runners");
        let after_load = self.test.longest_teardown() + self.test.longest_summary();
        tokio::select! {
            () = parts.wait_until_joined() => {}
            _signal = signals.next() => {}
            // The scheduler is gone.
            () = sleep(self.longest_time_left().saturating_add(after_load)) => {}
        }
    }
}
