//! The command-line options of `tminus-agent`. Each of them can also be set by an environment variable.

use std::env;
use std::ffi::OsString;
use std::net::Ipv6Addr;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};
use program::{Output, warn_once};
use protocol::store::directory;
use protocol::{
    API_SERVER_SOURCE, ApiServerClock, LatePolicy, RunnerName, SettingsError, StageName,
    StageSettings, StartPlan,
};

/// Starts k6 paused, and resumes it at the start time set by tminus
// `args_conflicts_with_subcommands` keeps the subcommand `clock` from accepting a runner's options.
#[derive(Debug, Parser)]
#[command(name = "tminus-agent", version, args_conflicts_with_subcommands = true)]
#[command(max_term_width = 80, after_help = AFTER_HELP)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Option<Command>,
    // Without a subcommand, the agent is a runner.
    #[command(flatten)]
    pub options: RunOptions,
}

const AFTER_HELP: &str = "\
Each option can also be set by a variable: --max-run by TMINUS_MAX_RUN.

Exits with the verdict over all runners if tminus gives one, and with 78 if that
never arrives. Otherwise, exits with k6's code, or with:
  64 invalid usage              72 overloaded      76 aborted
  69 no access to the cluster   73 k6 not ready    77 already started
  70 k6 hung                    74 too late       124 ran longer than --max-run
  71 clock not accurate enough  75 no start time  126, 127 k6 cannot be run";

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Checks whether this machine's clock is accurate enough for a runner: exits with 0 if so, otherwise with 71
    Clock(ClockOptions),
    /// Packs the variables that the calling shell does not pass on
    #[command(hide = true)]
    DroppedVariables,
    /// Parses the modules on standard input, and prints what they use
    #[command(hide = true)]
    ScriptUses,
}

/// How the name of [`RunOptions::directory_for_links`] begins.
pub const LINKS_PREFIX: &str = "tminus-bin-";

/// Names and values of variables for k6's environment.
pub type Variables = Vec<(&'static str, String)>;

// `--run` and `--runner` default to an empty string. clap does not require them, so that the agent can print its own
// advice if one is missing.
#[derive(Debug, Clone, Args)]
pub struct RunOptions {
    /// ID of the run to join. On Kubernetes, this is the Job's UID
    #[arg(value_name = "ID", long, value_parser = parse_name, default_value = "", hide_default_value = true)]
    pub run: String,
    /// The test stage to run
    #[arg(value_name = "NAME", long, value_parser = parse_stage, default_value = protocol::MAIN)]
    pub stage: StageName,
    /// Without Kubernetes: the directory shared with tminus
    #[arg(value_name = "dir:PATH", long, value_parser = parse_store, overrides_with = "store")]
    store: Option<PathBuf>,
    /// Without Kubernetes: this runner's name, which must stay the same after a restart
    #[arg(value_name = "NAME", long, value_parser = parse_runner, default_value = "", hide_default_value = true)]
    pub runner: RunnerName,
    /// Total number of runners on this machine, if they have different scripts
    #[arg(value_name = "N", long, hide = true)]
    all_runners: Option<u32>,
    /// Whether the number of runners is from `tminus start`. They can then be on any machines.
    #[arg(skip)]
    is_count_handed_over: bool,
    /// The place for this runner's own files, if they do not belong in the store.
    #[arg(skip)]
    pub private_directory: Option<PathBuf>,
    /// This runner's index, starting at 0 [default: the pod's completion index]
    #[arg(value_name = "N", long)]
    index: Option<u32>,
    #[command(flatten)]
    pub settings: StageSettings,
    /// What to do if k6 is not ready at the start time: `refuse`, `join` or `skip` [default: as set by tminus]
    #[arg(value_name = "POLICY", long)]
    pub late: Option<LatePolicy>,
    /// How long k6 is allowed to take to initialize its VUs, not counting setup()
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "10m")]
    pub ready_timeout: Duration,
    /// How long to wait for a message from tminus
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "30m")]
    pub deadline: Duration,
    /// How long to wait for k6 to stop before killing it. teardown() counts towards this only after a signal
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "20s")]
    pub grace: Duration,
    /// Stop k6 if it generates load for longer than this
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration)]
    pub max_run: Option<Duration>,
    /// File for the reason why the agent exits, which `kubectl describe pod` shows
    #[arg(
        value_name = "FILE",
        long,
        default_value = program::TERMINATION_LOG,
        hide = true
    )]
    pub termination_log: PathBuf,
    /// With --store: the command around k6. The agent before that command tells the one behind it
    #[arg(value_name = "ID", long, hide = true)]
    pub command_id: Option<u32>,
    /// Format of the agent's log: `text` or `json`
    #[arg(value_name = "FORMAT", long, default_value = "text")]
    pub log_format: Output,
    /// How long to busy-wait before the start time, up to 2ms. Use 0s if runners share CPU cores
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration, default_value = "1ms")]
    pub spin: Duration,
    #[command(flatten)]
    pub clock: ClockSource,
    /// The command that starts k6, after `--`
    #[arg(last = true, value_name = "k6 run SCRIPT")]
    pub k6: Vec<OsString>,
}

