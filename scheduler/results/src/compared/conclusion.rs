//! The answer to "did my change help?".

use record::RunRecord;
use record::summary_file::OverallChange;

use super::difference::Difference;

#[derive(Debug, Clone)]
pub struct Conclusion {
    pub change: OverallChange,
    /// Whether one of the `reservations` rules out a conclusion. `change` is then [`OverallChange::Same`].
    pub is_withheld: bool,
    /// The largest one.
    pub loss: Option<Difference>,
    /// The largest one.
    pub gain: Option<Difference>,
    pub reservations: Vec<Reservation>,
    /// Whether it knows only the totals of `--start-only`.
    pub is_of_totals: bool,
    pub earlier_runs: usize,
}

/// Why a conclusion may not be about the target.
#[derive(Debug, Clone)]
pub enum Reservation {
    /// The runs planned different loads, or do not say what they planned.
    OtherLoad,
    /// A run lacks runners or their totals, or ended with an error.
    Incomplete {
        side: Side,
        are_unlike: bool,
    },
    /// These shares of the requests or checks failed.
    Outages {
        before: f64,
        now: f64,
    },
    /// A threshold has aborted a run in this second, or a hang began in it.
    CutShort {
        side: Side,
        second: u32,
        is_sooner: bool,
        may_have_hung: bool,
    },
    /// This many iterations of the new run hung, and none of the latest. A long `sleep()` looks the same.
    Hung(usize),
    Starved {
        resource: RunnerResource,
        side: Side,
    },
    EditedScript,
    /// The runs had other `preAllocatedVUs`, and grew to these.
    OtherVus {
        before: f64,
        now: f64,
    },
    /// With `--start-only`, quick failures of gRPC or WebSockets look like a gain.
    UnseenFailures,
}

/// The new run, the latest before it, or both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    Before,
    Now,
    Both,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunnerResource {
    Cpu,
    Ports,
    OpenFiles,
}

impl Conclusion {
    /// Whether it gets a ✓.
    pub fn is_reassuring(&self) -> bool {
        match self.change {
            OverallChange::Worse | OverallChange::Mixed => false,
            OverallChange::Better => self.reservations.is_empty(),
            OverallChange::Same => {
                !self.is_withheld && !self.reservations.iter().any(Reservation::may_hide_loss)
            }
        }
    }
}

impl Reservation {
    fn may_hide_loss(&self) -> bool {
        match self {
            Self::Incomplete { .. } | Self::Outages { .. } | Self::Hung(_) => true,
            Self::CutShort { side, may_have_hung, .. } => *may_have_hung && *side != Side::Before,
            _ => false,
        }
    }
}

impl Side {
    pub fn new(before: bool, now: bool) -> Option<Self> {
        match (before, now) {
            (true, true) => Some(Self::Both),
            (true, false) => Some(Self::Before),
            (false, true) => Some(Self::Now),
            (false, false) => None,
        }
    }
}

impl RunnerResource {
    pub const ALL: [Self; 3] = [Self::Cpu, Self::Ports, Self::OpenFiles];

    /// Whether any runner of this run was short of the resource.
    pub fn was_lacked_in(self, run: &RunRecord) -> bool {
        match self {
            Self::Cpu => run.was_short_of_cpu(),
            Self::Ports => run.was_out_of_ports(),
            Self::OpenFiles => run.was_out_of_open_files(),
        }
    }
}
