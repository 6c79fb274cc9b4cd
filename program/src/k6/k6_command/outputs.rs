//! The k6 outputs that the user set in an environment variable or in k6's config file.

use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;

use super::K6Command;
use crate::decode;

/// Which config file k6 reads if the user names none. Its path changed in 2025.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DefaultConfig {
    /// Up to v0.57.
    Old,
    NewOrElseOld,
    /// Since v2.0.
    New,
}

/// Reads the user's config file. Empty if there is none.
fn read_config(k6: &K6Command, directory: &Path, default: DefaultConfig) -> Vec<u8> {
    let new_file = directory.join(config_directory()).join("k6/config.json");
    let old_file = directory
        .join(config_directory())
        .join("loadimpact/k6/config.json");
    // `setting` reads the flag `--config`, or else the environment variable `K6_CONFIG`.
    let content = match (k6.setting("config"), default) {
        (Some(path), _) => fs::read(directory.join(path)),
        (None, DefaultConfig::Old) => fs::read(old_file),
        (None, DefaultConfig::NewOrElseOld) => {
            fs::read(new_file).or_else(|_no_file| fs::read(old_file))
        }
        (None, DefaultConfig::New) => fs::read(new_file),
    };
    content.unwrap_or_default()
}

/// The outputs in the content of a config file. There are none if it is not valid JSON.
pub fn outputs_in_config(content: &[u8]) -> Vec<String> {
    let config: Value = serde_json::from_str(&decode(content).text).unwrap_or_default();
    let outputs = config["out"].as_array().into_iter().flatten();
    outputs
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}

/// Where k6 looks for its config file: usually in `~/.config`.
fn config_directory() -> PathBuf {
    let directory = match env::var_os("XDG_CONFIG_HOME") {
        Some(directory) if !directory.is_empty() => PathBuf::from(directory),
        _ => PathBuf::from(env::var_os("HOME").unwrap_or_default()).join(".config"),
    };
    // If that path is relative, k6 uses `.config` in the working directory instead.
    if directory.is_absolute() { directory } else { ".config".into() }
}

/// The outputs that the user set without an `--out` flag, such as `json=samples.json`. k6 takes them from the first of
/// these that is set: `-e K6_OUT=…`, the environment variable `K6_OUT`, the config file.
///
/// `directory`: where k6 runs.
pub fn outputs_without_flag(
    k6: &K6Command,
    directory: &Path,
    default: DefaultConfig,
) -> Vec<String> {
    let has_flag = !k6.values("out").is_empty();
    if has_flag {
        // An `--out` flag makes k6 ignore all three.
        return Vec::new();
    }
    let mut outputs = Vec::new();
    // There is no `--out` flag at this point, so `setting` reads the environment variable.
    let k6_out = k6_out_in_env_flags(k6).or(k6.setting("out"));
    if let Some(list) = k6_out {
        outputs.extend(list.split(',').map(str::to_owned));
    } else {
        outputs.extend(outputs_in_config(&read_config(k6, directory, default)));
    }
    outputs.retain(|output| !output.is_empty());
    outputs
}

/// The value of `-e K6_OUT=…`. If there are several, the last one counts.
fn k6_out_in_env_flags(k6: &K6Command) -> Option<String> {
    let mut last_to_first = k6.values("env").into_iter().rev();
    let value = last_to_first.find_map(|variable| variable.strip_prefix("K6_OUT="))?;
    Some(value.to_owned())
}
