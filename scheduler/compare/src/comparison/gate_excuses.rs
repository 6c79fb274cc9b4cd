//! The losses that do not fail `--baseline-fail`, because the target may be no worse. `overload` has those of stress
//! tests.

use protocol::tags_of_metric;
use record::RunRecord;
use results::{GateExcuse, Quantity, RunnerResource};

use super::compared_value::ComparedValue;
use crate::same_plan::other_preallocated_vus;
use crate::values::work_values::DROPPED_ITERATIONS;
use crate::values::{Role, TimeKind, Value};

pub fn excuse_losses(
    values: &mut [ComparedValue],
    now: &RunRecord,
    before: &[&RunRecord],
    allowed_change: f64,
) {
    let have_failures_fallen = values
        .iter()
        .any(|value| value.now.role == Role::Failures && value.has_changed() && !value.is_loss());
    let with_one_slow_sample = metrics_with_one_slow_sample(values, allowed_change);
    for value in values {
        let Value { name, quantity, time_kind, role, .. } = &value.now;
        let is_time_of_part = *quantity == Quantity::Time && *time_kind != TimeKind::Main;
        // A repaired endpoint is slower than one that fails at once.
        let may_be_repair =
            is_time_of_part && (have_failures_fallen || selects_failures(&name.metric));
        let are_drops_of_runners =
            name.metric == DROPPED_ITERATIONS && may_runners_have_dropped(now, before);
        // The gate judges the value behind such a threshold.
        let is_alarm = *role == Role::Alarm;
        if may_be_repair
            || are_drops_of_runners
            || is_alarm
            || value.has_moved_alone
            || value.now.is_tolerated
        {
            value.excuse = Some(GateExcuse::NotJudged);
        } else if value.now.is_watched && with_one_slow_sample.contains(&name.metric) {
            value.excuse = Some(GateExcuse::OneSample);
        }
    }
}

/// Whether the runners explain why iterations found no free VU.
fn may_runners_have_dropped(now: &RunRecord, before: &[&RunRecord]) -> bool {
    let mut resources = RunnerResource::ALL.into_iter();
    let has_other_vus = |old: &&RunRecord| other_preallocated_vus(old, now).is_some();
    resources.any(|resource| resource.was_lacked_in(now)) || before.iter().any(has_other_vus)
}

fn selects_failures(metric: &str) -> bool {
    let is_grpc = metric.starts_with("grpc_");
    tags_of_metric(metric)
        .iter()
        .any(|(tag, value)| match tag.as_str() {
            "expected_response" => value == "false",
            "error" | "error_code" => true,
            "status" if is_grpc => value != "0",
            "status" => matches!(value.parse(), Ok(0 | 400..=599)),
            _ => false,
        })
}

/// The metrics with a percentile that only its slowest sample takes over the gate's limit, while their median has held.
fn metrics_with_one_slow_sample(values: &[ComparedValue], allowed_change: f64) -> Vec<String> {
    let limit = |value: &ComparedValue| (1.0 + allowed_change) * value.before.median;
    let mut metrics = Vec::new();
    for value in values {
        let is_one_over_limit = value.now.number > limit(value)
            && value
                .now
                .second_slowest
                .is_some_and(|time| time <= limit(value));
        let is_held_median = |other: &ComparedValue| {
            other.now.name.metric == value.now.name.metric
                && other.now.name.statistic == "med"
                && other.now.number <= limit(other)
        };
        if is_one_over_limit && values.iter().any(is_held_median) {
            metrics.push(value.now.name.metric.clone());
        }
    }
    // One slow iteration among ten lowers the rate of a VU too.
    if metrics.iter().any(|metric| metric == "iteration_duration") {
        metrics.extend(["http_reqs", "iterations"].map(str::to_owned));
    }
    metrics
}
