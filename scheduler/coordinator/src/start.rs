//! Decides when a stage starts, and with which runners.
//!
//! In: the runners' reports. Out: the start plan, published once, or the reason why there is none.
//!
//! Begin with the loop in `wait_for_quorum`, and its rules in `start_decision`.

mod gathering;
mod greeting;
pub mod interleave;
pub mod publish;
pub mod quorum;
pub mod runner_slots;
pub mod setup_time;
pub mod start_decision;
pub mod start_time;
pub mod wait_for_quorum;
mod waiting_progress;
