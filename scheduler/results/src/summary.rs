//! Everything that the reports show about a test stage, which is a warm-up or the main test.

pub(crate) mod by_script;
pub mod counted;
pub mod measured;
pub mod script_data;

use std::ops::Range;
use std::rc::Rc;

use chrono::{DateTime, SubsecRound, Utc};
use model::{StageKind, StageOutcome};
use protocol::{StageName, Stop};
use record::{ComparedSteps, EarlierRun, RunId, RunMetadata, RunnerRow, Spread, Step};

use crate::compared::conclusion::Conclusion;
use crate::compared::difference::Difference;
use crate::events::TestEvent;
use crate::findings::deciding::deciding_finding;
use crate::findings::finding::{EarlierStage, Finding};
use crate::observed::target_activity::TargetActivity;
use crate::summary::counted::CountedStage;
use crate::summary::measured::MeasuredStage;
use crate::verdict::Verdict;

#[derive(Debug)]
pub struct Summary {
    /// The name of the load test, for people: `Job checkout in load-test`, or the name of a script.
    pub test_name: String,
    pub stage: StageName,
    /// What the log calls it: its stage, or its place in a suite.
    pub stage_label: String,
    pub kind: StageKind,
    /// Whether the terminal shows all that k6 prints, including k6's own summary.
    pub shows_k6: bool,
    /// Whether to show the stage's name. `local` has only one stage, and the user did not name it.
    pub shows_stage: bool,
    pub state: State,
    pub numbers: StageNumbers,
    /// Whether the stage had ended before this command.
    pub is_old: bool,
    /// When this summary was made.
    pub made_at: DateTime<Utc>,
    /// None until `tminus` has published a start time.
    pub start_at: Option<DateTime<Utc>>,
    /// How many runners there should be.
    pub wanted: usize,
    /// How many runners started.
    pub started: usize,
    pub runners: Vec<RunnerRow>,
    /// How far from their start times the runners started. None if no runner reported its start.
    pub spread: Option<Spread>,
    /// Whether offsets spread the runners' arrivals.
    pub is_interleaved: bool,
    /// What the user should know. The [`verdict`](Self::verdict) follows from these alone.
    pub findings: Vec<Finding>,
    /// The results of the stages before this one, if it is the run's last.
    pub earlier_stages: Vec<Rc<Self>>,
    /// The comparison with earlier runs.
    pub differences: Vec<Difference>,
    /// The runs of that comparison, oldest first.
    pub earlier_runs: Vec<EarlierRun>,
    /// None unless both sides have steps and the same plan.
    pub compared_steps: Option<ComparedSteps>,
    /// None if nothing was compared.
    pub conclusion: Option<Conclusion>,
    /// What was tested, and with what: the hosts, the versions of k6, and the pipeline.
    pub run_metadata: RunMetadata,
    /// What the target did during the test. `None` without `--observe` and `--prometheus`.
    pub target: Option<TargetActivity>,
}

/// Where a result's numbers come from.
#[derive(Debug)]
pub enum StageNumbers {
    /// From each of k6's samples.
    Measured(Box<MeasuredStage>),
    /// From k6's own counters and summary, with `--start-only`.
    Counted(Box<CountedStage>),
}

impl StageNumbers {
    /// `measured` is called only if the stage is measured.
    pub(crate) fn new(
        outcome: &StageOutcome,
        followed_to_end: bool,
        measured: impl FnOnce() -> MeasuredStage,
    ) -> Self {
        if outcome.is_start_only() {
            Self::Counted(Box::new(CountedStage::new(outcome, followed_to_end)))
        } else {
            Self::Measured(Box::new(measured()))
        }
    }

