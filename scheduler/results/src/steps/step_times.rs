//! Cuts a test's time into steps, by its planned load alone.

use std::ops::Range;

use crate::load_phase::LoadPhase;

/// A rising ramp that lasts for the whole test is cut into this many steps.
const STEPS_OF_LONGEST_RAMP: f64 = 10.0;

/// The times of the steps, in whole seconds after the start. Empty for a constant load.
///
/// `judged`: from the cut of `--skip-first` to the end of the load, which an abort brings forward.
pub fn step_times(phases: &[LoadPhase], judged: &Range<f64>) -> Vec<Range<f64>> {
    let is_constant = phases
        .iter()
        .all(|phase| phase.is_plateau_at(phases[0].first));
    if is_constant {
        return Vec::new();
    }
    let mut times = Vec::new();
    for (position, phase) in phases.iter().enumerate() {
        let start = phase.time.start.max(judged.start).ceil();
        let end = phase.time.end.min(judged.end).floor();
        if start >= end || is_ramp_of_longer_plateau(phases, position, judged.end) {
            continue;
        }
        if phase.is_rising() {
            times.extend(equal_parts(start..end, judged.end / STEPS_OF_LONGEST_RAMP));
        } else {
            times.push(start..end);
        }
    }
    times
}

/// Such a ramp is only the way to its top, or back. A plateau counts for as long as it ran.
fn is_ramp_of_longer_plateau(phases: &[LoadPhase], position: usize, end_of_load: f64) -> bool {
    let ramp = &phases[position];
    let at_top = if ramp.is_rising() {
        phases.get(position + 1)
    } else {
        phases[..position].last()
    };
    let Some(plateau) = at_top.filter(|phase| phase.is_plateau_at(ramp.top())) else {
        return false;
    };
    let plateau_seconds = plateau.time.end.min(end_of_load) - plateau.time.start;
    !ramp.is_plateau() && plateau_seconds > ramp.seconds()
}

/// Parts of whole seconds, which are about `wanted_seconds` long.
fn equal_parts(time: Range<f64>, wanted_seconds: f64) -> Vec<Range<f64>> {
    let seconds = time.end - time.start;
    let count = (seconds / wanted_seconds).round().clamp(1.0, seconds);
    let start_of = |part: usize| time.start + (seconds * part as f64 / count).round();
    (0..count as usize)
        .map(|part| start_of(part)..start_of(part + 1))
        .collect()
}
