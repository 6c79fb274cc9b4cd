//! How many requests or checks failed in a part of a test.

use protocol::{Attempts, Protocol};
use record::are_many_failed;

#[derive(Debug, Clone)]
pub struct Failures {
    /// The name of a script or a scenario. None for all runners together.
    pub part: Option<String>,
    pub attempted: Attempted,
    pub attempts: Attempts,
    /// How many of the failures are under no threshold that sets how many there may be.
    pub unjudged: u64,
    /// False if totals are missing, so that the true counts may be higher.
    pub is_exact: bool,
}

/// What k6 counts as passed or failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Attempted {
    Requests(Protocol),
    Checks,
    /// The one with this name.
    Check(String),
}

impl Failures {
    /// An exact count of failures that no threshold judges.
    pub fn new(part: Option<&str>, attempted: Attempted, attempts: Attempts) -> Self {
        Self {
            part: part.map(str::to_owned),
            attempted,
            attempts,
            unjudged: attempts.failed,
            is_exact: true,
        }
    }

    pub(crate) fn are_many(&self) -> bool {
        are_many_failed(Attempts { failed: self.unjudged, ..self.attempts })
    }
}
