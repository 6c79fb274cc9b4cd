//! Everything that the scheduler does in a cluster.
//!
//! - [`manifest`] builds and creates the Jobs of `tminus run`, with their RBAC.
//! - [`jobs`] watches them, and is the coordinator's backend.

mod access;
mod cluster_options;
mod job_expiry;
pub mod job_objects;
mod job_options;
pub mod jobs;
mod known_pods;
pub mod manifest;
mod parse_errors;
mod quantity;
mod reports;
mod runner_status;
mod running_jobs;
mod server_name;
mod watched_job;

pub use access::login::client;
pub use cluster_options::{ClusterOptions, ClustersOptions, JobAddress, RunnerCounts};
pub use job_options::{JobOptions, Resource, parse_resource};
pub use quantity::{multiply, parse_quantity};
pub use runner_status::ends_of_logs;
pub use running_jobs::running_jobs;
pub use watched_job::{WatchedJob, abort, end_unstarted_job, stored_run};
