//! The runners do not get this machine's environment, which may contain secrets. `-e NAME` passes one variable on. If
//! another would have made a difference to plain k6, `run` refuses or warns.

use std::collections::BTreeMap;
use std::env;
use std::ffi::OsString;

use bundle::{Effect, with_file_of_variable};
use model::{Error, check};
use program::guessed_k6::read_command;
use program::k6_command::is_false;
use program::{K6Command, warn_once};
use protocol::needed_variables::{NEEDED_VARIABLES, advice_to_pass, advice_to_unset};
use serde_json::json;

use crate::JobOptions;
use crate::manifest::lists::{append, items};
use crate::manifest::{Manifest, pod_spec, pod_spec_mut};

/// k6 reads its options from variables that begin with this.
pub const PREFIX_OF_OPTIONS: &str = "K6_";
/// These are often set for a whole machine or pipeline, and do not change the test.
const HARMLESS_OPTIONS: [&str; 2] = ["K6_NO_COLOR", "K6_VERSION"];
/// These set the load or an output, unless k6 gets one of the flags beside them.
const MAIN_OPTIONS: [(&str, &[&str]); 7] = [
    ("K6_CONFIG", &["config"]),
    ("K6_DURATION", LENGTH_FLAGS),
    ("K6_ITERATIONS", LENGTH_FLAGS),
    ("K6_OUT", &["out"]),
    ("K6_STAGES", LENGTH_FLAGS),
    ("K6_SUMMARY_EXPORT", &["summary-export"]),
    ("K6_VUS", &["vus"]),
];
/// This sets an output too, but has no flag of its own.
const DASHBOARD_EXPORT: &str = "K6_WEB_DASHBOARD_EXPORT";
/// Each of these makes k6 forget all other settings for a test's length.
const LENGTH_FLAGS: &[&str] = &["duration", "iterations", "stage"];
/// Each runner gets these from Kubernetes or from tminus.
const VARIABLES_OF_PODS: [&str; 2] = ["JOB_COMPLETION_INDEX", "K6_NO_USAGE_REPORT"];
const PREFIXES_OF_PODS: [&str; 4] = [
    "KUBERNETES_PORT",
    "KUBERNETES_SERVICE_HOST",
    "KUBERNETES_SERVICE_PORT",
    "TMINUS_",
];
/// Each shell or pipeline has these, so a script that reads one may not be meant to get it.
const SYSTEM_VARIABLES: [&str; 6] = ["CI", "HOME", "HOSTNAME", "PATH", "PWD", "USER"];
const PREFIXES_OF_PIPELINES: [&str; 3] = ["BUILD_", "CI_", "GITHUB_"];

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
pub fn variables_set_here(
    read_by_script: &BTreeMap<String, Effect>,
    k6: &K6Command,
) -> BTreeMap<String, Effect> {
    let flags = k6.values("env");
    let has_flag = |name: &str| {
        flags
            .iter()
            .any(|flag| flag.split('=').next() == Some(name))
    };
    env::vars_os()
        // Pipelines pass a blank parameter as an empty variable.
        .filter(|(_name, value)| !value.is_empty())
        .map(|(name, _value)| name.to_string_lossy().into_owned())
        .filter(|name| !has_flag(name))
        .filter_map(|name| Some((name.clone(), effect_of(&name, read_by_script, k6)?)))
        .collect()
}

/// `None` if the test is the same without this variable.
fn effect_of(
    name: &str,
    read_by_script: &BTreeMap<String, Effect>,
    k6: &K6Command,
) -> Option<Effect> {
    let is_set_in_pods = VARIABLES_OF_PODS.contains(&name)
        || PREFIXES_OF_PODS
            .iter()
            .any(|prefix| name.starts_with(prefix));
    let is_set_everywhere = SYSTEM_VARIABLES.contains(&name)
        || PREFIXES_OF_PIPELINES
            .iter()
            .any(|prefix| name.starts_with(prefix));
    let is_option = name.starts_with(PREFIX_OF_OPTIONS) && !HARMLESS_OPTIONS.contains(&name);
    let script_sees_shell = k6.switch("include-system-env-vars") != Some(false);
    let on_script = read_by_script
        .get(name)
        .copied()
        .filter(|_| script_sees_shell);
    if is_set_in_pods {
        None
    } else if let Some(is_overridden) = is_main_option_overridden(name, k6) {
        if is_overridden {
            on_script.map(|_| Effect::Possible)
        } else {
            Some(Effect::Certain)
        }
    } else if is_set_everywhere {
        on_script.map(|_| Effect::Possible)
    } else {
        on_script.or(is_option.then_some(Effect::Possible))
    }
}

/// Whether the command makes k6 ignore a variable that sets the load or an output. `None` for any other variable.
fn is_main_option_overridden(name: &str, k6: &K6Command) -> Option<bool> {
    if name == DASHBOARD_EXPORT {
        return Some(ignores_dashboard_export(k6));
    }
    let (_option, flags) = MAIN_OPTIONS
        .iter()
        .find(|(option, _flags)| *option == name)?;
    Some(k6.flag_names().any(|flag| flags.contains(&flag)))
}

