//! `--warm-up`: a copy of the main test's container becomes the last init container, which makes it a warm-up stage.

use model::{Error, check};
use program::guessed_k6::change_for_warm_up;
use protocol::{StageSettings, WARM_UP};
use serde_json::json;

use super::prepare::{apply_settings, override_variable};
use crate::JobOptions;
use crate::job_objects;
use crate::manifest::Manifest;
use crate::manifest::input::stage_containers::find_stages;
use crate::manifest::lists::append;

impl Manifest {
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

        let pod = &mut self.job["spec"]["template"]["spec"];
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
        let change = change_for_warm_up(&main_test.container.command().words);
        if let Some((position, word)) = change.map_err(|why| Error::Usage(why.to_owned()))? {
            let (field, index) = main_test.container.place_of_word(position);
            container[field][index] = json!(word);
        }
        override_variable(&mut container, &json!({"name": "TMINUS_STAGE", "value": WARM_UP}));
        apply_settings(&mut container, settings);
        append(&mut pod["initContainers"], container);
        Ok(())
    }
}