fn parse_store(text: &str) -> Result<PathBuf, &'static str> {
    let path = directory::parse(text)?;
    // k6, which gets the paths of files in the store, may run in another directory.
    std::path::absolute(path).map_err(|_| "the current directory is gone: use an absolute path")
}

/// A colon would split an entry of the `PATH`. If it is in the name of the current directory, the relative path has none.
fn without_colon(path: &Path) -> &Path {
    if !path.to_string_lossy().contains(':') {
        return path;
    }
    let current_directory = env::current_dir().unwrap_or_default();
    path.trim_prefix(current_directory)
}

impl RunOptions {
    /// Adds the settings that `tminus` has handed over.
    pub fn with_handed(&self, mut handed: StageSettings) -> Result<Self, SettingsError> {
        // Without Jobs, `tminus` cannot tell scripts apart, and counts the runners of all.
        let is_one_of_several_scripts =
            self.settings.runners.is_some() && self.settings.runners < handed.runners;
        if self.is_local() && is_one_of_several_scripts {
            handed.runners = None;
        }
        let settings = self.settings.completed_by(&handed)?;
        if self.settings.miscounts_runners(&handed) {
            warn_once(
                "TMINUS_RUNNERS is not the number of runners: remove it, because tminus sets it",
            );
        }
        Ok(Self {
            settings,
            is_count_handed_over: self.settings.runners.is_none(),
            ..self.clone()
        })
    }

    /// Why `--ntp api-server` cannot work with the other options.
    pub fn mistake_with_api_server(&self) -> Option<&'static str> {
        if self.clock.ntp != TimeSource::ApiServer {
            None
        } else if self.is_local() {
            Some("--ntp api-server needs Kubernetes: with --store, name NTP servers, or use `none`")
        } else if self.clock.require_ntp || self.clock.max_clock_error.is_some() {
            Some(
                "TMINUS_NTP=api-server never refuses a clock: name NTP servers, or remove TMINUS_REQUIRE_NTP and \
                 TMINUS_MAX_CLOCK_ERROR",
            )
        } else {
            None
        }
    }

    /// The options for the test with this number in its container.
    pub fn for_test(&self, number: usize) -> Self {
        Self { stage: self.stage.for_test(number), ..self.clone() }
    }

    /// Such an agent has all its settings already, and `tminus` watches its process.
    pub fn is_started_by_tminus_local(&self) -> bool {
        self.is_local() && self.all_runners.is_some()
    }

    /// Whether the store is a directory that the user chose, and so may be on another machine.
    pub fn is_store_shared(&self) -> bool {
        self.is_local() && !self.is_started_by_tminus_local()
    }

    pub fn names_run_or_store(&self) -> bool {
        !self.run.is_empty() || self.store.is_some()
    }

    /// The directory through which `tminus local` and its runners exchange messages. None in a cluster.
    pub fn directory(&self) -> Option<&Path> {
        self.store.as_deref()
    }

    /// The directory for a link named `k6` that points to the agent. With this directory on the `PATH`, a command such
    /// as `npm run load` starts the agent instead of k6.
    pub fn directory_for_links(&self) -> PathBuf {
        let parent = match self.directory() {
            Some(path) => without_colon(path).join(&self.run),
            // Every container has this directory, and any user can write there.
            None => "/dev/shm".into(),
        };
        let runner: &str = &self.runner;
        parent.join(format!("{LINKS_PREFIX}{runner}"))
    }

    /// Whether this runner runs without Kubernetes, as with `tminus local`.
    pub fn is_local(&self) -> bool {
        self.directory().is_some()
    }

    /// How many runners share this machine's memory. In a cluster, each runner has its own container.
    pub fn runners_here(&self) -> u32 {
        if !self.is_local() || self.is_count_handed_over {
            return 1;
        }
        // With several scripts, `runners` counts only the runners of this runner's script.
        self.all_runners.or(self.settings.runners).unwrap_or(1)
    }

    /// Whether this is the only runner of `tminus local`, so that k6 can run as it does without tminus.
    pub fn is_only_runner(&self) -> bool {
        // Check `runners` too, because `runners_here` is also 1 if the number of runners is unknown.
        let is_alone_with_its_script =
            self.settings.runners == Some(1) && !self.is_count_handed_over;
        let is_alone_on_machine = self.runners_here() == 1;
        self.is_local()
            && is_alone_with_its_script
            && is_alone_on_machine
            && !self.settings.judges_only_a_part()
    }

    /// Whether the user started `tminus local` on a terminal. The agent's own output goes to a file, so `tminus local`
    /// tells it in an environment variable.
    pub fn is_on_terminal(&self) -> bool {
        self.is_local() && env::var_os("TMINUS_IS_ON_TERMINAL").is_some()
    }

    /// This runner's index, starting at 0: from `--index`, or else from the pod of an Indexed Job.
    pub fn index(&self) -> Option<u32> {
        if self.index.is_some() {
            return self.index;
        }
        // Kubernetes counts from 0 in each cluster. Adding `first_index` makes the index unique across clusters.
        let index_of_pod = env::var("JOB_COMPLETION_INDEX").ok()?;
        let index_in_cluster: u32 = index_of_pod.parse().ok()?;
        index_in_cluster.checked_add(self.settings.first_index.unwrap_or(0))
    }

    /// Returns the start plan from `tminus`, with its rule for late runners overridden by this runner's `--late`.
    pub fn own_plan(&self, mut plan: StartPlan) -> StartPlan {
        if let Some(late) = self.late {
            plan.late = late;
        }
        plan
    }

    /// Environment variables that identify the runner to the script. A variable is empty if its value is unknown.
    pub fn variables(&self) -> Variables {
        vec![
            ("TMINUS_RUN", self.run.clone()),
            ("TMINUS_STAGE", self.stage.for_container().to_string()),
            ("TMINUS_RUNNER", self.runner.to_string()),
            ("TMINUS_INDEX", text_or_empty(self.index())),
            ("TMINUS_RUNNERS", text_or_empty(self.settings.runners)),
        ]
    }
}

