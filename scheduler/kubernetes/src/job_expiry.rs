//! Keeps Kubernetes from deleting a finished Job, and its runners' results, while the run's other Jobs go on.
//!
//! The Job's `ttlSecondsAfterFinished` is raised and never removed, so that it still expires if `tminus` is killed.

use std::time::Duration;

use coordinator::machine_now;
use k8s_openapi::api::batch::v1::Job;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client, ResourceExt};
use program::warn_once;
use protocol::store::kubernetes::in_short;
use serde_json::json;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use crate::job_objects;

/// The annotation with the Job's own `ttlSecondsAfterFinished`, while that is raised.
const OWN_TTL: &str = "tminus/own-ttl";
/// The time to live is raised in steps of this many seconds, and at least one step ahead.
const STEP_SECONDS: u64 = 60;
/// How long a change may take, and how long to wait before the next one.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// Manages the time to live of one Job.
#[derive(Default)]
pub struct JobExpiry {
    seen_finished_at: Option<Instant>,
    last_change_at: Option<Instant>,
    changes: JoinSet<()>,
}

impl JobExpiry {
    /// Call this after each poll while the run goes on. It does not wait for the API server.
    ///
    /// `longest_load`: how long the test can take. Zero if that is unknown.
    pub fn postpone(&mut self, job: &Job, longest_load: Duration, client: &Client) {
        let finished_for = self.finished_for(job);
        let Some(current) = ttl(job) else {
            return;
        };
        let needed = ttl_during_run(finished_for, longest_load);
        let has_just_changed = self
            .last_change_at
            .is_some_and(|at| at.elapsed() < CHANGE_TIMEOUT);
        if current >= needed || has_just_changed {
            return;
        }
        self.last_change_at = Some(Instant::now());
        let own = own_ttl(job).unwrap_or(current);
        let change = set_ttl(job, needed, Some(own), client);
        let name = job.name_any();
        let is_at_risk = job_objects::is_over(job) && current < longest_load.as_secs();
        // Forget the changes that are done.
        while self.changes.try_join_next().is_some() {}
        self.changes.spawn(async move {
            if let Ok(Err(error)) = timeout(CHANGE_TIMEOUT, change).await
                && is_at_risk
            {
                warn_once(format!(
                    "the Job {name} may expire before the run is over ({}): raise its ttlSecondsAfterFinished",
                    in_short(&error)
                ));
            }
        });
    }

    /// Makes the Job's own time to live count from now. Call this when the run is over.
    pub async fn restore(&mut self, job: &Job, client: &Client) {
        self.changes.shutdown().await;
        if let Some(own) = own_ttl(job) {
            let seconds = own.saturating_add(self.finished_for(job).as_secs());
            // If this fails, the Job only expires later.
            let _ = timeout(CHANGE_TIMEOUT, set_ttl(job, seconds, None, client)).await;
        }
    }

    /// Zero if the Job is not finished. This machine's clock may be behind, so the time that has passed here counts too.
    fn finished_for(&mut self, job: &Job) -> Duration {
        if !job_objects::is_over(job) {
            return Duration::ZERO;
        }
        let seen_for = self
            .seen_finished_at
            .get_or_insert_with(Instant::now)
            .elapsed();
        let now = machine_now().timestamp();
        let seconds = now - job_objects::finished_at(job).unwrap_or(now);
        seen_for.max(Duration::from_secs(seconds.try_into().unwrap_or(0)))
    }
}

/// The seconds that a Job must stay after its end, so that it outlives the test even if `tminus` is killed now.
fn ttl_during_run(finished_for: Duration, longest_load: Duration) -> u64 {
    let passed = finished_for.as_secs().next_multiple_of(STEP_SECONDS);
    longest_load
        .as_secs()
        .saturating_add(passed + STEP_SECONDS)
        .min(MAX_TTL)
}

/// Kubernetes stores the seconds in an `i32`.
const MAX_TTL: u64 = i32::MAX as u64;

fn ttl(job: &Job) -> Option<u64> {
    job.spec
        .as_ref()?
        .ttl_seconds_after_finished?
        .try_into()
        .ok()
}

fn own_ttl(job: &Job) -> Option<u64> {
    job.annotations().get(OWN_TTL)?.parse().ok()
}

/// `own`: the value for the annotation. None removes it.
fn set_ttl(
    job: &Job,
    seconds: u64,
    own: Option<u64>,
    client: &Client,
) -> impl Future<Output = kube::Result<Job>> + use<> {
    let jobs = Api::<Job>::default_namespaced(client.clone());
    let name = job.name_any();
    // With the UID, the API server refuses to change a newer Job of the same name.
    let change = Patch::Merge(json!({
        "metadata": {"uid": job.uid(), "annotations": {OWN_TTL: own.map(|own| own.to_string())}},
        "spec": {"ttlSecondsAfterFinished": seconds},
    }));
    async move { jobs.patch(&name, &PatchParams::default(), &change).await }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_job_outlives_the_longest_test_and_still_expires() {
        for (finished_for, longest_load, expected) in [
            (0, 0, 60),
            (0, 250, 310),
            (1, 250, 370),
            (60, 250, 370),
            // The length of the test is unknown.
            (3601, 0, 3720),
            (0, u64::MAX, MAX_TTL),
        ] {
            let seconds = ttl_during_run(
                Duration::from_secs(finished_for),
                Duration::from_secs(longest_load),
            );
            assert_eq!(seconds, expected, "{finished_for} s, {longest_load} s");
        }
    }
}
