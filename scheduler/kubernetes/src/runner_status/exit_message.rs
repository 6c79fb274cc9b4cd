//! Says why a container has exited, for a runner whose agent has not reported that.
//!
//! The pod's status has what the agent wrote to its termination log. If it wrote nothing, and the container has
//! `terminationMessagePolicy: FallbackToLogsOnError`, it has the end of the container's log instead. That may have a
//! secret, so only the terminal gets it.

use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt;
use program::posing::{K6_IS_OUT_OF_REACH, NEEDS_PLAIN_NAME, UNSEEN_LOAD};
use protocol::error_message::last_log_line;
use protocol::{ExitMeaning, exit};

use crate::job_objects::{PodContainer, UNPACKING, containers, status_by_name, termination};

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
    let falls_back = container.falls_back_to_log();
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
    if falls_back && message.is_empty() {
        Some(format!("the container {name} failed, and logged nothing"))
    } else if name == UNPACKING && falls_back {
        // Its script is that of tminus.
        last_log_line(message)
    } else {
        Some(format!("the container {name} failed: {}", see_log(pod, name)))
    }
}

/// A sentence with the last line of the log, for each of the user's containers that has failed and shows its log.
pub fn ends_of_logs(pod: &Pod) -> Vec<String> {
    let all = pod.spec.iter().flat_map(containers);
    all.filter_map(|container| end_of_log(pod, &container))
        .collect()
}

fn end_of_log(pod: &Pod, container: &PodContainer) -> Option<String> {
    let name = &container.spec.name;
    let end = termination(status_by_name(pod, name)?)?;
    let meaning = ExitMeaning::from_code(u8::try_from(end.exit_code).unwrap_or(u8::MAX));
    let has_failed_by_itself = meaning != ExitMeaning::Passed && meaning != ExitMeaning::Killed;
    if !has_failed_by_itself || !container.falls_back_to_log() || name == UNPACKING {
        return None;
    }
    let line = last_log_line(end.message.as_deref()?)?;
    Some(format!("the log of the container {name} ends with: {line}"))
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

    const FILE: &str = "File";
    const LOG: &str = "FallbackToLogsOnError";

    /// The reason for a container's end, and what the terminal quotes of its log.
    fn said(name: &str, program: &str, policy: &str, code: u8, message: &str) -> (String, String) {
        let container = json!({"name": name, "command": [program], "env": [{"name": "TMINUS_RUN"}], "terminationMessagePolicy": policy});
        let reason = if code == 137 { "OOMKilled" } else { "Error" };
        let end = json!({"exitCode": code, "message": message, "reason": reason});
        let pod: Pod = from_value(json!({
            "metadata": {"namespace": "shop", "labels": {"job-name": "load"}},
            "spec": {"containers": [container]},
            "status": {"containerStatuses": [{"name": name, "state": {"terminated": end}}]},
        }))
        .unwrap();
        let all = containers(pod.spec.as_ref().unwrap());
        let reason = exit_message(&pod, &all[0], &from_value(end).unwrap());
        (reason.unwrap_or_default(), ends_of_logs(&pod).concat())
    }

    #[test]
    fn the_last_line_of_a_failed_step_is_only_for_the_terminal() {
        for (code, message, expected) in [
            (3, "logging in\r\nlogin refused\r\n\n", "login refused"),
            (255, "no http://vault/?token=abc\n", "no http://vault/?token=…"),
            (
                1,
                "+ curl -H 'Authorization: Bearer ab/cd' -u a:b x",
                "+ curl -H 'Authorization: Bearer … -u … x",
            ),
            (1, "+ PASSWORD=abc login --token abc", "+ PASSWORD=… login --token …"),
            (64, "settings\nusing made7Up9x2Qw4Er6Ty8Ui0", "using …"),
        ] {
            let (reason, quote) = said("main", "./run.sh", LOG, code, message);
            assert_eq!(
                reason,
                "the container main failed: see `kubectl logs -l job-name=load -c main -n shop`"
            );
            assert_eq!(quote, format!("the log of the container main ends with: {expected}"));
        }
    }

    #[test]
    fn the_unpacking_container_gives_its_own_reason() {
        let (reason, quote) =
            said(UNPACKING, "/bin/sh", LOG, 126, "tar: error\nno agent was sent\n");
        assert_eq!((&*reason, &*quote), ("no agent was sent", ""));
    }

    #[test]
    fn no_advice_names_what_is_there() {
        let guard = format!("level=error msg={K6_IS_OUT_OF_REACH}\nthe test failed\n");
        let no_right =
            "no access to the run's ConfigMap or Leases: leases.coordination.k8s.io is forbidden";
        for (program, policy, code, message, expected) in [
            ("./run.sh", LOG, 3, "", "the container main failed, and logged nothing"),
            ("./run.sh", FILE, 3, "", "the container main failed: see `kubectl logs"),
            ("./run.sh", LOG, 137, "running (0m01.0s)\n", "OOMKilled"),
            ("./run.sh", LOG, 1, &guard, NEEDS_PLAIN_NAME),
            ("./run.sh", FILE, 104, "", "no k6 reached tminus-agent"),
            ("./run.sh", FILE, 99, "", WITHOUT_AGENT),
            ("./run.sh", LOG, 99, "level=error msg=thresholds", WITHOUT_AGENT),
            ("tminus-agent", FILE, 255, "", "the container main failed: see `kubectl"),
            ("tminus-agent", LOG, 0, "", "no k6 reached tminus-agent"),
            ("tminus-agent", FILE, 69, no_right, no_right),
        ] {
            let (reason, _quote) = said("main", program, policy, code, message);
            assert!(reason.starts_with(expected), "{program} {policy} {code}: {reason}");
        }
    }
}
