//! Whether a Job that `tminus run` did not create applies `--skip-first`. Its main test's agents tell that too, but
//! only after the wait for their nodes, and after any warm-up.

use std::time::Duration;

use k8s_openapi::api::batch::v1::Job;
use model::{Error, check};
use protocol::SKIP_VARIABLE;

use super::{PodContainer, containers_of_job};

/// Fails if the Job shows that its main test would not leave out the time `skipped`.
pub fn check_cut(job: &Job, skipped: Duration) -> Result<(), Error> {
    let containers = containers_of_job(job);
    let Some(main_test) = containers
        .iter()
        .rfind(|container| container.starts_agent())
    else {
        return Ok(());
    };
    check(
        cut_of(main_test).is_none_or(|cut| cut == skipped),
        format!(
            "this Job cannot apply --skip-first: set {SKIP_VARIABLE}={} in its container {}, or leave the option out",
            humantime::format_duration(skipped),
            main_test.spec.name
        ),
    )
}

/// None if only the agent can tell.
fn cut_of(container: &PodContainer) -> Option<Duration> {
    let line = container.command().words.join(" ".as_ref());
    let line = line.to_string_lossy();
    if line.contains("--skip-first") || line.contains(SKIP_VARIABLE) {
        None
    } else if container.has_variable(SKIP_VARIABLE) {
        humantime::parse_duration(container.variable(SKIP_VARIABLE)?).ok()
    } else if container.spec.env_from.is_some() {
        None
    } else {
        Some(Duration::ZERO)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_job_is_refused_if_it_shows_another_cut() {
        let run = json!({"name": "TMINUS_RUN"});
        let cut = |value: &str| json!({"name": SKIP_VARIABLE, "value": value});
        for (mut container, is_accepted) in [
            (json!({"env": [run]}), false),
            (json!({"env": [run, cut("30s")]}), false),
            (json!({"env": [run, cut("60s")]}), true),
            (json!({"env": [run, cut("$(CUT)")]}), true),
            (json!({"env": [run], "envFrom": [{}]}), true),
            (json!({"env": [run], "command": ["tminus-agent", "--skip-first=1m"]}), true),
        ] {
            container["name"] = json!("k6");
            let job = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
            let job = serde_json::from_value(job).expect("it is a Job");
            assert_eq!(
                check_cut(&job, Duration::from_secs(60)).is_ok(),
                is_accepted,
                "{container}"
            );
        }
    }
}
