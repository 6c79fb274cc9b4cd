//! `tminus run script.js`: creates a Job for a user who has only a script.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use bundle::{Bundle, Carrier, absolute_without_dots, directory_of, find_files, rewrite_paths};
use model::{Error, script_names};
use program::warn_once;
use serde_json::{Value, json};

use super::mistaken_file::refuse_manifest;
use crate::JobOptions;
use crate::access::kubeconfig::files_with_access;
use crate::manifest::apply::printed::DIRECTORY_OF_CONFIG_MAP;
use crate::manifest::changes::agent_in_pods::FILES_DIRECTORY;
use crate::manifest::changes::passed_values::path_of_secret_file;
use crate::manifest::changes::resources;
use crate::manifest::changes::typed_values::TypedValue;
use crate::manifest::changes::variables::{
    escape, passed_variables, variables_set_here, with_users_flags,
};
use crate::manifest::{Manifest, ScriptFile};

/// The default image for a script or a TestRun. Keep it the same as in `docker/agent.Dockerfile`.
pub(crate) const K6_IMAGE: &str =
    "grafana/k6:2.4.0@sha256:d41bb79cd8de5a7ad619b53570e3712633e8bff0937010a5c6c57a4747e7a276";

/// How long after its end Kubernetes deletes the Job, with its logs and its runners' results. Without this, finished
/// Jobs would stay until the user deletes them.
const DELETED_AFTER_SECONDS: u32 = 24 * 60 * 60;
/// The only directory that the containers can write to, because many clusters forbid changes to the image's files.
const WRITABLE_DIRECTORY: &str = "/tmp";
/// The label of the pods of all scripts. It keeps them on different nodes, and shows `run` which Jobs are its own.
pub(crate) const RUNNER_LABEL: &str = "tminus/runner";

/// Creates a manifest for each of the user's scripts.
pub(crate) async fn make_manifests(options: &JobOptions) -> Result<Vec<Manifest>, Error> {
    let paths: Vec<_> = options.scripts.iter().map(PathBuf::as_path).collect();
    let names = script_names(&paths)?;
    // Without `--runners`, each script has one runner in each cluster.
    let default_counts: Vec<_> = names.iter().map(|name| (name.as_str(), 1)).collect();
    let runners_by_script_and_cluster = options.count_runners(&default_counts)?;
    let mut manifests = Vec::new();
    for (position, script) in paths.iter().enumerate() {
        let runners = runners_by_script_and_cluster[position].iter().sum();
        manifests.push(make_manifest(script, &names[position], runners, options).await?);
    }
    Ok(manifests)
}

/// Creates the Job for one script, and finds the files to send with it.
///
/// - `name`: the name for the script's Job.
/// - `runners`: how many runners the script has in all clusters together.
async fn make_manifest(
    script: &Path,
    name: &str,
    runners: usize,
    options: &JobOptions,
) -> Result<Manifest, Error> {
    refuse_manifest(script)?;
    // Build k6's command with this machine's paths first. They are replaced with the pod's paths below.
    let k6 = with_users_flags(vec!["k6".into(), "run".into(), script.into()], options);
    let k6_here = k6.clone().with_env_flags(&passed_variables(options));

    // `--dry-run` prints a manifest with the files in a ConfigMap. A real run unpacks them together with the agent.
    let (carrier, directory_in_pod) = if options.dry_run {
        (Carrier::ConfigMaps, DIRECTORY_OF_CONFIG_MAP)
    } else {
        (Carrier::Secrets, FILES_DIRECTORY)
    };
    let Bundle { files, secret_files, variables, load_problem, refusal_in_config_maps } =
        find_files(script, &k6_here, runners, &options.bundle, &files_with_access(), carrier)
            .await?;
    if carrier == Carrier::ConfigMaps
        && let Some(refusal) = refusal_in_config_maps
    {
        return Err(Error::Usage(refusal));
    }
    // In a real run, the runners soon report k6's own error.
    if options.dry_run
        && let Some(problem) = load_problem
    {
        let script = script.display();
        warn_once(format!(
            "the runners will probably not be able to load {script}, because {problem}"
        ));
    }
    let script_files = place_in_one_directory(&absolute_without_dots(script)?, files);
    let k6_in_pod = rewrite_paths(&k6, |path| {
        path_in_pod(path, &secret_files, &script_files, directory_in_pod)
    });
    // Skip the first word, `k6`, because the image starts k6 by itself.
    let arguments: Vec<_> = k6_in_pod.words[1..]
        .iter()
        // Escape each `$`, because Kubernetes would replace `$(NAME)` with an environment variable.
        .map(|word| escape(&word.to_string_lossy()))
        .collect();

    let mut manifest = Manifest {
        job: make_job(name, &arguments, options),
        other_objects: Vec::new(),
        // `set_runners` fills this in later.
        runners_in_clusters: Vec::new(),
        script_files,
        refusal_in_config_maps,
        variables_set_here: variables_set_here(&variables, &k6_here),
        passed_values: BTreeMap::new(),
        typed_values: TypedValue::all_in(&k6_in_pod),
    };
    manifest.add_secret_files(&secret_files)?;
    manifest.mount_secret_files(secret_files.len());
    Ok(manifest)
}

