//! The runners do not get this machine's environment, which may contain secrets. `-e NAME` passes one variable on, and
//! a warning names those that would have made a difference to plain k6.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::ffi::OsString;

use bundle::with_file_of_variable;
use program::guessed_k6::read_command;
use program::{K6Command, warn_once};

use crate::JobOptions;
use crate::manifest::{Manifest, pod_spec};

/// k6 reads its options from variables that begin with this.
const PREFIX_OF_OPTIONS: &str = "K6_";
/// These are often set for a whole machine or pipeline, and do not change the test.
const HARMLESS_OPTIONS: [&str; 3] = ["K6_NO_COLOR", "K6_NO_USAGE_REPORT", "K6_VERSION"];

/// k6's flags for `-e NAME=VALUE`.
pub fn env_flags(options: &JobOptions) -> Vec<String> {
    let with_value = options.env.iter().filter(|variable| variable.contains('='));
    with_value
        .map(|variable| format!("--env={variable}"))
        .collect()
}

/// The variables of `-e NAME`, with their values on this machine.
pub fn passed_variables(options: &JobOptions) -> Vec<(&str, String)> {
    let mut passed = BTreeMap::new();
    for variable in &options.env {
        if let Some((name, _value)) = variable.split_once('=') {
            // The last option for a name counts.
            passed.remove(name);
        } else if let Ok(value) = env::var(variable) {
            passed.insert(variable.as_str(), value);
        } else {
            warn_once(format!(
                "-e {variable} has no effect, because that variable is not set here"
            ));
        }
    }
    passed.into_iter().collect()
}

/// Adds the user's flags for k6 to a command, and those that replace passed variables such as `K6_CONFIG`.
pub fn with_users_flags(mut words: Vec<OsString>, options: &JobOptions) -> K6Command {
    words.extend(env_flags(options).into_iter().map(OsString::from));
    words.extend(options.k6.iter().map(OsString::from));
    let mut k6 = read_command(words);
    for (name, value) in passed_variables(options) {
        if name.starts_with(PREFIX_OF_OPTIONS) {
            k6 = with_file_of_variable(k6, name, &value);
        }
    }
    k6
}

/// The variables of this process that the script or k6 would read, and that the command does not set.
pub fn variables_set_here(read_by_script: &BTreeSet<String>, k6: &K6Command) -> Vec<String> {
    let flags = k6.values("env");
    let has_flag = |name: &str| {
        flags
            .iter()
            .any(|flag| flag.split('=').next() == Some(name))
    };
    let mut names: Vec<_> = env::vars_os()
        .map(|(name, _value)| name.to_string_lossy().into_owned())
        .filter(|name| {
            let is_option =
                name.starts_with(PREFIX_OF_OPTIONS) && !HARMLESS_OPTIONS.contains(&name.as_str());
            // The agent sets `TMINUS_…` itself.
            let is_for_script = read_by_script.contains(name) && !name.starts_with("TMINUS_");
            (is_option || is_for_script) && !has_flag(name)
        })
        .collect();
    names.sort();
    names
}

impl Manifest {
    /// Call this after `--pod` has had its chance to set variables.
    pub fn warn_of_variables_left_here(&self) {
        let container = &pod_spec(&self.job)["containers"][0];
        let in_container = container["env"].as_array().map_or(&[][..], Vec::as_slice);
        let mut names = self.variables_set_here.clone();
        names.retain(|name| {
            !in_container
                .iter()
                .any(|variable| variable["name"] == **name)
        });
        if !names.is_empty() {
            warn_once(format!(
                "the runners do not get these variables, which are set here, and which the test reads: {}. To pass them \
                 on: -e {}",
                names.join(", "),
                names.join(" -e ")
            ));
        }
    }
}

/// Escapes a text for a container's arguments and variables, where Kubernetes replaces `$(NAME)` with a variable, and
/// `$$` with `$`. Only [`POD_NAME`] is left for Kubernetes to replace.
pub fn escape(text: &str) -> String {
    let parts: Vec<_> = text
        .split(POD_NAME)
        .map(|part| part.replace('$', "$$"))
        .collect();
    parts.join(POD_NAME)
}

/// Stands for the pod's name in the user's flags for k6, so that each runner can write a file of its own.
pub const POD_NAME: &str = "$(HOSTNAME)";
