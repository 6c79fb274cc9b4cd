//! Remembers the Job's pods, including those that are gone by now.
//!
//! This has two purposes:
//! - To detect invented status reports, which come from none of these pods. Runners write their reports to Leases, so
//!   anyone who can write Leases can invent one.
//! - To show a pod's node, how it ended, and why it was removed during the test, even after it is gone.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use model::{RunnerState, Status};
use protocol::{Report, RunnerName, StageName};

use crate::job_objects::{has_finished, node_of};
use crate::runner_status::{
    has_failed_by_itself, has_failed_without_signal, reason_of_gap, removal_reason,
    time_until_reason,
};

/// A pod annotation from Kubernetes: how many earlier pods with the same completion index failed without being counted
/// by the Job, for example because they were evicted.
const IGNORED_FAILURES: &str = "batch.kubernetes.io/job-index-ignored-failure-count";

/// All pods that the Job has had, as far as `tminus` knows.
#[derive(Debug, Default)]
pub struct KnownPods {
    /// By their names, which are also their runners' names.
    pods: HashMap<RunnerName, KnownPod>,
}

#[derive(Debug, Default)]
struct KnownPod {
    node: Option<String>,
    /// `None` if no removal was seen.
    removal_reason: Option<String>,
    /// Takes the place of `removal_reason` in a stage that its runner has not started.
    reason_of_gap: Option<String>,
    /// Whether it had failed before any removal was seen.
    has_failed_by_itself: bool,
    /// `None` if it was gone before `tminus` started.
    last_seen: Option<Arc<Pod>>,
    exists: bool,
}

impl KnownPods {
    /// `pods` and `reports`: those that exist when `tminus` starts.
    pub fn new(job: &Job, pods: &[Arc<Pod>], reports: &[Arc<Report>]) -> Self {
        let mut known = Self::default();
        known.update(job, pods);
        let runners_without_pod: HashSet<_> = reports
            .iter()
            .filter(|report| known.claims_start_without_known_pod(report))
            .map(|report| report.runner.clone())
            .collect();
        // These runners are real if their pods ran the test and were deleted before `tminus` started. If there are more
        // of them than deleted pods, some are invented. There is no way to know which, so none is accepted then.
        let can_all_be_real = runners_without_pod.len() <= count_gone_pods(job, pods);
        if can_all_be_real {
            for name in runners_without_pod {
                // An entry makes the pod known, so its runner's reports are accepted.
                known.pods.insert(name, KnownPod::default());
            }
        }
        known
    }

    /// Adds the pods that exist now, and records which of them are being removed.
    pub fn update(&mut self, job: &Job, pods: &[Arc<Pod>]) {
        for pod in pods {
            self.observe(job, pod.clone());
        }
        let names: HashSet<_> = pods
            .iter()
            .map(|pod| RunnerName::new(pod.name_any()))
            .collect();
        for (name, known) in &mut self.pods {
            known.exists = names.contains(name);
        }
        // The Job may give up on a pod only after that is gone.
        for known in self.pods.values_mut() {
            if let (Some(pod), Some(removal)) = (&known.last_seen, &known.removal_reason) {
                known.reason_of_gap = reason_of_gap(pod, job, removal);
            }
        }
    }

    /// Records a version of a pod. Only the order of its versions shows whether it failed before its removal.
    pub fn observe(&mut self, job: &Job, pod: Arc<Pod>) {
        let known = self
            .pods
            .entry(RunnerName::new(pod.name_any()))
            .or_default();
        known.node = node_of(&pod).map(str::to_owned);
        known.removal_reason = removal_reason(&pod, job);
        known.has_failed_by_itself =
            has_failed_by_itself(&pod, known.removal_reason.is_some(), known.has_failed_by_itself);
        known.last_seen = Some(pod);
    }

    /// The same once a Job is deleted, without the ends that its deletion explains. A node may publish a failure only
    /// after the deletion that followed it.
    pub fn observe_after_deletion(&mut self, job: &Job, pod: Arc<Pod>) {
        if removal_reason(&pod, job).is_none() || has_failed_without_signal(&pod) {
            self.observe(job, pod);
        }
    }

    pub fn all_last_seen(&self) -> Vec<Arc<Pod>> {
        self.pods
            .values()
            .filter_map(|pod| pod.last_seen.clone())
            .collect()
    }

    pub fn last_seen(&self, name: &RunnerName) -> Option<&Arc<Pod>> {
        self.pods.get(name)?.last_seen.as_ref()
    }

    /// The names of the pods that no longer exist.
    pub fn gone(&self) -> BTreeSet<RunnerName> {
        let gone = self.pods.iter().filter(|(_name, pod)| !pod.exists);
        gone.map(|(name, _pod)| name.clone()).collect()
    }

