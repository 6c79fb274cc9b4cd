//! Starts the agents of `tminus local`: one tminus-agent process for each runner. Each agent then starts its k6 in the
//! user's working directory.

use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io::{self, IsTerminal};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf, absolute};
use std::thread;

use model::{Error, on_file};
use nix::sys::signal::Signal;
use program::{Output, StandardInput, signals};
use protocol::{RunnerName, SCRIPT_VARIABLE};
use results::OutputDirectory;
use tempfile::TempDir;
use tokio::process::Command;

use super::Machine;
use super::local_agent::{Agent, agent_program};
use super::runner_files::runner_files;
use super::runner_logs::RunnerOutput;
use crate::cli::{LocalOptions, LocalScript, name_of_test};

/// The run's ID, which is the name of its subdirectory in the directory that the agents share. It can be constant,
/// because each `tminus local` creates its own shared directory.
const RUN_ID: &str = "run";

impl Machine {
    /// Starts the agents of a new run.
    ///
    /// - `log_directory`: where the runners' logs go, as an absolute path.
    /// - `displayed_log_path`: the same directory as the user wrote it, for messages.
    pub fn start_agents(
        options: &LocalOptions,
        scripts: &[LocalScript],
        log_directory: &OutputDirectory,
        displayed_log_path: PathBuf,
    ) -> Result<Self, Error> {
        let agent_path = check_before_start(options, log_directory)?;
        let shared_directory = create_shared_directory(&log_directory.path())?;
        let mut machine = Self::open(shared_directory.path(), RUN_ID)?;
        let names: Vec<String> = scripts
            .iter()
            .map(|script| name_of_test(&script.command))
            .collect();
        machine.test_name = names.join(", ");
        let mut directory_of_k6 = Path::new("");
        if let Some(in_command) = &options.in_command {
            machine.test_name.clone_from(&in_command.test_name);
            directory_of_k6 = &in_command.working_directory;
        }
        machine.log_directory = displayed_log_path;
        let total_runners = scripts.iter().map(|script| script.runners).sum();
        let is_search = options.limit.find_limit.is_some();
        machine.is_warm_up = options.before.warm_up.is_some();
        let skips_nothing = options
            .test
            .result
            .skip_first
            .is_none_or(|time| time.is_zero());
        machine.is_like_plain_k6 = total_runners == 1 && skips_nothing && !machine.is_warm_up;
        machine.shows_all_k6_output = machine.is_like_plain_k6 && !is_search;
        // k6's own files cannot stand for the test if they cover only one runner, or also the skipped part.
        let has_files_by_runner = total_runners > 1 || !skips_nothing;
        if has_files_by_runner {
            // All scripts have the same flags.
            machine.runner_files = runner_files(&scripts[0].command, directory_of_k6);
        }
        machine.result_format = options.test.result.output;
        for script in scripts {
            let launcher = Launcher {
                options,
                agent_program: &agent_path,
                standard_input: read_standard_input(&script.command, shared_directory.path())?,
                script,
                total_runners,
                has_files_by_runner,
                log_directory,
                shared_directory: shared_directory.path(),
            };
            for index in 0..script.runners {
                machine.agents.push(launcher.start_agent(index)?);
            }
        }
        // This keeps the directory until `machine` is dropped.
        machine.temporary_directory = Some(shared_directory);
        Ok(machine)
    }
}

/// Fails if there is no agent, or no place for the logs or the results. Returns the agent's absolute path.
pub fn check_before_start(
    options: &LocalOptions,
    log_directory: &OutputDirectory,
) -> Result<PathBuf, Error> {
    let found_path = agent_program(options.agent.as_ref());
    let agent_path = absolute(&found_path).map_err(on_file(&found_path))?;
    // If there is no such file, report that before creating anything.
    fs::metadata(&agent_path).map_err(agent_error(&agent_path))?;

    // If the results cannot be written, the user should know that before the test.
    check_writable(log_directory, "--dir")?;
    if let Some(results) = &options.test.result.results {
        check_writable(results, "--results")?;
    }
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

/// Creates a directory if it does not exist, and fails if no file can be created in it.
///
/// `option`: the command-line option that sets this directory, for the error message.
fn check_writable(directory: &OutputDirectory, option: &str) -> Result<(), Error> {
    let path = directory.path();
    // The file has no name, and disappears at once.
    let created = directory
        .create()
        .and_then(|()| tempfile::tempfile_in(&path));
    if let Err(error) = created {
        let mistake =
            format!("{}: {error}: choose another directory with {option}", path.display());
        return Err(Error::Usage(mistake));
    }
    Ok(())
}

/// Starts the agents of one script. The fields are the same for all of them.
struct Launcher<'a> {
    options: &'a LocalOptions,
    agent_program: &'a Path,
    script: &'a LocalScript,
    /// The number of runners of all scripts.
    total_runners: usize,
    /// Whether each k6 must write its files under a name of its own.
    has_files_by_runner: bool,
    /// A copy of the script if k6 reads it from standard input, and otherwise empty.
    standard_input: StandardInput,
    log_directory: &'a OutputDirectory,
    /// Contains the runners' status reports, and the messages from `tminus` to the runners.
    shared_directory: &'a Path,
}

