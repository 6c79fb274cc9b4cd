//! The test that k6 should run, as the agent reads it from the user's command and script.

mod choose_export;
mod files_to_return;
mod function_timeouts;
mod own_files;
mod own_load;
mod read_totals;
mod setup_and_teardown;
mod start_k6;
mod users_variables;

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Mutex;

use program::{K6Command, StandardInput};
use protocol::{MissingTotals, Setup};

use crate::agent_options::{RunOptions, Variables};
use crate::end::EndReason;
use crate::k6::arguments::is_summary_off;
use crate::k6::flags;
use crate::k6::own_parts::OwnParts;
use crate::k6::script::script_facts;
use crate::k6::script::script_facts::ScriptFacts;
use crate::k6::script::script_facts::with_variables;
use crate::k6::script::script_thresholds::{
    ScriptThreshold, keep_only_aborting_thresholds, thresholds,
};
use crate::k6::summary_export::{SummaryExport, users_export};
pub use files_to_return::CollectedFiles;
use files_to_return::FilesToReturn;
pub use function_timeouts::TOLERANCE;
use setup_and_teardown::when_setup_runs;
pub use start_k6::K6Changes;
use users_variables::with_users_variables;

/// A k6 test as this runner runs it.
pub struct LoadTest {
    /// The user's command.
    pub command: K6Command,
    pub script: ScriptFacts,
    pub thresholds: Vec<ScriptThreshold>,
    /// What k6 reads from its standard input: a script, an archive, or by default the agent's own input.
    pub standard_input: StandardInput,
    /// Environment variables that identify the runner to the script.
    pub variables: Variables,
    /// When setup() runs. This can differ from the user's `--setup`.
    pub setup: Setup,
    /// Whether this is the single runner of a `tminus local`.
    is_only_runner: bool,
    /// Whether k6 does everything by itself once it is resumed: `--start-only --setup k6`.
    is_left_to_k6: bool,
    pub is_start_only: bool,
    /// The file that this runner creates right before the test. If the container is restarted, the agent finds it, and
    /// does not repeat the test.
    pub marker: PathBuf,
    directory: PathBuf,
    /// None if k6 writes to the user's paths.
    pub parts: Option<OwnParts>,
    /// None unless `tminus run` wants the files of this pod's summary.
    pub files_to_return: Option<FilesToReturn>,
    /// See [`LoadTest::lock_samples`].
    sample_locks: Mutex<Vec<File>>,
    /// Where k6 exports its summary, or why it does not.
    export: Result<SummaryExport, MissingTotals>,
}

impl LoadTest {
    /// Reads the user's test with `k6 archive`, which runs the script's init code. This blocks the thread.
    ///
    /// `marker`: see [`LoadTest::marker`]. Without a private directory, this runner's other files are put beside it.
    pub fn read(
        command: K6Command,
        options: &RunOptions,
        marker: PathBuf,
    ) -> Result<Self, EndReason> {
        let program = command.words[0].clone();
        let cannot_run = |error| EndReason::CannotRun(program.clone(), error);
        // Find the script among the arguments. In `k6 run --new-flag a.js`, `a.js` could also be the flag's value.
        let command = with_users_variables(flags::with_script_found(command), !options.is_local());
        let variables = options.variables();
        let directory = options
            .private_directory
            .as_deref()
            .unwrap_or(directory_of(&marker));
        let is_script_on_stdin = command.script().is_some_and(|script| script == "-");
        let mut standard_input = StandardInput::default();
        if is_script_on_stdin {
            standard_input = StandardInput::read(directory).map_err(cannot_run)?;
        }
        let script = script_facts::read(
            &with_variables(&command, &variables),
            &variables,
            &standard_input,
            &options.settings.thresholds,
            directory,
        );
        let mut test = Self {
            setup: when_setup_runs(options, &script),
            is_only_runner: options.is_only_runner(),
            is_left_to_k6: options.settings.start_only && options.settings.setup == Some(Setup::K6),
            thresholds: thresholds(&script.options),
            is_start_only: options.settings.start_only,
            parts: None,
            files_to_return: FilesToReturn::new(options, users_export(&command))
                .map_err(cannot_run)?,
            sample_locks: Mutex::default(),
            export: Err(MissingTotals::ExportOff),
            directory: directory.to_owned(),
            command,
            script,
            standard_input,
            variables,
            marker,
        };
        test.parts = test.announce_files(options).map_err(cannot_run)?;
        // This needs `has_handle_summary` as the script has it, before it is cleared below.
        test.export = test.choose_export(options);
        // The script's report is meant for the main test.
        let wants_summary = !options.settings.is_warm_up && !test.is_summary_off();
        test.script.has_handle_summary &= wants_summary;
        Ok(test)
    }

    /// Changes the user's test into the one that this runner's k6 gets.
    pub fn adapt_to_runner(&mut self, options: &RunOptions) -> Result<(), EndReason> {
        if options.settings.is_warm_up {
            // A cold target is expected to miss its goals.
            keep_only_aborting_thresholds(&mut self.script.options);
            self.thresholds = thresholds(&self.script.options);
        }
        self.write_summary_as_parts(options)
            .map_err(|error| self.cannot_run(error))?;
        let has_module = self.parts.is_some()
            || (self.files_to_return.is_some() && self.script.has_handle_summary);
        if self.is_start_only && !has_module {
            // Nothing needs it any more, and in a pod it takes up memory.
            self.script.archive = None;
        }
        Ok(())
    }

    pub fn cannot_run(&self, error: io::Error) -> EndReason {
        EndReason::CannotRun(self.command.words[0].clone(), error)
    }

    pub fn is_summary_off(&self) -> bool {
        is_summary_off(&self.command, &self.script.k6_version)
    }

    /// Whether k6 writes its log to the agent, and not to a file or a server.
    pub fn reads_log(&self) -> bool {
        let log_output = self.command.setting("log-output").unwrap_or_default();
        // Empty means k6's default, which is stderr.
        matches!(log_output.as_str(), "" | "stderr" | "stdout")
    }

    /// Whether the agent can count the exceptions in k6's log: it reads the log, and can recognize them there.
    pub fn can_count_exceptions(&self) -> bool {
        // With the log format `raw`, an exception looks like a message from the script.
        let has_only_messages = self.command.setting("log-format").as_deref() == Some("raw");
        self.reads_log() && !has_only_messages
    }

    /// The directory for files that only k6 and the agent need.
    pub fn directory(&self) -> &Path {
        &self.directory
    }
}

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new("/"))
}
