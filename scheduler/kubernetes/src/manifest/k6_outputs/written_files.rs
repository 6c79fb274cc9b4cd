//! The files that k6 writes in a pod, such as that of `--out json=samples.json`. They last only on a volume, and only if
//! each runner has its own. In a Job that was made for a script, the summaries come back to this machine instead.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{PodSpec, VolumeMount};
use model::Error;
use program::guessed_k6::{read_command, starts_k6_in_shell};
use program::k6_command::{
    ADDED_FLAGS, WRITING_FLAGS, WRITING_SETTINGS_WITHOUT_FLAG, is_false, is_file,
    outputs_in_config, variable_for_flag, with_default_path,
};
use program::{K6Command, read_text, warn_once};
use protocol::{RETURN_VARIABLE, WrittenFile};
use serde_json::{Value, json};

use crate::JobOptions;
use crate::job_objects::{self, PodContainer};
use crate::manifest::changes::variables::{POD_NAME, escape};
use crate::manifest::input::script::K6_IMAGE;
use crate::manifest::input::stage_containers::find_stages;
use crate::manifest::lists::{append, insert, items, remove_items};
use crate::manifest::{Manifest, ScriptFile, pod_spec_mut};

/// The name of k6's output for its dashboard, with which the names of its settings begin.
const DASHBOARD: &str = "web-dashboard";

/// What k6 writes into a file.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Content {
    Summary,
    Samples,
    /// What the script logs.
    Console,
    Dashboard,
    Other,
}

impl Content {
    /// `value`: the one of the `setting` that names the `file`.
    fn new(setting: &str, value: &str, file: &WrittenFile) -> Self {
        if setting == "summary-export" {
            Self::Summary
        } else if setting == "console-output" {
            Self::Console
        } else if file.has_samples() {
            Self::Samples
        } else if setting.starts_with(DASHBOARD) || (setting == "out" && value.contains(DASHBOARD))
        {
            Self::Dashboard
        } else {
            Self::Other
        }
    }
}

/// What may take a file out of a script's pod.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Uploader {
    Nothing,
    /// The entrypoint of another image than the default one.
    Image,
    /// A second container, or a command that the user has given to the first.
    Pod,
}

impl Uploader {
    fn new(container: &PodContainer, pod: &PodSpec, options: &JobOptions) -> Self {
        if has_second_container(pod) || container.spec.command.is_some() {
            Self::Pod
        } else if options.image.is_some() || container.spec.image.as_deref() != Some(K6_IMAGE) {
            Self::Image
        } else {
            Self::Nothing
        }
    }
}

/// What happens to a file that k6 writes.
#[derive(Debug, PartialEq)]
enum Fate {
    Kept,
    DeletedWithPod,
    /// It is on a volume, where all runners write to the same path.
    Overwritten,
}

/// What the result of a run can replace.
#[derive(Clone, Copy, PartialEq)]
pub enum Summaries {
    /// It has the metrics for `--summary-export`, and the files of handleSummary().
    Merged,
    /// The same for `--find-limit`, which takes no files from its trials.
    OfSearch,
    /// There are several scripts, so no export is for the whole test.
    ByScript,
    /// `--start-only`
    ByRunner,
}

/// What `run` does about a file of a script's k6 that would be deleted with its pod.
#[derive(Debug, PartialEq)]
enum Rescue {
    /// `tminus` writes it, from the result.
    FromResult,
    /// Each agent sends its own.
    FromRunners,
    Refuse,
    Warn,
}

