//! Where the script of a TestRun is, and the command that runs it.

use model::{Error, check};
use serde_json::{Value, json};

use super::fields::{ScriptSource, Spec};

/// Where k6-operator mounts the script's directory, unless the TestRun specifies another one.
const DEFAULT_DIRECTORY: &str = "/test";
const DEFAULT_FILE: &str = "test.js";
/// k6-operator's name for the volume with the script. The mounts of a TestRun may refer to it.
const VOLUME: &str = "k6-test-volume";
/// Characters that a shell interprets. Arguments without them need no shell, and can simply be split at spaces.
const SPECIAL_IN_SHELL: &str = "\"'\\$`*?[]{}~#&|;<>()!";

/// The script of a TestRun.
pub struct TestRunScript {
    /// The script's path in the pods.
    path: String,
    /// The volume that contains the script, and how containers mount it. `None` if the script is in the image.
    pub volume_and_mount: Option<(Value, Value)>,
}

impl TestRunScript {
    /// Fails if the TestRun names no script.
    pub fn new(script: &ScriptSource) -> Result<Self, Error> {
        let ScriptSource { volume_claim: claim, config_map, local_file } = script;
        if !claim.name.is_empty() {
            let path = non_empty(&claim.file).unwrap_or(DEFAULT_FILE);
            // As in k6-operator, `/data/load.js` mounts the volume at `/data`. A relative path uses the default.
            let (directory, file) = match path.rsplit_once('/') {
                Some((directory, name)) if directory.starts_with('/') => (directory, name),
                _ => (DEFAULT_DIRECTORY, path),
            };
            let source = json!({"persistentVolumeClaim": {"claimName": claim.name}});
            return Ok(Self::in_volume(&source, directory, file, claim.read_only));
        }
        if !config_map.name.is_empty() {
            let file = non_empty(&config_map.file).unwrap_or(DEFAULT_FILE);
            let source = json!({"configMap": {"name": config_map.name}});
            let is_read_only = true;
            return Ok(Self::in_volume(&source, DEFAULT_DIRECTORY, file, is_read_only));
        }
        let mistake = "the TestRun lacks its script: set `spec.script.configMap.name`, `spec.script.volumeClaim.name` or \
                       `spec.script.localFile`";
        check(!local_file.is_empty(), mistake)?;
        Ok(Self { path: local_file.clone(), volume_and_mount: None })
    }

    /// `source`: the volume without its name, such as `{"configMap": …}`. `directory`: where containers mount it.
    fn in_volume(source: &Value, directory: &str, file: &str, is_read_only: bool) -> Self {
        let mut volume = source.clone();
        volume["name"] = json!(VOLUME);
        let mount = json!({"name": VOLUME, "mountPath": directory, "readOnly": is_read_only});
        Self {
            path: format!("{directory}/{file}"),
            volume_and_mount: Some((volume, mount)),
        }
    }

    /// The fields `command` and `args` of the container that runs k6.
    ///
    /// `spec`: the TestRun's spec.
    pub fn command(&self, spec: &Spec) -> Value {
        // A TestRun has k6's arguments as a list in `args`, or as one text in `arguments`. The list takes precedence.
        let text = &spec.arguments;
        let is_script_in_image = self.volume_and_mount.is_none();
        let mut arguments = vec!["run"];
        if !spec.args.is_empty() {
            arguments.extend(spec.args.iter().map(String::as_str));
        } else if is_script_in_image && text.contains(is_special_in_shell) {
            // If the script is in the image, k6-operator passes the text to a shell, so that quotes and `$NAME` work.
            let command = format!("exec k6 run {text} {}", self.path);
            return json!({"command": ["sh", "-c", command]});
        } else {
            arguments.extend(text.split_whitespace());
        }
        arguments.push(&self.path);
        // As in k6-operator, the image's entrypoint is replaced. It might run another script.
        json!({"command": ["k6"], "args": arguments})
    }
}

fn is_special_in_shell(char: char) -> bool {
    SPECIAL_IN_SHELL.contains(char)
}

fn non_empty(text: &str) -> Option<&str> {
    if text.is_empty() { None } else { Some(text) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn find(script: &Value) -> TestRunScript {
        let script = serde_json::from_value(script.clone()).unwrap();
        TestRunScript::new(&script).unwrap()
    }

    #[test]
    fn a_script_is_found_where_the_operator_finds_it() {
        for (script, path, directory) in [
            (json!({"configMap": {"name": "a"}}), "/test/test.js", Some("/test")),
            (json!({"configMap": {"name": "a", "file": "b.js"}}), "/test/b.js", Some("/test")),
            (
                json!({"volumeClaim": {"name": "a", "file": "b/c.js"}}),
                "/test/b/c.js",
                Some("/test"),
            ),
            (
                json!({"volumeClaim": {"name": "a", "file": "/b/c/d.js"}}),
                "/b/c/d.js",
                Some("/b/c"),
            ),
            (json!({"localFile": "/a/b.js"}), "/a/b.js", None),
            (
                json!({"localFile": "/a/b.js", "configMap": {"name": "a"}}),
                "/test/test.js",
                Some("/test"),
            ),
        ] {
            let found = find(&script);
            assert_eq!(found.path, path, "{script}");
            let mount = found
                .volume_and_mount
                .map(|(_volume, mount)| mount["mountPath"].clone());
            assert_eq!(mount, directory.map(Value::from), "{script}");
        }
    }

    #[test]
    fn arguments_are_read_as_the_operator_reads_them() {
        let in_image = json!({"localFile": "/a.js"});
        let in_config_map = json!({"configMap": {"name": "a"}});
        let words = |words: &[&str]| json!({"command": ["k6"], "args": words});
        let in_shell = |text: &str| json!({"command": ["sh", "-c", text]});
        for (script, arguments, args, expected) in [
            (&in_image, "", &[][..], words(&["run", "/a.js"])),
            (&in_image, "-u 3", &[], words(&["run", "-u", "3", "/a.js"])),
            (&in_image, "-e X='1 2'", &[], in_shell("exec k6 run -e X='1 2' /a.js")),
            (&in_image, "-e X='1 2'", &["-q"], words(&["run", "-q", "/a.js"])),
            (
                &in_config_map,
                "-e X='1 2'",
                &[],
                words(&["run", "-e", "X='1", "2'", "/test/test.js"]),
            ),
            (
                &in_config_map,
                "-u 3",
                &["-e", "A=b c"],
                words(&["run", "-e", "A=b c", "/test/test.js"]),
            ),
        ] {
            let json = json!({"arguments": arguments, "args": args});
            let spec: Spec = serde_json::from_value(json.clone()).unwrap();
            assert_eq!(find(script).command(&spec), expected, "{script} {json}");
        }
    }
}
