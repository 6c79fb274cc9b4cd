//! Starts the agents of `tminus local`: one tminus-agent process for each runner. Each agent then starts its k6 in the
//! user's working directory.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io::{self, IsTerminal};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf, absolute};
use std::rc::Rc;
use std::thread;

use coordinator::Backend;
use delivery::check_writable;
use model::{Error, Stage, on_file};
use nix::sys::signal::Signal;
use program::k6_command::NAMES_OF_ENV_FLAGS;
use program::terminal::print_error_line;
use program::units::counted;
use program::{Output, StandardInput, signals};
use protocol::parts::PARTS_VARIABLE;
use protocol::{RunnerName, SCRIPT_VARIABLE, StageName, StageSettings};
use results::OutputDirectory;
use tempfile::TempDir;
use tokio::process::Command;

use super::Machine;
use super::join_parts::Parts;
use super::local_agent::{LocalAgent, agent_program};
use super::runner_logs::RunnerOutput;
use super::script_lines::ScriptLines;
use crate::cli::{LocalOptions, LocalScript, name_of_test};

/// The run's ID, which is the name of its subdirectory in the directory that the agents share. It can be constant,
/// because each `tminus local` creates its own shared directory.
const RUN_ID: &str = "run";

/// What all stages of a `tminus local` have in common.
pub struct LocalRun {
    options: LocalOptions,
    scripts: Vec<LocalScript>,
    agent_program: PathBuf,
    /// Gets the logs of the main test, and a subdirectory for those of a warm-up.
    log_directory: OutputDirectory,
    /// Contains the runners' status reports, and the messages from `tminus` to the runners.
    shared_directory: TempDir,
}

impl LocalRun {
    /// The number of runners of all scripts.
    fn total_runners(&self) -> usize {
        self.scripts.iter().map(|script| script.runners).sum()
    }
}

impl Machine {
    /// Prepares a run of `tminus local`. This starts no agents yet.
    pub fn for_local(
        options: &LocalOptions,
        log_directory: &OutputDirectory,
    ) -> Result<Self, Error> {
        let absolute_logs = log_directory
            .absolute()
            .map_err(on_file(log_directory.path()))?;
        let local = LocalRun {
            options: options.clone(),
            scripts: options.scripts()?,
            agent_program: check_before_start(options, &absolute_logs)?,
            log_directory: log_directory.clone(),
            shared_directory: create_shared_directory(&absolute_logs.path())?,
        };
        let mut machine = Self::open(local.shared_directory.path(), RUN_ID)?;
        let names: Vec<_> = local
            .scripts
            .iter()
            .map(|script| name_of_test(&script.command))
            .collect();
        machine.test_name = match &options.in_command {
            Some(in_command) => in_command.test_name.clone(),
            None => names.join(", "),
        };
        machine.result_format = options.test.result.output;
        machine.local = Some(Rc::new(local));
        Ok(machine)
    }

    /// Starts the agents of a stage, which then wait for a start time.
    pub(super) fn start_local_agents(
        &mut self,
        local: &LocalRun,
        stage: &Stage,
    ) -> Result<(), Error> {
        let options = &local.options;
        let settings = options.settings_of(stage);
        let mut logs = local.log_directory.clone();
        if self.names(stage) {
            logs = logs.join(stage.name.to_string());
        }
        let absolute_logs = logs.absolute().map_err(on_file(logs.path()))?;
        absolute_logs.create().map_err(on_file(logs.path()))?;
        self.log_directory = logs.path();

        let total_runners = local.total_runners();
        let is_search = options.limit.find_limit.is_some();
        self.is_like_plain_k6 = total_runners == 1 && !settings.judges_only_a_part();
        self.shows_all_k6_output = self.is_like_plain_k6 && !is_search;
        let is_for_command = options.in_command.is_some() && !is_search && !settings.is_warm_up;
        self.script_lines = is_for_command.then(|| ScriptLines::new(settings.start_only));
        self.shows_each_summary =
            is_for_command && settings.start_only && !self.shows_all_k6_output;
        // k6's own files cannot stand for the test if they cover only one runner, or also the skipped part.
        let has_files_by_runner = total_runners > 1 || options.test.settings().skipped().is_some();
        if has_files_by_runner {
            let directory = local
                .shared_directory
                .path()
                .join(format!("files-{}", stage.name));
            let parts = Parts::create(directory, &absolute_logs).map_err(on_file(logs.path()))?;
            self.parts = Some(parts);
        }
        self.agents.clear();
        for script in &local.scripts {
            let launcher = Launcher {
                command: command_of_stage(&script.command, stage, is_search)?,
                local,
                stage: &stage.name,
                settings: &settings,
                standard_input: read_standard_input(
                    &script.command,
                    local.shared_directory.path(),
                )?,
                script,
                parts: self.parts.as_ref(),
                log_directory: &absolute_logs,
            };
            for index in 0..script.runners {
                self.agents.push(launcher.start_agent(index)?);
            }
        }
        // A single runner's output goes to the terminal, and a search names its directory only once.
        if !self.is_like_plain_k6 && !is_search {
            print_log_directory(total_runners, &logs);
        }
        Ok(())
    }
}

