//! Tests that overload a target on a real cluster.

mod observe;
mod search;
