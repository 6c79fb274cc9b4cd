//! Which values count between stress tests, whose totals measure mostly the overshoot, and which the gate excuses.

use protocol::{Protocol, without_tags};
use record::outage::FAR_MORE_FAILURES;
use record::{MANY_FAILED_REQUESTS, Meaning, RunRecord};
use results::{EarlierValues, GateExcuse, Topic};

use super::compared_value::{ComparedValue, deny_gains_beside_failures};
use crate::ending::{RunEnding, RunEndings};
use crate::limits::StressTest;
use crate::margin::SEVERAL_FAILURES;
use crate::runs::lasting_gains::LastingGains;
use crate::values::Role;
use crate::values::failure_values::failed_requests;

pub fn weigh_overload(
    values: &mut Vec<ComparedValue>,
    now: &RunRecord,
    before: &[&RunRecord],
    lasting_gains: &LastingGains,
) {
    let is_request_at_peak = |value: &mut ComparedValue| {
        value.now.name.topic == Topic::TimeAtHighestLoad && value.now.name.request.is_some()
    };
    let at_peak: Vec<_> = values.extract_if(.., is_request_at_peak).collect();
    let names: Vec<_> = failed_requests(now).into_iter().map(|it| it.name).collect();
    let failed: Vec<_> = values
        .iter()
        .filter(|value| names.contains(&value.now.name))
        .cloned()
        .collect();
    values.retain_mut(|value| {
        let earlier = lasting_gains.runs_that_count(&value.now.name, before);
        match value.now.name.topic {
            Topic::Downtime => has_one_side_stayed_down(now, &earlier),
            // How many hang depends on the overshoot.
            Topic::Hangs => value.is_zero_on_one_side() || has_had_only_pauses(&value.before),
            Topic::HeldLoad => weigh_held_load(value, now, &earlier).is_some(),
            _ => true,
        }
    });
    for value in values.iter_mut() {
        // Those that are watched in other tests are totals.
        value.now.is_watched = false;
        if may_be_chance(value, &at_peak) || may_be_overshoot(value, &failed) {
            value.only_show();
        }
    }
    deny_gains_beside_failures(values);
}

pub fn excuse_overload(values: &mut [ComparedValue], allowed_change: f64) {
    let gains: Vec<_> = values
        .iter()
        .filter(|value| value.meaning() == Meaning::Better)
        .cloned()
        .collect();
    for value in values {
        if gains.iter().any(|gain| comes_with(value, gain)) {
            value.excuse = Some(GateExcuse::NotJudged);
        } else if value.now.name.topic == Topic::HighestLoad && !value.stands_out(allowed_change) {
            value.excuse = Some(GateExcuse::Chance);
        }
    }
}

/// A target that gets past one bottleneck meets the next, so the gate does not judge a loss that comes with such a gain.
fn comes_with(loss: &ComparedValue, gain: &ComparedValue) -> bool {
    let is_larger_time = gain.now.name.topic != Topic::TimeAtHighestLoad
        && gain.before.median / gain.now.number > loss.now.number / loss.before.median;
    if loss.now.role == Role::Time {
        gain.now.role != Role::Time || is_larger_time
    } else {
        loss.now.name.topic == Topic::HighestLoad && gain.now.name.topic == Topic::HeldLoad
    }
}

/// A run with a long pause or two passes the gate, and must not blind it for the next ten.
fn has_had_only_pauses(hung: &EarlierValues) -> bool {
    hung.lowest == 0.0 && hung.highest < SEVERAL_FAILURES
}

fn has_one_side_stayed_down(now: &RunRecord, before: &[&RunRecord]) -> bool {
    let now = RunEndings::new(now);
    let earlier: Vec<_> = before.iter().map(|run| RunEndings::new(run)).collect();
    let differ =
        |one: RunEnding, other: RunEnding| one.has_outlived(other) || other.has_outlived(one);
    // A last scenario that fails in every run must not hide a target that is down before it.
    earlier.iter().all(|old| differ(old.of_load, now.of_load))
        || earlier.iter().all(|old| differ(old.of_steps, now.of_steps))
}

/// The load has changed only if the limits lie apart. None if other thresholds make "held" mean something else.
fn weigh_held_load(load: &mut ComparedValue, now: &RunRecord, before: &[&RunRecord]) -> Option<()> {
    let new = StressTest::even_of_outage(now)?;
    let runs = before.iter().copied();
    let mut earlier: Vec<_> = runs.filter_map(StressTest::even_of_outage).collect();
    earlier.sort_by(|one, other| one.low.total_cmp(&other.low));
    let typical = earlier.get(earlier.len() / 2)?;
    if !new.lies_above(typical) && !typical.lies_above(&new) {
        load.now.margin = None;
    }
    (typical.run.metrics.thresholds() == now.metrics.thresholds()).then_some(())
}

/// If about half of the requests are sent above the limit, chance decides on which side of it their median lies. So a
/// request's time over the whole run counts only if it moved the same way at the highest load.
fn may_be_chance(total: &ComparedValue, at_peak: &[ComparedValue]) -> bool {
    let name = &total.now.name;
    let confirms = |time: &ComparedValue| {
        // Steps know no tags, so any request can confirm a time with tags.
        let is_same_request = name.request.is_none() || name.request == time.now.name.request;
        is_same_request && time.has_changed() && time.is_loss() == total.is_loss()
    };
    Protocol::from_duration_metric(without_tags(&name.metric)).is_some()
        && !at_peak.iter().any(confirms)
}

/// The total of a share of wrong answers also moves with the requests that fail under overload.
fn may_be_overshoot(share: &ComparedValue, failed_requests: &[ComparedValue]) -> bool {
    let distance = |value: &ComparedValue| (value.now.number - value.before.median).abs();
    let explains = |failed: &ComparedValue| {
        distance(failed) >= MANY_FAILED_REQUESTS
            && failed.has_changed()
            && failed.is_loss() == share.is_loss()
    };
    let is_total = matches!(share.now.name.topic, Topic::Total | Topic::OwnFailures);
    let is_small = distance(share) <= FAR_MORE_FAILURES;
    is_total
        && share.now.role == Role::Failures
        && (is_small || failed_requests.iter().any(explains))
}
