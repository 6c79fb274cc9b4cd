//! The test that k6 should run, as the agent reads it from the user's command and script.

mod kept_samples;
mod own_load;
mod own_thresholds;
mod setup_and_teardown;
mod start_k6;
mod users_variables;

use std::io;
use std::path::{Path, PathBuf};

use measure::health::{Cgroup, available_cpus, usable_memory};
use program::k6_log::BEFORE_HANDLE_SUMMARY;
use program::{K6Command, StandardInput};
use protocol::Setup;
use protocol::measurements::MadeWith;
use serde_json::json;
use tracing::info;

use crate::agent_options::{RunOptions, Variables};
use crate::end::EndReason;
use crate::k6::flags;
use crate::k6::known_metrics::KnownMetrics;
use crate::k6::named_files::name_in_files;
use crate::k6::script::archive::literal;
use crate::k6::script::script_facts;
use crate::k6::script::script_facts::Script;
use crate::k6::script::script_facts::with_variables;
use crate::k6::script::script_thresholds::{
    ScriptThreshold, keep_only_aborting_thresholds, thresholds,
};
use kept_samples::{Resources, samples_fit};
use setup_and_teardown::when_setup_runs;
use users_variables::with_users_variables;

/// If one of these is set, the user wants k6's own summary.
const SUMMARY_SETTINGS: [&str; 2] = ["summary-export", "summary-mode"];
/// A JavaScript module that wraps the user's script, and adds the runner's name to the files of its handleSummary().
const RENAME_FILES_MODULE: &str =
    concat!(include_str!("../k6/named_files.js"), include_str!("../k6/with_name.js"));

/// A k6 test as this runner runs it.
pub struct LoadTest {
    /// The user's command.
    pub command: K6Command,
    pub script: Script,
    pub thresholds: Vec<ScriptThreshold>,
    /// What k6 reads from its standard input: a script, an archive, or by default the agent's own input.
    pub standard_input: StandardInput,
    /// Environment variables that identify the runner to the script.
    variables: Variables,
    /// When setup() runs. This can differ from the user's `--setup`.
    pub setup: Setup,
    /// Whether this is the single runner of a `tminus local`.
    is_only_runner: bool,
    /// Whether the agent evaluates the thresholds instead of k6, using this runner's samples. A failed threshold with
    /// `abortOnFail` then stops the test. Any failed threshold determines the exit code, unless `tminus` evaluates
    /// the thresholds over all runners.
    pub agent_evaluates_thresholds: bool,
    /// Whether k6 writes no summary, and so does not need to keep its samples.
    pub has_no_summary: bool,
    pub samples_may_not_fit: bool,
    /// See [`usable_memory`].
    pub usable_memory: Option<u64>,
    /// The file that this runner creates right before the test. If the container is restarted, the agent finds it, and
    /// does not repeat the test.
    pub marker: PathBuf,
    /// The runner's name, to add to the names of output files so that runners on one machine do not overwrite each
    /// other's. None if there is no need to.
    name_in_files: Option<String>,
    /// The types, such as Counter or Trend, of k6's built-in metrics and of those whose thresholds the agent evaluates.
    pub known_metrics: KnownMetrics,
}

