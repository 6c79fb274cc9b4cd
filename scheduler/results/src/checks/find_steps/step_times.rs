//! Cuts a test's time into steps, by its planned load alone.
//!
//! Two runs of one plan share their cuts, however early each was aborted: a ramp's steps are those of the whole plan,
//! halved as often as it takes to have about ten in the time that the test ran.

use std::ops::Range;

use record::ScenarioRow;

use crate::merge::load_phase::LoadPhase;

/// A rising ramp that lasts for the whole test is cut into this many steps.
const STEPS_OF_LONGEST_RAMP: f64 = 10.0;
/// Steps are halved if they are this many times as long as wanted.
const HALVED_FROM: f64 = 1.5;
/// For a ramp that has steps only because the target gave way at its top.
const STEPS_UP_TO_PLATEAU: f64 = 3.0;
/// The runners' times for a scenario can differ from the planned ones by this many seconds.
const SAME_TIME: f64 = 1.0;

/// All times are whole seconds after the start.
pub struct StepTimes<'a> {
    /// Empty for a constant load.
    phases: &'a [LoadPhase],
    /// From the cut of `--skip-first` to the end of the load, which an abort brings forward.
    judged: Range<f64>,
    /// Halving makes no step shorter than this.
    shortest_seconds: f64,
}

impl<'a> StepTimes<'a> {
    pub fn new(phases: &'a [LoadPhase], judged: Range<f64>, shortest_seconds: f64) -> Self {
        let is_constant = phases
            .iter()
            .all(|phase| phase.is_plateau_at(phases[0].first));
        Self {
            phases: if is_constant { &[] } else { phases },
            judged: judged.start.ceil()..judged.end.floor(),
            shortest_seconds,
        }
    }

    /// Whether the scenarios start together, and the load then only falls because they end. Such loads differ in which
    /// tests run, and so say nothing about the target's capacity.
    pub fn is_pack_of_tests(&self, scenarios: &[ScenarioRow]) -> bool {
        let times: Vec<_> = scenarios
            .iter()
            .filter_map(|row| Some(row.load.start..row.load.planned_end()?))
            .collect();
        let start_together = times
            .iter()
            .all(|time| (time.start - times[0].start).abs() <= SAME_TIME);
        let falls_by_end = |[before, after]: &[&LoadPhase; 2]| {
            let in_between = before.time.end - SAME_TIME..=after.time.start + SAME_TIME;
            !after.first.exceeds(before.first)
                && times.iter().any(|time| in_between.contains(&time.end))
        };
        let plateaus: Vec<_> = self
            .phases
            .iter()
            .filter(|phase| phase.is_plateau())
            .collect();
        start_together
            && plateaus.len() > 1
            && plateaus.array_windows().all(falls_by_end)
            && !self.phases_with_steps().any(LoadPhase::is_rising)
    }

    pub fn usual(&self) -> Vec<Range<f64>> {
        let mut times = Vec::new();
        for phase in self.phases_with_steps() {
            let finest_count = self.counts_of_parts(phase).pop().unwrap_or(1.0);
            let mut parts = self.parts_that_began(phase, finest_count);
            self.end_with_load(&mut parts);
            times.extend(parts);
        }
        times
    }

    /// The complete steps that a run would have instead of the [usual](Self::usual) ones, if it got further.
    pub fn coarser(&self) -> Vec<Range<f64>> {
        let mut times = Vec::new();
        for phase in self.phases_with_steps() {
            let mut counts = self.counts_of_parts(phase);
            counts.pop();
            for count in counts {
                times.extend(self.parts_that_began(phase, count));
            }
        }
        times.retain(|time| time.end <= self.judged.end);
        times
    }

    /// The parts of the ramp that leads to the plateau at this second. Empty if there is none, if it has usual steps, or
    /// if it is a jump, with less than a second for each part.
    pub fn for_ramp_up_to(&self, second: f64) -> Vec<Range<f64>> {
        let ends_there = |phase: &LoadPhase| phase.is_rising() && phase.time.end.ceil() == second;
        let Some(position) = self.phases.iter().position(ends_there) else {
            return Vec::new();
        };
        let ramp = &self.phases[position];
        let is_jump = ramp.seconds().round() < STEPS_UP_TO_PLATEAU;
        if is_jump || !self.is_ramp_of_longer_plateau(position) {
            return Vec::new();
        }
        self.parts_that_began(ramp, STEPS_UP_TO_PLATEAU)
    }

    fn phases_with_steps(&self) -> impl Iterator<Item = &LoadPhase> {
        let positions = (0..self.phases.len()).filter(|at| !self.is_ramp_of_longer_plateau(*at));
        positions.map(|position| &self.phases[position])
    }

    /// Such a ramp is only the way to its top, or back. A plateau counts for as long as it ran.
    fn is_ramp_of_longer_plateau(&self, position: usize) -> bool {
        let ramp = &self.phases[position];
        let at_top = if ramp.is_rising() {
            self.phases.get(position + 1)
        } else {
            self.phases[..position].last()
        };
        let Some(plateau) = at_top.filter(|phase| phase.is_plateau_at(ramp.top())) else {
            return false;
        };
        let plateau_seconds = plateau.time.end.min(self.judged.end) - plateau.time.start;
        !ramp.is_plateau() && plateau_seconds > ramp.seconds()
    }

