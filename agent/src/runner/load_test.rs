//! The test that k6 should run: its options, and how to start k6 for it.

use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::time::Duration;

use program::{K6Command, StandardInput};
use protocol::measurements::{
    Arrivals, MadeWith, first_iteration_due, has_arrival_rate, longest_load, planned_duration,
    planned_scenarios, vus_by_scenario,
};
use protocol::{LoadPart, ScaledLoad};
use serde_json::Value;
use tracing::{info, warn};

use crate::agent_options::{RunOptions, Setup, Variables};
use crate::clock::ResumedAt;
use crate::end::EndReason;
use crate::health::Cgroup;
use crate::k6;
use crate::k6::archive::{Archive, literal};
use crate::k6::arguments::{AddedArguments, Part, with_variables};
use crate::k6::known_metrics::{KnownMetrics, command_for_kinds, kinds_in_log};
use crate::k6::named_files::{name_in_files, variables_with_name};
use crate::k6::samples::Samples;
use crate::k6::script_facts::Script;
use crate::k6::script_thresholds::{
    Threshold, keep_only_aborting_thresholds, remove_thresholds, selections, thresholds,
};
use crate::k6::{Api, Process, Start, flags, go_runtime, script_facts};
use crate::metrics::{JudgedPart, Metrics};

/// For a longer test, k6 is told not to keep its samples. It keeps about 180 bytes per request for its summary and its
/// thresholds, which can add up to gigabytes in an hour.
const LONGEST_TEST_WITH_SAMPLES: Duration = Duration::from_secs(3600);
/// With more VUs than this, k6 needs hundreds of megabytes, and its output to the agent can fall behind.
const MANY_VUS: f64 = 100.0;
/// If one of these is set, the user wants k6's own summary.
const SUMMARY_SETTINGS: [&str; 2] = ["summary-export", "summary-mode"];
/// A JavaScript module that wraps the user's script, and adds the runner's name to the files of its handleSummary().
const RENAME_FILES_MODULE: &str = include_str!("../k6/named_files.js");