fn text_or_empty(number: Option<u32>) -> String {
    number.map_or_default(|number| number.to_string())
}

#[derive(Debug, Clone, Args)]
pub struct ClockSource {
    /// Time source: `HOST[:PORT],…` = these NTP servers; `none` = this machine's clock, unchecked; `api-server` = the
    /// time of most nodes, through the API server; `auto` = the cloud's NTP server, or else `api-server`, or else this
    /// machine's clock
    #[arg(value_name = "SOURCE", long, default_value = "auto")]
    pub ntp: TimeSource,
    /// Do not start if the clock could be off by more than this [default: 50ms, but with `--ntp auto` the agent
    /// starts anyway]
    #[arg(value_name = "TIME", long, value_parser = humantime::parse_duration)]
    pub max_clock_error: Option<Duration>,
    /// Do not start if the clock's error is unknown or too large, even with `--ntp auto`
    #[arg(long)]
    pub require_ntp: bool,
    /// What `tminus` has published.
    #[arg(skip)]
    pub api_server: Option<ApiServerClock>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TimeSource {
    /// The cloud's own NTP server, or else the same as `ApiServer`.
    Auto,
    /// The time of most nodes. Failing that, this machine's clock, whose error the kernel may know.
    ApiServer,
    /// This machine's clock, whatever its error.
    None,
    /// These NTP servers, `HOST:PORT`.
    Servers(Vec<String>),
}

impl FromStr for TimeSource {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "auto" => return Ok(Self::Auto),
            API_SERVER_SOURCE => return Ok(Self::ApiServer),
            "none" => return Ok(Self::None),
            _ => {}
        }
        let mut servers = Vec::new();
        for server in text.split(',') {
            if server.is_empty() {
                return Err("list NTP servers, or use `auto`, `api-server` or `none`");
            }
            servers.push(with_port(server));
        }
        Ok(Self::Servers(servers))
    }
}

/// Adds the NTP port to a server's name or address, unless it has a port.
fn with_port(server: &str) -> String {
    // Check for a bare IPv6 address first, because its last group could be mistaken for a port.
    if server.parse::<Ipv6Addr>().is_ok() {
        return format!("[{server}]:123");
    }
    let has_port = match server.rsplit_once(':') {
        Some((_, port)) => port.parse::<u16>().is_ok(),
        None => false,
    };
    if has_port { server.to_owned() } else { format!("{server}:123") }
}

#[derive(Debug, Args)]
pub struct ClockOptions {
    #[command(flatten)]
    pub source: ClockSource,
    /// Output format: `text` or `json`
    #[arg(value_name = "FORMAT", long, default_value = "text")]
    pub output: Output,
}

fn parse_stage(text: &str) -> Result<StageName, &'static str> {
    let name = parse_name(text)?;
    Ok(StageName::new(name))
}

fn parse_runner(text: &str) -> Result<RunnerName, &'static str> {
    let name = parse_name(text)?;
    Ok(RunnerName::new(name))
}

/// Accepts only characters that are valid in the names of files and of Kubernetes objects.
fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "-._".contains(letter);
    // A file whose name begins with a dot would be hidden.
    if text.starts_with('.') || !text.chars().all(is_allowed) {
        return Err("use only letters, digits, `-`, `_` and `.`");
    }
    Ok(text.to_owned())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn options_of_a_runner_replace_those_of_the_plan() {
        let plan = json!({
            "version": "1.0.0", "format": 2, "startAt": "2026-12-22T19:00:00Z", "runners": 1, "schedulerJudgesThresholds": true, "wrongClocks": [],
            "late": "refuse", "lateTolerance": {"secs": 1, "nanos": 0},
        });
        for (options, late) in [("", LatePolicy::Refuse), ("--late join", LatePolicy::Join)] {
            let command = format!("tminus-agent {options} -- k6 run a.js");
            let options = Cli::parse_from(command.split_whitespace()).options;
            let plan = serde_json::from_value(plan.clone()).unwrap();
            let own_plan = options.own_plan(plan);
            assert_eq!(own_plan.late, late, "{command}");
        }
    }
}
