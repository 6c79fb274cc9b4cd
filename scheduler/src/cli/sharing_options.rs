//! The options of `tminus start` that say what the runners share. `tminus run` writes its own into the Job.

use clap::Args;
use protocol::Setup;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, Default, Args, Serialize, Deserialize)]
#[serde(default)]
pub struct SharingOptions {
    /// Share the script's load between the runners, instead of having each one generate the full load
    #[arg(long)]
    pub split: bool,
    /// When the script's setup() runs: `early` = before the start time, `k6` = after the start time, `once` = before
    /// the start time, in a single runner that shares the data with the others [default: early]
    #[arg(long, value_name = "WHEN")]
    pub setup: Option<Setup>,
}

impl SharingOptions {
    /// Adds the options of an earlier command for the same run.
    pub fn add_stored(&mut self, stored: Self) {
        self.split |= stored.split;
        self.setup = self.setup.or(stored.setup);
    }
}