    /// Into how many parts a rising ramp is cut: first if the test runs to its end, and last in this run. Empty for any
    /// other phase.
    fn counts_of_parts(&self, phase: &LoadPhase) -> Vec<f64> {
        let time = self.planned_time(phase);
        let seconds = time.end - time.start;
        if !phase.is_rising() || time.is_empty() {
            return Vec::new();
        }
        let planned_end = self.phases[self.phases.len() - 1].time.end;
        let mut count = (STEPS_OF_LONGEST_RAMP * seconds / planned_end)
            .round()
            .max(1.0);
        let mut counts = vec![count];
        let wanted_seconds = (self.judged.end / STEPS_OF_LONGEST_RAMP).max(1.0);
        let halved_from = (HALVED_FROM * wanted_seconds).max(2.0 * self.shortest_seconds);
        while seconds / count >= halved_from {
            count *= 2.0;
            counts.push(count);
        }
        counts
    }

    /// Cuts a phase into equal parts, and returns those that began before the load ended.
    fn parts_that_began(&self, phase: &LoadPhase, count: f64) -> Vec<Range<f64>> {
        let time = self.planned_time(phase);
        let start_of = |part: f64| time.start + ((time.end - time.start) * part / count).round();
        let mut parts = Vec::new();
        let mut part = 0.0;
        while !time.is_empty() && part < count && start_of(part) < self.judged.end {
            parts.push(start_of(part)..start_of(part + 1.0));
            part += 1.0;
        }
        parts.retain(|part| !part.is_empty());
        parts
    }

    /// Shortens the last part to the end of the load. If less than half of it is left, that joins the part before.
    fn end_with_load(&self, parts: &mut Vec<Range<f64>>) {
        let end = self.judged.end;
        if let [.., _before, last] = &parts[..]
            && end < last.start.midpoint(last.end)
        {
            parts.pop();
        } else if parts.last().is_some_and(|last| last.end <= end) {
            return;
        }
        if let Some(last) = parts.last_mut() {
            last.end = end;
        }
    }

    fn planned_time(&self, phase: &LoadPhase) -> Range<f64> {
        phase.time.start.ceil().max(self.judged.start)..phase.time.end.floor()
    }
}

#[cfg(test)]
mod tests {
    use protocol::measurements::{Corners, LoadShape};
    use serde_json::json;

    use super::*;
    use crate::merge::load_phase::load_phases;

    #[test]
    fn a_run_that_was_aborted_earlier_has_the_steps_of_a_longer_one() {
        for (planned, skipped) in [(60.0, 0.0), (3600.0, 0.0), (777.0, 13.0)] {
            let rate = Corners(vec![(0.0, 1.0), (planned, 500.0)]);
            let phases = load_phases(&LoadShape { rate, ..LoadShape::default() });
            let aborted_at = |end: f64| StepTimes::new(&phases, skipped..end.min(planned), 0.0);
            let ends = [20.0, 21.0, 33.0, 50.0, 59.0, 140.0, 400.0, 700.0, 3600.0];
            for (position, early_end) in ends.into_iter().enumerate() {
                let early = aborted_at(early_end);
                let known = [early.usual(), early.coarser()].concat();
                assert!((3..=14).contains(&early.usual().len()), "{:?}", early.usual());
                for late_end in &ends[position..] {
                    for time in aborted_at(*late_end).usual() {
                        // The last steps of the shorter run may be joined.
                        let is_well_inside =
                            time.end + 0.5 * (time.end - time.start) <= early.judged.end;
                        assert!(!is_well_inside || known.contains(&time), "{time:?} {known:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn a_load_that_only_falls_because_scenarios_end_is_a_pack_of_tests() {
        let constant = |from, to, rate| vec![(from, rate), (to, rate)];
        let with_ramps = |to| vec![(0.0, 0.0), (3.0, 5.0), (to - 3.0, 5.0), (to, 0.0)];
        let stairs_down = vec![(0.0, 9.0), (10.0, 9.0), (10.0, 5.0), (20.0, 5.0)];
        for (scenarios, is_pack) in [
            (vec![constant(0.0, 16.0, 10.0), constant(0.0, 8.0, 5.0)], true),
            (vec![with_ramps(60.0), with_ramps(40.0), with_ramps(20.0)], true),
            (vec![constant(0.0, 16.0, 10.0), constant(8.0, 16.0, 5.0)], false),
            (vec![constant(0.0, 8.0, 5.0), constant(8.0, 16.0, 10.0)], false),
            (vec![constant(0.0, 8.0, 10.0), constant(8.0, 16.0, 5.0)], false),
            (vec![vec![(0.0, 0.0), (16.0, 50.0)], constant(0.0, 8.0, 5.0)], false),
            (vec![stairs_down], false),
        ] {
            let mut shapes = Vec::new();
            let mut rows = Vec::new();
            for corners in &scenarios {
                let (start, end) = (corners[0].0, corners[corners.len() - 1].0);
                let row = json!({"name": "", "start": start, "plannedSeconds": end - start});
                rows.push(serde_json::from_value(row).unwrap());
                shapes.push(LoadShape { rate: Corners(corners.clone()), ..LoadShape::default() });
            }
            let phases = load_phases(&LoadShape::sum(&shapes).unwrap());
            let times = StepTimes::new(&phases, 0.0..60.0, 0.0);
            assert_eq!(times.is_pack_of_tests(&rows), is_pack, "{scenarios:?}");
        }
    }
}
