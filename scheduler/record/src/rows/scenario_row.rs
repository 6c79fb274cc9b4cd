//! What a scenario planned, and how much of that was completed.

use protocol::measurements::Scenario;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The load counts as complete if at least this share of the planned iterations completed. The share is not 100%,
/// because the last iterations may not end in time.
pub const COMPLETE_SHARE: f64 = 0.99;

/// A scenario in all runners of its script together.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct ScenarioRow {
    /// None if all runners have the same script.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub script: Option<String>,
    /// Empty if the runners cannot tell the script's scenarios apart.
    pub name: String,
    #[serde(flatten)]
    pub load: Scenario,
    /// For how long one runner is to start iterations. The time in `load` also has the gap between the runners' starts.
    #[serde(skip)]
    pub seconds_of_one_runner: Option<f64>,
    /// The name of the function that it runs. None for the default one.
    #[serde(skip)]
    pub function: Option<String>,
}

impl ScenarioRow {
    /// This row with the duration that the script plans, however late a runner began. Runs are saved and compared in
    /// this form.
    pub fn as_planned(&self) -> Self {
        let planned_seconds = self.load.planned_seconds.and(self.seconds_of_one_runner);
        Self { load: Scenario { planned_seconds, ..self.load }, ..self.clone() }
    }

    /// How many of its planned iterations ran to their end.
    pub fn completed_of_plan(&self) -> f64 {
        self.load.within_plan(self.load.completed)
    }

    /// How many iterations completed beside the planned ones. None if the scenario plans no number of iterations.
    pub fn unplanned_iterations(&self) -> Option<f64> {
        let has_plan = self.load.planned.is_some();
        has_plan.then(|| self.load.completed as f64 - self.completed_of_plan())
    }

    /// The scenario's name, after its script's name if the test has several scripts.
    pub fn full_name(&self) -> String {
        match &self.script {
            Some(script) => format!("{script} {}", self.name).trim_end().to_owned(),
            None => self.name.clone(),
        }
    }
}

/// The iterations of all scenarios that plan a number of them.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct CompletedIterations {
    pub planned: f64,
    /// How many planned iterations completed, or were [cut off by the planned end](Scenario::cut_by_planned_end).
    pub made: f64,
    /// The share of planned iterations that must complete (`--min-load`). None if any share is enough.
    #[serde(rename = "minShare")]
    pub required_share: Option<f64>,
}

impl CompletedIterations {
    /// Adds up the scenarios' iterations. None if no scenario plans a number of iterations.
    pub fn from_scenarios<'a>(
        scenarios: impl IntoIterator<Item = &'a ScenarioRow>,
        required_share: Option<f64>,
    ) -> Option<Self> {
        let mut sum = Self { planned: 0.0, made: 0.0, required_share };
        for ScenarioRow { load, .. } in scenarios {
            sum.planned += load.judged_plan().unwrap_or(0.0);
            sum.made += load.within_plan(load.completed.saturating_add(load.cut_by_planned_end()));
        }
        (sum.planned >= 1.0).then_some(sum)
    }

    /// The share of planned iterations that completed.
    pub fn made_share(self) -> f64 {
        self.made / self.planned
    }

    pub fn is_complete(self) -> bool {
        self.made_share() >= COMPLETE_SHARE
    }

    /// Whether fewer iterations completed than `--min-load` requires.
    pub fn is_too_small(self) -> bool {
        self.required_share
            .is_some_and(|required_share| self.made_share() < required_share)
    }
}
