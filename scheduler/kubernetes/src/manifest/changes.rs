//! Changes a Job so that its pods are runners.
//!
//! In: the user's Job and options. Out: a Job for each cluster, whose containers start tminus-agent.

pub mod added_runs;
pub mod agent_in_pods;
pub mod for_clusters;
pub mod overrides;
pub(super) mod passed_values;
pub mod pod_changes;
pub mod prepare;
pub mod pull_secrets;
pub mod resources;
pub mod token;
pub mod typed_values;
pub mod variables;
