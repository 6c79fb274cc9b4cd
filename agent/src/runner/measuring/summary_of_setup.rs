//! Plain k6 writes its summary files even if setup() fails, so those of an earlier run never pass for this one's. With
//! several runners there is then no test to summarize, so the first runner whose setup() fails writes them.

use std::fs::File;

use measure::SteadyTime;
use measure::metrics::TestTime;
use protocol::RunnerResult;
use tracing::warn;

use super::Measuring;
use super::own_metrics::metrics_for_script;
use super::results::runner_result;
use crate::k6::whole_test::SummaryOf;

/// The runner that creates this file in the shared directory writes the summary.
const CLAIM: &str = "summary-of-setup";

impl Measuring<'_> {
    /// Call this after k6 exits, if setup() has failed before the start time, and no other runner starts.
    pub async fn summarize_failed_setup(&self) {
        if !self.claim_summary_of_setup() {
            return;
        }
        self.read_metric_types_from_script().await;
        // The test has not begun.
        let seconds = 0.0;
        let metrics = metrics_for_script(&self.result_of_setup(), seconds).to_string();
        let setup_data = &[];
        let writes_files = true;
        if let Err(error) = self
            .call_handle_summary(setup_data, SummaryOf::AllRunners, &metrics, writes_files)
            .await
        {
            warn!("the summary of setup() cannot be written: {error:#}");
        }
    }

    fn claim_summary_of_setup(&self) -> bool {
        // Otherwise k6 has written the files itself, or is not on the user's machine.
        let is_local_warm_up = self.options.is_local() && self.options.settings.is_warm_up;
        let are_paths_unused = self.test.parts.is_some() || is_local_warm_up;
        are_paths_unused
            && self.has_one_summary()
            && File::create_new(self.test.marker.with_file_name(CLAIM)).is_ok()
    }

    fn result_of_setup(&self) -> RunnerResult {
        let now = SteadyTime::now();
        let mut metrics = self.samples.metrics();
        // `--skip-first` would leave nothing.
        metrics.judged = None;
        runner_result(
            &mut metrics,
            &self.known_metrics.borrow(),
            &self.test.thresholds,
            &self.test.script.options,
            TestTime { resumed_at: now, seen_over_after: 0.0 },
        )
    }
}
