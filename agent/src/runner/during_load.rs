//! Watches k6 while it generates load.
//!
//! In: a running k6. Out: the end of its load, by itself or for a reason to stop it.

pub mod follow_load;
pub mod hung_k6;
pub mod joined_load;
