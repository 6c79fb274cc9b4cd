//! The containers of a runner's pod. Each test stage (a warm-up, or the main test) has its own container, in which the
//! agent (tminus-agent) starts and controls k6.

use std::ffi::OsString;

use program::K6Command;
use program::comments::has_name;
use program::guessed_k6::{FinalSleep, final_sleep, k6_in_shell, makes_load, read_command};
use protocol::{SettingsError, StageName, StageSettings, WARM_UP_VARIABLE};

use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Container, PodSpec};

/// Where `tminus run` mounts the agent, so that the command `k6` starts the agent instead. This works because
/// `/usr/local/sbin` comes first in the PATH of k6's image, and of nearly all other images.
pub const AGENT_MOUNT: &str = "/usr/local/sbin/k6";

/// The volume with the agent's token, which `tminus run` adds to each pod.
pub const TOKEN_VOLUME: &str = "tminus-token";

/// The volume in which `tminus run` brings the packed files of a script.
pub const FILE_PARTS_VOLUME: &str = "tminus-file-parts";

/// The agent's name on the PATH of an image that contains it.
pub const AGENT_PROGRAM: &str = "tminus-agent";

/// What `tminus run` puts before a shell script, if the image contains the agent.
pub const BEFORE_SHELL_SCRIPT: [&str; 4] = ["/bin/sh", "-c", include_str!("start_agent.sh"), "sh"];

/// A container as described in a pod's spec.
pub struct PodContainer<'a> {
    pub spec: &'a Container,
    pub is_init: bool,
    /// Its position in `initContainers` or in `containers`.
    index: usize,
}

/// Whether k6 can run in a container without the agent, as far as the pod's spec shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Bypass {
    Impossible,
    /// Only if the image has an unusual PATH, on which its own k6 comes before [`AGENT_MOUNT`].
    Unlikely,
    Possible,
}

/// The spec of the pods that a Job creates.
pub fn pod_spec(job: &Job) -> Option<&PodSpec> {
    job.spec.as_ref()?.template.spec.as_ref()
}

/// Whether `tminus run` has written this spec.
pub fn is_from_run(pod: &PodSpec) -> bool {
    let mut volumes = pod.volumes.iter().flatten();
    volumes.any(|volume| volume.name == TOKEN_VOLUME)
}

/// All containers of a Job's pods, in the order in which they run.
pub fn containers_of_job(job: &Job) -> Vec<PodContainer<'_>> {
    pod_spec(job).map_or_default(containers)
}

/// All containers of a pod, in the order in which they run.
pub fn containers(pod: &PodSpec) -> Vec<PodContainer<'_>> {
    let mut containers = Vec::new();
    for (index, spec) in pod.init_containers.iter().flatten().enumerate() {
        containers.push(PodContainer { spec, is_init: true, index });
    }
    for (index, spec) in pod.containers.iter().enumerate() {
        containers.push(PodContainer { spec, is_init: false, index });
    }
    containers
}