impl Launcher<'_> {
    fn start_agent(&self, index: usize) -> Result<Agent, Error> {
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
        let termination_log = self.shared_directory.join(format!("{runner}.end"));
        let script_or_empty_input = self
            .standard_input
            .or_nothing()
            .map_err(on_file("standard input"))?;

        let mut command = self.agent_command(&runner, index);
        command
            .arg("--termination-log")
            .arg(&termination_log)
            .arg("--")
            .args(&self.script.command)
            .envs(self.options.env.iter().cloned())
            .stdin(script_or_empty_input)
            .stdout(streams.stdout)
            .stderr(streams.stderr);
        if let Some(in_command) = &self.options.in_command {
            command.current_dir(&in_command.working_directory);
        }
        // If this process is killed, the kernel sends the agent a SIGTERM. The call also gives the agent its own
        // process group, so that Ctrl-C reaches only this process, which then aborts the run gracefully.
        signals::end_with_parent(command.as_std_mut(), Signal::SIGTERM);
        let process = command.spawn().map_err(agent_error(self.agent_program))?;
        Ok(Agent {
            runner,
            script: self.script.name.clone(),
            process,
            log,
            output,
            log_has_unshown_text: false,
            termination_log,
            has_started: false,
            end: None,
        })
    }

    /// The command that starts an agent. The caller adds the runner's files, and the user's command and variables.
    ///
    /// Newer settings are passed as environment variables, because `--agent` can select an older agent, which would
    /// reject an unknown option.
    fn agent_command(&self, runner: &RunnerName, index: usize) -> Command {
        // `--store dir:PATH` makes the agent communicate through this directory instead of an API server.
        let mut store = OsString::from("dir:");
        store.push(self.shared_directory);
        let runners = self.script.runners;
        let mut command = Command::new(self.agent_program);
        command
            .arg("--store")
            .arg(store)
            .args(["--run", RUN_ID, "--stage", &self.options.next_stage(), "--runner", runner])
            .args(["--runners", &runners.to_string(), "--index", &index.to_string()])
            .args(["--setup", &self.options.setup])
            // The agent sets these only for k6, but a command that runs in each runner needs them too.
            .env("TMINUS_RUNNER", runner.to_string())
            .env("TMINUS_INDEX", index.to_string())
            .env("TMINUS_RUNNERS", runners.to_string())
            // All runners share this machine's clock, so no NTP server is needed.
            .args(["--ntp", "none"])
            // k6 and its agent share standard error. JSON lets `RunnerOutput` tell the agent's lines from k6's.
            .env("TMINUS_LOG_FORMAT", "json")
            // The agent needs to know how many runners share this machine's memory.
            .env("TMINUS_ALL_RUNNERS", self.total_runners.to_string());
        if let Some(script) = &self.script.name {
            command.env(SCRIPT_VARIABLE, script);
        }
        if self.options.split {
            command.arg("--split");
        }
        let is_result_text = self.options.test.result.output == Output::Text;
        let is_on_terminal = io::stdout().is_terminal() && io::stderr().is_terminal();
        if is_result_text && is_on_terminal {
            // The agent writes to files, so it cannot see for itself that k6 should show colours and a progress bar.
            command.env("TMINUS_IS_ON_TERMINAL", "true");
        }
        if self.has_files_by_runner {
            // The agent adds this name to k6's output files, as in `rows.runner-1.csv`. Otherwise, all runners would
            // write to the same files.
            let runner_name: &str = runner;
            command.env("TMINUS_NAME_IN_FILES", runner_name);
        }
        // The thresholds from the command line, and the part of the load that `--find-limit` is trying.
        command.envs(self.options.agent_variables());
        // An agent busy-waits for the last millisecond before the start, to be on time. Turn that off if agents must
        // share cores, because they would delay each other.
        let cores = thread::available_parallelism().map_or(1, usize::from);
        if self.total_runners > cores {
            command.args(["--spin", "0s"]);
        }
        command
    }
}

/// For `map_err`: the agent's binary cannot be started.
fn agent_error(program: &Path) -> impl FnOnce(io::Error) -> Error {
    move |error| Error::Agent { program: program.to_owned(), error }
}
