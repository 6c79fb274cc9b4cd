//! The k6 outputs that the user set in an environment variable or in k6's config file.

use std::path::{Path, PathBuf};
use std::{env, fs};

use serde_json::Value;

use super::K6Command;

/// Reads the user's config file. Null if there is none, or if it is not valid JSON.
fn read_config(k6: &K6Command, directory: &Path) -> Value {
    // k6 v1 falls back to the path that k6 used before 2025.
    let old_file = config_directory().join("loadimpact/k6/config.json");
    let content = fs::read(directory.join(config_file(k6))).or_else(|_no_file| fs::read(old_file));
    let Ok(json) = content else {
        return Value::Null;
    };
    serde_json::from_slice(&json).unwrap_or_default()
}

/// The path of the user's config file, which may not exist.
fn config_file(k6: &K6Command) -> PathBuf {
    // This reads the flag `--config`, or else the environment variable `K6_CONFIG`.
    match k6.setting("config") {
        Some(path) => path.into(),
        None => config_directory().join("k6/config.json"),
    }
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
pub fn outputs_without_flag(k6: &K6Command, directory: &Path) -> Vec<String> {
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
    } else if let Some(outputs_in_file) = read_config(k6, directory)["out"].as_array() {
        let texts = outputs_in_file.iter().filter_map(Value::as_str);
        outputs.extend(texts.map(str::to_owned));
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
