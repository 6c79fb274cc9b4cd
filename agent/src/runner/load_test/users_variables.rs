//! Makes the option `-e` of `tminus` work like k6's own flag `-e`.
//!
//! The values are in the environment, where other users of the machine cannot see them. They become flags only if the
//! script would not get them otherwise.

use std::env;

use program::K6Command;
use program::k6_command::NAMES_OF_ENV_FLAGS;

/// `overrides_command`: whether these variables count more than the command's own `-e`, as they do for a manifest.
pub fn with_users_variables(k6: K6Command, overrides_command: bool) -> K6Command {
    // A program before k6, such as `sudo` or `env -i`, may clear the environment.
    let is_started_directly = k6.program == 0;
    let sees_environment =
        is_started_directly && k6.switch("include-system-env-vars") != Some(false);
    let names = env::var(NAMES_OF_ENV_FLAGS).unwrap_or_default();
    let own_flags = k6.values("env");
    let own_names: Vec<_> = own_flags
        .iter()
        .filter_map(|flag| flag.split('=').next())
        .collect();
    let needs_flag = |name: &&str| {
        if own_names.contains(name) {
            overrides_command
        } else {
            !sees_environment
        }
    };
    let variables: Vec<_> = names
        .split(',')
        .filter(|name| is_accepted_by_k6(name) && needs_flag(name))
        .filter_map(|name| Some((name, env::var(name).ok()?)))
        .collect();
    k6.with_env_flags(&variables)
}

fn is_accepted_by_k6(name: &str) -> bool {
    let begins_well = name.starts_with(|char: char| char.is_ascii_alphabetic() || char == '_');
    begins_well
        && name
            .chars()
            .all(|char| char.is_ascii_alphanumeric() || char == '_')
}
