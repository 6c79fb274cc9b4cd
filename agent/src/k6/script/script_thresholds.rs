//! The thresholds in a test's options.

use std::time::Duration;

use load::seconds;
use protocol::AddedThreshold;
use serde_json::Value;

use measure::metrics::Selection;

/// A threshold from the script, or one that the user added with `--threshold`.
#[derive(Debug)]
pub struct ScriptThreshold {
    /// The metric or submetric that it applies to.
    pub selection: Selection,
    /// Such as `p(95)<500`.
    pub expression: String,
    /// With `abortOnFail`: how long the test must have run before this threshold can stop it. Otherwise None.
    pub aborts_after: Option<Duration>,
    /// Whether the script sets `delayAbortEval`. If it does not, the time in `aborts_after` is zero.
    has_delay: bool,
}

impl ScriptThreshold {
    pub fn is(&self, added: &AddedThreshold) -> bool {
        added.metric == self.selection.name && added.expression == self.expression
    }

    /// Whether this threshold could stop k6 before the start time. k6 evaluates thresholds even while it is paused, for
    /// example against the samples from setup(). A threshold with a delay is safe, because the delay only begins when
    /// the test does.
    pub fn may_fail_before_load(&self) -> bool {
        self.aborts_after.is_some() && !self.has_delay
    }

    /// Whether this threshold applies to the number of VUs, which is 0 before and after the test.
    pub fn is_about_vus(&self) -> bool {
        matches!(self.selection.metric.as_str(), "vus" | "vus_max")
    }
}

/// The metrics and submetrics in the option `thresholds`. This includes those with an empty list of thresholds, which
/// is the usual way to make k6's summary show a submetric.
///
/// `options`: the test's options, as k6 combined them.
pub fn selections(options: &Value) -> Vec<Selection> {
    let mut selections = Vec::new();
    if let Some(thresholds_by_metric) = options["thresholds"].as_object() {
        for name in thresholds_by_metric.keys() {
            selections.push(Selection::parse(name));
        }
    }
    selections
}

/// Removes the thresholds on a metric and on its submetrics from a test's options.
pub fn remove_thresholds(options: &mut Value, metric: &str) {
    if let Some(thresholds_by_metric) = options["thresholds"].as_object_mut() {
        thresholds_by_metric.retain(|name, _| Selection::parse(name).metric != metric);
    }
}

/// Removes all thresholds from a test's options, except those with `abortOnFail`.
pub fn keep_only_aborting_thresholds(options: &mut Value) {
    let Some(thresholds_by_metric) = options.get_mut("thresholds").and_then(Value::as_object_mut)
    else {
        return;
    };
    for thresholds in thresholds_by_metric
        .values_mut()
        .filter_map(Value::as_array_mut)
    {
        thresholds.retain(|threshold| threshold["abortOnFail"] == true);
    }
    thresholds_by_metric.retain(|_metric, thresholds| !thresholds[0].is_null());
}

/// All thresholds in a test's options.
pub fn thresholds(options: &Value) -> Vec<ScriptThreshold> {
    let mut thresholds = Vec::new();
    let Some(thresholds_by_metric) = options["thresholds"].as_object() else {
        return thresholds;
    };
    for (metric, thresholds_of_metric) in thresholds_by_metric {
        let Some(list) = thresholds_of_metric.as_array() else {
            continue;
        };
        for threshold in list {
            // A threshold is either `'p(95)<500'` or `{threshold: 'p(95)<500', abortOnFail: true}`.
            let expression = threshold.as_str().or(threshold["threshold"].as_str());
            let delay_seconds = seconds(&threshold["delayAbortEval"]);
            let aborts_after = if threshold["abortOnFail"] == true {
                Some(Duration::from_secs_f64(delay_seconds.unwrap_or(0.0)))
            } else {
                None
            };
            thresholds.push(ScriptThreshold {
                selection: Selection::parse(metric),
                expression: expression.unwrap_or_default().to_owned(),
                aborts_after,
                has_delay: delay_seconds.is_some(),
            });
        }
    }
    thresholds
}
