//! What goes wrong when `--split` cannot divide a script's VUs evenly. k6 deals out the VUs of each scenario by
//! themselves, and always begins with the first runner.

use serde::{Deserialize, Serialize};

use crate::RepeatedNumber;
use crate::report::clean::{clean_count, first_clean_line};

/// How many different shares are reported.
const MAX_SHARES: usize = 8;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct UnevenSplit {
    pub runners: u64,
    /// Who gets what, beginning with the first runner.
    pub shares: Vec<VuShare>,
    /// A scenario whose VUs do not divide, if that idles runners or makes the script skip numbers.
    pub undivided: Option<ScenarioVus>,
    /// A number that the script counts over all runners, and that gets gaps.
    pub number_with_gaps: Option<RepeatedNumber>,
    /// An arrival rate with its `preAllocatedVUs`, if some runners get iterations but none of these VUs.
    pub too_few_pre_allocated: Option<ScenarioVus>,
}

/// Runners that each get the same number of VUs, at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct VuShare {
    pub runners: u64,
    pub vus: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScenarioVus {
    pub name: String,
    pub vus: u64,
}

impl UnevenSplit {
    /// Makes it short, and safe to show and to calculate with.
    pub(crate) fn clean(&mut self) {
        self.runners = clean_count(self.runners).max(1);
        self.shares.truncate(MAX_SHARES);
        for scenario in self
            .undivided
            .iter_mut()
            .chain(&mut self.too_few_pre_allocated)
        {
            scenario.name = first_clean_line(&scenario.name);
            scenario.vus = clean_count(scenario.vus);
        }
    }
}
