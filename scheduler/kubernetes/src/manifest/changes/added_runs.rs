//! Changes a Job for the runs that tminus adds: `--warm-up`, and the trials of `--find-limit`.

use model::{Error, check};
use program::guessed_k6::AddedRun;
use program::warn_once;
use protocol::{LoadPart, StageSettings, WARM_UP};
use serde_json::{Value, json};

use super::prepare::{apply_settings, override_variable, remove_restart_policy};
use crate::JobOptions;
use crate::job_objects::{self, PodContainer};
use crate::manifest::input::stage_containers::find_stages;
use crate::manifest::lists::{insert, items_mut};
use crate::manifest::{Manifest, pod_spec_mut};

impl Manifest {
    /// A copy of the main test's container becomes the init container before it, which makes it a warm-up stage.
    pub fn add_warm_up(
        &mut self,
        options: &JobOptions,
        settings: &StageSettings,
    ) -> Result<(), Error> {
        let job = self.typed_job()?;
        let containers = job_objects::containers_of_job(&job);
        let is_name_free = containers
            .iter()
            .all(|container| container.spec.name != WARM_UP);
        check(
            is_name_free,
            format!("the Job has a container {WARM_UP} already: leave out --warm-up"),
        )?;
        let stages = find_stages(containers, &options.stages)?;
        let main_test = stages.last().expect("there is at least one");

        let pod = pod_spec_mut(&mut self.job);
        let original = pod.pointer(&main_test.container.json_pointer());
        let mut container = original.expect("the copy has the same containers").clone();
        container["name"] = json!(WARM_UP);
        if let Some(fields) = container.as_object_mut() {
            // An init container must not have these, and a port's name must be unique in its pod.
            for field in [
                "lifecycle",
                "livenessProbe",
                "readinessProbe",
                "startupProbe",
                "resizePolicy",
                "ports",
            ] {
                fields.remove(field);
            }
        }
        // With `Always`, the copy would be a sidecar.
        remove_restart_policy(&mut container);
        end_after_k6(AddedRun::WarmUp, &main_test.container, &mut container)?;
        override_variable(&mut container, &json!({"name": "TMINUS_STAGE", "value": WARM_UP}));
        apply_settings(&mut container, settings);
        let init_containers = items_mut(pod, "initContainers").iter();
        let position = init_containers
            .take_while(|other| other["name"] != main_test.container.spec.name)
            .count();
        insert(&mut pod["initContainers"], position, [container]);
        Ok(())
    }

    /// Keeps a trial with this part of the load from running what follows the main test, or warns.
    pub fn end_trial_after_k6(
        &mut self,
        options: &JobOptions,
        load: LoadPart,
    ) -> Result<(), Error> {
        let job = self.typed_job()?;
        let stages = find_stages(job_objects::containers_of_job(&job), &options.stages)?;
        let main_test = &stages.last().expect("there is at least one").container;
        let pod = pod_spec_mut(&mut self.job);
        if main_test.is_init {
            warn_once(AddedRun::Trial.warning_of_later_steps());
            let all = job_objects::containers_of_job(&job);
            for container in all
                .iter()
                .skip_while(|other| other.spec.name != main_test.spec.name)
            {
                let json = pod
                    .pointer_mut(&container.json_pointer())
                    .expect("the copy has the same containers");
                apply_settings(
                    json,
                    &StageSettings { load: Some(load), ..StageSettings::default() },
                );
            }
        }
        let json = pod
            .pointer_mut(&main_test.json_pointer())
            .expect("the copy has the same containers");
        end_after_k6(AddedRun::Trial, main_test, json)
    }
}

/// `json`: the container in the manifest, or a copy of it.
fn end_after_k6(run: AddedRun, container: &PodContainer, json: &mut Value) -> Result<(), Error> {
    let change = run.change_command(&container.command().words);
    if let Some((position, word)) = change.map_err(|why| Error::Usage(why.to_owned()))? {
        let (field, index) = container.place_of_word(position);
        json[field][index] = json!(word);
    }
    Ok(())
}
