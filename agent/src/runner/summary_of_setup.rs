//! Plain k6 writes its summary files even if setup() fails, so those of an earlier run never pass for this one's. With
//! several runners there is then no test to summarize, so the first runner whose setup() fails writes them.

use std::fs::File;

use chrono::Utc;
use protocol::measurements::USUAL_STATS;
use protocol::{Kind, Metric, RunnerResult};
use serde_json::{Map, Value, json};
use tracing::warn;

use super::Runner;
use crate::k6::named_files::name_in_files;
use crate::k6::results::runner_result;
use crate::metrics::TestTime;

/// The runner that creates this file in the shared directory writes the summary.
const CLAIM: &str = "summary-of-setup";

impl Runner<'_> {
    /// Call this after k6 exits, if setup() has failed before the start time.
    pub(super) async fn summarize_failed_setup(&self) {
        if !self.claim_summary_of_setup() {
            return;
        }
        self.read_metric_types_from_script().await;
        let metrics = metrics_for_script(&self.result_of_setup()).to_string();
        let writes_files = true;
        if let Err(error) = self.call_handle_summary(&metrics, writes_files).await {
            warn!("the summary of setup() cannot be written: {error:#}");
        }
    }

    fn claim_summary_of_setup(&self) -> bool {
        // Otherwise k6 has written the files itself, or is not on the user's machine.
        let is_local_warm_up = self.options.is_local() && self.options.settings.is_warm_up;
        let are_paths_unused = name_in_files().is_some() || is_local_warm_up;
        let do_others_start = self.messages.borrow().plan.is_some();
        are_paths_unused
            && self.has_one_summary()
            && !do_others_start
            && File::create_new(self.test.directory().join(CLAIM)).is_ok()
    }

    fn result_of_setup(&self) -> RunnerResult {
        let now = Utc::now().timestamp_nanos_opt().unwrap_or_default();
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

/// The form in which the scheduler would send the metrics of all runners.
fn metrics_for_script(result: &RunnerResult) -> Value {
    let mut metrics = Map::new();
    for (name, metric) in &result.metrics {
        let name_without_tags = name.split('{').next().unwrap_or_default();
        let unit = result
            .units
            .get(name_without_tags)
            .map_or("default", String::as_str);
        let (type_name, values) = type_and_values(metric, result.trend_stats.as_deref());
        let mut entry = json!({"type": type_name, "contains": unit, "values": values});
        for (expression, has_failed) in &metric.thresholds {
            entry["thresholds"][expression] = json!({"ok": !has_failed});
        }
        metrics.insert(name.clone(), entry);
    }
    json!({"metrics": metrics, "root_group": result.root_group, "testRunDurationMs": 0})
}

fn type_and_values(metric: &Metric, trend_stats: Option<&[String]>) -> (&'static str, Value) {
    let get = |field| metric.get(field).unwrap_or(0.0);
    match metric.kind() {
        // A test that has not begun has no rates.
        Kind::Counter => ("counter", json!({"count": get("count"), "rate": 0})),
        Kind::Gauge => {
            ("gauge", json!({"value": get("value"), "min": get("min"), "max": get("max")}))
        }
        Kind::Rate => (
            "rate",
            json!({"rate": get("value"), "passes": get("passes"), "fails": get("fails")}),
        ),
        Kind::Trend => {
            let names = trend_stats.map_or(USUAL_STATS.to_owned(), |names| names.join(","));
            let value = |name: &str| json!(metric.statistic(name).unwrap_or(0.0));
            ("trend", names.split(',').map(|name| (name, value(name))).collect())
        }
    }
}
