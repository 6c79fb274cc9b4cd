//! Puts tminus-agent into the pods of a Job whose images do not contain it.
//!
//! The agent and the script's files arrive as compressed archives, the [`Package`], which are split into parts that
//! fit into ConfigMaps and Secrets. An init container joins and unpacks them.
//!
//! Each container that runs k6 mounts the agent as `/usr/local/sbin/k6` ([`AGENT_MOUNT`]), which comes first on the
//! PATH. So the command `k6` starts the agent, which then starts the real k6.

use model::Error;
use program::guessed_k6::{k6_in_shell, needs_shell, runs_k6_itself};
use serde_json::{Value, json};

use crate::job_objects::{
    AGENT_MOUNT, AGENT_PROGRAM, BEFORE_SHELL_SCRIPT, FILE_PARTS_VOLUME, PodContainer, UNPACKING,
};
use crate::manifest::Package;
use crate::manifest::lists::{append, insert};

/// The pod's directory for the unpacked agent and the script's files.
const POD_DIRECTORY: &str = "/tminus";
/// The pod's directory for the script's files.
pub const FILES_DIRECTORY: &str = "/tminus/files";
/// The init container's directory for the parts in ConfigMaps.
const PARTS_DIRECTORY: &str = "/tminus-parts";
/// The same for those in Secrets.
const FILE_PARTS_DIRECTORY: &str = "/tminus-file-parts";
/// The init container's shell script:
///
/// 1. It waits up to two minutes for all parts of an archive, because a busy cluster may deliver them late. `set --`
///    makes the files its arguments, so `$#` is their number. `-e "$1"` is false if the `*` matches no file yet.
/// 2. It joins the parts, verifies the checksum, and unpacks the archive. It does both for the ConfigMaps, and for any
///    Secrets.
/// 3. It picks the agent for this node's architecture, or else `any`, an agent whose architecture is unknown.
/// 4. It checks that this agent works on the node, by having it start `true` instead of k6.
///
/// It exits with 126 if a step fails, as a shell does for a command that it cannot execute.
const UNPACK: &str = r#"
unpack() {
    directory=$1 count=$2 sha256=$3 tries=0
    until set -- "$directory"/*; { [ -e "$1" ] && [ $# = "$count" ]; } || [ $tries = 40 ]; do
        tries=$((tries+1))
        sleep 3
    done
    cat "$@" >/tminus/package
    if [ "$(sha256sum </tminus/package)" != "$sha256  -" ]; then
        echo 'the files that tminus sent do not match their SHA-256: start the run again'
        exit 126
    fi
    gunzip </tminus/package | tar -x -f - -C /tminus
}
unpack /tminus-parts "$PARTS" "$SHA256"
[ -z "$FILE_PARTS" ] || unpack /tminus-file-parts "$FILE_PARTS" "$FILES_SHA256"
agent=/tminus/agents/$(uname -m)
[ -e "$agent" ] || agent=/tminus/agents/any
if ! [ -e "$agent" ]; then
    echo "no tminus-agent for $(uname -m) was sent: put the one from a release next to tminus, or set its path with --agent"
    exit 126
fi
mv "$agent" /tminus/k6 && rm -r /tminus/package /tminus/agents && /tminus/k6 -- true || {
    echo 'tminus-agent cannot be unpacked or run here: use --agent with the static binary from a release, for the architecture of this node'
    exit 126
}
"#;

/// Changes a container so that it starts the agent wherever it would start k6.
///
/// `json`: the same container in the manifest.
pub fn replace_k6_by_agent(container: &PodContainer, json: &mut Value) -> Result<(), Error> {
    check_shell(container)?;

    // `add_unpacking` adds the volume `tminus`, in which its init container stores the agent as the file `k6`.
    let agent =
        json!({"name": "tminus", "mountPath": AGENT_MOUNT, "subPath": "k6", "readOnly": true});
    let all_files = json!({"name": "tminus", "mountPath": POD_DIRECTORY, "readOnly": true});
    append(&mut json["volumeMounts"], agent);
    append(&mut json["volumeMounts"], all_files);

    // The agent cannot take k6's place if k6 is started by a path or another name. So `nice /opt/my-k6 run` becomes
    // `nice AGENT -- /opt/my-k6 run`.
    let command = container.command();
    let program_position = command.program;
    let program = &command.words[program_position];
    let starts_k6_directly = runs_k6_itself(&command);
    if starts_k6_directly && program != "k6" {
        // The field is `command` or `args`, whichever contains the program.
        let (field, position) = container.place_of_word(program_position);
        insert(&mut json[field], position, [json!(AGENT_MOUNT), json!("--")]);
    }
    Ok(())
}

/// For an image that contains the agent: puts that before a `command:`, which would otherwise replace it.
///
/// `json`: the same container in the manifest.
pub fn start_agent_of_image(container: &PodContainer, json: &mut Value) -> Result<(), Error> {
    // In a manifest that was made for tminus, a script starts the agent itself.
    let starts_agent_itself = container.starts_agent() && !container.runs_k6();
    if !container.replaces_agent() || starts_agent_itself {
        return Ok(());
    }
    check_shell(container)?;
    if needs_shell(&container.command()) && !container.runs_k6() {
        // Only the pod can see whether this script does.
        insert(&mut json["command"], 0, BEFORE_SHELL_SCRIPT.map(Value::from));
    } else {
        insert(&mut json["command"], 0, [json!(AGENT_PROGRAM), json!("--")]);
    }
    Ok(())
}

/// If a container runs a shell that starts k6, checks that the shell will find the agent instead.
fn check_shell(container: &PodContainer) -> Result<(), Error> {
    let name = &container.spec.name;
    // What the shell starts for each `k6 run`, such as `k6` or `/opt/k6`.
    let words = container.command().words;
    let programs = words
        .iter()
        .flat_map(|word| k6_in_shell(&word.to_string_lossy()));
    for program in programs {
        // The shell does not look up a path on the PATH, so it would bypass the agent.
        if program.contains('/') {
            return Err(Error::Usage(format!(
                "the shell of the container {name} runs {program}: write `k6`, so that tminus-agent can start it"
            )));
        }
    }
    Ok(())
}

/// Adds an init container that runs before all others and unpacks the agent. [`mount_package`] gives it the parts.
///
/// `first_container`: the first one that needs the agent. The init container uses the same image and limits.
pub fn add_unpacking(pod: &mut Value, first_container: &PodContainer) {
    let mut unpacking = json!({
        "name": UNPACKING,
        "command": ["/bin/sh", "-c", UNPACK],
        // If this container fails, the pod's status contains its last output.
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": "tminus", "mountPath": POD_DIRECTORY}],
    });
    // Copy the k6 container's settings: the node pulls that image anyway, and if the cluster's policies accept these
    // settings in one container, they accept them in this one too.
    let container = pod
        .pointer(&first_container.json_pointer())
        .expect("the container was found in this pod");
    for field in ["image", "imagePullPolicy", "resources", "securityContext"] {
        if !container[field].is_null() {
            unpacking[field] = container[field].clone();
        }
    }
    insert(&mut pod["initContainers"], 0, [unpacking]);
    append(&mut pod["volumes"], json!({"name": "tminus", "emptyDir": {}}));
}

/// Gives the init container of [`add_unpacking`] the parts of the package, and their checksums.
pub fn mount_package(pod: &mut Value, package: &Package) {
    let parts = package.parts_in_config_maps();
    // These are deleted after the run. With `optional`, a pod that starts later does not wait for them forever.
    let sources = parts
        .iter()
        .map(|part| json!({"configMap": {"name": part.name, "optional": true}}));
    mount_parts(pod, "tminus-parts", PARTS_DIRECTORY, sources.collect());
    tell_unpacking(pod, "PARTS", &parts.len().to_string());
    tell_unpacking(pod, "SHA256", &package.in_config_maps.sha256);

    let Some(files) = &package.in_secrets else {
        return;
    };
    let parts = package.parts_in_secrets();
    // A queue can start a pod before these exist. The kubelet waits for them, whereas it would add optional ones only a
    // minute later. `items` leaves out the values of `-e`, which may be in the same Secret.
    let sources = parts.iter().map(|part| {
        json!({"secret": {"name": part.name, "items": [{"key": part.name, "path": part.name}]}})
    });
    mount_parts(pod, FILE_PARTS_VOLUME, FILE_PARTS_DIRECTORY, sources.collect());
    tell_unpacking(pod, "FILE_PARTS", &parts.len().to_string());
    tell_unpacking(pod, "FILES_SHA256", &files.sha256);
}

/// Adds a volume that shows the parts of all `sources` in one directory.
fn mount_parts(pod: &mut Value, volume: &str, directory: &str, sources: Value) {
    let mut parts = json!({"name": volume});
    parts["projected"]["sources"] = sources;
    append(&mut pod["volumes"], parts);
    let mount = json!({"name": volume, "mountPath": directory});
    append(&mut pod["initContainers"][0]["volumeMounts"], mount);
}

fn tell_unpacking(pod: &mut Value, name: &str, value: &str) {
    append(&mut pod["initContainers"][0]["env"], json!({"name": name, "value": value}));
}
