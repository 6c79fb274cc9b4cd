//! What a file keeps of a comparison with earlier runs.

pub mod compared_steps;
pub mod difference_fields;
pub mod earlier_run;
