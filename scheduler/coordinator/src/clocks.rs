//! Tells the time by the runners' clocks, because this machine's may be wrong.
//!
//! In: the times in the runners' reports. Out: their time now, and which of them are wrong.

pub mod machine_time;
pub mod runners_time;
pub mod wrong_clocks;
