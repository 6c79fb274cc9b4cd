//! Undoes the changes that an earlier `tminus run` made to a Job. The user may have exported that Job with
//! `kubectl get -o yaml`, and this run would then make the same changes a second time.

use model::{Error, check};
use protocol::{LOAD_VARIABLE, WARM_UP_VARIABLE};
use serde_json::Value;

use crate::job_objects::{AGENT_MOUNT, FILE_PARTS_VOLUME, TOKEN_VOLUME, UNPACKING};
use crate::manifest::changes::agent_in_pods::FILES_DIRECTORY;
use crate::manifest::lists::{items, items_mut, remove_items};

/// The volumes that `tminus run` adds to bring tminus-agent into pods whose image does not contain it.
const AGENT_VOLUMES: [&str; 3] = ["tminus", "tminus-parts", FILE_PARTS_VOLUME];
/// Environment variables that must not carry over to the next run:
/// - `TMINUS_RUN` marks a container that already starts the agent, so the next run would not add one.
/// - `TMINUS_LOAD`, from a `--find-limit` trial, would make the runners generate only part of the load.
const STALE_VARIABLES: [&str; 2] = ["TMINUS_RUN", LOAD_VARIABLE];

/// Removes the agent and the token volume that `run` added.
///
/// Fails if the Job came from `tminus run SCRIPT`, because the exported Job does not contain the script.
pub fn undo_changes_of_run(job: &mut Value) -> Result<(), Error> {
    let Some(pod) = job.pointer_mut("/spec/template/spec") else {
        // The code that reads the Job next reports what is wrong with it.
        return Ok(());
    };
    let unpacks_agent = |container: &Value| container["name"] == UNPACKING;
    let removed_count = remove_items(pod, "initContainers", unpacks_agent);
    // If no init container unpacked the agent, it is part of the image, and stays.
    let was_agent_added = removed_count > 0;
    // This works for both volumes and mounts, because a mount has its volume's name.
    let is_added_by_run = |volume_or_mount: &Value| {
        let name = &volume_or_mount["name"];
        let is_for_agent = AGENT_VOLUMES.iter().any(|volume| name == volume);
        name == TOKEN_VOLUME || (was_agent_added && is_for_agent)
    };
    remove_items(pod, "volumes", is_added_by_run);
    for list in ["initContainers", "containers"] {
        for container in items_mut(pod, list) {
            remove_items(container, "volumeMounts", is_added_by_run);
            if was_agent_added {
                remove_agent(container)?;
            }
        }
    }
    Ok(())
}

/// Makes a container start k6 directly again, without the agent. Fails if it needs files that `run` had uploaded.
fn remove_agent(container: &mut Value) -> Result<(), Error> {
    for word in items(&container["args"]) {
        let names_shipped_file = word.as_str().unwrap_or_default().contains(FILES_DIRECTORY);
        check(
            !names_shipped_file,
            "this Job was created for a script whose files are not in the manifest: run the script again, or write a \
             manifest that contains them with `tminus run SCRIPT --dry-run`",
        )?;
    }
    // The container of `--warm-up` keeps its part of the load.
    let is_warm_up = items(&container["env"])
        .iter()
        .any(|it| it["name"] == WARM_UP_VARIABLE);
    for name in STALE_VARIABLES {
        if !(is_warm_up && name == LOAD_VARIABLE) {
            remove_items(container, "env", |variable| variable["name"] == name);
        }
    }
    // `run` changed `/opt/k6 run` to `AGENT_MOUNT -- /opt/k6 run`. Remove two words: the agent's path and `--`.
    for field in ["command", "args"] {
        if let Some(words) = container.get_mut(field).and_then(Value::as_array_mut)
            && let Some(position) = words.iter().position(|word| word == AGENT_MOUNT)
        {
            let end = words.len().min(position + 2);
            words.drain(position..end);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_job_that_was_run_becomes_what_its_user_wrote() {
        let token = json!({"name": "tminus-token"});
        let script = json!({"name": "script"});
        let variables = json!([{"name": "TMINUS_RUN"}, {"name": "TMINUS_NTP", "value": "a"}]);
        let container = json!({
            "name": "k6",
            "command": [AGENT_MOUNT, "--", "/opt/k6", "run"],
            "env": variables,
            "volumeMounts": [script, token],
        });
        let pod = json!({"initContainers": [{"name": UNPACKING}], "containers": [container], "volumes": [script, token]});
        let mut job = json!({"spec": {"template": {"spec": pod}}});
        undo_changes_of_run(&mut job).unwrap();
        let container = json!({
            "name": "k6",
            "command": ["/opt/k6", "run"],
            "env": [{"name": "TMINUS_NTP", "value": "a"}],
            "volumeMounts": [script],
        });
        let pod = json!({"initContainers": [], "containers": [container], "volumes": [script]});
        assert_eq!(job, json!({"spec": {"template": {"spec": pod}}}));
    }

    #[test]
    fn an_agent_in_the_image_stays() {
        let container = json!({"name": "k6", "env": [{"name": "TMINUS_RUN"}]});
        let mut job = json!({"spec": {"template": {"spec": {"containers": [container]}}}});
        let before = job.clone();
        undo_changes_of_run(&mut job).unwrap();
        assert_eq!(job, before);
    }
}
