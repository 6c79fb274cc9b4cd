//! Finds the type of each metric in the test, such as Counter or Trend, because k6 does not write it with its samples.

use std::convert::Infallible;
use std::io;
use std::time::Duration;

use serde_json::Value;
use tokio::process::Command;
use tokio::time::sleep;
use tracing::warn;

use super::{POLL_INTERVAL_DURING_TEST, Runner};
use crate::k6::archive::Archive;
use crate::k6::known_metrics::{command_for_kinds, kinds_in_log};

const POLL_INTERVAL_FOR_LAST_SAMPLES: Duration = Duration::from_millis(5);

impl Runner<'_> {
    /// Asks k6 for its metrics' types whenever there are samples of a new metric. Runs for as long as the test does.
    pub(super) async fn keep_learning_metric_types(&self) -> Infallible {
        let mut unknown_after_last_request = Vec::new();
        loop {
            let unknown = self.unknown_metrics();
            // Do not ask again for the same metrics: k6 never reports their types if its summary is disabled.
            if unknown != unknown_after_last_request {
                self.ask_k6_for_metric_types().await;
                unknown_after_last_request = self.unknown_metrics();
            }
            sleep(POLL_INTERVAL_DURING_TEST).await;
        }
    }

    pub(super) async fn ask_k6_for_metric_types(&self) {
        // k6 may fail to respond, for example if a sample's value is `Infinity`, which JSON cannot express.
        if let Some(answer) = self.k6.api.metrics().await {
            self.known_metrics.borrow_mut().learn(&answer);
        }
    }

    /// Finds the types that k6 did not report, because the test was too short or its summary is disabled. Call this
    /// only after k6 exits, because it starts another k6 process, which takes time and memory.
    pub(super) async fn read_metric_types_from_script(&self) {
        // Wait until all samples have been read, because the last ones may belong to a new metric.
        while !self.samples.have_ended() {
            sleep(POLL_INTERVAL_FOR_LAST_SAMPLES).await;
        }
        let unknown = self.unknown_metrics();
        // Finding the types needs the script's archive. If `k6 archive` produced none, they stay unknown.
        let Some(archive) = &self.test.script.archive else {
            return;
        };
        if unknown.is_empty() {
            return;
        }
        match self.types_in_script(&unknown, archive).await {
            Ok(kinds) => self.known_metrics.borrow_mut().add_all(&kinds),
            Err(error) => warn!("k6 does not report the types of all metrics: {error}"),
        }
    }

    /// Makes k6 run the script's init code, and log the types of these metrics.
    async fn types_in_script(&self, metrics: &[String], archive: &Archive) -> io::Result<Value> {
        let blocking_command = command_for_kinds(metrics, &self.test.command, archive)?;
        let mut command = Command::from(blocking_command);
        let output = command.kill_on_drop(true).output().await?;
        kinds_in_log(&output.stderr)
    }

    /// The names of the metrics that have samples, but no known type.
    fn unknown_metrics(&self) -> Vec<String> {
        let known = self.known_metrics.borrow();
        let figures = self.samples.figures();
        let mut unknown = Vec::new();
        for measured in figures.metrics() {
            let name = &measured.selection.metric;
            if !known.contains(name) {
                unknown.push(name.clone());
            }
        }
        unknown
    }
}
