//! Tests that overload a target on a real cluster. They mostly wait, so they run at the same time.

mod observe;
mod search;
