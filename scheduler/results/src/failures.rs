//! What counts as a failure in a test, and how many are too many.

pub mod allowed_failures;
pub mod outage;
pub mod own_failures;
