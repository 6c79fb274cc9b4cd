//! Runners on this machine. Each runner is an agent (a tminus-agent process) that starts and controls one k6.
//!
//! The agents communicate with `tminus` through a shared directory. It contains their status reports, and the messages
//! from `tminus`, such as the start time.

mod job_control;
mod join_parts;
mod local_agent;
mod runner_logs;
mod script_lines;
mod start_agents;

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use chrono::Utc;
use coordinator::{Backend, Messages, Publishing, STOP_TIMEOUT, Snapshot};
use futures_util::future::join_all;
use model::{
    AfterK6, Error, NextK6, RunnerEnd, RunnerState, ScriptRunners, Stage, StageOutcome, Status,
    Waiting, check,
};
use nix::unistd::Pid;
use program::k6_log::{is_from_console, without_errors_of_k6};
use program::signs_of_life::with_signs_of_life;
use program::terminal_text::{is_progress, without_wrapping};
use program::{Output, Signals, shell_quoted, terminal};
use protocol::store::directory;
use protocol::{ExitMeaning, Message, Published, RunMessage, RunnerName, StageName, Store};
use tokio::task::JoinSet;
use tokio::time::sleep;

use join_parts::Parts;
use local_agent::LocalAgent;
pub use local_agent::{agent_program, child_processes};
use runner_logs::NewLines;
use script_lines::ScriptLines;
use start_agents::LocalRun;
pub use start_agents::{check_before_start, create_shared_directory, print_log_directory};

/// How often to look whether the runners have written their files.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A run whose runners are all on this machine.
pub struct Machine {
    /// The display name of the load test: the script's name, or the run's.
    test_name: String,
    /// The directory shared with the runners.
    store: directory::Store,
    /// Reads and publishes the messages in that directory.
    pub messages: Messages,
    /// The current stage's agents, grouped by script. Empty for commands with `--store`, where the user starts them.
    agents: Vec<LocalAgent>,
    /// With `--store`: the exit code of each command that had ended at the last poll, by its ID.
    codes_of_commands: HashMap<u32, u8>,
    /// The directory with the agents' logs, as the user named it.
    log_directory: PathBuf,
    /// Whether there is only one runner, whose k6 judges the whole test.
    is_like_plain_k6: bool,
    /// Whether the terminal shows all of k6's output. True if there is only one runner, and no `--find-limit`.
    shows_all_k6_output: bool,
    /// Set if the output goes to the user's command, unless that gets all of it.
    script_lines: Option<ScriptLines>,
    /// Whether that command gets the summary of each k6, because there is none of all runners.
    shows_each_summary: bool,
    /// The format of the run's result on standard output.
    result_format: Output,
    /// What the runners write instead of the user's files, until it is joined.
    parts: Option<Parts>,
    /// What became of those files.
    lines_about_files: Vec<String>,
    /// Runs `job_control::follow_terminal`. It is in a `JoinSet`, because that stops it when this is dropped.
    terminal_task: JoinSet<()>,
    /// None for commands with `--store`.
    local: Option<Rc<LocalRun>>,
}

impl Machine {
    /// Opens a run's shared directory, and creates it if it does not exist. This starts no agents.
    pub fn open(path: &Path, run: &str) -> Result<Self, Error> {
        let store = directory::Store::open(path, run)?;
        let messages = Messages::new(Store::Directory(store.clone()));
        Ok(Self {
            test_name: format!("run {run}"),
            store,
            messages,
            agents: Vec::new(),
            codes_of_commands: HashMap::new(),
            log_directory: PathBuf::new(),
            is_like_plain_k6: false,
            shows_all_k6_output: false,
            script_lines: None,
            shows_each_summary: false,
            result_format: Output::Text,
            parts: None,
            lines_about_files: Vec::new(),
            terminal_task: JoinSet::new(),
            local: None,
        })
    }

    /// Opens a run's shared directory. Fails if neither an agent nor another `tminus` process has created it.
    pub fn open_existing(path: &Path, run: &str) -> Result<Self, Error> {
        let mistake = format!("there is no run {run} in {}", path.display());
        check(path.join(run).exists(), mistake)?;
        Self::open(path, run)
    }

