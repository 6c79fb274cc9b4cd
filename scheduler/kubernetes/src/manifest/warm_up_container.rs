//! `--warm-up`: a copy of the main test's container becomes the last init container, which makes it a warm-up stage.

use std::path::Path;

use model::{Error, check};
use program::guessed_k6::k6_in_shell;
use protocol::{StageSettings, WARM_UP};
use serde_json::{Value, json};

use super::Manifest;
use super::lists::append;
use super::prepare::{apply_settings, override_variable};
use super::stage_containers::find_stages;
use crate::JobOptions;
use crate::job_objects::{self, PodContainer};

/// Makes `k6 run` replace the shell, so that the steps after it, such as `&& ./release`, follow only the main test.
const END_WITH_K6: &str =
    r#"k6() { if [ "$1" = run ]; then exec k6 "$@"; else command k6 "$@"; fi; }; "#;
const SHELLS: [&str; 5] = ["sh", "ash", "bash", "dash", "zsh"];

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
        end_shell_with_k6(&main_test.container, &mut container);
        override_variable(&mut container, &json!({"name": "TMINUS_STAGE", "value": WARM_UP}));
        apply_settings(&mut container, settings);
        append(&mut pod["initContainers"], container);
        Ok(())
    }
}

/// `json`: the copy of `original`. It stays as it is unless it is a shell with a line that starts k6.
fn end_shell_with_k6(original: &PodContainer, json: &mut Value) {
    let mut is_after_shell = false;
    for (position, word) in original.command().words.iter().enumerate() {
        let text = word.to_string_lossy();
        if is_after_shell && !k6_in_shell(&text).is_empty() {
            let (field, index) = original.place_of_word(position);
            json[field][index] = json!(format!("{END_WITH_K6}{text}"));
            return;
        }
        is_after_shell |= SHELLS.iter().any(|shell| Path::new(word).ends_with(shell));
    }
}