/// Creates a Job that the policies of as many clusters as possible allow. `arguments`: k6's arguments.
fn make_job(name: &str, arguments: &[String], options: &JobOptions) -> Value {
    let container = json!({
        "name": "k6",
        "image": options.image.as_deref().unwrap_or(K6_IMAGE),
        "args": arguments,
        // Files with relative paths, such as from `--out json=samples.json`, are written to the working directory.
        "workingDir": WRITABLE_DIRECTORY,
        // k6 keeps its extensions in the home directory, and a browser its settings.
        "env": [{"name": "HOME", "value": WRITABLE_DIRECTORY}],
        "resources": resources::for_script(options),
        // Namespaces with the PodSecurity level `restricted` require the first two.
        "securityContext": {
            "allowPrivilegeEscalation": false,
            "capabilities": {"drop": ["ALL"]},
            "readOnlyRootFilesystem": true,
        },
        "volumeMounts": [{"name": "tmp", "mountPath": WRITABLE_DIRECTORY}],
    });
    // A runner uses far more CPU than it requests, so a scheduler that packs nodes would put all on one.
    let spread_over_nodes = json!({
        "topologyKey": "kubernetes.io/hostname",
        "maxSkew": 1,
        "whenUnsatisfiable": "ScheduleAnyway",
        "labelSelector": {"matchLabels": {RUNNER_LABEL: "true"}},
    });
    let pod = json!({
        // Otherwise, Kubernetes sets several environment variables for each port of each Service. With hundreds of
        // Services, the environment gets too large for any program to start.
        "enableServiceLinks": false,
        "nodeSelector": {"kubernetes.io/os": "linux"},
        "restartPolicy": "Never",
        // The level `restricted` requires these too. There is no `runAsUser`, because OpenShift rejects a fixed user.
        "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
        "topologySpreadConstraints": [spread_over_nodes],
        "volumes": [{"name": "tmp", "emptyDir": {}}],
        "containers": [container],
    });
    let pod_metadata = json!({"labels": {RUNNER_LABEL: "true"}});
    json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {
            "ttlSecondsAfterFinished": DELETED_AFTER_SECONDS,
            "template": {"metadata": pod_metadata, "spec": pod},
        },
    })
}

/// Gives each file a path in the pods' directory for all these files. The script comes first.
///
/// The files keep their relative positions, so that the script finds them by relative paths. If it is
/// `/home/me/load/main.js`, and reads `/home/me/users.csv`, they become `load/main.js` and `users.csv`.
fn place_in_one_directory(script: &Path, mut files: BTreeSet<PathBuf>) -> Vec<ScriptFile> {
    // Take the script out of the set, so that it can be put first below.
    files.remove(script);
    // Go up from the script's directory to the first one that contains all files. At the latest, `/` does.
    let has_all_files = |directory: &&Path| files.iter().all(|file| file.starts_with(directory));
    let common_directory = directory_of(script).ancestors().find(has_all_files);
    let common_directory = common_directory.expect("all paths are absolute");

    let mut script_then_others = vec![script.to_owned()];
    script_then_others.extend(files);
    script_then_others
        .into_iter()
        .map(|path| {
            let path_below = path
                .strip_prefix(common_directory)
                .expect("this directory has all files");
            let relative_path = path_below.display().to_string();
            ScriptFile { path, relative_path }
        })
        .collect()
}

/// The path in a pod for a file on this machine. `None` if the pods do not get it.
///
/// `directory`: the pod's directory for the `script_files`.
fn path_in_pod(
    path: &Path,
    secret_files: &[PathBuf],
    script_files: &[ScriptFile],
    directory: &str,
) -> Option<String> {
    let path = absolute_without_dots(path).ok()?;
    if let Some(position) = secret_files.iter().position(|file| *file == path) {
        return Some(path_of_secret_file(position));
    }
    let file = script_files.iter().find(|file| file.path == path)?;
    Some(format!("{directory}/{}", file.relative_path))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_image_is_that_of_the_dockerfile() {
        let project = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        let file = std::fs::read_to_string(project.join("docker/agent.Dockerfile"));
        let line = format!("ARG K6_IMAGE={K6_IMAGE}\n");
        assert!(file.unwrap().contains(&line));
    }
}