    pub(crate) fn finished_runners(&self) -> usize {
        match self {
            Self::Measured(measured) => measured.complete_results(),
            Self::Counted(counted) => counted.finished,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// `tminus` waits for the runners, and has not published a start time yet.
    Gathering,
    /// There is a start time, and `tminus` follows the runners.
    Running,
    /// `tminus` no longer follows the runners. They ended, or the user did not ask to wait for that.
    Ended,
}

impl Summary {
    pub fn measured(&self) -> Option<&MeasuredStage> {
        match &self.numbers {
            StageNumbers::Measured(measured) => Some(measured),
            StageNumbers::Counted(_) => None,
        }
    }

    pub fn counted(&self) -> Option<&CountedStage> {
        match &self.numbers {
            StageNumbers::Measured(_) => None,
            StageNumbers::Counted(counted) => Some(counted),
        }
    }

    /// For a run's last stage, this is the verdict of the whole run.
    pub fn verdict(&self) -> Verdict {
        Verdict::from_findings(&self.findings)
    }

    /// None until `tminus` has published a start time.
    pub fn run_id(&self) -> Option<RunId> {
        Some(RunId { start_at: self.start_at?, subject: self.test_name.clone() })
    }

    /// The whole result of a stage that one of this summary's findings is about.
    pub fn earlier_stage(&self, stage: &EarlierStage) -> &Self {
        &self.earlier_stages[stage.position]
    }

    /// What happened during the test, in the order of time.
    pub fn events(&self) -> impl Iterator<Item = &TestEvent> {
        self.findings.iter().filter_map(Finding::event)
    }

    /// Why `--stop-if-missed` has ended this stage, or one before it.
    pub fn stop(&self) -> Option<&Stop> {
        self.findings.iter().find_map(|finding| match finding {
            Finding::Stopped(stop) => Some(stop),
            Finding::AtLimit(excused) => match &**excused {
                Finding::Stopped(stop) => Some(stop),
                _ => None,
            },
            Finding::EarlierStage(earlier) => self.earlier_stage(earlier).stop(),
            _ => None,
        })
    }

    /// The finding that is the reason for the exit code. None if that is 0.
    pub fn deciding_finding(&self) -> Option<&Finding> {
        deciding_finding(&self.findings)
    }

    /// Whether `--threshold`, `--min-load` and `--baseline-fail` have seen all runners' results, and none failed.
    pub fn has_passed_gates(&self) -> bool {
        self.finished_runners() >= self.wanted && !self.findings.iter().any(Finding::fails_gate)
    }

    /// The time that a running test has covered so far, in Unix seconds. `None` if no runner started.
    pub fn time_so_far(&self) -> Option<Range<i64>> {
        let start_at = self.start_at.filter(|_| self.started > 0)?;
        // Runners report their test's duration only at its end. Until then, add up the timeline's intervals, each of
        // which is `step` seconds long.
        let timeline = &self.measured()?.merged.live_metrics.timeline;
        Some(unix_seconds(start_at, (timeline.intervals.len() * timeline.step) as f64))
    }

    /// Whether any runner has measurements, which may be partial.
    pub fn has_results(&self) -> bool {
        self.measured().is_some_and(MeasuredStage::has_results)
    }

    /// Whether a history can keep it.
    pub fn has_numbers(&self) -> bool {
        match &self.numbers {
            StageNumbers::Measured(measured) => measured.has_results(),
            StageNumbers::Counted(counted) => counted.has_numbers(),
        }
    }

    /// How many runners reported all that they measured.
    pub fn complete_results(&self) -> usize {
        self.measured()
            .map_or_default(MeasuredStage::complete_results)
    }

    /// How many runners have reported their end, with a result unless nothing was measured.
    pub fn finished_runners(&self) -> usize {
        self.numbers.finished_runners()
    }

    /// How many iterations ended with an exception. None if no runner counted them.
    pub fn iterations_that_threw(&self) -> Option<u64> {
        match &self.numbers {
            StageNumbers::Measured(measured) => measured.iterations_that_threw,
            StageNumbers::Counted(counted) => counted.iterations_that_threw(),
        }
    }

    /// The result at each load. Empty unless a load that varies was measured.
    pub fn steps(&self) -> &[Step] {
        self.measured().map_or(&[], |measured| &measured.steps)
    }
}

/// The time of a test that lasted this many seconds.
pub(crate) fn unix_seconds(start_at: DateTime<Utc>, seconds: f64) -> Range<i64> {
    let start = start_at.round_subsecs(0).timestamp();
    start..start + i64::from(seconds.ceil() as u32)
}