    /// Waits for the agents to exit, and kills those that do not.
    async fn wait_for_agents(&mut self, outcome: &StageOutcome, is_cancelled: bool) {
        for agent in &mut self.agents {
            // Do not wait for a lost runner, because its agent may hang or be suspended.
            let is_lost = |runner: &RunnerState| matches!(runner.status, Status::Lost(_));
            if runner_of(agent, &outcome.runners).is_some_and(is_lost) {
                agent.kill().await;
            }
        }
        // Waiting longer is pointless if the runners did not stop after an abort.
        let runners_ignored_abort = matches!(outcome.error, Some(Error::NotStopped));
        if !runners_ignored_abort && !is_cancelled {
            let mut signals = Signals::listen();
            // After a test, wait without a timeout, because the user's command may have more to do after k6.
            let is_test_complete = outcome.error.is_none();
            let exits = async {
                while self.may_write_parts() {
                    sleep(POLL_INTERVAL).await;
                }
                // A command that runs in each runner waits for this before its next step.
                self.join_parts(outcome.runners.iter().all(has_come_to_summary));
                join_all(self.agents.iter_mut().map(|agent| agent.process.wait())).await
            };
            let line = || "the result follows when the runners' commands have ended".to_owned();
            let exits = with_signs_of_life(exits, line);
            tokio::select! {
                _statuses = exits => {}
                () = sleep(STOP_TIMEOUT), if !is_test_complete => {}
                // The user does not want to wait.
                _signal = signals.next() => {}
            }
        }
        for agent in &mut self.agents {
            agent.kill().await;
        }
        let is_complete = false;
        self.join_parts(is_complete);
    }

    fn may_write_parts(&mut self) -> bool {
        let Some(parts) = &self.parts else { return false };
        self.agents.iter_mut().any(|agent| {
            agent.check_for_exit();
            agent.end.is_none() && !parts.directory.end_mark(&agent.runner).exists()
        })
    }

    /// Does nothing the second time.
    fn join_parts(&mut self, is_complete: bool) {
        let Some(parts) = self.parts.take() else { return };
        let prints_samples = self.agents.iter().any(|agent| parts.prints_samples(agent));
        self.lines_about_files = parts.join(&self.agents, is_complete);
        if prints_samples && !self.shows_each_summary {
            let warning = "warning: the samples are in the runners' logs, not on standard output. To get them in one \
                file: --out json=FILE, or csv=FILE";
            self.lines_about_files.push(warning.to_owned());
        }
    }

    /// Finds the runners whose commands failed after k6, such as an `npm run load` that also uploads a file. Call this
    /// after the agents have exited.
    fn failures_after_k6(&mut self, runners: &[RunnerState]) -> Vec<(RunnerName, AfterK6)> {
        let mut failures = Vec::new();
        for agent in &mut self.agents {
            // This records the process's exit code, which `Agent::failure_after_k6` reads.
            agent.check_for_exit();
            if let Some(runner) = runner_of(agent, runners)
                && let Some(end) = agent.failure_after_k6(runner)
            {
                failures.push((agent.runner.clone(), AfterK6::Failed(end)));
            }
        }
        failures
    }

    /// With `--store`: the runners of the main test whose commands had not ended as their k6 did at the last poll.
    fn reported_ends_of_commands(&self, outcome: &StageOutcome) -> Vec<(RunnerName, AfterK6)> {
        let after_k6 = |runner: &RunnerState| {
            runner
                .code_after_test()
                .filter(|_| outcome.is_main_test())?;
            let command_id = runner.report.as_ref()?.process.command_id?;
            let Some(&code) = self.codes_of_commands.get(&command_id) else {
                return Some(AfterK6::StillRunning("the command".to_owned()));
            };
            let reason = Some("the command failed after k6 had finished".to_owned());
            runner.after_container_end(RunnerEnd { code, reason, at: None })
        };
        let runners = outcome.runners.iter();
        runners
            .filter_map(|runner| Some((runner.name.clone(), after_k6(runner)?)))
            .collect()
    }