    pub fn exists(&self, name: &RunnerName) -> bool {
        self.pods.get(name).is_some_and(|pod| pod.exists)
    }

    /// Adds what is known about its pod to a runner.
    pub fn describe(&self, runner: &mut RunnerState) {
        if let Some(pod) = self.pods.get(&runner.name) {
            runner.node.clone_from(&pod.node);
            runner.was_removed =
                (pod.removal_reason.is_some() || !pod.exists) && !pod.has_failed_by_itself;
            if pod.removal_reason.is_some() {
                runner.removal_reason.clone_from(&pod.removal_reason);
            }
            if runner.was_removed
                && runner.reported_start().is_none()
                && pod.reason_of_gap.is_some()
            {
                runner.removal_reason.clone_from(&pod.reason_of_gap);
            }
            if let Some(last_seen) = &pod.last_seen
                && pod.exists
                && runner.removal_reason.is_none()
                && runner.next_k6.is_none()
            {
                runner.reason_comes_within = time_until_reason(last_seen, runner.report.as_deref());
            }
        }
    }

    /// Whether a report claims that its runner started the test, although no known pod has that runner's name. Reports
    /// from before the start are not checked, because they contain no results.
    fn claims_start_without_known_pod(&self, report: &Report) -> bool {
        let has_started_test = report.start.is_some();
        let is_pod_known = self.pods.contains_key(&report.runner);
        has_started_test && !is_pod_known
    }

    /// Removes all invented reports from `reports`. For those that belong to `stage` (a warm-up, or the main test),
    /// returns placeholder runners with the status `Unexpected`, so that the user sees them.
    pub fn take_invented(
        &self,
        reports: &mut Vec<Arc<Report>>,
        stage: &StageName,
    ) -> Vec<RunnerState> {
        let mut invented = Vec::new();
        reports.retain(|report| {
            let is_invented = self.claims_start_without_known_pod(report);
            if is_invented && report.stage == *stage {
                let no_report = None;
                invented.push(RunnerState::new(&report.runner, no_report, Status::Unexpected));
            }
            !is_invented
        });
        invented
    }
}

/// How many of the Job's pods have ended and no longer exist.
///
/// `pods`: the pods that still exist.
fn count_gone_pods(job: &Job, pods: &[Arc<Pod>]) -> usize {
    let Some(status) = &job.status else {
        return 0;
    };
    let mut ended = status.succeeded.unwrap_or(0) + status.failed.unwrap_or(0);
    let mut ended_but_present = 0;
    for pod in pods {
        // The Job's status leaves out evicted pods. Their number is in an annotation of the pod that replaced them.
        if let Some(count) = pod.annotations().get(IGNORED_FAILURES) {
            ended = ended.saturating_add(count.parse().unwrap_or(0));
        }
        if has_finished(pod) {
            ended_but_present += 1;
        }
    }
    let all_ended = usize::try_from(ended).unwrap_or(0);
    all_ended.saturating_sub(ended_but_present)
}

#[cfg(test)]
mod tests {
    use model::fixtures;
    use protocol::Start;
    use serde_json::json;

    use super::*;
    use crate::job_objects::{status_by_name, termination};

    /// Pods that have ended. A name ending in `+1` means that the pod replaced an evicted one.
    fn pods(names: &[&str]) -> Vec<Arc<Pod>> {
        let mut pods = Vec::new();
        for name in names {
            let (name, evicted) = name.split_once('+').unwrap_or((name, "0"));
            let annotations = json!({ IGNORED_FAILURES: evicted });
            let pod = json!({
                "metadata": {"name": name, "annotations": annotations},
                "status": {"phase": "Succeeded"},
            });
            pods.push(Arc::new(serde_json::from_value(pod).unwrap()));
        }
        pods
    }

    fn reports(names: &[&str]) -> Vec<Arc<Report>> {
        let mut reports = Vec::new();
        for name in names {
            let mut report = Report::new(&StageName::main(), &(*name).into());
            report.start = Some(Start { at: fixtures::start_at(), ..Start::default() });
            reports.push(Arc::new(report));
        }
        reports
    }