impl Manifest {
    /// Makes `$(HOSTNAME)` work in the containers that run k6, and sees to the files that would be lost.
    ///
    /// Returns the path of `--summary-export`, if the caller has to write that file.
    pub fn keep_written_files(
        &mut self,
        options: &JobOptions,
        summaries: Summaries,
    ) -> Result<Option<PathBuf>, Error> {
        let runners = self.runners()?;
        let job = self.typed_job()?;
        let Some(pod) = job_objects::pod_spec(&job) else {
            return Ok(None);
        };
        // A manifest's pods may upload their own files, and `--dry-run` prints a manifest.
        let is_own_job = !options.scripts.is_empty() && !options.dry_run;
        if summaries == Summaries::ByRunner && !is_own_job {
            self.warn_of_summary_files();
        }
        let mut whole_export = None;
        for stage in find_stages(job_objects::containers(pod), &options.stages)? {
            let container = pod_spec_mut(&mut self.job)
                .pointer_mut(&stage.container.json_pointer())
                .expect("the typed Job has the same containers");
            define_pod_name(container);
            let mut returns_files = is_own_job && summaries == Summaries::ByRunner;
            let uploader = Uploader::new(&stage.container, pod, options);
            for (content, file) in written_files(&stage.container, &self.script_files) {
                let fate = fate(&file.path, &stage.container, pod, runners);
                // In a manifest, `$$` stands for `$`.
                let path = file.path.replace("$$", "$");
                if !is_own_job || fate != Fate::DeletedWithPod {
                    warn_if_lost(&path, fate);
                    continue;
                }
                match rescue(content, &file.path, summaries, uploader) {
                    Rescue::FromResult => whole_export = Some(path.into()),
                    Rescue::FromRunners => returns_files = true,
                    Rescue::Refuse => return Err(Error::Usage(refusal(content, &path))),
                    Rescue::Warn => warn_if_lost(&path, fate),
                }
            }
            if whole_export.is_some() && uploader == Uploader::Nothing {
                // k6 would keep every sample for it. The last flag counts, and beats the variable too.
                append(&mut container["args"], json!("--summary-export="));
            }
            if returns_files {
                append(&mut container["env"], variable_for_return(&stage.container, pod));
            }
        }
        Ok(whole_export)
    }

    /// For a Job that was created for a script: why `-e` with a variable such as `K6_OUT` would be refused. `None` if
    /// it names no file that would be lost.
    pub(in crate::manifest) fn refusal_of_output(
        &self,
        variable: &str,
        value: &str,
        options: &JobOptions,
    ) -> Result<Option<String>, Error> {
        let mut settings = WRITING_FLAGS
            .into_iter()
            .chain(WRITING_SETTINGS_WITHOUT_FLAG);
        let Some(setting) = settings.find(|setting| variable_for_flag(setting) == variable) else {
            return Ok(None);
        };
        let job = self.typed_job()?;
        let Some(pod) = job_objects::pod_spec(&job) else {
            return Ok(None);
        };
        for stage in find_stages(job_objects::containers(pod), &options.stages)? {
            let uploader = Uploader::new(&stage.container, pod, options);
            for (content, file) in files_of_setting(setting, value) {
                let fate = fate(&file.path, &stage.container, pod, self.runners()?);
                if fate == Fate::DeletedWithPod && is_refused(content, uploader) {
                    return Ok(Some(refusal(content, &file.path)));
                }
            }
        }
        Ok(None)
    }

    /// Only a script from this machine can be read.
    fn warn_of_summary_files(&self) {
        let mut contents = self
            .script_files
            .iter()
            .filter_map(|file| read_text(&file.path).ok());
        if contents.any(|content| content.contains("handleSummary")) {
            warn_once(
                "with --start-only, any files of handleSummary() stay in the pods. To keep a summary, return it as \
                 `stdout`, write it to a persistent volume (--pod), or leave out --start-only",
            );
        }
    }
}

fn rescue(content: Content, path: &str, summaries: Summaries, uploader: Uploader) -> Rescue {
    if content == Content::Summary {
        rescue_of_summary(path, summaries)
    } else if is_refused(content, uploader) {
        Rescue::Refuse
    } else {
        Rescue::Warn
    }
}

/// Whether `run` refuses a file that would be deleted with its pod.
fn is_refused(content: Content, uploader: Uploader) -> bool {
    match content {
        Content::Samples => uploader != Uploader::Pod,
        Content::Console | Content::Dashboard => uploader == Uploader::Nothing,
        Content::Summary | Content::Other => false,
    }
}

