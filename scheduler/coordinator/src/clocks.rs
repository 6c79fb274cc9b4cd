//! Tells the time by the runners' clocks, because this machine's may be wrong.
//!
//! In: the times in the runners' reports. Out: their time now, the time that they are to agree on, and which of
//! them are wrong.

pub mod common_offset;
pub mod machine_time;
pub mod proven_offsets;
pub mod runners_time;
pub mod wrong_clocks;
