//! The marks, names, numbers and phrases that sentences on any subject are made of.

pub mod last_line;
pub mod marks;
pub mod phrases;
pub mod request_names;
pub mod stretches;
pub mod test_names;
pub mod values;
