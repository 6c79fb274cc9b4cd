//! Says why a container has exited, for a runner whose agent has not reported that.
//!
//! The pod's status has what the agent wrote to its termination log. If it wrote nothing, and the container has
//! `terminationMessagePolicy: FallbackToLogsOnError`, it has the end of the container's log instead.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt;
use program::posing::{K6_IS_OUT_OF_REACH, NEEDS_PLAIN_NAME, UNSEEN_LOAD};
use protocol::error_message::quotable_log_line;
use protocol::{ExitMeaning, exit};

use crate::job_objects::PodContainer;

const WITHOUT_AGENT: &str = "k6 seems to have run without tminus-agent: make the agent the image's entrypoint, remove any `command:`, and begin `args:` with `run`";

/// None if there is nothing to say.
pub fn exit_message(
    pod: &Pod,
    container: &PodContainer,
    end: &ContainerStateTerminated,
) -> Option<String> {
    let code = u8::try_from(end.exit_code).unwrap_or(u8::MAX);
    let message = end.message.as_deref().unwrap_or_default().trim();
    if let Some(mistake) = mistake_in_job(pod, container, code, message) {
        return Some(mistake);
    }
    let meaning = ExitMeaning::from_code(code);
    let falls_back =
        container.spec.termination_message_policy.as_deref() == Some("FallbackToLogsOnError");
    let may_be_log = falls_back && meaning != ExitMeaning::Passed;
    if !message.is_empty() && !may_be_log {
        return Some(message.to_owned());
    }
    if meaning == ExitMeaning::Passed {
        return None;
    }
    if meaning == ExitMeaning::Killed {
        // Such as `OOMKilled`. Whatever it logged last is not the reason.
        return end.reason.clone();
    }
    let name = &container.spec.name;
    Some(match message.rsplit(['\n', '\r']).next() {
        Some("") | None if falls_back => format!("the container {name} failed, and logged nothing"),
        Some("") | None => format!("the container {name} failed: {}", see_log(pod, name)),
        Some(last_line) => quotable_log_line(last_line),
    })
}

/// The command is the same for all of a Job's pods, so that they can share a line.
pub fn see_log(pod: &Pod, container: &str) -> String {
    let pods = match pod.labels().get("job-name") {
        Some(job) => format!("-l job-name={job}"),
        None => pod.name_any(),
    };
    let namespace = pod.namespace().unwrap_or_default();
    format!("see `kubectl logs {pods} -c {container} -n {namespace}`")
}

/// What to change in the Job, if that explains an exit better than its own message.
fn mistake_in_job(pod: &Pod, container: &PodContainer, code: u8, message: &str) -> Option<String> {
    if !container.starts_agent() {
        return None;
    }
    let has_default_account = pod.spec.as_ref()?.service_account_name.as_deref() == Some("default");
    if code == exit::NO_ACCESS && has_default_account && message.contains("forbidden") {
        return Some(
            "set `serviceAccountName: tminus-agent` in the pod's spec: the account `default` is forbidden to take part".to_owned(),
        );
    }
    // An agent before a script makes any k6 that bypasses it exit with this message and this code.
    if message.contains(NEEDS_PLAIN_NAME) {
        return Some(K6_IS_OUT_OF_REACH.to_owned());
    }
    let is_hidden_code = code == 0 && container.shows_agent();
    if message.is_empty() && (code == exit::WRONG_CONFIGURATION || is_hidden_code) {
        return Some(format!(
            "no k6 reached tminus-agent: {}. In a script, {K6_IS_OUT_OF_REACH}. {UNSEEN_LOAD}",
            see_log(pod, &container.spec.name)
        ));
    }
    // An agent would have left a message of its own with these codes of k6.
    let is_code_of_k6 = matches!(code, 99..=103 | 106..=110 | 255);
    let may_be_from_k6 = message.is_empty() || message.contains("level=error");
    (is_code_of_k6 && may_be_from_k6 && !container.shows_agent()).then(|| WITHOUT_AGENT.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::job_objects::containers;

    #[test]
    fn a_failed_step_is_quoted_and_no_advice_names_what_is_there() {
        let guard = format!("level=error msg={K6_IS_OUT_OF_REACH}\nthe test failed\n");
        let no_right =
            "no access to the run's ConfigMap or Leases: leases.coordination.k8s.io is forbidden";
        let (file, log) = ("File", "FallbackToLogsOnError");
        for (program, policy, code, message, expected) in [
            ("./run.sh", log, 3, "logging in\r\nlogin refused\r\n\n", "login refused"),
            ("./run.sh", log, 255, "no http://vault/?token=abc\n", "no http://vault/?token=…"),
            ("./run.sh", log, 3, "", "the container main failed, and logged nothing"),
            (
                "./run.sh",
                file,
                3,
                "",
                "the container main failed: see `kubectl logs -l job-name=load -c main -n shop`",
            ),
            (
                "./run.sh",
                log,
                1,
                "+ curl -H 'Authorization: Bearer ab/cd' -u a:b x",
                "+ curl -H 'Authorization: Bearer … -u … x",
            ),
            (
                "./run.sh",
                log,
                1,
                "+ PASSWORD=abc login --token abc",
                "+ PASSWORD=… login --token …",
            ),
            ("./run.sh", log, 137, "running (0m01.0s)\n", "OOMKilled"),
            ("./run.sh", log, 64, "settings\nusing made7Up9x2Qw4Er6Ty8Ui0", "using …"),
            ("./run.sh", log, 1, &guard, NEEDS_PLAIN_NAME),
            ("./run.sh", file, 104, "", "no k6 reached tminus-agent"),
            ("./run.sh", file, 99, "", WITHOUT_AGENT),
            ("./run.sh", log, 99, "level=error msg=thresholds", WITHOUT_AGENT),
            ("tminus-agent", file, 255, "", "the container main failed: see `kubectl"),
            ("tminus-agent", log, 0, "", "no k6 reached tminus-agent"),
            ("tminus-agent", file, 69, no_right, no_right),
        ] {
            let container = json!({"name": "main", "command": [program], "env": [{"name": "TMINUS_RUN"}], "terminationMessagePolicy": policy});
            let pod: Pod =
                from_value(json!({"metadata": {"namespace": "shop", "labels": {"job-name": "load"}}, "spec": {"containers": [container]}})).unwrap();
            let reason = if code == 137 { "OOMKilled" } else { "Error" };
            let end = from_value(json!({"exitCode": code, "message": message, "reason": reason}));
            let all = containers(pod.spec.as_ref().unwrap());
            let said = exit_message(&pod, &all[0], &end.unwrap()).unwrap_or_default();
            assert!(said.starts_with(expected), "{program} {policy} {code}: {said}");
        }
    }
}
