//! The status of a runner whose image could not be pulled.
//!
//! The kubelet repeats a failed pull, and the container's status keeps the error until one succeeds. Only the pod's
//! events show that another one is under way.

use chrono::{DateTime, Utc};
use k8s_openapi::api::core::v1::{ContainerStatus, Event, Pod};
use model::{Status, Stuck, Waiting};

use super::events::Events;

/// A pull that fails sooner is no sign of hope, and must not put off giving up.
const PULL_COUNTS_AFTER_SECONDS: i64 = 2;

/// `None` unless the container waits because of its image. `now`: the time on this machine's clock.
pub fn status_of_pull(
    container: &ContainerStatus,
    pod: &Pod,
    events: &Events,
    now: DateTime<Utc>,
) -> Option<Status> {
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    // Such as `ErrImagePull` or `InvalidImageName`.
    let code = waiting
        .reason
        .as_deref()
        .filter(|code| code.contains("Image"))?;
    let image = &container.image;
    // During a back-off, the status of older kubelets lacks the reason.
    let failure = events.last_message_with(pod, &format!("Failed to pull image \"{image}\""));
    let message = failure.or(waiting.message.as_deref()).unwrap_or(code);
    // Each layer of the container runtime puts its own words and the image's name before the cause.
    let cause = message
        .rsplit(&format!("{image}\": "))
        .next()
        .unwrap_or(message);

    if events
        .last_on(pod)
        .is_some_and(|event| is_progress(event, now))
    {
        let text = format!("pulling the image {image} again, after: {cause}");
        return Some(Status::Waiting(Waiting::PullingAgain(text)));
    }
    let why = format!("image {image} cannot be pulled: {cause}");
    let is_refused = ["not found", "denied", "unauthorized"]
        .iter()
        .any(|word| message.contains(word));
    // Other codes arise before a registry is contacted, so retrying cannot help.
    let has_asked_registry = code == "ErrImagePull" || code == "ImagePullBackOff";
    // If the registry did not reject the image, it may only have been unreachable or busy.
    Some(Status::Stuck(if has_asked_registry && !is_refused {
        Stuck::MayRecover(why)
    } else {
        Stuck::NeedsChange(why)
    }))
}

fn is_progress(event: &Event, now: DateTime<Utc>) -> bool {
    match event.reason.as_deref() {
        Some("Pulling") => event
            .last_timestamp
            .as_ref()
            .is_none_or(|time| now.timestamp() - time.0.as_second() >= PULL_COUNTS_AFTER_SECONDS),
        Some("Pulled" | "Created" | "Started") => true,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn a_pull_is_stuck_unless_it_is_being_repeated() {
        let event = |second: u32, reason: &str, message: &str| {
            let time = format!("1970-01-01T00:00:{second:02}Z");
            json!({"metadata": {}, "involvedObject": {"uid": "1"}, "lastTimestamp": time, "reason": reason, "message": message})
        };
        let failed = |cause: &str| {
            let message = format!(
                r#"Failed to pull image "k6:1": failed to resolve reference "docker.io/library/k6:1": {cause}"#
            );
            event(10, "Failed", &message)
        };
        let busy = || failed("429 Too Many Requests");
        let stuck = "image k6:1 cannot be pulled: 429 Too Many Requests";
        let may_recover = || Status::Stuck(Stuck::MayRecover(stuck.to_owned()));
        let again = || {
            Status::Waiting(Waiting::PullingAgain(
                "pulling the image k6:1 again, after: 429 Too Many Requests".to_owned(),
            ))
        };
        let missing = Stuck::NeedsChange("image k6:1 cannot be pulled: not found".to_owned());
        for (events, expected) in [
            (vec![event(9, "Pulling", ""), busy()], may_recover()),
            (vec![event(20, "Pulling", ""), busy()], again()),
            (vec![busy(), event(30, "Pulled", "")], again()),
            (vec![busy(), event(29, "Pulling", "")], may_recover()),
            (vec![failed("not found")], Status::Stuck(missing)),
        ] {
            let waiting =
                json!({"reason": "ImagePullBackOff", "message": "Back-off pulling image"});
            let container = json!({"image": "k6:1", "state": {"waiting": waiting}});
            let container = serde_json::from_value(container).unwrap();
            let pod = serde_json::from_value(json!({"metadata": {"uid": "1"}})).unwrap();
            let read = |event: &Value| Arc::new(serde_json::from_value(event.clone()).unwrap());
            let all: Vec<_> = events.iter().map(read).collect();
            let now = DateTime::from_timestamp_secs(30).unwrap();
            assert_eq!(
                status_of_pull(&container, &pod, &Events::new(&all), now),
                Some(expected),
                "{events:?}"
            );
        }
    }
}