    /// Forwards terminal events such as Ctrl-Z to the agents, until `ends_of_commands`.
    fn follow_terminal(&mut self) {
        let processes = self
            .agents
            .iter()
            .filter_map(|agent| agent.process.id())
            .map(|id| Pid::from_raw(id.cast_signed()))
            .collect();
        self.terminal_task
            .spawn(job_control::follow_terminal(processes));
    }

    /// Copies the runners' new output to their logs, and shows some of it on the terminal: all of it if
    /// `shows_all_k6_output` is set, the script's lines for a command, and otherwise only what k6 logs before the test
    /// starts.
    ///
    /// `published`: the messages, which contain the start time once there is one.
    fn show_output(&mut self, published: &Published) {
        let has_test_started = published
            .plan
            .as_ref()
            .is_some_and(|plan| plan.start_at <= Utc::now());
        let mut seen_scripts = HashSet::new();
        for agent in &mut self.agents {
            let new = agent.output.copy_to_log();
            let is_first_runner_of_script = seen_scripts.insert(agent.script.clone());
            if self.shows_all_k6_output {
                show_lines(&new, self.result_format);
            } else if let Some(script_lines) = &mut self.script_lines {
                script_lines.has_test_started |= has_test_started;
                let chosen = script_lines.choose(&agent.runner, is_first_runner_of_script, &new);
                show_lines(&chosen, self.result_format);
                agent.log_has_unshown_text |=
                    has_test_started && chosen.logged_by_k6 != new.logged_by_k6;
            } else if has_test_started {
                // `finish_output` later points the user to this log.
                agent.log_has_unshown_text |= !new.logged_by_k6.is_empty();
            } else if is_first_runner_of_script {
                // Before the test, all runners of a script log the same warnings, so one runner's are enough.
                terminal::write_error_text(&without_errors_of_k6(&new.logged_by_k6));
            }
        }
    }

    /// Shows what one k6 after another has printed, except for the script's log, which was shown as it came.
    fn show_each_summary(&mut self) {
        for agent in &mut self.agents {
            terminal::print_error_line(format_args!("\nk6 in {}:", agent.runner));
            for line in agent.output.whole_stdout().into_iter().flatten() {
                let line = String::from_utf8_lossy(&line);
                if !is_from_console(&line) {
                    terminal::print(&format!("{line}\n"));
                }
            }
        }
    }

    /// Shows what follows the last line break in the output of a single runner's k6, which must have exited.
    fn show_unfinished_line(&mut self) {
        if self.shows_all_k6_output
            && let [only_agent] = &mut self.agents[..]
        {
            let line = only_agent.output.take_unfinished_line();
            show_k6_stdout(&line, self.result_format);
            if !line.is_empty() {
                terminal::print_error_line("");
            }
        }
    }
}

fn runner_of<'a>(agent: &LocalAgent, runners: &'a [RunnerState]) -> Option<&'a RunnerState> {
    runners.iter().find(|runner| runner.name == agent.runner)
}

fn has_come_to_summary(runner: &RunnerState) -> bool {
    matches!(&runner.status, Status::Ended(end) if end.meaning() != ExitMeaning::Killed)
}

fn show_lines(lines: &NewLines, result_format: Output) {
    show_k6_stdout(&lines.stdout, result_format);
    terminal::write_error_text(&lines.logged_by_k6);
}

/// Shows what k6 wrote to its standard output.
fn show_k6_stdout(stdout: &[u8], result_format: Output) {
    match result_format {
        Output::Text => terminal::print(&with_unwrapped_progress(stdout)),
        // Use standard error, because standard output must contain only the JSON result.
        Output::Json => terminal::write_error_text(stdout),
    }
}

/// k6 learns of a narrower terminal a moment late. Until then, its progress would wrap, and leave lines behind.
fn with_unwrapped_progress(stdout: &[u8]) -> String {
    let mut text = String::new();
    for line in String::from_utf8_lossy(stdout).split_inclusive('\n') {
        if is_progress(line.as_bytes()) {
            text += &without_wrapping(line);
        } else {
            text += line;
        }
    }
    text
}

impl Backend for Machine {
    const IS_ONE_MACHINE: bool = true;

    fn test_name(&self) -> String {
        self.test_name.clone()
    }

