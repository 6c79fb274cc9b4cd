//! A stage is over when its containers have ended. An entrypoint script may go on after k6, and fail there.

use std::collections::HashMap;
use std::time::Duration;

use kube::ResourceExt;
use model::{AfterK6, GroupedRunners, Outcome};
use program::signs_of_life::with_signs_of_life;
use protocol::RunnerName;
use tokio::time::{sleep, timeout};

use super::{Jobs, Member};
use crate::runner_status::after_k6;

/// How long the steps after k6 may take, such as an upload.
pub const CONTAINERS_END_WITHIN: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

impl Jobs {
    pub(super) async fn wait_for_stage_containers(&self, outcome: &Outcome) {
        let all_ended = async {
            while !self.running_containers(outcome).is_empty() {
                sleep(POLL_INTERVAL).await;
            }
        };
        let line = || outcome.with_stage(&self.running_containers(outcome).join("; "));
        // A container that takes longer is left alone, and the result names it.
        let _ = timeout(CONTAINERS_END_WITHIN, with_signs_of_life(all_ended, line)).await;
    }

    pub(super) fn after_k6(&self, outcome: &Outcome) -> Vec<(RunnerName, AfterK6)> {
        Vec::from_iter(
            self.members
                .iter()
                .flat_map(|member| member.after_k6(outcome)),
        )
    }

    /// A line for each name of a container that is still running, with its runners.
    fn running_containers(&self, outcome: &Outcome) -> Vec<String> {
        let minutes = CONTAINERS_END_WITHIN.as_secs() / 60;
        let mut running = GroupedRunners::default();
        for (runner, after) in self.after_k6(outcome) {
            if let AfterK6::StillRunning(name) = after {
                let text = format!(
                    "k6 has finished, waiting up to {minutes} min for the container {name} to end"
                );
                running.add_by_name(&runner, None, text);
            }
        }
        running.lines()
    }
}

impl Member {
    /// This Job's runners whose containers have not ended as their k6 did. A pod that is gone shows nothing.
    pub fn after_k6(&self, outcome: &Outcome) -> Vec<(RunnerName, AfterK6)> {
        let Ok((_job, pods)) = self.watched.job_and_pods() else {
            return Vec::new();
        };
        let pods = HashMap::<_, _>::from_iter(
            pods.iter()
                .map(|pod| (RunnerName::new(pod.name_any()), pod)),
        );
        let mut all = Vec::new();
        for runner in &outcome.runners {
            if let Some(name) = self.pod_of(&runner.name)
                && let Some(pod) = pods.get(&name)
                && let Some(after) = after_k6(runner, pod, &outcome.stage)
            {
                all.push((runner.name.clone(), after));
            }
        }
        all
    }
}
