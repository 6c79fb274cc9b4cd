//! The file of k6's `--summary-export`, and the numbers in it.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use program::K6Command;
use program::url_text::name_without_secrets;
use protocol::parts::modified;
use protocol::{
    Check, Condition, ExportedMetric, ExportedThreshold, MissingTotals, RunnerTotals, TotalCounts,
    checks,
};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use tempfile::TempDir;

pub const EXPORT_VARIABLE: &str = "K6_SUMMARY_EXPORT";
/// Reading a larger export would delay the runner's last report.
const MAX_EXPORT_BYTES: u64 = 64 << 20;

/// A file that k6 is going to write when it exits.
pub struct SummaryExport {
    path: PathBuf,
    /// None if the file did not exist before k6 started.
    modified_before: Option<SystemTime>,
    /// Removes the file when it is dropped. None if the file is the user's.
    private_directory: Option<TempDir>,
}

impl SummaryExport {
    /// Call this before k6 starts.
    pub fn new(path: PathBuf) -> Self {
        Self { modified_before: modified(&path), path, private_directory: None }
    }

    /// A file that only the agent's user can read, because an export contains what setup() returned.
    pub fn private(parent: &Path) -> io::Result<Self> {
        // k6 may run as another user, whom Linux lets write to no foreign file directly in /dev/shm.
        let directory = TempDir::with_prefix_in("tminus-", parent)?;
        let (file, path) = tempfile::NamedTempFile::new_in(&directory)?.keep()?;
        fs::set_permissions(&directory, Permissions::from_mode(0o711))?;
        file.set_permissions(Permissions::from_mode(0o622))?;
        Ok(Self { path, modified_before: None, private_directory: Some(directory) })
    }

    /// The path that the agent has to give to k6. None if the user does that.
    pub fn private_path(&self) -> Option<&Path> {
        self.private_directory.is_some().then_some(&self.path)
    }

    /// Call this after k6 exits.
    pub fn read(&self) -> Result<ExportedSummary, MissingTotals> {
        let path = self.written_file().ok_or(MissingTotals::NotWritten)?;
        let file = File::open(path).map_err(|_| MissingTotals::Unreadable)?;
        if file.metadata().is_ok_and(|file| file.len() == 0) {
            return Err(MissingTotals::NotWritten);
        }
        parse(BufReader::new(file.take(MAX_EXPORT_BYTES))).ok_or(MissingTotals::Unreadable)
    }

    /// None unless k6 has written the file: an earlier run may have left one.
    fn written_file(&self) -> Option<&Path> {
        let is_written = self.path.is_file() && modified(&self.path) != self.modified_before;
        is_written.then_some(&self.path)
    }
}

/// The path that the user has given to k6, by flag or variable.
pub fn users_export(k6: &K6Command) -> Option<String> {
    k6.setting("summary-export").filter(|path| !path.is_empty())
}

/// Everything else in the file is skipped, and takes up no memory.
#[derive(Deserialize)]
pub struct ExportedSummary {
    /// By name. They include the submetrics that have thresholds.
    metrics: BTreeMap<String, Value>,
    /// k6's tree of groups and checks.
    #[serde(default)]
    root_group: Value,
}

#[derive(Clone, Copy, Deserialize)]
struct ExportedRate {
    passes: u64,
    fails: u64,
}

#[derive(Clone, Copy, Deserialize)]
struct ExportedCounter {
    count: u64,
    rate: f64,
}

/// None if the export is incomplete, or has the format of `--new-machine-readable-summary`.
fn parse(export: impl Read) -> Option<ExportedSummary> {
    serde_json::from_reader(export).ok()
}

impl ExportedSummary {
    /// The time by which k6 has divided its Counters. None if all are 0.
    pub fn seconds(&self) -> Option<f64> {
        self.metrics.values().find_map(seconds_of_counter)
    }

    /// Divides each Counter by this much more time, and judges the thresholds on its `rate` again.
    pub fn add_time(&mut self, time: Duration) {
        for counter in self.metrics.values_mut().filter(|_| !time.is_zero()) {
            let Some((count, seconds)) = sum_of_counter(counter).zip(seconds_of_counter(counter))
            else {
                continue;
            };
            let rate = count / (seconds + time.as_secs_f64());
            counter["rate"] = rate.into();
            let thresholds = counter.get_mut("thresholds").and_then(Value::as_object_mut);
            for (expression, is_missed) in thresholds.into_iter().flatten() {
                if let Some(condition) = Condition::parse(expression)
                    && condition.statistic == "rate"
                {
                    *is_missed = Value::Bool(!condition.holds(rate));
                }
            }
        }
    }

