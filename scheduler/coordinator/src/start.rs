//! Decides when a stage starts, and with which runners.
//!
//! In: the runners' reports. Out: the start plan, published once, or the reason why there is none.

pub mod interleave;
pub mod publish;
pub mod quorum;
pub mod runner_slots;
pub mod setup_time;
pub mod start_time;
pub mod wait_for_quorum;
