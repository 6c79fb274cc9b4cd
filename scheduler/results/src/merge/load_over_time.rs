//! The load over time with `--start-only`, from k6's counters. No step or gate depends on these counters.

use model::{CountedRunners, Coverage, RunnerState};
use protocol::{RunnerName, StartPlan, Timeline};
use record::Peak;

use crate::merge::sender::is_cut_short;
use crate::merge::silence::Silence;

#[derive(Debug)]
pub struct LoadOverTime {
    /// The timeline has only requests, failures, iterations and dropped iterations.
    pub timeline: Timeline,
    pub coverage: Coverage,
    pub runners: Vec<CountedRunner>,
    /// The worst silence, if there was one. None until the runners have ended.
    pub silence: Option<Silence>,
}

#[derive(Debug)]
pub struct CountedRunner {
    pub name: RunnerName,
    /// How many seconds the runner has counted.
    pub seconds: u32,
    /// Whether the runner's reports or readings ended well before its load did.
    pub is_cut_short: bool,
    /// See [`protocol::WorkOverTime::responded_within`].
    pub responded_within: Option<u32>,
}

impl LoadOverTime {
    /// Adds up the runners' counters. None until the runners have counted a second.
    pub fn new(runners: &[RunnerState], plan: Option<&StartPlan>) -> Option<Self> {
        let counted = CountedRunners::new(runners, plan);
        let timelines: Vec<_> = counted
            .runners
            .iter()
            .map(|(_runner, work)| work.timeline())
            .collect();
        let mut timeline = Timeline::from_runners(&timelines.iter().collect::<Vec<_>>());
        // A partial interval would look like less load.
        timeline
            .intervals
            .truncate(counted.complete_seconds() as usize / timeline.step);
        let runners = counted.runners.iter().map(|(runner, work)| CountedRunner {
            name: runner.name.clone(),
            seconds: work.seconds(),
            is_cut_short: is_cut_short(runner, work),
            responded_within: work.responded_within,
        });
        let silence = Silence::worst(&timeline, &counted);
        let load = Self {
            silence,
            timeline,
            coverage: counted.coverage,
            runners: runners.collect(),
        };
        (!load.timeline.intervals.is_empty()).then_some(load)
    }

    pub fn peak(&self) -> Option<Peak> {
        Peak::new(&self.timeline)
    }
}

#[cfg(test)]
mod tests {
    use model::fixtures::counting;
    use protocol::Phase;

    use super::*;

    /// Each runner has phases with a number of seconds, and the requests in each of them.
    fn load(runners: &[&[(usize, u64)]]) -> LoadOverTime {
        let runners: Vec<_> = runners
            .iter()
            .map(|phases| counting("a", Phase::Finished, phases))
            .collect();
        LoadOverTime::new(&runners, None).unwrap()
    }

    #[test]
    fn the_peak_is_the_highest_rate_of_all_runners_over_about_ten_seconds() {
        for (case, load, expected) in [
            ("too short", load(&[&[(9, 5)]]), None),
            ("just long enough", load(&[&[(10, 5)]]), Some((5.0, 0, 10))),
            ("no requests", load(&[&[(30, 0)]]), None),
            ("a spike", load(&[&[(20, 0), (1, 90), (9, 0)]]), Some((9.0, 20, 30))),
            ("nine counted seconds", load(&[&[(1, 0), (9, 5)]]), None),
            ("a pack", load(&[&[(2, 0), (45, 48)], &[(250, 24)]]), Some((72.0, 2, 12))),
            ("in turn", load(&[&[(10, 7)], &[(10, 0), (10, 8)]]), Some((8.0, 10, 20))),
            ("intervals of 4 s", load(&[&[(900, 5)]]), Some((5.0, 0, 12))),
            ("intervals of 32 s", load(&[&[(7200, 5)]]), Some((5.0, 0, 32))),
        ] {
            let peak = load
                .peak()
                .map(|peak| (peak.requests_per_second, peak.from, peak.to));
            assert_eq!(peak, expected, "{case}");
        }
    }
}
