//! Rejects a manifest in `run SCRIPT`, and a script in `run -f MANIFEST`, and says what to type instead. Otherwise, k6
//! or the YAML parser would complain about the file's first lines.

use std::path::Path;

use model::{Error, check};
use program::read_text;

const EXTENSIONS_OF_MANIFESTS: [&str; 3] = ["yaml", "yml", "json"];
/// `k6 archive` packs a script into a file with the extension `tar`.
const EXTENSIONS_OF_SCRIPTS: [&str; 5] = ["js", "mjs", "cjs", "ts", "tar"];

/// Fails if the user names a manifest, a directory or `-` (standard input) instead of a script.
pub fn refuse_manifest(script: &Path) -> Result<(), Error> {
    let name = script.display();
    check(
        script != "-",
        "a script must be a file. For a manifest on standard input: `run -f -`",
    )?;
    check(
        !script.is_dir(),
        format!("{name} is a directory: to run the manifest in it, `run -f {name}`"),
    )?;
    check(!is_manifest(script), format!("{name} is a manifest: `run -f {name}`"))
}

/// Fails if the user names a script instead of a manifest.
pub fn refuse_script(manifest: &Path) -> Result<(), Error> {
    let name = manifest.display();
    let is_script = has_extension(manifest, &EXTENSIONS_OF_SCRIPTS);
    check(!is_script, format!("{name} is a script: `run {name}`, without -f"))
}

fn is_manifest(file: &Path) -> bool {
    if has_extension(file, &EXTENSIONS_OF_MANIFESTS) {
        return true;
    }
    if has_extension(file, &EXTENSIONS_OF_SCRIPTS) {
        // Skip the search below: a script that tests Kubernetes itself may contain a manifest in a string.
        return false;
    }
    // If the file cannot be read, the code that reads the script reports why.
    let text = read_text(file).unwrap_or_default();
    text.lines().any(|line| line.starts_with("apiVersion:"))
}

fn has_extension(file: &Path, extensions: &[&str]) -> bool {
    let Some(extension) = file.extension() else {
        return false;
    };
    extensions
        .iter()
        .any(|known| extension.eq_ignore_ascii_case(known))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn a_manifest_and_a_script_are_told_apart() {
        let directory = tempfile::tempdir().unwrap();
        let script = "export default function () {}";
        let job = "# A load test\napiVersion: batch/v1\nkind: Job\n";
        for (name, content, is_manifest, is_script) in [
            ("load.js", script, false, true),
            ("load.TS", script, false, true),
            ("manifest-inside.js", job, false, true),
            ("load", script, false, false),
            ("job.yaml", job, true, false),
            ("job.yml", job, true, false),
            ("job.json", "{}", true, false),
            ("job.yaml.filled", job, true, false),
        ] {
            let path = directory.path().join(name);
            fs::write(&path, content).unwrap();
            assert_eq!(refuse_manifest(&path).is_err(), is_manifest, "{name}");
            assert_eq!(refuse_script(&path).is_err(), is_script, "{name}");
        }
        let error = refuse_manifest(directory.path()).unwrap_err();
        assert!(error.to_string().contains("run -f"), "{error}");
        // The code that reads the script reports that the file does not exist.
        assert!(refuse_manifest(Path::new("missing.js")).is_ok());
    }
}
