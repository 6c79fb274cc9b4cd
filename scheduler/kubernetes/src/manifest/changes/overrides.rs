//! Applies the user's command-line options to the containers that run k6. They override the manifest.

use bundle::secret_source_files;
use model::Error;
use program::guessed_k6::runs_k6_itself;
use program::k6_command::{ADDED_FLAGS, NAMES_OF_ENV_FLAGS};
use protocol::StageName;
use protocol::StageSettings;
use serde_json::{Value, json};

use super::prepare::override_variable;
use super::resources::change_resources;
use super::variables::{env_flags, escape, passed_variables, with_users_flags};
use crate::job_objects::PodContainer;
use crate::manifest::input::stage_containers::find_stages;
use crate::manifest::lists::{append, insert};
use crate::manifest::{Manifest, pod_spec_mut};
use crate::{JobOptions, job_objects};

impl Manifest {
    /// Applies options such as `--image`, `-e` and k6's flags to each test stage: the warm-ups and the main test.
    pub fn add_user_options(&mut self, options: &JobOptions) -> Result<(), Error> {
        let variables = variables_from_options(options);
        for (name, value) in passed_variables(options) {
            self.passed_values
                .insert(name.to_owned(), value.into_bytes());
        }
        let is_job_for_script = !options.scripts.is_empty();
        let mut flags_of_main_test = options.k6.clone();
        if !is_job_for_script && !self.mounted_secret_files().is_empty() {
            // `--dry-run` has printed this Job with its `--secret-source`. Only the files are missing.
            let k6 = with_users_flags(vec!["k6".into(), "run".into()], options);
            self.add_secret_files(&secret_source_files(&k6)?)?;
            flags_of_main_test = without_secret_sources(&options.k6);
        }
        // Find the containers that run k6 in a typed copy of the Job, and change them in the Job's JSON.
        let job = self.typed_job()?;
        let stages = find_stages(job_objects::containers_of_job(&job), &options.stages)?;
        let pod = pod_spec_mut(&mut self.job);
        for stage in &stages {
            let container = pod
                .pointer_mut(&stage.container.json_pointer())
                .expect("the typed Job has the same containers");
            for variable in &variables {
                override_variable(container, variable);
            }
            if is_job_for_script {
                // This program created the Job, and has already built the options below into it.
                continue;
            }
            if let Some(image) = &options.image {
                container["image"] = json!(image);
            }
            if !options.requests.is_empty() || !options.limits.is_empty() {
                change_resources(&mut container["resources"], options);
            }
            // The values of `-e NAME=VALUE` become flags for k6, not environment variables of the container.
            let mut flags = env_flags(options);
            // Flags such as `--duration` are for the main test. Warm-ups, which run in init containers, have their own.
            if !stage.container.is_init || stage.name == StageName::main() {
                flags.extend_from_slice(&flags_of_main_test);
            }
            add_flags_for_k6(&stage.container, container, flags);
        }
        Ok(())
    }
}

/// The options that the agent or k6 reads from its environment.
fn variables_from_options(options: &JobOptions) -> Vec<Value> {
    let passed = passed_variables(options);
    let mut variables: Vec<_> = passed
        .iter()
        .map(|(name, value)| json!({"name": name, "value": escape(value)}))
        .collect();
    if !passed.is_empty() {
        let names: Vec<_> = passed.iter().map(|(name, _value)| *name).collect();
        variables.push(json!({"name": NAMES_OF_ENV_FLAGS, "value": names.join(",")}));
    }
    let settings =
        StageSettings { split: options.split, setup: options.setup, ..StageSettings::default() };
    for (name, value) in settings.variables() {
        variables.push(json!({"name": name, "value": value}));
    }
    if let Some(servers) = &options.ntp {
        variables.push(json!({"name": "TMINUS_NTP", "value": servers}));
    }
    if options.bundle.no_extensions {
        // k6 v1.1 and older ignore this variable, but they download no extensions by default.
        variables.push(json!({"name": "K6_AUTO_EXTENSION_RESOLUTION", "value": "false"}));
    }
    variables
}

fn without_secret_sources(flags: &[String]) -> Vec<String> {
    let mut kept = Vec::new();
    let mut words = flags.iter();
    while let Some(word) = words.next() {
        if word == "--secret-source" {
            let _value = words.next();
        } else if !word.starts_with("--secret-source=") {
            kept.push(word.clone());
        }
    }
    kept
}

/// Passes more flags to a container's k6. `json`: the same container in the manifest, which is changed.
fn add_flags_for_k6(container: &PodContainer, json: &mut Value, flags: Vec<String>) {
    if flags.is_empty() {
        return;
    }
    let command = container.command();
    if !runs_k6_itself(&command) {
        // A shell, the image or a program such as `npm` starts k6, so k6's arguments are unknown here. The agent, which
        // is started in place of k6, reads the flags from an environment variable and adds them.
        let flags_as_json = json!(flags).to_string();
        append(&mut json["env"], json!({"name": ADDED_FLAGS, "value": escape(&flags_as_json)}));
        return;
    }
    // The field is `command` or `args`, whichever contains k6's last flag.
    let (field, position) = container.place_of_word(command.position_for_flags());
    let escaped_flags = flags.iter().map(|flag| json!(escape(flag)));
    insert(&mut json[field], position, escaped_flags);
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::PodSpec;

    use super::*;

    #[test]
    fn kubernetes_replaces_only_the_name_of_the_pod() {
        assert_eq!(escape("$5 $(HOME) $(HOSTNAME).json"), "$$5 $$(HOME) $(HOSTNAME).json");
    }

    #[test]
    fn flags_reach_k6_however_it_is_started() {
        let in_variable = json!([{"name": ADDED_FLAGS, "value": r#"["--vus","$$3"]"#}]);
        for (container, field, expected) in [
            (json!({"args": ["run", "a.js"]}), "args", json!(["run", "a.js", "--vus", "$$3"])),
            (
                json!({"command": ["k6", "run", "a.js"]}),
                "command",
                json!(["k6", "run", "a.js", "--vus", "$$3"]),
            ),
            (
                json!({"command": ["k6"], "args": ["run", "a.js"]}),
                "args",
                json!(["run", "a.js", "--vus", "$$3"]),
            ),
            (
                json!({"command": ["tini", "--"], "args": ["k6", "run", "--", "a.js"]}),
                "args",
                json!(["k6", "run", "--vus", "$$3", "--", "a.js"]),
            ),
            (
                json!({"command": ["tini", "--", "k6", "run", "a.js"]}),
                "command",
                json!(["tini", "--", "k6", "run", "a.js", "--vus", "$$3"]),
            ),
            (json!({"command": ["npm", "run", "k6"]}), "env", in_variable.clone()),
            (json!({"command": ["sh", "-c", "k6 run a.js"]}), "env", in_variable.clone()),
            (json!({}), "env", in_variable),
        ] {
            let mut container = container;
            container["name"] = json!("k6");
            let pod = json!({"containers": [container]});
            let pod: PodSpec = serde_json::from_value(pod).unwrap();
            let flags = vec!["--vus".to_owned(), "$3".to_owned()];
            add_flags_for_k6(&job_objects::containers(&pod)[0], &mut container, flags);
            assert_eq!(container[field], expected, "{container}");
        }
    }
}
