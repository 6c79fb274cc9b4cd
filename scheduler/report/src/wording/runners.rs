//! How the runners started and ended, and how much room they had.

pub mod clock_text;
pub mod cpu_warnings;
pub mod health_text;
pub mod runner_text;
pub mod runners_line;