/// Whether `--out web-dashboard` names its own export, or the user has switched the dashboard off.
fn ignores_dashboard_export(k6: &K6Command) -> bool {
    let outputs = k6.values("out");
    if let Some(dashboard) = outputs
        .iter()
        .find(|output| output.starts_with("web-dashboard"))
    {
        return dashboard.contains("export=");
    }
    let mut last_to_first = k6.values("env").into_iter().rev();
    match last_to_first.find_map(|variable| variable.strip_prefix("K6_WEB_DASHBOARD=")) {
        Some(value) => is_false(value),
        None => k6.switch("web-dashboard") == Some(false),
    }
}

impl Manifest {
    /// Fails if the runners would run another test than plain k6 does here, and warns if they might. Call this after
    /// `--pod` has had its chance to set variables.
    pub fn check_variables_left_here(&mut self, options: &JobOptions) -> Result<(), Error> {
        let container = &pod_spec(&self.job)["containers"][0];
        let mut needed = Vec::new();
        let mut doubtful = Vec::new();
        for (name, effect) in &self.variables_set_here {
            if items(&container["env"])
                .iter()
                .any(|variable| variable["name"] == **name)
            {
                continue;
            }
            // The user may edit a printed manifest.
            if *effect == Effect::Certain && !options.dry_run {
                needed.push(name.as_str());
            } else {
                doubtful.push(name.as_str());
            }
        }
        for &name in &needed {
            let value = env::var(name).unwrap_or_default();
            if let Some(refusal) = self.refusal_of_output(name, &value, options)? {
                // To pass this variable on would not help.
                let advice = advice_to_unset(&[name]);
                return Err(Error::Usage(format!("{name} is set here, but {refusal}\n{advice}")));
            }
        }
        if !doubtful.is_empty() {
            warn_once(advice_to_pass(&doubtful));
        }
        if needed.is_empty() {
            return Ok(());
        }
        let may_get_more = !items(&container["envFrom"]).is_empty();
        check(
            may_get_more,
            format!("{}\n{}", advice_to_pass(&needed), advice_to_unset(&needed)),
        )?;
        // Only a pod knows the variables of its `envFrom`, so its agent checks.
        let names = json!({"name": NEEDED_VARIABLES, "value": needed.join(",")});
        append(&mut pod_spec_mut(&mut self.job)["containers"][0]["env"], names);
        Ok(())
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

#[cfg(test)]
mod tests {
    use super::Effect::{Certain, Possible};
    use super::*;

    fn command(flags: &str) -> K6Command {
        let line = format!("k6 run a.js {flags}");
        read_command(line.split_whitespace().map(OsString::from).collect())
    }

    #[test]
    fn a_flag_overrides_a_variable_that_sets_the_load_or_an_output() {
        for (name, flags, expected) in [
            ("K6_VUS", "-u 2", None),
            ("K6_VUS", "--duration 1s", Some(Certain)),
            ("K6_DURATION", "--iterations=2", None),
            ("K6_DURATION", "--vus 2", Some(Certain)),
            ("K6_STAGES", "-s 1s:2", None),
            ("K6_CONFIG", "-c a.json", None),
            ("K6_OUT", "-o cloud", None),
            ("K6_OUT", "--summary-export a.json", Some(Certain)),
            ("K6_SUMMARY_EXPORT", "--summary-export a.json", None),
            ("K6_SUMMARY_EXPORT", "-o cloud", Some(Certain)),
            (DASHBOARD_EXPORT, "-o web-dashboard=port=-1&export=a.html", None),
            (DASHBOARD_EXPORT, "-e K6_WEB_DASHBOARD=false", None),
            (DASHBOARD_EXPORT, "-e K6_WEB_DASHBOARD=false -o web-dashboard", Some(Certain)),
            (DASHBOARD_EXPORT, "-o cloud", Some(Certain)),
            ("K6_VUS", "--include-system-env-vars=false", Some(Certain)),
        ] {
            assert_eq!(
                effect_of(name, &BTreeMap::new(), &command(flags)),
                expected,
                "{name} {flags}"
            );
        }
    }

    #[test]
    fn only_a_variable_that_someone_has_set_for_the_test_has_a_certain_effect() {
        for (name, on_script, expected) in [
            ("LIMIT", Some(Certain), Some(Certain)),
            ("LIMIT", Some(Possible), Some(Possible)),
            ("LIMIT", None, None),
            ("K6_VUS", None, Some(Certain)),
            ("K6_USER_AGENT", None, Some(Possible)),
            ("K6_SHOP", Some(Certain), Some(Certain)),
            ("K6_NO_COLOR", None, None),
            ("USER", Some(Certain), Some(Possible)),
            ("CI_COMMIT_SHA", Some(Certain), Some(Possible)),
            ("CI_COMMIT_SHA", None, None),
            ("CITY", Some(Certain), Some(Certain)),
            ("TMINUS_RUNNERS", Some(Certain), None),
            ("K6_NO_USAGE_REPORT", Some(Certain), None),
            ("KUBERNETES_SERVICE_HOST", Some(Certain), None),
            ("KUBERNETES_NAMESPACE", Some(Certain), Some(Certain)),
        ] {
            let read_by_script = on_script
                .map(|effect| (name.to_owned(), effect))
                .into_iter()
                .collect();
            assert_eq!(
                effect_of(name, &read_by_script, &command("")),
                expected,
                "{name} {on_script:?}"
            );
        }
    }
}
