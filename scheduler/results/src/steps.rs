//! The result at each load of a test whose load varies: a [`Step`](record::Step) for each plateau or part of a ramp, and
//! what the steps show together. `checks::find_steps` makes them.

pub mod load_limit;
pub mod load_measure;
pub mod request_courses;
pub mod turning_points;
pub mod unjudged_step;