fn command_of_stage(
    command: &[OsString],
    stage: &Stage,
    ends_after_k6: bool,
) -> Result<Vec<OsString>, Error> {
    let mut words = command.to_vec();
    if let Some(run) = stage.kind.added_run(ends_after_k6) {
        let change = run
            .change_command(command)
            .map_err(|why| Error::Usage(why.to_owned()))?;
        if let Some((position, word)) = change {
            words[position] = word.into();
        }
    }
    Ok(words)
}

pub fn print_log_directory(runner_count: usize, directory: &OutputDirectory) {
    let runners = counted(runner_count, "runner");
    print_error_line(format_args!("{runners}, with their logs in {}", directory.path().display()));
}

/// Fails if there is no agent, or no place for the logs. Returns the agent's absolute path.
pub fn check_before_start(
    options: &LocalOptions,
    log_directory: &OutputDirectory,
) -> Result<PathBuf, Error> {
    let found_path = agent_program(options.agent.as_ref());
    let agent_path = absolute(&found_path).map_err(on_file(&found_path))?;
    // If there is no such file, report that before creating anything.
    fs::metadata(&agent_path).map_err(agent_error(&agent_path))?;

    check_writable(log_directory, "--dir")?;
    Ok(agent_path)
}

/// Creates the directory through which `tminus` and the agents communicate.
///
/// It goes into the system's temporary directory, because the agents need hard links and named pipes, which the user's
/// file system may not support. If that fails, it goes into `fallback`.
pub fn create_shared_directory(fallback: &Path) -> Result<TempDir, Error> {
    let directory = TempDir::with_prefix("tminus-")
        .or_else(|_no_such_directory| TempDir::with_prefix_in(".run-", fallback))
        .map_err(on_file(fallback))?;
    let path = directory.path();
    let is_owned_by_root = fs::metadata(path).is_ok_and(|metadata| metadata.uid() == 0);
    if is_owned_by_root {
        // Root's command may start k6 as another user, as in `sudo -u load k6 run`. Let other users enter the
        // directory, because k6 writes its metric samples to a named pipe there.
        fs::set_permissions(path, Permissions::from_mode(0o711)).map_err(on_file(path))?;
    }
    Ok(directory)
}

/// If k6 should read its script from standard input, as in `k6 run -`, copies that input to a file in `directory`, so that
/// every runner can read it.
fn read_standard_input(command: &[OsString], directory: &Path) -> Result<StandardInput, Error> {
    if command.iter().any(|word| word == "-") {
        StandardInput::read(directory).map_err(on_file("standard input"))
    } else {
        Ok(StandardInput::default())
    }
}

/// Starts the agents of one script. The fields are the same for all of them.
struct Launcher<'a> {
    local: &'a LocalRun,
    stage: &'a StageName,
    settings: &'a StageSettings,
    /// What the agent runs.
    command: Vec<OsString>,
    script: &'a LocalScript,
    /// None if k6 writes to the user's paths.
    parts: Option<&'a Parts>,
    /// A copy of the script if k6 reads it from standard input, and otherwise empty.
    standard_input: StandardInput,
    log_directory: &'a OutputDirectory,
}