    /// Each has its metric and its expression.
    pub fn missed_thresholds(&self) -> Vec<(String, String)> {
        let missed = self
            .thresholds()
            .into_iter()
            .filter(|threshold| threshold.is_missed);
        missed
            .map(|threshold| (threshold.metric, threshold.expression))
            .collect()
    }

    /// How many requests have failed in a submetric such as `http_req_failed{name:login}`.
    pub fn failed_requests_of(&self, submetric: &str) -> Option<u64> {
        self.metrics.get(submetric)?["passes"].as_u64()
    }

    /// None if `summaryTrendStats` leaves it out, or if no iteration has finished.
    pub fn median_iteration_seconds(&self) -> Option<f64> {
        let durations = self.metrics.get("iteration_duration")?;
        let milliseconds = durations["med"].as_f64().or(durations["p(50)"].as_f64())?;
        // k6 lists a Trend without samples as zeros, if it has a threshold.
        (milliseconds > 0.0).then_some(milliseconds / 1e3)
    }

    pub fn thresholds(&self) -> Vec<ExportedThreshold> {
        let mut all = Vec::new();
        for (name, metric) in &self.metrics {
            for (expression, is_missed) in metric["thresholds"].as_object().into_iter().flatten() {
                all.extend(is_missed.as_bool().map(|is_missed| ExportedThreshold {
                    metric: name.clone(),
                    expression: expression.clone(),
                    is_missed,
                }));
            }
        }
        all
    }

    /// `is_time`: whether the metric with this name holds times.
    pub fn metrics(&self, is_time: impl Fn(&str) -> bool) -> BTreeMap<String, ExportedMetric> {
        let mut all = BTreeMap::new();
        for (name, metric) in &self.metrics {
            let fields = metric.as_object().into_iter().flatten();
            // k6 writes `null` for an infinite number.
            let statistics = fields
                .filter_map(|(statistic, value)| Some((statistic.clone(), value.as_f64()?)))
                .collect();
            all.insert(name.clone(), ExportedMetric { statistics, is_time: is_time(name) });
        }
        all
    }

    pub fn checks(&self) -> Vec<Check> {
        let mut all = checks(&self.root_group);
        for check in &mut all {
            let names: Vec<_> = check.path.split("::").map(name_without_secrets).collect();
            check.path = names.join("::");
        }
        all
    }

    /// None if one of k6's own metrics has an unexpected form.
    pub fn totals(&self) -> Option<RunnerTotals> {
        let requests: Option<ExportedCounter> = self.metric("http_reqs").ok()?;
        let failed: Option<ExportedRate> = self.metric("http_req_failed").ok()?;
        let iterations: Option<ExportedCounter> = self.metric("iterations").ok()?;
        let dropped: Option<ExportedCounter> = self.metric("dropped_iterations").ok()?;
        let checks: Option<ExportedRate> = self.metric("checks").ok()?;
        let durations: Option<BTreeMap<String, Value>> = self.metric("http_req_duration").ok()?;
        let counts = TotalCounts {
            requests: requests.map(|counter| counter.count),
            requests_per_second: requests.map(|counter| counter.rate),
            failed_requests: failed.map(|rate| rate.passes),
            iterations: iterations.map(|counter| counter.count),
            iterations_per_second: iterations.map(|counter| counter.rate),
            dropped_iterations: Some(dropped.map_or_default(|counter| counter.count)),
            checks: checks.map(|rate| rate.passes.saturating_add(rate.fails)),
            failed_checks: checks.map(|rate| rate.fails),
        };
        // k6 lists a Trend without samples as zeros, if it has a threshold.
        let has_requests = counts.requests.is_some_and(|requests| requests > 0);
        let request_duration = durations
            .into_iter()
            .flatten()
            .filter(|(statistic, _)| has_requests && statistic != "count")
            .filter_map(|(statistic, value)| Some((statistic, value.as_f64()?)))
            .collect();
        Some(RunnerTotals { counts, request_duration })
    }