fn rescue_of_summary(path: &str, summaries: Summaries) -> Rescue {
    let file = Path::new(path);
    let is_elsewhere = file.is_absolute() && !file.parent().is_some_and(Path::is_dir);
    let is_meant_for_pod = path.contains(POD_NAME) || is_elsewhere;
    match (summaries, is_meant_for_pod) {
        (Summaries::Merged | Summaries::OfSearch, false) => Rescue::FromResult,
        (Summaries::OfSearch, true) => Rescue::Warn,
        (Summaries::Merged, true) | (Summaries::ByScript | Summaries::ByRunner, _) => {
            Rescue::FromRunners
        }
    }
}

/// An ordinary init container has ended before k6 writes anything.
fn has_second_container(pod: &PodSpec) -> bool {
    let containers = job_objects::containers(pod);
    pod.containers.len() > 1 || containers.iter().any(PodContainer::is_sidecar)
}

fn variable_for_return(container: &PodContainer, pod: &PodSpec) -> Value {
    let mounts = container.spec.volume_mounts.iter().flatten();
    let lasting: Vec<_> = mounts
        .filter(|mount| outlives_pod(mount, pod))
        .map(|mount| &mount.mount_path)
        .collect();
    json!({"name": RETURN_VARIABLE, "value": escape(&json!(lasting).to_string())})
}

fn refusal(content: Content, path: &str) -> String {
    let why = if content == Content::Samples {
        "samples are too large to bring back"
    } else {
        "only summaries come back"
    };
    let instead = if content == Content::Console {
        "the pods' logs then have what the script logs"
    } else {
        "--results keeps the result of all runners"
    };
    format!(
        "{path} would be deleted with the pod in which k6 writes it, and {why}. Write it to a persistent volume \
         (--pod), with {POD_NAME} in its name: see docs/kubernetes.md. Or leave out that output: {instead}"
    )
}

fn warn_if_lost(path: &str, fate: Fate) {
    match fate {
        Fate::Kept => {}
        Fate::DeletedWithPod => warn_once(format!(
            "{path} is deleted with the pod in which k6 writes it. To keep it, write it to a persistent volume (--pod), \
             with {POD_NAME} in its name: see docs/kubernetes.md. --results keeps the summary of all runners, \
             except with --start-only"
        )),
        Fate::Overwritten => warn_once(format!(
            "runners that share a volume overwrite each other's {path}: put {POD_NAME} into its name"
        )),
    }
}

/// Kubernetes replaces `$(HOSTNAME)` only if the container has that variable, and in another variable only if it comes
/// first.
fn define_pod_name(container: &mut Value) {
    let is_hostname = |variable: &Value| variable["name"] == "HOSTNAME";
    let own_variable = items(&container["env"]).iter().find(|it| is_hostname(it));
    // A `value` may refer to earlier variables, so it cannot move.
    let has_own_value = own_variable.is_some_and(|variable| variable["value"].is_string());
    if has_own_value || !container.to_string().contains(POD_NAME) {
        return;
    }
    let pod_name = json!({"fieldRef": {"fieldPath": "metadata.name"}});
    let default = json!({"name": "HOSTNAME", "valueFrom": pod_name});
    let variable = own_variable.cloned().unwrap_or(default);
    remove_items(container, "env", is_hostname);
    insert(&mut container["env"], 0, [variable]);
}