    fn has_single_runner(&self) -> bool {
        self.is_like_plain_k6
    }

    fn command_for_log(&self, runner: &RunnerName, _stage: &StageName) -> Option<String> {
        let agent = self.agents.iter().find(|agent| agent.runner == *runner)?;
        let log = self.log_directory.join(agent.log.file_name()?);
        Some(format!("cat {}", shell_quoted(&log.to_string_lossy())))
    }

    fn starts_agents(&self) -> bool {
        self.local.is_some()
    }

    fn start_agents(&mut self, stage: &Stage) -> Result<(), Error> {
        if let Some(local) = self.local.clone() {
            self.start_local_agents(&local, stage)?;
            self.follow_terminal();
        }
        Ok(())
    }

    fn awaited_containers(
        &self,
        outcome: &StageOutcome,
        _waited: Duration,
    ) -> Vec<(RunnerName, String)> {
        let ends = self.reported_ends_of_commands(outcome);
        ends.into_iter().filter_map(AfterK6::running).collect()
    }

    async fn ends_of_commands(
        &mut self,
        outcome: &StageOutcome,
        is_cancelled: bool,
    ) -> Vec<(RunnerName, AfterK6)> {
        if !self.starts_agents() {
            return self.reported_ends_of_commands(outcome);
        }
        let failures_so_far = self.failures_after_k6(&outcome.runners);
        self.wait_for_agents(outcome, is_cancelled).await;
        self.terminal_task.abort_all();
        // Show what the agents logged last. `show_output` hides the log once the start time has passed, so pass none.
        self.show_output(&Published::default());
        // An agent that was killed in handleSummary() has not failed.
        if is_cancelled {
            failures_so_far
        } else {
            self.failures_after_k6(&outcome.runners)
        }
    }

    /// Each script with its number of runners. Empty if there is only one script.
    fn scripts(&self) -> Vec<ScriptRunners> {
        let mut scripts: Vec<ScriptRunners> = Vec::new();
        for agent in &self.agents {
            let Some(name) = &agent.script else {
                // All runners have the same script.
                continue;
            };
            // Count each script's runners. The agents of one script are next to each other.
            match scripts.last_mut() {
                Some(script) if script.name == *name => script.wanted += 1,
                _ => scripts.push(ScriptRunners { name: name.clone(), wanted: 1 }),
            }
        }
        scripts
    }

    /// Shows k6's last output, and where its files are. Returns a text that names the logs with output that the terminal
    /// has not shown.
    fn finish_output(&mut self) -> Option<String> {
        // Pass no start time, so that k6's last messages are shown like those before the test: once for each script.
        self.show_output(&Published::default());
        self.show_unfinished_line();
        for agent in &mut self.agents {
            // This completes its log.
            agent.output.take_unfinished_line();
        }
        if self.shows_each_summary {
            self.show_each_summary();
        }
        for line in self.lines_about_files.drain(..) {
            terminal::print_error_line(line);
        }
        let unshown_logs: Vec<_> = self
            .agents
            .iter()
            .filter(|agent| agent.log_has_unshown_text)
            .map(|agent| format!("{}.log", agent.runner))
            .collect();
        if unshown_logs.is_empty() {
            return None;
        }
        // An agent's script has a name only if there are several.
        let has_several_scripts = self.agents[0].script.is_some();
        // With several scripts, runners are named after their scripts, so their logs have no common prefix.
        let all_logs = if has_several_scripts { "*.log" } else { "runner-*.log" };
        let logs = if unshown_logs.len() == self.agents.len() {
            all_logs.to_owned()
        } else {
            unshown_logs.join(", ")
        };
        Some(format!("{logs} in {}", self.log_directory.display()))
    }

