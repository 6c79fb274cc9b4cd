//! What a trial of `--find-limit` can show. A *trial* runs the test with part of the script's load.

use protocol::Shortage;

use crate::{MissingRunner, TrialFailure};

/// What a trial shows about its load.
#[derive(Debug, Clone, PartialEq)]
pub enum TrialVerdict {
    /// The target sustains the load.
    Holds,
    /// The target was too slow, or responded with errors.
    Fails(TrialFailure),
    /// The runners could not generate or measure this load. That says nothing about the target.
    RunnersTooWeak(Weakness),
    /// The trial used such a small part of the script's load that no VU had anything to do.
    NoLoad,
}

/// What the runners lacked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Weakness {
    /// A runner was short of a resource, such as CPU time or memory.
    Shortage(Shortage),
    /// A runner was lost, or never started.
    Loss(MissingRunner),
    /// The script allows too few VUs for this load: all of them were busy, even though the target responded quickly.
    Vus,
    /// k6 could not add VUs as fast as this load needs them.
    PreAllocatedVus,
}