/// The files that a container's k6 writes because of its flags, variables and config file.
fn written_files(
    container: &PodContainer,
    script_files: &[ScriptFile],
) -> Vec<(Content, WrittenFile)> {
    let k6 = k6_command(container);
    let config = sent_config(&k6, container, script_files).unwrap_or_default();
    let outputs_of_config = outputs_in_config(&config);
    let mut outputs = values_of("out", &k6, container);
    if outputs.is_empty() {
        outputs.extend(outputs_of_config.iter().map(String::as_str));
    }
    let mut settings = WRITING_FLAGS.to_vec();
    let is_dashboard_off = values_of(DASHBOARD, &k6, container)
        .pop()
        .is_some_and(is_false);
    if !is_dashboard_off || outputs.iter().any(|output| output.contains(DASHBOARD)) {
        settings.extend(WRITING_SETTINGS_WITHOUT_FLAG);
    }
    let mut files = Vec::new();
    for setting in settings {
        let values = if setting == "out" {
            outputs.clone()
        } else {
            // k6 takes the last one.
            values_of(setting, &k6, container)
                .pop()
                .into_iter()
                .collect()
        };
        for value in values {
            files.extend(files_of_setting(setting, value));
        }
    }
    files
}

/// The files that k6 writes because of one value of a setting such as `out`.
fn files_of_setting(setting: &str, value: &str) -> Vec<(Content, WrittenFile)> {
    WrittenFile::all_in(setting, &with_default_path(setting, value))
        .into_iter()
        .filter(|file| is_file(&file.path))
        .map(|file| (Content::new(setting, value, &file), file))
        .collect()
}

/// The content of k6's config file, if it is one of the files that the pods get from this machine.
fn sent_config(k6: &K6Command, container: &PodContainer, files: &[ScriptFile]) -> Option<Vec<u8>> {
    let path_in_pod = Path::new(values_of("config", k6, container).pop()?);
    let candidates = files
        .iter()
        .filter(|file| path_in_pod.ends_with(&file.relative_path));
    let file = candidates.max_by_key(|file| file.relative_path.len())?;
    fs::read(&file.path).ok()
}

/// The container's `k6 run`, also if it is part of a shell line, with the flags that the agent adds to it.
fn k6_command(container: &PodContainer) -> K6Command {
    let command = container.command();
    let mut words = Vec::new();
    if starts_k6_in_shell(&command) {
        let line = command.words.join(" ".as_ref());
        let line = line.to_string_lossy().replace(['"', '\'', '\\'], "");
        let line = line.replace([';', '|'], " ");
        words.extend(line.split_whitespace().map(OsString::from));
    } else {
        words.extend(command.words);
    }
    if let Some(json) = container.variable(ADDED_FLAGS) {
        if read_command(words.clone()).script().is_none() {
            // The image's entrypoint, or a program such as `npm`, has the rest of the command.
            words = vec!["k6".into(), "run".into()];
        }
        let added_flags: Vec<String> = serde_json::from_str(json).unwrap_or_default();
        words.extend(added_flags.into_iter().map(OsString::from));
    }
    read_command(words)
}

/// The values of a setting such as `out`: from its flags, or else from `-e K6_OUT=…`, or else from that variable.
fn values_of<'a>(setting: &str, k6: &'a K6Command, container: &'a PodContainer) -> Vec<&'a str> {
    let of_flags = k6.values(setting);
    if !of_flags.is_empty() {
        return of_flags;
    }
    let name = variable_for_flag(setting);
    let prefix = format!("{name}=");
    let mut last_to_first = k6.values("env").into_iter().rev();
    let of_env_flag = last_to_first.find_map(|variable| variable.strip_prefix(&prefix));
    let value = of_env_flag.or(container.variable(&name));
    value.into_iter().collect()
}

fn fate(path: &str, container: &PodContainer, pod: &PodSpec, runners: usize) -> Fate {
    let working_directory = container.spec.working_dir.as_deref().unwrap_or_default();
    let whole_path = Path::new(working_directory).join(path);
    let mounts = container.spec.volume_mounts.iter().flatten();
    let mount = if whole_path.is_absolute() {
        let above_file = mounts.filter(|mount| whole_path.starts_with(&mount.mount_path));
        let innermost = above_file.max_by_key(|mount| mount.mount_path.len());
        innermost.filter(|mount| outlives_pod(mount, pod))
    } else {
        // The image or a shell chooses the directory, which may be on any of the volumes.
        mounts.into_iter().find(|mount| outlives_pod(mount, pod))
    };
    let Some(mount) = mount else {
        return Fate::DeletedWithPod;
    };
    let has_variable = path.replace("$$", "").contains('$');
    let is_own_path = has_variable || mount.sub_path_expr.is_some();
    if runners > 1 && !is_own_path {
        Fate::Overwritten
    } else {
        Fate::Kept
    }
}