impl PodContainer<'_> {
    /// The JSON pointer to the container in its pod's spec, such as `/initContainers/0`.
    pub fn json_pointer(&self) -> String {
        let list = if self.is_init { "initContainers" } else { "containers" };
        format!("/{list}/{}", self.index)
    }

    /// The stage that the container runs. `None` if the container does not start the agent.
    pub fn stage(&self) -> Option<StageName> {
        if !self.starts_agent() {
            return None;
        }
        match self.variable("TMINUS_STAGE") {
            Some(name) => Some(StageName::new(name)),
            None => Some(StageName::main()),
        }
    }

    /// Whether the container starts the agent, judging by the environment variable TMINUS_RUN, which gives the agent
    /// the ID of its run.
    pub fn starts_agent(&self) -> bool {
        self.has_variable("TMINUS_RUN")
    }

    /// Whether `--warm-up` has added this container.
    pub fn is_added_warm_up(&self) -> bool {
        self.is_init && self.has_variable(WARM_UP_VARIABLE)
    }

    /// Whether this is an init container that keeps running beside the others.
    pub fn is_sidecar(&self) -> bool {
        self.is_init && self.spec.restart_policy.as_deref() == Some("Always")
    }

    /// Whether the message of its failure may be the end of its log.
    pub fn falls_back_to_log(&self) -> bool {
        self.spec.termination_message_policy.as_deref() == Some("FallbackToLogsOnError")
    }

    pub fn has_variable(&self, name: &str) -> bool {
        let mut variables = self.spec.env.iter().flatten();
        variables.any(|variable| variable.name == name)
    }

    /// The value of an environment variable. `None` if the variable is missing, or is set with `valueFrom`.
    pub fn variable(&self, name: &str) -> Option<&str> {
        let mut variables = self.spec.env.iter().flatten();
        let variable = variables.rfind(|variable| variable.name == name)?;
        variable.value.as_deref()
    }

    /// The settings that the container's variables show. The agent may have more, from `envFrom` or from its image.
    pub(crate) fn settings(&self) -> Result<StageSettings, SettingsError> {
        // Only the kubelet knows what `$(NAME)` stands for.
        StageSettings::from_variables(|name| {
            self.variable(name).filter(|value| !value.contains("$("))
        })
    }

    /// Whether the manifest may give the agent an option such as `skip-first`, in whatever way.
    pub(crate) fn may_set(&self, option: &str) -> bool {
        let variable = program::variable_of_option(option);
        let line = self.line();
        let is_in_command = line.contains(&format!("--{option}")) || line.contains(&variable);
        is_in_command || self.has_variable(&variable) || self.spec.env_from.is_some()
    }

    /// The container's command. If it does not name a program, its image is assumed to start k6.
    pub fn command(&self) -> K6Command {
        let program = self.spec.command.as_deref().unwrap_or_default();
        let arguments = self.spec.args.as_deref().unwrap_or_default();
        let mut words = Vec::new();
        if program.is_empty() {
            words.push("k6".into());
        }
        for word in program.iter().chain(arguments) {
            words.push(word.into());
        }
        read_command(words)
    }

    /// The words of its command, without the shell of [`BEFORE_SHELL_SCRIPT`], which would hide the user's own.
    pub(crate) fn users_words(&self) -> Vec<OsString> {
        let words = self.command().words;
        words
            .trim_prefix(&BEFORE_SHELL_SCRIPT.map(OsString::from))
            .to_vec()
    }

    /// The sleep that keeps the pod alive after the test. That of an init container only delays the next container.
    pub(crate) fn final_sleep(&self) -> Option<FinalSleep> {
        final_sleep(&self.users_words()).filter(|_| self.starts_agent() && !self.is_init)
    }

    /// Whether the pod's spec shows that the agent is there. Otherwise, it may be the image's entrypoint.
    pub(crate) fn shows_agent(&self) -> bool {
        self.has_agent_as_k6() || self.line().contains(AGENT_PROGRAM)
    }

    pub(crate) fn bypass(&self) -> Bypass {
        let line = self.line();
        if line.contains(AGENT_PROGRAM) || line.contains(AGENT_MOUNT) {
            // Behind an agent, a k6 that bypasses it refuses to start.
            return Bypass::Impossible;
        }
        let programs = k6_in_shell(&line);
        let starts_plain_k6 = !programs.is_empty() && programs.iter().all(|name| name == "k6");
        let changes_path = self.has_variable("PATH") || has_name(&line, "PATH");
        if !self.has_agent_as_k6() || !starts_plain_k6 || changes_path {
            Bypass::Possible
        } else if self.has_official_image() {
            Bypass::Impossible
        } else if self.replaces_agent() {
            Bypass::Unlikely
        } else {
            // Without a `command:`, the image's entrypoint may be any script.
            Bypass::Possible
        }
    }

    fn has_official_image(&self) -> bool {
        let image = self.spec.image.as_deref().unwrap_or_default();
        image.contains("grafana/k6")
    }

    /// Converts a position in [`command()`](Self::command) to a position in the manifest, so that the caller can insert
    /// words there. Returns the field, `command` or `args`, and the index in that field's list.
    ///
    /// `position` can be one past the last word.
    pub fn place_of_word(&self, position: usize) -> (&'static str, usize) {
        let words_in_command = self.spec.command.as_ref().map_or_default(Vec::len);
        let words_in_args = self.spec.args.as_ref().map_or_default(Vec::len);
        if words_in_command == 0 {
            // `command()` added `k6` as the first word, which is not in the manifest.
            let position_without_k6 = position - 1;
            return ("args", position_without_k6);
        }
        // Without `args`, the position after the last word belongs to `command` too.
        if position < words_in_command || words_in_args == 0 {
            ("command", position)
        } else {
            ("args", position - words_in_command)
        }
    }

    /// Whether the container runs a test with k6, judging by its command.
    pub fn runs_k6(&self) -> bool {
        // k6 in a sidecar cannot be the test, because Kubernetes restarts sidecars whenever they exit.
        makes_load(&self.command()) && !self.is_sidecar()
    }

    /// Whether the container starts k6 directly, so that no agent can make it wait for the start time.
    pub fn runs_k6_without_agent(&self) -> bool {
        self.replaces_agent() && self.runs_k6() && !self.has_agent_as_k6()
    }

    /// Whether a `command:` replaces the image's entrypoint, and does not name the agent itself.
    pub(crate) fn replaces_agent(&self) -> bool {
        let has_command = self
            .spec
            .command
            .as_ref()
            .is_some_and(|words| !words.is_empty());
        has_command && !self.line().contains(AGENT_PROGRAM)
    }

    /// Whether this is an init container whose k6 is to run at once, for example to seed data. Nothing in it waits for
    /// a start, or refers to tminus.
    pub fn is_plain_k6_before_test(&self) -> bool {
        let lacks_agent =
            self.runs_k6_without_agent() || (self.runs_k6() && self.has_official_image());
        let line = self.line();
        let mut words = line.split_whitespace();
        let is_paused = words.any(|word| word.starts_with("--paused") || word == "-p")
            || line.contains("K6_PAUSED")
            || self.has_variable("K6_PAUSED");
        let is_meant_as_stage =
            is_paused || self.starts_agent() || self.has_variable("TMINUS_STAGE");
        self.is_init && lacks_agent && !is_meant_as_stage
    }

    /// What to change if the container [runs k6 without the agent](Self::runs_k6_without_agent).
    pub(crate) fn advice_on_command(&self) -> String {
        let name = &self.spec.name;
        let advice = if self.command().words[0] == "k6" {
            "remove its `command:`, and put what follows `k6` into `args:`"
        } else {
            "begin its `command:` with the two items `tminus-agent` and `--`"
        };
        format!("the container {name} starts k6 without tminus-agent: {advice}")
    }

    /// The words of its command, with spaces between them.
    pub(crate) fn line(&self) -> String {
        self.command()
            .words
            .join(" ".as_ref())
            .to_string_lossy()
            .into_owned()
    }

    /// Whether `tminus run` mounted the agent in place of k6.
    pub(crate) fn has_agent_as_k6(&self) -> bool {
        let mut mounts = self.spec.volume_mounts.iter().flatten();
        mounts.any(|mount| mount.mount_path == AGENT_MOUNT)
    }
}