/// A k6 test as this runner runs it.
pub struct LoadTest {
    /// The user's command.
    pub command: K6Command,
    pub script: Script,
    pub thresholds: Vec<Threshold>,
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
        let command = flags::with_script_found(command);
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
            &options.thresholds,
            directory,
        );
        if options.is_warm_up {
            // A cold target is expected to miss its goals, and the script's report is meant for the main test.
            keep_only_aborting_thresholds(&mut script.options);
            script.has_handle_summary = false;
        }
        let mut test = Self {
            setup: when_setup_runs(options, &script),
            is_only_runner: options.is_only_runner(),
            thresholds: thresholds(&script.options),
            // These two are decided below, because that needs the other fields.
            agent_evaluates_thresholds: false,
            has_no_summary: false,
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
            test.has_no_summary = options.is_warm_up || test.has_too_many_samples();
            let are_thresholds_known = test.script.unknown_because.is_none();
            // The agent takes over the thresholds if k6 keeps no samples to evaluate them with, if one of them could
            // stop k6 while it is only waiting, or if they apply to only a part of the test.
            test.agent_evaluates_thresholds = test.has_no_summary
                || test.may_fail_without_load()
                || (options.judges_only_a_part() && are_thresholds_known);
        }
        // This must come after the decision above, because it only looks at thresholds that the agent evaluates.
        test.learn_types_of_threshold_metrics(options)?;
        test.add_runner_name_to_summary_files()
            .map_err(cannot_run)?;
        Ok(test)
    }

    /// Finds the types of the metrics whose thresholds the agent evaluates. Fails if one of these metrics does not
    /// exist in the script.
    fn learn_types_of_threshold_metrics(&mut self, options: &RunOptions) -> Result<(), EndReason> {
        // Finding the types needs the script's archive. If `k6 archive` produced none, they stay unknown for now.
        let Some(archive) = &self.script.archive else {
            return Ok(());
        };
        let mut unknown = Vec::new();
        for threshold in &self.thresholds {
            let metric = &threshold.selection.metric;
            let is_left_to_agent =
                self.agent_evaluates_thresholds || is_from_command_line(threshold, options);
            if is_left_to_agent && !self.known_metrics.contains(metric) {
                unknown.push(metric.clone());
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        let k6_command = with_variables(&self.command, &self.variables);
        match types_in_script(&unknown, &k6_command, archive) {
            Ok(kinds) => self.known_metrics.add_all(&kinds),
            // k6 may still report them during the test. If it does not, their thresholds fail at the end.
            Err(error) => {
                warn!("the types of {} are unknown: {error}", unknown.join(", "));
                return Ok(());
            }
        }
        // k6 has logged the type of each metric that exists, so one that is still unknown is not in the script.
        for name in unknown {
            if self.known_metrics.contains(&name) {
                continue;
            }
            let is_in_script = |threshold: &Threshold| {
                threshold.selection.metric == name && !is_from_command_line(threshold, options)
            };
            let may_be_of_other_script =
                options.script.is_some() && !self.thresholds.iter().any(is_in_script);
            if !may_be_of_other_script {
                return Err(EndReason::UnknownMetric(name));
            }
            remove_thresholds(&mut self.script.options, &name);
            self.thresholds = thresholds(&self.script.options);
        }
        Ok(())
    }

    /// The thresholds from `--threshold` that the script has too.
    pub fn repeated_thresholds(&self, options: &RunOptions) -> Vec<String> {
        let mut repeated = Vec::new();
        for added in &options.thresholds {
            let in_test = self
                .thresholds
                .iter()
                .filter(|threshold| threshold.is(added));
            let on_command_line = options.thresholds.iter().filter(|other| *other == added);
            if in_test.count() > on_command_line.count() {
                repeated.push(added.to_string());
            }
        }
        repeated
    }

    /// Keeps runners on one machine from overwriting each other's handleSummary() files, by wrapping the script in
    /// [`RENAME_FILES_MODULE`]. k6 then gets the script and the module as an archive on its standard input.
    fn add_runner_name_to_summary_files(&mut self) -> io::Result<()> {
        if let Some(name) = &self.name_in_files
            && let Some(archive) = &self.script.archive
            && self.script.has_handle_summary
        {
            // Replace `'RUNNER'` in the module's source with the runner's name as a JavaScript string.
            let placeholders = [("'RUNNER'", literal(name))];
            self.standard_input = archive.with_module(RENAME_FILES_MODULE, &placeholders)?;
            self.command.set_archive(archive.input_path().into());
        }
        Ok(())
    }

    /// Whether k6 could run out of memory if it kept the samples of the whole test, and the user does not need them for
    /// a summary. If so, this also logs a message that k6 will keep no samples.
    fn has_too_many_samples(&self) -> bool {
        // The options are null if k6 could not read the script. The test's duration is then unknown.
        let is_script_readable = !self.script.options.is_null();
        if self.user_wants_k6_summary() || !is_script_readable {
            return false;
        }
        // None means that the test never ends by itself.
        let longest = longest_load(&self.script.options);
        if longest.is_some_and(|duration| duration <= LONGEST_TEST_WITH_SAMPLES) {
            return false;
        }
        let time = match longest {
            Some(duration) => format!("for up to {}", humantime::format_duration(duration)),
            None => "indefinitely".to_owned(),
        };
        info!(
            "this test can run {time}, so k6 keeps no samples and writes no summary of its own: tminus has the \
             result of all runners. With --summary-export=FILE, k6 keeps them"
        );
        true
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

    /// Whether a threshold could stop k6 while it generates no load: before the start time, or while it waits for the
    /// other runners after the test.
    fn may_fail_without_load(&self) -> bool {
        for threshold in &self.thresholds {
            let may_fail_before_load = threshold.may_fail_before_load();
            // The number of VUs drops to 0 after the test, which can fail a threshold on that number.
            let may_fail_after_load = self.waits_after_load() && threshold.is_about_vus();
            if may_fail_before_load || may_fail_after_load {
                return true;
            }
        }
        false
    }

    /// Whether k6 keeps running after the test until it gets a signal, because the agent still needs its API.
    fn waits_after_load(&self) -> bool {
        self.agent_runs_teardown() || self.keeps_data_of_late_setup()
    }

    /// Whether k6 leaves teardown() to the agents, which hold it back until the load of all runners is over.
    pub fn agent_runs_teardown(&self) -> bool {
        let can_wait = self.has_teardown_beside_others() && self.why_k6_runs_teardown().is_none();
        self.setup == Setup::Once || can_wait
    }

    /// Why k6 has to run teardown() itself, and so does not wait for the other runners. None if it does not.
    pub fn why_k6_runs_teardown(&self) -> Option<&'static str> {
        if !self.has_teardown_beside_others() || self.setup == Setup::Once {
            None
        } else if self.k6_runs_setup() {
            // k6's API does not show whether that setup() has failed, after which teardown() must not run.
            Some("k6 runs it, because it also runs setup() (--setup k6)")
        } else if self.script.uses_instance {
            Some("k6 runs it, because exec.instance would not work otherwise")
        } else if self.may_fail_unseen_in_teardown() {
            Some("k6 runs it, because --log-output would hide an exec.test.fail() otherwise")
        } else {
            None
        }
    }

    /// Whether the agent could miss an `exec.test.fail()` in a teardown() that it runs. Only k6's log shows it.
    pub fn may_fail_unseen_in_teardown(&self) -> bool {
        self.script.has_teardown && self.script.uses_test_fail && !self.reads_log()
    }

    fn has_teardown_beside_others(&self) -> bool {
        self.script.has_teardown && self.wants_teardown() && !self.is_only_runner
    }

    fn k6_runs_setup(&self) -> bool {
        self.setup == Setup::K6 && self.script.wants_setup()
    }

    /// Whether k6 runs setup() itself, and its data is needed afterwards, for the handleSummary() of the whole test.
    pub fn keeps_data_of_late_setup(&self) -> bool {
        self.k6_runs_setup() && self.script.has_handle_summary && !self.is_only_runner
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

    /// Whether teardown() should run, if the script has one.
    pub fn wants_teardown(&self) -> bool {
        self.script.options["noTeardown"] != true
    }

    /// Describes this runner's load for `--find-limit`, whose trials each generate a part of the script's load, such as
    /// 3/16. None without `--find-limit`, or if the load cannot be scaled.
    pub fn scaled_load(&self, options: &RunOptions) -> Option<ScaledLoad> {
        let has_own_segment = !self.script.options["executionSegment"].is_null();
        if has_own_segment {
            // The agent scales the load with an execution segment, which would replace the user's own.
            return None;
        }
        let part_in_this_trial = options.load?;
        Some(ScaledLoad {
            part: part_in_this_trial,
            has_thresholds: !self.thresholds.is_empty(),
            has_arrival_rate: has_arrival_rate(&self.script.options),
            most_vus: vus_by_scenario(&self.script.options).into_iter().max(),
            planned_milliseconds: planned_duration(&self.script.options)
                .map(|duration| duration.as_millis() as u64),
        })
    }

    /// The options with which a warm-up has at least one VU, however small its part of the load is.
    pub fn options_with_some_load(&self, options: &RunOptions) -> RunOptions {
        let mut changed = options.clone();
        let most_vus = vus_by_scenario(&self.script.options).into_iter().max();
        if let (true, Some(part), Some(vus)) = (options.is_warm_up, options.load, most_vus) {
            changed.load = Some(LoadPart::of_vus((part.share() * vus as f64).round(), vus));
        }
        changed
    }

    /// The beat of the arrival rates that must be interleaved with those of other runners.
    pub fn arrivals(&self, options: &RunOptions) -> Arrivals {
        if options.split {
            // k6 interleaves its execution segments itself.
            return Arrivals::default();
        }
        let share_of_load = Part::of_runner(options).map(Part::share);
        Arrivals::of_script(&self.script.options, share_of_load)
    }

    /// How long after k6 is resumed its first iteration is due. None if only k6 knows that.
    pub fn first_iteration_due(&self, options: &RunOptions) -> Option<Duration> {
        let has_execution_segment = Part::of_runner(options).is_some();
        if has_execution_segment || self.k6_runs_setup() {
            return None;
        }
        first_iteration_due(&self.script.options)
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
            variables,
            cpu_limit: container.cpu_limit(),
            memory_limit: container.memory_limit(),
        }
    }

    /// Whether this runner's k6 can have more than [`MANY_VUS`]. True if that is unknown.
    fn has_many_vus(&self, options: &RunOptions) -> bool {
        let share_of_load = Part::of_runner(options).map_or(1.0, Part::share);
        let vus = vus_by_scenario(&self.script.options)
            .into_iter()
            .reduce(u64::saturating_add);
        vus.is_none_or(|vus| vus as f64 * share_of_load > MANY_VUS)
    }

    /// Creates the pipe for k6's samples, and begins to read from it.
    pub fn receive_samples(&self, options: &RunOptions) -> io::Result<Samples> {
        // The marker's name is unique on this machine.
        let pipe = self.marker.with_added_extension("samples");
        let metrics_with_thresholds = selections(&self.script.options);
        let mut scenarios = match Part::of_runner(options) {
            Some(part) => planned_scenarios(&self.script.options, part.load.share(), part.runners),
            None => planned_scenarios(&self.script.options, 1.0, 1),
        };
        if options.stop_after.is_some() {
            for plan in &mut scenarios {
                // They are stopped before they are done, and without a wait for their iterations.
                plan.scenario.planned = None;
                plan.patience_seconds = 0.0;
            }
        }
        let new_metrics = || {
            Metrics::new(
                metrics_with_thresholds.clone(),
                scenarios.clone(),
                self.waits_after_load(),
            )
        };
        let mut metrics = new_metrics();
        if options.skip_first().is_some() {
            metrics.judged = Some(Box::new(JudgedPart::new(new_metrics())));
        }
        let samples = Samples::receive(pipe, metrics)?;
        if self.has_many_vus(options) {
            samples.enlarge_pipe();
        }
        Ok(samples)
    }

    /// Starts k6 with `--paused`, and with what the agent adds to the user's command.
    ///
    /// `resumed_at`: empty until k6 is resumed. From then on, the agent also shows k6's progress.
    pub fn start_k6(
        &self,
        options: &RunOptions,
        samples: &Samples,
        resumed_at: &ResumedAt,
    ) -> Result<(Process, Api), EndReason> {
        let name_in_files = self.name_in_files.as_deref();
        let added = AddedArguments {
            k6: &self.command,
            options: &self.script.options,
            runner: &options.runner,
            is_alone: options.is_only_runner(),
            script: options.script.as_deref(),
            part: Part::of_runner(options),
            setup: self.setup,
            runs_teardown: self.agent_runs_teardown(),
            judges_thresholds: self.agent_evaluates_thresholds,
            has_no_summary: self.has_no_summary,
            k6_version: &self.script.k6_version,
            name_in_files,
        };
        let start = Start {
            command: &with_variables(&self.command, &self.variables),
            variables: self.k6_environment(options),
            output_for_agent: samples.value_of_out_flag(&self.script.k6_version),
            added_arguments: added.words(),
            name_in_files,
            lingers: self.waits_after_load(),
            has_part_of_load: Part::of_runner(options).is_some(),
            // Several runners on one machine could not share the user's address, so only a single runner uses it.
            users_address: if options.is_only_runner() { self.users_address() } else { None },
            resumed_at: resumed_at.clone(),
            // With several runners, the terminal only shows their combined metrics.
            has_terminal: options.is_only_runner() && options.is_on_terminal(),
        };
        let cannot_run = |error| EndReason::CannotRun(self.command.words[0].clone(), error);
        // Unless k6 gets the test on its standard input, it inherits the agent's, because the script may read from it.
        let input = self.standard_input.or_inherited().map_err(cannot_run)?;
        k6::start(start, input).map_err(cannot_run)
    }

    fn k6_environment(&self, options: &RunOptions) -> Vec<(String, String)> {
        // These limit k6's memory and CPUs, which the runners on one machine share.
        let runtime_variables =
            go_runtime::variables(options.runners_here(), self.has_many_vus(options));
        let mut variables = Vec::new();
        for (name, value) in self.variables.iter().cloned().chain(runtime_variables) {
            variables.push((name.to_owned(), value));
        }
        if let Some(name) = &self.name_in_files {
            variables.extend(variables_with_name(name));
            // Several dashboards cannot share a port. With 0, each uses a free one.
            variables.push(("K6_WEB_DASHBOARD_PORT".to_owned(), "0".to_owned()));
        }
        variables
    }

    /// The address that the user chose for k6's API, such as `localhost:6565`.
    fn users_address(&self) -> Option<SocketAddr> {
        let address = self.command.setting("address")?;
        let addresses: Vec<_> = address.to_socket_addrs().ok()?.collect();
        // If a name such as `localhost` has an IPv4 and an IPv6 address, k6 listens on the IPv4 one.
        let ipv4_address = addresses.iter().find(|address| address.is_ipv4());
        ipv4_address.or(addresses.first()).copied()
    }
}

/// Whether the user added this threshold with `--threshold`. k6 does not know such thresholds.
fn is_from_command_line(threshold: &Threshold, options: &RunOptions) -> bool {
    options.thresholds.iter().any(|added| threshold.is(added))
}

/// Makes k6 run the script's init code, and log the types of these metrics.
fn types_in_script(metrics: &[String], k6: &K6Command, archive: &Archive) -> io::Result<Value> {
    let output = command_for_kinds(metrics, k6, archive)?.output()?;
    kinds_in_log(&output.stderr)
}

/// When setup() runs: as `--setup` says, except in two cases that leave it to k6 (`Setup::K6`).
fn when_setup_runs(options: &RunOptions, script: &Script) -> Setup {
    if options.is_only_runner() {
        // There are no other runners to share setup() with, or to start with.
        return Setup::K6;
    }
    // There is nothing to run early if the script has no setup(), or the user disabled it. The agent runs setup() early
    // through k6's API, which would ignore `--no-setup`.
    if options.setup == Setup::Early && !script.wants_setup() {
        return Setup::K6;
    }
    options.setup
}

fn directory_of(file: &Path) -> &Path {
    file.parent().unwrap_or(Path::new("/"))
}
