//! Why `--stop-if-missed` has stopped a stage.

use std::fmt;

use program::units::clock_text;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The times are in seconds after the start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Stop {
    /// Such as `http_req_failed rate<0.1`.
    pub threshold: String,
    pub missed_from: u32,
    pub at: u32,
}

impl fmt::Display for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = clock_text(self.at.into());
        let missed_from = clock_text(self.missed_from.into());
        write!(f, "stopped at {at}: {} was missed from {missed_from}", self.threshold)
    }
}
