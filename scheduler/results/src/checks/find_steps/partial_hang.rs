//! Dates a hang that is no stall, because the other scenarios or requests went on.

use std::collections::BTreeMap;

use crate::findings::finding::Finding;
use crate::summary::measured::MeasuredStage;

/// One or two iterations can hang on a healthy target.
const MIN_HUNG: u64 = 3;
/// Regular responses have stopped once there was none for this long, and for two intervals.
const SILENT_SECONDS: usize = 5;

/// The first second at which a request name or a threshold that had regular samples has plainly lost them for good.
/// None unless iterations hung, and no stall explains that.
pub fn hung_from(measured: &MeasuredStage, findings: &[Finding]) -> Option<usize> {
    let has_hung =
        |finding: &Finding| matches!(finding, Finding::Stuck(count) if *count >= MIN_HUNG);
    let mut events = findings.iter().filter_map(Finding::event);
    if !findings.iter().any(has_hung) || events.any(|event| event.is_stall()) {
        return None;
    }
    let timeline = &measured.merged.live_metrics.timeline;
    let mut intervals_by_name: BTreeMap<&String, Vec<usize>> = BTreeMap::new();
    for (index, interval) in timeline.intervals.iter().enumerate() {
        for name in interval.by_name.keys() {
            intervals_by_name.entry(name).or_default().push(index);
        }
    }
    let mut seconds: Vec<_> = intervals_by_name
        .values()
        .filter_map(|with_samples| silent_from(with_samples, timeline.step))
        .collect();
    for course in measured
        .thresholds
        .iter()
        .flat_map(|threshold| &threshold.course)
    {
        let intervals = &course.tallies.intervals;
        let with_samples: Vec<_> = (0..intervals.len())
            .filter(|index| intervals[*index].samples > 0)
            .collect();
        seconds.extend(silent_from(&with_samples, course.tallies.step));
    }
    seconds.into_iter().min()
}

/// `with_samples`: the indexes of intervals, in order. None if they are too rare for a silence to mean anything.
fn silent_from(with_samples: &[usize], seconds_per_interval: usize) -> Option<usize> {
    let [first, _, .., last] = with_samples else {
        return None;
    };
    let is_regular = 2 * with_samples.len() > last - first;
    let end = (last + 1) * seconds_per_interval;
    is_regular.then_some(end + SILENT_SECONDS.max(2 * seconds_per_interval))
}
