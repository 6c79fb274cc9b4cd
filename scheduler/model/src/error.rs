//! The errors of this program. `results::ExitReason` maps each one to its exit code.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use chrono::{DateTime, Utc};
use protocol::{Refusal, StoreError};

#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The user asked for something impossible.
    #[error("{0}")]
    Usage(String),
    /// The agent's binary cannot be read or started.
    #[error("{}: {error}: set the path of the tminus-agent binary with --agent", program.display())]
    Agent { program: PathBuf, error: io::Error },
    /// There is no cluster, or something in it is missing or wrong, such as the Job.
    #[error("{0}")]
    Cluster(String),
    #[error("no cluster is configured: {0}")]
    NoCluster(String),
    /// The cluster does not know the kind of an object in the manifest. `api` is the object's `apiVersion`.
    #[error(
        "the {kind} {name} was not created, because this cluster has no such kind in {api}: install its CustomResourceDefinition \
        first"
    )]
    UnknownKind { kind: String, name: String, api: String },
    /// The messages to or from the runners could not be read or written.
    #[error("{}", with_advice_on_rights(.0.to_string()))]
    Store(#[from] StoreError),
    /// An error in one of several clusters.
    #[error("{cluster}: {error}")]
    InCluster { cluster: String, error: Box<Error> },
    /// The API server rejected an object as invalid, with this message.
    #[error("{0}")]
    InvalidObject(String),
    /// The API server rejected a request with 403 Forbidden and this message.
    #[error("{}", with_advice_on_rights(.0.clone()))]
    Refused(String),
    #[error(
        "the runners need permissions that you cannot grant ({why}): ask an administrator to run\n  \
        tminus setup -n {namespace} --service-account {account} --rights-only | kubectl apply -f -"
    )]
    MissingRbac { namespace: String, account: String, why: String },

    // The remaining errors say why a test stage (a warm-up or the main test) did not start, or why tminus stopped
    // waiting for its end.
    #[error("not enough runners were ready within {0:?} (--max-wait)")]
    TimedOut(Duration),
    /// Too many runners ended before the start.
    #[error("not enough runners are left")]
    Impossible,
    /// Too many runners will not become ready unless something is changed.
    #[error("not enough runners can become ready")]
    Stuck,
    /// The text lists each script with its runners.
    #[error(
        "the pods have come to different scripts ({0}): let all run the same tests in the same order. If `find` lists them, add `| sort`"
    )]
    DifferentScripts(String),
    #[error("the container starts k6 more than once, but {}", Refusal::AtSameTime)]
    TestsAtSameTime,
    /// The text lists the current time in each cluster.
    #[error(
        "the clusters' clocks disagree ({0}): set the same NTP servers for all of them with --ntp"
    )]
    DifferentClocks(String),
    #[error("the Job {0} was deleted")]
    JobDeleted(String),
    /// The start time from `--at` came too soon. Contains that time, and how long before it the runners must be ready.
    #[error("the runners were not ready in time for --at {0}: they must be ready {1:?} before it")]
    TooSoon(DateTime<Utc>, Duration),
    /// The run was aborted, for this reason.
    #[error("aborted: {0}")]
    Aborted(String),
    #[error(
        "no reports from the runners for {0:?}: run `tminus start --wait` to get the result later"
    )]
    Silent(Duration),
    /// The same, if that is because the API server rejects this program's login.
    #[error(
        "the login to the cluster has expired: log in again, and run `tminus start --wait` to get the result"
    )]
    LoginExpired,
    #[error("some runners have not confirmed that they stopped: run `tminus abort` to try again")]
    NotStopped,
}

impl Error {
    /// Adds the name of the cluster where the error occurred. `name` is `None` if the test uses only one cluster.
    #[must_use]
    pub fn in_cluster(self, name: Option<&str>) -> Self {
        match name {
            Some(name) => Self::InCluster { cluster: name.to_owned(), error: Box::new(self) },
            None => self,
        }
    }

    /// Undoes [`in_cluster`](Self::in_cluster), so that the caller can match on the error wherever it occurred.
    pub fn in_any_cluster(&self) -> &Self {
        match self {
            Self::InCluster { error, .. } => error.in_any_cluster(),
            _ => self,
        }
    }
}

impl From<kube::Error> for Error {
    fn from(error: kube::Error) -> Self {
        Self::Store(error.into())
    }
}

/// The API server names one missing right at a time, so this points to all of them.
fn with_advice_on_rights(message: String) -> String {
    const RESOURCES_OF_ROLES: [&str; 5] = ["jobs", "pods", "events", "configmaps", "leases"];
    // Only its message tells a missing right from other refusals, such as an exceeded quota.
    let is_denied = |resource| message.contains(&format!(" resource \"{resource}\" in API group"));
    if !RESOURCES_OF_ROLES.into_iter().any(is_denied) {
        return message;
    }
    format!(
        "{message}. The Role tminus-scheduler, which `tminus setup` prints, has all rights for `tminus start`, and \
         tminus-scheduler-run adds those for `tminus run`"
    )
}

/// Returns a usage error with the text `mistake` if `condition` is false.
pub fn check(condition: bool, mistake: impl Into<String>) -> Result<(), Error> {
    if condition { Ok(()) } else { Err(Error::Usage(mistake.into())) }
}

/// For `map_err`: creates a usage error that names the file or directory as the user wrote it.
pub fn on_file(path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
    let path = path.into();
    move |error| Error::Usage(format!("{}: {error}", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_right_that_the_roles_have_points_to_them() {
        for (message, names_role) in [
            (r#"User "ci" cannot list resource "events" in API group """#, true),
            (r#"User "ci" cannot patch resource "jobs" in API group "batch""#, true),
            (r#"User "ci" cannot patch resource "secrets" in API group """#, false),
            (r#"configmaps "a" is forbidden: exceeded quota: tminus"#, false),
        ] {
            let of_store = StoreError::MayNotWrite(message.to_owned());
            for error in [Error::Store(of_store), Error::Refused(message.to_owned())] {
                assert_eq!(
                    error.to_string().contains("Role tminus-scheduler"),
                    names_role,
                    "{error}"
                );
            }
        }
    }
}
