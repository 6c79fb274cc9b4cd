//! Finds the type of each metric in the test, such as Counter or Trend, because k6 does not write it with its samples.

use std::io;
use std::time::Duration;

use serde_json::Value;
use tokio::process::Command;
use tokio::time::sleep;
use tracing::warn;

use super::Measuring;
use crate::k6::known_metrics::{command_for_kinds, kinds_in_log};
use crate::k6::script::script_thresholds::selections;
use crate::k6::{Api, POLL_INTERVAL_DURING_TEST};

const POLL_INTERVAL_FOR_LAST_SAMPLES: Duration = Duration::from_millis(5);

impl Measuring<'_> {
    /// Asks k6 for its metrics' types whenever there are samples of a new metric. Runs for as long as the test does.
    pub(super) async fn keep_learning_metric_types(&self, api: &Api) -> ! {
        let mut unknown_after_last_request = Vec::new();
        loop {
            let unknown = self.unknown_metrics();
            // Do not ask again for the same metrics: k6 never reports their types if its summary is disabled.
            if unknown != unknown_after_last_request {
                self.ask_k6_for_metric_types(api).await;
                unknown_after_last_request = self.unknown_metrics();
            }
            sleep(POLL_INTERVAL_DURING_TEST).await;
        }
    }

    pub(super) async fn ask_k6_for_metric_types(&self, api: &Api) {
        // k6 may fail to respond, for example if a sample's value is `Infinity`, which JSON cannot express.
        if let Some(answer) = api.metrics().await {
            self.known_metrics.borrow_mut().learn(&answer);
        }
    }

    /// Finds the types that k6 did not report, because the test was too short or its summary is disabled. Call this
    /// only after k6 exits, because it starts another k6 process, which takes time and memory.
    pub async fn read_metric_types_from_script(&self) {
        // Wait until all samples have been read, because the last ones may belong to a new metric.
        while !self.samples.have_ended() {
            sleep(POLL_INTERVAL_FOR_LAST_SAMPLES).await;
        }
        let unknown = self.unknown_metrics();
        if unknown.is_empty() {
            return;
        }
        match self.types_in_script(&unknown).await {
            Ok(kinds) => self.known_metrics.borrow_mut().add_all(&kinds),
            Err(error) => {
                warn!("the types of {} are unknown: {error}", unknown.join(", "));
                self.known_metrics.borrow_mut().failure = Some(error.to_string());
            }
        }
    }

    /// Makes k6 run the script's init code, and log the types of these metrics.
    async fn types_in_script(&self, metrics: &[String]) -> io::Result<Value> {
        let archive = self.test.script.require_archive()?;
        let blocking_command = command_for_kinds(metrics, &self.test.command, archive)?;
        let mut command = Command::from(blocking_command);
        let output = command.kill_on_drop(true).output().await?;
        kinds_in_log(&output.stderr)
    }

    /// The names of the metrics that belong into the result, but have no known type.
    fn unknown_metrics(&self) -> Vec<String> {
        let mut names: Vec<_> = self
            .samples
            .metrics()
            .totals()
            .iter()
            .map(|measured| measured.selection.metric.clone())
            .collect();
        // The result lists these even if they have no samples.
        for selection in selections(&self.test.script.options) {
            names.push(selection.metric);
        }
        let known = self.known_metrics.borrow();
        names.retain(|name| !known.contains(name));
        names.sort();
        names.dedup();
        names
    }
}
