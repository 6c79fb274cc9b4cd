//! The results of earlier runs, to compare a result with.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use protocol::ProtocolCounts;
use serde_json::{Value, json};

use crate::ScenarioRow;
use crate::history::saved_summary;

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
pub fn can_be_judged_by(baselines: &[&Baseline]) -> bool {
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
        let path = Path::new(path);
        let summary = saved_summary::read_file(path)?;
        if let Some(mistake) = why_not_comparable(&summary, path) {
            return Err(mistake);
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

    /// The names of the scripts' files. Empty if they are unknown.
    pub fn scripts(&self) -> BTreeSet<String> {
        saved_summary::scripts(&self.summary)
    }

    pub fn has_other_scripts(&self, scripts: &BTreeSet<String>) -> bool {
        saved_summary::are_other_scripts(&self.scripts(), scripts)
    }

    /// Empty before 0.7, and for k6's own files.
    pub fn scenarios(&self) -> Vec<ScenarioRow> {
        saved_summary::scenarios(&self.summary)
    }

    /// The metrics of one of this run's several scripts. None if it has no such script.
    pub fn of_script(&self, name: &str) -> Option<Self> {
        let scripts = self.summary["tminus"]["scripts"].as_array()?;
        let script = scripts.iter().find(|script| script["script"] == name)?;
        Some(Self { summary: json!({"metrics": script["metrics"]}), ..*self })
    }

    pub fn metric_names(&self) -> Vec<&str> {
        let metrics = self.summary["metrics"].as_object().into_iter().flatten();
        metrics.map(|(name, _)| name.as_str()).collect()
    }

    /// None if the earlier run has no samples of the metric, or lacks this statistic of it.
    pub fn value(&self, metric: &str, statistic: &str) -> Option<f64> {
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
    pub fn value_of_request(&self, name: &str, statistic: &str) -> Option<f64> {
        self.summary["tminus"]["byRequest"][name][statistic].as_f64()
    }

    /// The highest load that held, if this is the result of `--find-limit`. The target may have sustained even more.
    ///
    /// `unit`: the load's unit, such as `requests/s`.
    pub fn limit(&self, unit: &str) -> Option<f64> {
        let limit = &self.summary["tminus"]["limit"];
        limit["holds"].as_f64().filter(|_| limit["unit"] == unit)
    }

    pub fn protocols(&self) -> ProtocolCounts {
        ProtocolCounts::in_summary(&self.summary)
    }

    /// Whether offsets spread the arrivals of this run's runners. None for k6's own files, which had a single runner.
    pub fn is_interleaved(&self) -> Option<bool> {
        let tminus_fields = self.summary.get("tminus")?;
        Some(tminus_fields["interleaved"] == true)
    }

    /// Whether this is the result of this test's stage with this name and `--skip-first`.
    pub fn is_of_part(&self, stage: &str, skipped: Duration) -> bool {
        let skipped_before = self.summary["tminus"]["skippedSeconds"]
            .as_f64()
            .unwrap_or(0.0);
        self.is_of_stage(stage) && skipped_before == skipped.as_secs_f64()
    }

    /// Whether this is the result of this test's stage with this name. k6's own files name no stage.
    pub fn is_of_stage(&self, stage: &str) -> bool {
        let stage_before = self.summary["tminus"]["stage"].as_str();
        !self.is_of_other_test && stage_before.is_none_or(|name| name == stage)
    }

    /// Whether this is the result of a `--find-limit` in which some load held.
    pub fn has_limit(&self) -> bool {
        self.summary["tminus"]["limit"]["holds"].is_number()
    }
}

/// Why no run could be compared with the content of this file. None if one could.
fn why_not_comparable(summary: &Value, path: &Path) -> Option<String> {
    const FILE_THAT_IS_MEANT: &str =
        "use the summary.json in the --results of an earlier run, or k6's --summary-export";
    let Some(metrics) = summary["metrics"].as_object() else {
        return Some(format!("it is not the result of a run: {FILE_THAT_IS_MEANT}"));
    };
    let is_measured = |metric: &Value| {
        ["rate", "value", "p(95)"]
            .iter()
            .any(|name| metric[name].is_number())
    };
    if summary["tminus"]["tests"][1].is_object() {
        let files = path.with_file_name("test-*/summary.json");
        Some(format!("it only lists the tests of a command: use {}", files.display()))
    } else if metrics.values().any(|metric| metric["values"].is_object()) {
        Some(format!("it comes from a script's handleSummary(): {FILE_THAT_IS_MEANT}"))
    } else if !metrics.values().any(is_measured) {
        Some("it has no metrics: choose a run that has generated load".to_owned())
    } else if saved_summary::threw_throughout(summary) {
        Some("its script threw exceptions throughout: choose another run".to_owned())
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_would_compare_nothing_is_refused() {
        let iterations = json!({"iterations": {"count": 10, "rate": 5}});
        for (summary, expected) in [
            (json!({"metrics": iterations}), ""),
            (json!({"metrics": iterations, "tminus": {"iterationsThatThrew": 1}}), ""),
            (json!({"metrics": iterations, "tminus": {"iterationsThatThrew": 10}}), "threw"),
            (json!({"metrics": {"iterations": {"values": {"rate": 5}}}}), "handleSummary()"),
            (json!({"metrics": {}, "tminus": {"tests": [{}, {}]}}), "old/test-*/summary.json"),
            (json!({"metrics": {}, "tminus": {"stage": "main"}}), "no metrics"),
            (json!({"metrics": {"cpu": [1, 2]}}), "no metrics"),
            (json!([1]), "not the result"),
        ] {
            let mistake = why_not_comparable(&summary, Path::new("old/summary.json"));
            assert_eq!(mistake.is_none(), expected.is_empty(), "{summary}");
            assert!(mistake.unwrap_or_default().contains(expected), "{summary}");
        }
    }
}