/// Whether what is written to a mounted volume stays there after the pod is deleted.
fn outlives_pod(mount: &VolumeMount, pod: &PodSpec) -> bool {
    let mut volumes = pod.volumes.iter().flatten();
    let Some(volume) = volumes.find(|volume| volume.name == mount.name) else {
        return false;
    };
    let is_temporary = volume.empty_dir.is_some() || volume.ephemeral.is_some();
    let is_read_only = mount.read_only == Some(true)
        || volume.config_map.is_some()
        || volume.secret.is_some()
        || volume.projected.is_some()
        || volume.downward_api.is_some();
    !is_temporary && !is_read_only
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(mut container: Value) -> PodSpec {
        container["name"] = json!("k6");
        let volumes = json!([
            {"name": "claim", "persistentVolumeClaim": {"claimName": "samples"}},
            {"name": "empty", "emptyDir": {}},
            {"name": "script", "configMap": {"name": "script"}},
        ]);
        let pod = json!({"containers": [container], "volumes": volumes});
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn written_files_are_found_in_all_spellings() {
        let variable = |name: &str, value: &str| json!([{"name": name, "value": value}]);
        let added = variable(ADDED_FLAGS, r#"["--out","csv=b.csv"]"#);
        let export = variable("K6_WEB_DASHBOARD_EXPORT", "a.html");
        let shell =
            "cd /a; k6 run -o \"json=a.json\" \\\n a.js --summary-export s.json; curl -o b c";
        for (container, expected) in [
            (json!({"args": ["run", "a.js"]}), ""),
            (
                json!({"args": ["run", "-o", "json", "-o", "csv=/dev/stdout", "-o", "cloud"]}),
                "",
            ),
            (json!({"args": ["run", "-o", "json=a.json", "-o", "csv"]}), "a.json file.csv"),
            (json!({"args": ["run", "--summary-export=a.json", "--summary-export="]}), ""),
            (json!({"args": ["run", "--log-output=file=a.log", "a.js"]}), "a.log"),
            (json!({"args": ["run", "a.js", "--env=K6_OUT=json=a.json"]}), "a.json"),
            (json!({"env": variable("K6_OUT", "json=a.json,csv=b.csv")}), "a.json b.csv"),
            (json!({"env": export}), "a.html"),
            (json!({"args": ["run", "-eK6_WEB_DASHBOARD=false"], "env": export}), ""),
            (
                json!({"args": ["run", "-eK6_WEB_DASHBOARD=0", "-oweb-dashboard"], "env": export}),
                "a.html",
            ),
            (json!({"command": ["sh", "-c", shell]}), "a.json s.json"),
            (
                json!({"command": ["sh", "-c", "k6 run -o json=a a.js"], "env": added}),
                "a b.csv",
            ),
            (json!({"command": ["make", "load"], "env": added}), "b.csv"),
            (json!({"env": added}), "b.csv"),
        ] {
            let pod = pod(container.clone());
            let files = written_files(&job_objects::containers(&pod)[0], &[]);
            let paths: Vec<_> = files
                .into_iter()
                .map(|(_content, file)| file.path)
                .collect();
            assert_eq!(paths.join(" "), expected, "{container}");
        }
    }

    #[test]
    fn summaries_come_back_and_other_files_are_refused_unless_they_may_be_uploaded() {
        use Rescue::{FromResult, FromRunners, Refuse, Warn};
        use Summaries::{ByRunner, ByScript, Merged, OfSearch};
        use Uploader::{Image, Nothing, Pod};
        for (setting, value, summaries, uploader, expected) in [
            ("summary-export", "a.json", Merged, Nothing, FromResult),
            ("summary-export", "$(HOSTNAME).json", Merged, Nothing, FromRunners),
            ("summary-export", "/tmp/a.json", Merged, Nothing, FromResult),
            ("summary-export", "/only-in-pods/a.json", Merged, Nothing, FromRunners),
            ("summary-export", "a.json", OfSearch, Nothing, FromResult),
            ("summary-export", "$(HOSTNAME).json", OfSearch, Nothing, Warn),
            ("summary-export", "a.json", ByScript, Nothing, FromRunners),
            ("summary-export", "a.json", ByRunner, Pod, FromRunners),
            ("out", "json=a.json", Merged, Nothing, Refuse),
            ("out", "csv=saveInterval=1s,fileName=a.csv", ByRunner, Image, Refuse),
            ("out", "json=a.json", Merged, Pod, Warn),
            ("out", "web-dashboard=export=a.html", Merged, Nothing, Refuse),
            ("out", "other=a=b,url=http://db", Merged, Nothing, Warn),
            ("web-dashboard-export", "a.html", ByRunner, Nothing, Refuse),
            ("web-dashboard-export", "a.html", Merged, Image, Warn),
            ("console-output", "a.log", Merged, Nothing, Refuse),
            ("console-output", "a.log", Merged, Image, Warn),
            ("console-output", "a.log", Merged, Pod, Warn),
            ("log-output", "file=a.log", Merged, Nothing, Warn),
        ] {
            let file = &WrittenFile::all_in(setting, value)[0];
            let content = Content::new(setting, value, file);
            assert_eq!(rescue(content, &file.path, summaries, uploader), expected, "{value}");
        }
    }

    #[test]
    fn a_file_is_kept_on_a_volume_if_each_runner_has_its_own() {
        let claim = json!({"name": "claim", "mountPath": "/out"});
        let per_pod = json!({"name": "claim", "mountPath": "/out", "subPathExpr": "$(POD)"});
        let empty = json!({"name": "empty", "mountPath": "/out/tmp"});
        let script = json!({"name": "script", "mountPath": "/scripts"});
        for (path, directory, mounts, runners, expected) in [
            ("a.json", None, json!([script]), 1, Fate::DeletedWithPod),
            ("a.json", Some("/tmp"), json!([claim]), 1, Fate::DeletedWithPod),
            ("/outside.json", None, json!([claim]), 1, Fate::DeletedWithPod),
            ("/out/tmp/a.json", None, json!([empty, claim]), 1, Fate::DeletedWithPod),
            ("a.json", Some("/out"), json!([claim]), 1, Fate::Kept),
            ("a.json", None, json!([script, claim]), 1, Fate::Kept),
            ("/out/a.json", None, json!([claim]), 2, Fate::Overwritten),
            ("/out/$$(POD).json", None, json!([claim]), 2, Fate::Overwritten),
            ("/out/$(HOSTNAME).json", None, json!([claim]), 2, Fate::Kept),
            ("/out/a.json", None, json!([per_pod]), 2, Fate::Kept),
        ] {
            let pod = pod(json!({"workingDir": directory, "volumeMounts": mounts}));
            let container = &job_objects::containers(&pod)[0];
            assert_eq!(fate(path, container, &pod, runners), expected, "{path} {mounts}");
        }
    }

    #[test]
    fn the_name_of_the_pod_is_defined_before_it_is_used() {
        let out = json!({"name": "K6_OUT", "value": "json=$(HOSTNAME)"});
        let of_pod =
            json!({"name": "HOSTNAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
        let of_uid =
            json!({"name": "HOSTNAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.uid"}}});
        let fixed = json!({"name": "HOSTNAME", "value": "a"});
        for (variables, expected) in [
            (json!([]), json!([])),
            (json!([out]), json!([of_pod, out])),
            (json!([out, of_uid]), json!([of_uid, out])),
            (json!([fixed, out]), json!([fixed, out])),
        ] {
            let mut container = json!({"env": variables});
            define_pod_name(&mut container);
            assert_eq!(container["env"], expected);
        }
    }
}