    #[test]
    fn a_report_counts_only_if_a_pod_stands_for_it() {
        // How many pods ended by the Job's own count, the pods and reports at the beginning, and later pods.
        for (ended, first_pods, first_reports, later_pods, invented) in [
            (0, vec!["a", "b"], vec![], vec![], vec!["c", "d"]),
            // The pod `a` is gone, for example because its node was removed, and `c` has replaced it.
            (0, vec!["a", "b"], vec![], vec!["b", "c"], vec!["d"]),
            // One pod was gone before this program started.
            (2, vec!["a"], vec!["a", "b"], vec![], vec!["c", "d"]),
            // One pod was evicted, which the Job does not count.
            (1, vec!["a+1"], vec!["a", "b"], vec![], vec!["c", "d"]),
            // One pod was gone, and two runners claim to be that pod.
            (2, vec!["a"], vec!["a", "b", "c"], vec![], vec!["b", "c", "d"]),
            // The Job had not created its pods yet.
            (0, vec![], vec!["c"], vec!["a", "b"], vec!["c", "d"]),
        ] {
            let job = json!({"metadata": {}, "status": {"succeeded": ended}});
            let job = serde_json::from_value(job).unwrap();
            let mut known = KnownPods::new(&job, &pods(&first_pods), &reports(&first_reports));
            known.update(&job, &pods(&later_pods));
            let mut all_reports = reports(&["a", "b", "c", "d"]);
            let mut names = Vec::new();
            for runner in known.take_invented(&mut all_reports, &StageName::main()) {
                assert_eq!(runner.status, Status::Unexpected);
                names.push(runner.name.to_string());
            }
            assert_eq!(names, invented);
            assert_eq!(all_reports.len(), 4 - invented.len());
        }
    }

    #[test]
    fn a_pod_that_has_failed_by_itself_does_not_count_as_removed() {
        let running = json!({"running": {}});
        let ended = |reason: &str| json!({"terminated": {"exitCode": 137, "reason": reason}});
        // Its container's state before and during the deletion.
        for (before, during, was_removed) in [
            (&running, &running, true),
            (&running, &ended("Error"), true),
            (&running, &ended("OOMKilled"), false),
            (&ended("Error"), &ended("Error"), false),
        ] {
            let mut known = KnownPods::default();
            for (state, deleted_at) in [(before, None), (during, Some("2030-01-01T00:00:00Z"))] {
                let pod = json!({
                    "metadata": {"name": "a", "deletionTimestamp": deleted_at},
                    "spec": {"containers": [{"name": "k6", "env": [{"name": "TMINUS_RUN"}]}]},
                    "status": {"containerStatuses": [{"name": "k6", "state": state}]},
                });
                known.update(&Job::default(), &[Arc::new(serde_json::from_value(pod).unwrap())]);
            }
            known.update(&Job::default(), &[]);
            let mut runner = fixtures::with_status("a", Status::Running);
            known.describe(&mut runner);
            assert_eq!(runner.was_removed, was_removed, "{before} {during}");
        }
    }

    #[test]
    fn a_failure_outlasts_the_deletion_of_its_job() {
        // Each word is a version of the pod: its container's exit code if it has one, and `d` during its deletion.
        for (versions, last_code) in [
            ("- 3 3d", Some(3)),
            ("- -d 3d", Some(3)),
            ("- 137 137d", Some(137)),
            ("- 0 0d", Some(0)),
            ("- -d 143d", None),
            ("- -d 137d", None),
            // A script may trap the signal, and leave its work undone.
            ("- -d 0d", None),
        ] {
            let mut known = KnownPods::default();
            for word in versions.split(' ') {
                let state = match word.trim_end_matches('d').parse::<i32>() {
                    Ok(code) => json!({"terminated": {"exitCode": code}}),
                    Err(_) => json!({"running": {}}),
                };
                let deleted_at = word.ends_with('d').then_some("2030-01-01T00:00:00Z");
                let pod = json!({
                    "metadata": {"name": "a", "deletionTimestamp": deleted_at},
                    "spec": {"containers": [{"name": "k6", "env": [{"name": "TMINUS_RUN"}]}]},
                    "status": {"containerStatuses": [{"name": "k6", "state": state}]},
                });
                known.observe_after_deletion(
                    &Job::default(),
                    Arc::new(serde_json::from_value(pod).unwrap()),
                );
            }
            let pod = known.last_seen(&"a".into()).unwrap();
            let end = status_by_name(pod, "k6").and_then(termination);
            assert_eq!(end.map(|end| end.exit_code), last_code, "{versions}");
        }
    }

    #[test]
    fn the_node_of_a_pod_is_known_after_the_pod_is_gone() {
        let pod = json!({"metadata": {"name": "a"}, "spec": {"containers": [], "nodeName": "n2"}});
        let pod = Arc::new(serde_json::from_value(pod).unwrap());
        let mut known = KnownPods::new(&Job::default(), &[pod], &[]);
        known.update(&Job::default(), &[]);
        let mut runner = fixtures::with_status("a", Status::Running);
        known.describe(&mut runner);
        assert_eq!(runner.node.as_deref(), Some("n2"));
    }
}
