//! Reads the code in an archive from `k6 archive`.

use std::collections::{BTreeMap, HashMap};
use std::env;
use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use oxc_span::SourceType;
use serde_json::Value;

use crate::parsed_code::env_helpers::Helpers;
use crate::parsed_code::module::Module;
use crate::parsed_code::read_variables::{Effect, variables_of};

/// The environment variables that an archive's script may read. It leaves out those that the archive itself gives the
/// same value as they have here, after `k6 archive -e TARGET=$TARGET`.
///
/// As for a script, modules from URLs are not searched. They are in the directory `https`.
pub fn variables_of_archive(archive: &Path) -> io::Result<BTreeMap<String, Effect>> {
    let mut metadata = Value::Null;
    let mut script = String::new();
    let mut modules = Vec::new();
    for entry in tar::Archive::new(File::open(archive)?).entries_with_seek()? {
        let entry = entry?;
        let path = entry.path()?.into_owned();
        if path == Path::new("metadata.json") {
            metadata = serde_json::from_str(&text_of(entry)?)?;
        } else if path == Path::new("data") {
            script = text_of(entry)?;
        } else if path.starts_with("file")
            && let Ok(language) = SourceType::from_path(&path)
        {
            modules.push(read_module(&path, language, &text_of(entry)?));
        }
    }
    let script_path = PathBuf::from(metadata["filename"].as_str().unwrap_or_default());
    let language = SourceType::from_path(&script_path).unwrap_or(SourceType::mjs());
    modules.push(read_module(&script_path, language, &script));

    let mut variables = variables_of(&modules);
    if let Some(archived_values) = metadata["env"].as_object() {
        for (name, value) in archived_values {
            if env::var(name).is_ok_and(|value_here| *value == value_here) {
                variables.remove(name);
            }
        }
    }
    Ok(variables)
}

fn read_module(file: &Path, language: SourceType, code: &str) -> Module {
    // The values of `-e` only decide which files are needed, and an archive has all of them.
    Module::new(file, language, code, &HashMap::new(), &Helpers::default())
}

fn text_of(mut entry: impl Read) -> io::Result<String> {
    let mut content = Vec::new();
    entry.read_to_end(&mut content)?;
    Ok(String::from_utf8_lossy(&content).into_owned())
}