    fn metric<T: DeserializeOwned>(&self, name: &str) -> serde_json::Result<Option<T>> {
        Option::deserialize(self.metrics.get(name).unwrap_or(&Value::Null))
    }
}

/// None for other metrics. A Trend can have a `count` too, but no `rate`.
fn sum_of_counter(metric: &Value) -> Option<f64> {
    metric.get("rate")?;
    metric["count"].as_f64()
}

fn seconds_of_counter(metric: &Value) -> Option<f64> {
    let seconds = sum_of_counter(metric)? / metric["rate"].as_f64()?;
    seconds.is_normal().then_some(seconds)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const EXPORT: &str = r#"{"setup_data": {"token": "secret"}, "metrics": {
        "http_reqs": {"count": 10, "rate": 2.5},
        "http_req_failed": {"passes": 3, "fails": 7, "value": 0.3},
        "http_req_duration": {"p(99)": 41.5, "count": 10, "thresholds": {"p(99)<9": true}},
        "iterations": {"count": 4, "rate": 1},
        "checks": {"passes": 5, "fails": 1, "value": 0.83}
    }}"#;

    fn parse_totals(export: &[u8]) -> Option<RunnerTotals> {
        parse(export)?.totals()
    }

    #[test]
    fn only_the_totals_are_taken_from_an_export() {
        let expected = json!({
            "requests": 10, "requestsPerSecond": 2.5, "failedRequests": 3, "requestDuration": {"p(99)": 41.5},
            "iterations": 4, "iterationsPerSecond": 1.0, "droppedIterations": 0, "checks": 6, "failedChecks": 1,
        });
        assert_eq!(json!(parse_totals(EXPORT.as_bytes())), expected);
    }

    #[test]
    fn all_metrics_and_thresholds_are_taken_from_an_export() {
        let export = parse(EXPORT.as_bytes()).unwrap();
        let metrics = export.metrics(|name| name == "http_req_duration");
        assert_eq!(metrics.len(), 5);
        let expected = json!({"statistics": {"p(99)": 41.5, "count": 10.0}, "isTime": true});
        assert_eq!(json!(metrics["http_req_duration"]), expected);
        let expected =
            json!([{"metric": "http_req_duration", "expression": "p(99)<9", "isMissed": true}]);
        assert_eq!(json!(export.thresholds()), expected);
    }

    #[test]
    fn a_check_has_its_groups_but_no_secret_of_a_url() {
        let check = json!({"path": "::pay::https://me:hunter2@shop/pay?token=hunter2 is 200", "passes": 1, "fails": 2});
        let export =
            json!({"metrics": {}, "root_group": {"groups": {"pay": {"checks": {"a": check}}}}});
        let name = parse(export.to_string().as_bytes()).unwrap().checks()[0].name();
        assert!(name.starts_with("pay › https://") && !name.contains("hunter2"), "{name}");
    }

    #[test]
    fn a_test_without_requests_has_no_request_duration() {
        let export = br#"{"metrics": {"http_req_duration": {"p(95)": 0}}}"#;
        assert_eq!(parse_totals(export).unwrap().request_duration, BTreeMap::new());
    }

    #[test]
    fn a_cut_export_and_the_new_format_have_no_totals() {
        for length in 0..EXPORT.len() {
            assert_eq!(parse_totals(&EXPORT.as_bytes()[..length]), None, "{length}");
        }
        assert_eq!(parse_totals(&br#"{"results": {"metrics": []}}"#[..]), None);
    }

    #[test]
    fn a_private_export_is_unreadable_for_others_and_does_not_stay() {
        let parent = TempDir::new().unwrap();
        let export = SummaryExport::private(parent.path()).unwrap();
        let path = export.private_path().unwrap();
        assert_eq!(export.read().err(), Some(MissingTotals::NotWritten));
        fs::write(path, EXPORT).unwrap();
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o044, 0);
        assert!(export.read().is_ok());
        assert_eq!(
            SummaryExport::new(path.to_owned()).read().err(),
            Some(MissingTotals::NotWritten),
            "it is from an earlier run"
        );
        drop(export);
        assert_eq!(fs::read_dir(&parent).unwrap().count(), 0);
    }
}
