//! The results of earlier runs, to compare a result with.

use std::fs;
use std::path::Path;
use std::time::Duration;

use protocol::ProtocolCounts;
use serde_json::{Value, json};

/// How many earlier runs it takes to know how much results usually vary.
pub const ENOUGH_RUNS: usize = 3;

#[derive(Debug, Clone)]
pub struct Baseline {
    /// An earlier run's result: a `summary.json`, or k6's own `--summary-export` file.
    summary: Value,
    /// Whether the user chose this run with `--baseline`. Otherwise, it is from the `--history` directory.
    is_chosen_by_user: bool,
    /// Whether it is known to be the result of another test of the same command.
    is_of_other_test: bool,
}

/// Whether these earlier runs are a good enough basis for failing a new run that is worse. Two runs can differ by
/// chance, so several are needed, unless the user explicitly chose what to compare with.
pub(super) fn can_be_judged_by(baselines: &[&Baseline]) -> bool {
    let has_user_chosen = baselines.iter().any(|baseline| baseline.is_chosen_by_user);
    baselines.len() >= ENOUGH_RUNS || has_user_chosen
}

impl Baseline {
    /// `summary`: a `summary.json` in the `--history` directory.
    pub fn from_history(summary: Value) -> Self {
        Self { summary, is_chosen_by_user: false, is_of_other_test: false }
    }

    /// Reads a file that the user chose.
    pub fn read(path: &str) -> Result<Self, String> {
        let json = fs::read(path).map_err(|error| error.to_string())?;
        let summary: Value = serde_json::from_slice(&json).map_err(|error| error.to_string())?;
        if !summary["metrics"].is_object() {
            return Err("it is not a summary.json from an earlier run".to_owned());
        }
        let has_several_tests = summary["tminus"]["tests"][1].is_object();
        if has_several_tests {
            let files = Path::new(path).with_file_name("test-*/summary.json");
            return Err(format!("it only lists the tests of a command: use {}", files.display()));
        }
        Ok(Self { summary, is_chosen_by_user: true, is_of_other_test: false })
    }

    pub fn mark_as_other_test(&mut self) {
        self.is_of_other_test = true;
    }

    /// Whether this is a result of the test with this name.
    pub fn is_of_test(&self, name: &str) -> bool {
        self.summary["tminus"]["subject"] == name
    }

    /// The metrics of one of this run's several scripts. None if it has no such script.
    pub(super) fn of_script(&self, name: &str) -> Option<Self> {
        let scripts = self.summary["tminus"]["scripts"].as_array()?;
        let script = scripts.iter().find(|script| script["script"] == name)?;
        Some(Self { summary: json!({"metrics": script["metrics"]}), ..*self })
    }

    pub(super) fn metric_names(&self) -> Vec<&str> {
        let metrics = self.summary["metrics"].as_object().into_iter().flatten();
        metrics.map(|(name, _)| name.as_str()).collect()
    }

    /// None if the earlier run has no samples of the metric, or lacks this statistic of it.
    pub(super) fn value(&self, metric: &str, statistic: &str) -> Option<f64> {
        let fields = &self.summary["metrics"][metric];
        if fields["count"] == 0 || (fields["passes"] == 0 && fields["fails"] == 0) {
            return None;
        }
        // Only a metric of type Rate has `passes`. Only its statistic `rate` is compared, which k6 exports as `value`.
        let is_rate_metric = fields["passes"].is_number();
        let value = if is_rate_metric { &fields["value"] } else { &fields[statistic] };
        value.as_f64()
    }

    /// A statistic of the requests with this name. None if the earlier run had no such requests, or if it is from
    /// tminus 0.3.0, which did not record requests by name.
    pub(super) fn value_of_request(&self, name: &str, statistic: &str) -> Option<f64> {
        self.summary["tminus"]["byRequest"][name][statistic].as_f64()
    }

    /// The highest load that held, if this is the result of `--find-limit`. The target may have sustained even more.
    ///
    /// `unit`: the load's unit, such as `requests/s`.
    pub(super) fn limit(&self, unit: &str) -> Option<f64> {
        let limit = &self.summary["tminus"]["limit"];
        limit["holds"].as_f64().filter(|_| limit["unit"] == unit)
    }

    pub(super) fn protocols(&self) -> ProtocolCounts {
        ProtocolCounts::in_summary(&self.summary)
    }

    /// Whether offsets spread the arrivals of this run's runners. None for k6's own files, which had a single runner.
    pub(super) fn is_interleaved(&self) -> Option<bool> {
        let tminus_fields = self.summary.get("tminus")?;
        Some(tminus_fields["interleaved"] == true)
    }

    /// Whether this is the result of this test's stage with this name and `--skip-first`. k6's own files name no stage.
    pub fn is_of_part(&self, stage: &str, skipped: Duration) -> bool {
        let fields = &self.summary["tminus"];
        let skipped_before = fields["skippedSeconds"].as_f64().unwrap_or(0.0);
        !self.is_of_other_test
            && fields["stage"].as_str().is_none_or(|name| name == stage)
            && skipped_before == skipped.as_secs_f64()
    }
}