impl Launcher<'_> {
    fn start_agent(&self, index: usize) -> Result<LocalAgent, Error> {
        // With several scripts, a runner is named after its script: `checkout-1`. With only one, it is `runner-1`.
        let prefix = self.script.name.as_deref().unwrap_or("runner");
        let runner = RunnerName::new(format!("{prefix}-{}", index + 1));
        let log_name = format!("{runner}.log");
        let log = self.log_directory.path().join(&log_name);
        let log_file = self
            .log_directory
            .create_file(&log_name)
            .map_err(on_file(&log))?;
        // The agent writes to the two temporary files in `streams`, and `output` copies their lines to the log.
        let (output, streams) =
            RunnerOutput::create(log_file, &self.log_directory.path()).map_err(on_file(&log))?;
        // The agent writes its reason for exiting to this file, as it does to /dev/termination-log in a pod.
        let termination_log = self
            .local
            .shared_directory
            .path()
            .join(format!("{runner}.{}.end", self.stage));
        let script_or_empty_input = self
            .standard_input
            .or_nothing()
            .map_err(on_file("standard input"))?;

        let mut command = self.agent_command(&runner, index);
        command
            .arg("--termination-log")
            .arg(&termination_log)
            .arg("--")
            .args(&self.command)
            .envs(self.local.options.env.iter().cloned())
            .stdin(script_or_empty_input)
            .stdout(streams.stdout)
            .stderr(streams.stderr);
        if let Some(in_command) = &self.local.options.in_command {
            command.current_dir(&in_command.working_directory);
        }
        // If this process is killed, the kernel sends the agent a SIGTERM. The call also gives the agent its own
        // process group, so that Ctrl-C reaches only this process, which then aborts the run gracefully.
        signals::end_with_parent(command.as_std_mut(), Signal::SIGTERM);
        let process = command
            .spawn()
            .map_err(agent_error(&self.local.agent_program))?;
        Ok(LocalAgent {
            runner,
            script: self.script.name.clone(),
            process,
            log,
            output,
            log_has_unshown_text: false,
            termination_log,
            end: None,
        })
    }

    /// The command that starts an agent. The caller adds the runner's files, and the user's command and variables.
    ///
    /// An agent of another format must accept these options, so that it gets far enough to report its version.
    fn agent_command(&self, runner: &RunnerName, index: usize) -> Command {
        // `--store dir:PATH` makes the agent communicate through this directory instead of an API server.
        let mut store = OsString::from("dir:");
        store.push(self.local.shared_directory.path());
        let runners = self.script.runners;
        let mut command = Command::new(&self.local.agent_program);
        command
            .arg("--store")
            .arg(store)
            .args(["--run", RUN_ID, "--stage", self.stage, "--runner", runner])
            .args(["--runners", &runners.to_string(), "--index", &index.to_string()])
            .args(["--setup", &self.local.options.setup])
            // The agent sets these only for k6, but a command that runs in each runner needs them too.
            .env("TMINUS_RUNNER", runner.to_string())
            .env("TMINUS_INDEX", index.to_string())
            .env("TMINUS_RUNNERS", runners.to_string())
            // All runners share this machine's clock, so no NTP server is needed.
            .args(["--ntp", "none"])
            // k6 and its agent share standard error. JSON lets `RunnerOutput` tell the agent's lines from k6's.
            .env("TMINUS_LOG_FORMAT", "json")
            // The agent needs to know how many runners share this machine's memory.
            .env("TMINUS_ALL_RUNNERS", self.local.total_runners().to_string());
        if let Some(script) = &self.script.name {
            command.env(SCRIPT_VARIABLE, script);
        }
        if self.local.options.split {
            command.arg("--split");
        }
        let is_result_text = self.local.options.test.result.output == Output::Text;
        let is_on_terminal = io::stdout().is_terminal() && io::stderr().is_terminal();
        if is_result_text && is_on_terminal {
            // The agent writes to files, so it cannot see for itself that k6 should show colours and a progress bar.
            command.env("TMINUS_IS_ON_TERMINAL", "true");
        }
        if let Some(parts) = self.parts {
            command.env(PARTS_VARIABLE, &parts.directory.0);
        }
        command.envs(self.settings.variables());
        let names_of_env_flags = self
            .local
            .options
            .env
            .iter()
            .map(|(name, _value)| name.as_str());
        command.env(NAMES_OF_ENV_FLAGS, names_of_env_flags.collect::<Vec<_>>().join(","));
        // An agent busy-waits for the last millisecond before the start, to be on time. Turn that off if agents must
        // share cores, because they would delay each other.
        let cores = thread::available_parallelism().map_or(1, usize::from);
        if self.local.total_runners() > cores {
            command.args(["--spin", "0s"]);
        }
        command
    }
}

/// For `map_err`: the agent's binary cannot be started.
fn agent_error(program: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Agent { program: program.to_owned(), error }
}
