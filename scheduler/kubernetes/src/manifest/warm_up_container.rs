//! `--warm-up`: a copy of the main test's container becomes the last init container, which makes it a warm-up stage.

use model::{Error, check};
use protocol::WARM_UP;
use serde_json::json;

use super::Manifest;
use super::lists::append;
use super::prepare::override_variable;
use super::stage_containers::find_stages;
use crate::{JobOptions, job_objects};

impl Manifest {
    /// `agent_variables`: tell the agent how to warm up.
    pub fn add_warm_up(
        &mut self,
        options: &JobOptions,
        agent_variables: &[(&str, String)],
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
        override_variable(&mut container, &json!({"name": "TMINUS_STAGE", "value": WARM_UP}));
        for (name, value) in agent_variables {
            override_variable(&mut container, &json!({"name": name, "value": value}));
        }
        append(&mut pod["initContainers"], container);
        Ok(())
    }
}
