//! What the store and the agents have of one test.

use std::time::Duration;

use protocol::{Published, StageName, StartPlan};

use super::modelled_agent::ModelledAgent;

/// One `k6 run` in all pods.
#[derive(Clone, Default)]
pub struct Test {
    pub stage: StageName,
    pub agents: Vec<ModelledAgent>,
    pub published: Published,
    /// Each plan that a scheduler has sent, even if it never arrived.
    pub proposals: Vec<Proposal>,
    pub plan_stored_at: Option<Duration>,
    pub teardown_stored_at: Option<Duration>,
    /// What the agents and the schedulers have read. It does not change while the store is away.
    pub delivered: Published,
}

#[derive(Clone)]
pub struct Proposal {
    pub plan: StartPlan,
    pub at: Duration,
    /// The agents at that time.
    pub agents: Vec<ModelledAgent>,
}
