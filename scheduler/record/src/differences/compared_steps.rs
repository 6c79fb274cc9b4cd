//! The steps of two runs, side by side.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::rows::step::Step;

#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ComparedSteps {
    /// In the order of time.
    pub steps: Vec<StepPair>,
    /// The highest load that held. None unless thresholds have judged the steps of both sides.
    pub last_held: Option<StepPair>,
    /// Whether "held" means something else on each side.
    pub has_other_thresholds: bool,
}

/// A side lacks a step that it did not reach, or that it has cut elsewhere.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
pub struct StepPair {
    pub before: Option<Step>,
    pub now: Option<Step>,
}

impl StepPair {
    /// The step that names the pair.
    pub fn either(&self) -> Option<&Step> {
        self.now.as_ref().or(self.before.as_ref())
    }
}
