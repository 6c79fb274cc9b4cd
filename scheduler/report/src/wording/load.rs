//! How much load was sent, and how the target took it.

pub mod counted_text;
pub mod event_lines;
pub mod step_text;
pub mod threshold_limits;
pub mod totals_text;
