//! Creates a load test in a cluster, or prints it for `--dry-run`.
//!
//! In: the changed Job and the objects beside it. Out: these objects in the cluster, with the runners' permissions.

pub mod apply_rbac;
pub mod create_objects;
pub mod field_owners;
mod job_secrets;
pub mod old_job;
pub mod owned_secret;
mod passed_secret;
pub mod printed;
pub mod rbac;
pub mod try_secrets;