    /// Returns the current state of a stage. It also shows the runners' new output.
    async fn poll(&mut self, stage: &StageName) -> Result<Snapshot, Error> {
        // Check the processes before reading the reports, because an agent writes its last report before it exits. This
        // way, the last report of each process that has exited is included.
        for agent in &mut self.agents {
            agent.check_for_exit();
        }
        let reports = self.store.reports(stage).await?;
        let published = self.messages.for_stage(stage);
        // An agent refuses a second `k6 run` in its command, and reports that for the next test. Read the ends of the
        // commands first, so that no command counts as ended without that report.
        let codes_of_commands = reports
            .iter()
            .filter(|report| report.end.exit_code.is_some())
            .filter_map(|report| report.process.command_id)
            .filter_map(|id| Some((id, self.store.exit_code_of_command(id)?)))
            .collect();
        let mut of_next_test = Vec::new();
        if reports
            .iter()
            .any(|report| report.process.command_id.is_some())
        {
            of_next_test = self.store.reports(&stage.for_next_test()).await?;
        }
        // Keep them only now, because that read can fail.
        self.codes_of_commands = codes_of_commands;
        self.show_output(&published);
        if reports.iter().any(|report| report.end.exit_code.is_some()) {
            // Keep k6's output in one piece: lines about the result come next.
            self.show_unfinished_line();
        }

        let mut runners: Vec<_> = self
            .agents
            .iter()
            .filter(|agent| !reports.iter().any(|report| report.runner == agent.runner))
            .map(LocalAgent::state_without_report)
            .collect();
        for report in reports {
            let name = report.runner.clone();
            let agent = self.agents.iter().find(|agent| agent.runner == name);
            // This is only the status of the process. The caller refines it with what the report says.
            let process_status = match agent {
                Some(agent) => agent.status(),
                // The user started this agent, so its process is unknown. Use the status that `Agent::status` returns
                // for any running process.
                None => Status::Waiting(Waiting::NoReport),
            };
            runners.push(RunnerState::new(&name, Some(Arc::new(report)), process_status));
        }
        for runner in &mut runners {
            let next_report = of_next_test
                .iter()
                .find(|report| report.runner == runner.name);
            runner.next_k6 = next_report.map(NextK6::from_report);
            if let Some(agent) = self.agents.iter().find(|agent| agent.runner == runner.name) {
                runner.script.clone_from(&agent.script);
            }
        }
        // Within each script, shorter names come first, so that runner-9 is before runner-10.
        runners.sort_by_cached_key(|runner| {
            (runner.script.clone(), runner.name.len(), runner.name.clone())
        });
        // The reports are current because they were just read from files. Only a Job can wait in a queue.
        Ok(Snapshot { runners, published, is_current: true, is_queued: false })
    }

    fn messages_of(&self, runner: &RunnerName) -> (&Messages, RunnerName) {
        (&self.messages, runner.clone())
    }

    fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published> {
        self.messages.publish(stage, message)
    }

    fn publish_to_run(&self, message: RunMessage) -> Publishing<()> {
        self.messages.publish_to_run(message)
    }
}

#[cfg(test)]
mod tests {
    use protocol::{Refusal, Report};
    use results::fixtures;
    use serde_json::json;

    use super::*;

    /// Otherwise, `k6 run a.js; k6 run b.js; true` could pass without its second test.
    #[tokio::test]
    async fn a_command_has_ended_only_with_the_poll_that_has_its_last_report() {
        let directory = tempfile::tempdir().unwrap();
        let mut machine = Machine::open(directory.path(), "r").unwrap();
        let store = Store::Directory(machine.store.clone());
        let main = StageName::main();
        let mut first = Arc::unwrap_or_clone(fixtures::finished("a", 0, json!({})).report.unwrap());
        first.process.command_id = Some(1);
        store.publish_report(&first).await.unwrap();
        let before = fixtures::outcome(machine.poll(&main).await.unwrap().runners);

        let mut second = Report::new(&main.for_next_test(), &first.runner);
        second.end.refusal = Some(Refusal::SeveralJobs);
        store.publish_report(&second).await.unwrap();
        machine.store.write_end_of_command(1, 0).unwrap();
        assert_eq!(machine.awaited_containers(&before, Duration::ZERO).len(), 1);

        let after = fixtures::outcome(machine.poll(&main).await.unwrap().runners);
        assert_eq!(machine.awaited_containers(&after, Duration::ZERO), []);
        assert_eq!(after.refusals(), [(first.runner, Refusal::SeveralJobs)]);
    }
}