impl LoadTest {
    /// Reads the user's test with `k6 archive`, which runs the script's init code. This blocks the thread.
    ///
    /// `marker`: see [`LoadTest::marker`]. This runner's other files are put into its directory.
    pub fn read(
        command: K6Command,
        options: &RunOptions,
        marker: PathBuf,
    ) -> Result<Self, EndReason> {
        let program = command.words[0].clone();
        let cannot_run = |error| EndReason::CannotRun(program.clone(), error);
        // Find the script among the arguments. In `k6 run --new-flag a.js`, `a.js` could also be the flag's value.
        let command = with_users_variables(flags::with_script_found(command));
        let variables = options.variables();
        let directory = directory_of(&marker);
        let is_script_on_stdin = command.script().is_some_and(|script| script == "-");
        let mut standard_input = StandardInput::default();
        if is_script_on_stdin {
            standard_input = StandardInput::read(directory).map_err(cannot_run)?;
        }
        let mut script = script_facts::read(
            &with_variables(&command, &variables),
            &variables,
            &standard_input,
            &options.settings.thresholds,
            directory,
        );
        // The script's report is meant for the main test.
        script.has_handle_summary &= !options.settings.is_warm_up;
        let mut test = Self {
            setup: when_setup_runs(options, &script),
            is_only_runner: options.is_only_runner(),
            thresholds: thresholds(&script.options),
            usable_memory: usable_memory(),
            // These three are decided below, because that needs the other fields.
            agent_evaluates_thresholds: false,
            has_no_summary: false,
            samples_may_not_fit: false,
            name_in_files: name_in_files(),
            known_metrics: KnownMetrics::default(),
            command,
            script,
            standard_input,
            variables,
            marker,
        };
        // A single runner of `tminus local` leaves the summary and the thresholds to k6, as without tminus.
        if !options.is_only_runner() {
            test.samples_may_not_fit = test.may_have_too_many_samples(options.runners_here());
            let saves_memory = test.samples_may_not_fit && !test.user_wants_k6_summary();
            if saves_memory {
                info!(
                    "k6 keeps no samples and writes no summary of its own, because they may not fit into memory: \
                     tminus has the result of all runners. With --summary-export=FILE, k6 keeps them"
                );
            }
            test.has_no_summary = options.settings.is_warm_up || saves_memory;
            let are_thresholds_known = test.script.unknown_because.is_none();
            // The agent takes over the thresholds if k6 keeps no samples to evaluate them with, if one of them could
            // stop k6 while it is only waiting, or if they apply to only a part of the test.
            test.agent_evaluates_thresholds = test.has_no_summary
                || test.may_fail_without_load()
                || (options.settings.judges_only_a_part() && are_thresholds_known);
        }
        // This must come after the decision above, because it only looks at thresholds that the agent evaluates.
        test.learn_types_of_threshold_metrics(options)?;
        test.check_thresholds(options)?;
        if options.settings.is_warm_up {
            // A cold target is expected to miss its goals.
            keep_only_aborting_thresholds(&mut test.script.options);
            test.thresholds = thresholds(&test.script.options);
        }
        test.add_runner_name_to_summary_files()
            .map_err(cannot_run)?;
        Ok(test)
    }

    /// Keeps runners on one machine from overwriting each other's handleSummary() files, by wrapping the script in
    /// [`RENAME_FILES_MODULE`]. k6 then gets the script and the module as an archive on its standard input.
    fn add_runner_name_to_summary_files(&mut self) -> io::Result<()> {
        if let Some(name) = &self.name_in_files
            && let Some(archive) = &self.script.archive
            && self.script.has_handle_summary
        {
            // A file with the script's lines may be data, and must get no other line.
            let console_output = self.command.setting("console-output").unwrap_or_default();
            let is_console_in_log = console_output.is_empty() && self.reads_log();
            let marker = is_console_in_log.then(|| format!("{BEFORE_HANDLE_SUMMARY} only {name}"));
            let placeholders =
                [("'RUNNER'", literal(name)), ("'LOG_MARKER'", json!(marker).to_string())];
            self.standard_input = archive.with_module(RENAME_FILES_MODULE, &placeholders)?;
            self.command.set_archive(archive.input_path().into());
        }
        Ok(())
    }

    /// Whether k6 could run out of memory if it kept the samples of the whole test.
    ///
    /// `runners`: how many share this machine.
    fn may_have_too_many_samples(&self, runners: u32) -> bool {
        // If k6 could not read the script, only k6 can evaluate its thresholds, and needs the samples for that.
        let is_script_readable = !self.script.options.is_null();
        let (true, Some(memory)) = (is_script_readable, self.usable_memory) else {
            return false;
        };
        let runners = f64::from(runners.max(1));
        let resources =
            Resources { memory: memory as f64 / runners, cpus: available_cpus() / runners };
        !samples_fit(&self.script.load, resources)
    }

    fn user_wants_k6_summary(&self) -> bool {
        for name in SUMMARY_SETTINGS {
            let value = self.command.setting(name).unwrap_or_default();
            if !value.is_empty() && value != "disabled" {
                return true;
            }
        }
        false
    }

    /// Whether k6 writes its log to the agent, and not to a file or a server.
    pub fn reads_log(&self) -> bool {
        let log_output = self.command.setting("log-output").unwrap_or_default();
        // Empty means k6's default, which is stderr.
        matches!(log_output.as_str(), "" | "stderr" | "stdout")
    }

    /// The directory for files that only k6 and the agent need. The marker is in it, too.
    pub fn directory(&self) -> &Path {
        directory_of(&self.marker)
    }

    /// The k6 version, the variables and the CPU and memory limits that this runner uses. The result shows them.
    pub fn made_with(&self) -> MadeWith {
        let mut variables = Vec::new();
        // Keep only the name of each `--env NAME=VALUE`, because the value may be a secret.
        for variable in self.command.values("env") {
            let name = variable.split('=').next().unwrap_or_default();
            variables.push(name.to_owned());
        }
        let container = Cgroup::of_this_container();
        MadeWith {
            k6_version: self.script.k6_version.clone(),
            script: self.script.file_name.clone(),
            variables,
            cpu_limit: container.cpu_limit(),
            memory_limit: container.memory_limit(),
        }
    }
}

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new("/"))
}
