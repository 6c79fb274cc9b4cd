//! Up to 0.21, a file of `--start-only` has the statistics of other Trends than `http_req_duration` only in its
//! thresholds.

use protocol::{Condition, built_in_kind};

use super::RunRecord;
use crate::rows::runner_threshold::RunnerThreshold;
use crate::rows::runner_values::ValueUnit;
use crate::rows::unit::Unit;

pub(super) fn add_times_from_thresholds(run: &mut RunRecord) {
    if run.tminus.run.totals.is_none() {
        return;
    }
    let thresholds = run.tminus.runner_thresholds.iter().flatten();
    for RunnerThreshold { metric, expression, values, .. } in thresholds {
        if let Some(values) = values
            && values.unit == ValueUnit::Milliseconds
            && values.range.highest > 0.0
            && let Some(Condition { statistic, .. }) = Condition::parse(expression)
        {
            // Several scripts may have the same threshold.
            let so_far = run.metrics.value(metric, statistic).unwrap_or(0.0);
            run.metrics
                .set(metric, statistic, so_far.max(values.range.highest));
            if built_in_kind(metric).is_none() {
                run.tminus.run.units.insert(metric.clone(), Unit::Time);
            }
        }
    }
}
