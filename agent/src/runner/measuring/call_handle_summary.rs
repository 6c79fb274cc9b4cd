//! Starts k6 again to call the script's handleSummary(): with the metrics of all runners, or with this runner's own if
//! its k6 has kept no samples.

use std::collections::BTreeMap;
use std::io::{self, Write};

use anyhow::Result;
use protocol::measurements::inflate;
use protocol::{Content, RunnerResult, ScriptSummary, StartPlan};
use serde_json::json;
use tracing::warn;

use super::Measuring;
use super::own_metrics::metrics_for_script;
use crate::k6::script::script_facts::with_variables;
use crate::k6::summary_export::users_export;
use crate::k6::whole_test::{self, SummaryOf, WholeTest};

/// The maximum size of the metrics of all runners, in bytes. Most are about 10 kB.
const MAX_METRICS_BYTES: u64 = 10 << 20;
/// Printed instead of k6's summary, because users may save that output with `| tee`.
const SUMMARY_IS_OFF: &str = "k6's summary is off, because the samples of this long test might not fit into memory. \
    tminus has the result of all runners. To keep k6's summary, add --summary-mode=compact to k6's flags.";

impl Measuring<'_> {
    /// Whether this runner should call handleSummary() for the whole test: the scheduler chose it, and the script has
    /// such a function or the user wants `--summary-export`. Call this after k6 exits.
    pub(super) fn is_chosen_for_summary(&self, plan: Option<&StartPlan>) -> bool {
        let is_chosen = plan.is_some_and(|plan| plan.is_chosen_for_summary(&self.options.runner));
        let writes_export = self.writes_files_of_whole_test()
            && self.has_one_summary()
            && users_export(&self.test.command).is_some();
        is_chosen && (self.test.script.has_handle_summary || writes_export)
    }

    /// Whether to write the summary's files for the whole test. In a pod, each k6 has written its own at these paths.
    fn writes_files_of_whole_test(&self) -> bool {
        self.test.parts.is_some()
            && !self.options.settings.is_warm_up
            && !self.test.is_summary_off()
    }

    /// Whether the user wants a summary, and no other script has one.
    pub(super) fn has_one_summary(&self) -> bool {
        self.options.settings.script.is_none() && !self.test.is_summary_off()
    }

    /// Keeps this runner's metrics if only the agent's care for memory has kept k6 from writing its summary.
    pub(super) fn keep_metrics_for_own_summary(&self, result: &RunnerResult) {
        // A warm-up and a trial of `--find-limit` have a part of the load, and are not meant to be reported.
        let settings = &self.options.settings;
        let is_whole_load = settings.load.is_none() && !settings.is_warm_up;
        if self.plan.has_no_summary && !self.test.is_summary_off() && is_whole_load {
            let load_seconds = result.load_seconds() - result.skipped().as_secs_f64();
            let metrics = metrics_for_script(result, load_seconds + result.setup_seconds);
            self.own_metrics.set(Some(metrics.to_string()));
        }
    }

    /// If this runner's k6 has written no summary, calls handleSummary() in its place, or says why there is none.
    pub async fn summarize_own_metrics(&self, setup_data: &[u8]) {
        let Some(metrics) = self.own_metrics.take() else {
            return;
        };
        if self.test.script.has_handle_summary {
            let writes_files = true;
            match self
                .call_handle_summary(setup_data, SummaryOf::ThisRunner, &metrics, writes_files)
                .await
            {
                Ok(ScriptSummary::Files(files)) if !files.is_empty() => {
                    return print_streams(&files);
                }
                // k6 falls back to its own summary if the function returns nothing, or throws. It has logged that.
                Ok(_) => {}
                Err(error) => warn!("handleSummary() failed: {error:#}"),
            }
        }
        // Writing fails if the stream is closed.
        let _ = writeln!(io::stdout(), "\n{SUMMARY_IS_OFF}");
    }

    pub async fn summarize_merged(
        &self,
        setup_data: &[u8],
        compressed_metrics: &str,
    ) -> Result<ScriptSummary> {
        let metrics_bytes = inflate(compressed_metrics, MAX_METRICS_BYTES)?;
        let metrics_json = String::from_utf8(metrics_bytes)?;
        let writes_files = self.writes_files_of_whole_test();
        let summary = self
            .call_handle_summary(setup_data, SummaryOf::AllRunners, &metrics_json, writes_files)
            .await?;
        if let (ScriptSummary::Files(_), Some(parts)) = (&summary, &self.test.parts) {
            parts.mark_summary(self.options.settings.script.as_deref())?;
        }
        Ok(summary)
    }

    /// Starts k6 again, only to call the script's handleSummary() with these metrics.
    ///
    /// `writes_files`: whether k6 writes that function's files and `--summary-export`.
    pub(super) async fn call_handle_summary(
        &self,
        setup_data: &[u8],
        summary_of: SummaryOf,
        metrics_json: &str,
        writes_files: bool,
    ) -> Result<ScriptSummary> {
        let is_whole = summary_of == SummaryOf::AllRunners;
        // Several scripts may name the same paths.
        let keeps_paths = is_whole && self.has_one_summary();
        let parts = self.test.parts.as_ref();
        let input = WholeTest {
            summary_of,
            metrics_of_all: metrics_json,
            // The script's groups and checks, in the order in which it reached them.
            paths_in_order: self.samples.metrics().groups.paths_in_order(),
            setup_data: str::from_utf8(setup_data)?,
            is_on_terminal: self.options.is_on_terminal(),
            shows_log: self.test.reads_log(),
            writes_files,
            parts: json!(parts.map(|parts| parts.for_summary(is_whole, keeps_paths))),
            summary_export: users_export(&self.test.command)
                .filter(|_| writes_files && (keeps_paths || !is_whole)),
        };
        let mut variables = self.options.variables();
        for (name, value) in &mut variables {
            if *name == "TMINUS_RUNNER" && is_whole {
                // This lets the script distinguish this call from the one for a single runner.
                *value = "all".to_owned();
            }
        }
        let archive = self.test.script.require_archive()?;
        // This adds the variables as `--env` flags if the user has hidden the environment from the script.
        let k6 = with_variables(&self.test.command, &variables);
        let scratch_directory = self.test.directory();
        let time_limit = self.test.longest_summary();
        whole_test::summarize(input, &k6, archive, variables, scratch_directory, time_limit).await
    }
}

/// Prints what handleSummary() has returned for `stdout` and `stderr`.
fn print_streams(files: &BTreeMap<String, Content>) {
    for (path, content) in files {
        let bytes = content.bytes().unwrap_or_default();
        // Writing fails if the stream is closed.
        let _ = match path.as_str() {
            "stdout" | "/dev/stdout" => io::stdout().write_all(&bytes),
            "stderr" | "/dev/stderr" => io::stderr().write_all(&bytes),
            _ => Ok(()),
        };
    }
}
