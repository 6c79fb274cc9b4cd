//! The commands and their options. The `///` comment on an option is its help text.

mod command_name;
mod compare_options;
mod free_text;
mod given_options;
mod hints;
mod limit_options;
mod local_options;
mod results_option;
mod script_position;
mod setup_options;
mod sharing_options;
mod test_options;
mod warm_up_options;

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use clap::{Arg, Args, Parser, Subcommand};
use clap_complete::Shell;
use kubernetes::job_objects::parse_job_name;
use kubernetes::{ClustersOptions, JobAddress, JobOptions, RunnerCounts};
use model::Error;
use observe::ObserveOptions;
use protocol::{StageName, store};

pub use command_name::{name_in_command, name_of_test};
pub use compare_options::CompareOptions;
pub use free_text::with_texts_attached;
pub use given_options::StoredOptions;
pub use hints::hint_for_unknown;
pub use limit_options::LimitOptions;
pub use local_options::{CommandRuns, InCommand, LocalOptions, LocalScript};
pub use results_option::UnparsedOptions;
pub use script_position::with_script_before_baseline;
pub use setup_options::{Destination, SetupOptions};
pub use sharing_options::SharingOptions;
pub use test_options::TestOptions;
pub use warm_up_options::WarmUpOptions;

/// Starts all k6 runners of a load test at the same instant, and merges their results
#[derive(Debug, Parser)]
#[command(name = "tminus", version, max_term_width = 80, after_help = AFTER_HELP)]
pub struct Cli {
    #[command(subcommand)]
    pub command: Command,
}

const AFTER_HELP: &str = "\
Examples:
  tminus local script.js --runners 4
  tminus start --job load-test -n load-test --wait --start-only

Each option can also be set by a variable: --max-wait by TMINUS_MAX_WAIT.

Exit codes:
    0  success
   64  invalid usage
   69  no access to the cluster
   75  not enough runners were ready
   76  aborted
   78  runners missing, lost or late
   99  a threshold, --min-load or --baseline-fail failed
  126  tminus-agent or k6 cannot be run
  127  tminus-agent or k6 was not found
Any other is the worst exit code of a runner.";

const RUN_EXAMPLES: &str = "\
Examples:
  tminus run script.js --runners 6 -n load-test
  tminus run -f job.yaml -n load-test --agent none --start-only";

const LOCAL_EXAMPLES: &str = "\
Examples:
  tminus local script.js --runners 4
  tminus local --runners 2 -- make load";

const START_EXAMPLES: &str = "\
Examples:
  tminus start --job load-test -n load-test --wait --start-only
  tminus start --job load-test --wait --min-runners 5 --results results";

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs a load test in a cluster, from a script or from any manifest that runs k6
    #[command(mut_args = only_common_in_short_help, after_help = RUN_EXAMPLES)]
    Run(Box<RunOptions>),
    /// Runs a load test on this machine, with one or more runners
    #[command(mut_args = only_common_in_short_help, after_help = LOCAL_EXAMPLES)]
    Local(Box<LocalOptions>),
    /// Waits for the runners of an existing Job, and starts them together
    #[command(mut_args = only_common_in_short_help, after_help = START_EXAMPLES)]
    Start(Box<StartOptions>),
    /// Compares a finished run with earlier ones
    Compare(CompareOptions),
    /// Shows the status of each runner
    Status(StatusOptions),
    /// Aborts a run: every runner stops k6
    Abort(AbortOptions),
    /// Prints the permissions that runners and pipelines need, for `kubectl apply -f -`
    Setup(SetupOptions),
    /// Prints the completion script for a shell
    Completion { shell: Shell },
    /// Prints the version
    Version,
}

impl Command {
    /// See [`TestOptions::check_start_only`].
    pub fn check_start_only(&self) -> Result<(), Error> {
        match self {
            Self::Run(options) => options
                .test
                .check_start_only(options.limit.find_limit.is_some()),
            Self::Local(options) => options
                .test
                .check_start_only(options.limit.find_limit.is_some()),
            Self::Start(options) => options.test.check_start_only(false),
            _ => Ok(()),
        }
    }

    /// See [`TestOptions::read_baselines`].
    pub fn read_baselines(&mut self) -> Result<(), Error> {
        match self {
            Self::Run(options) => options.test.read_baselines(),
            Self::Local(options) => options.test.read_baselines(),
            Self::Start(options) => options.test.read_baselines(),
            _ => Ok(()),
        }
    }

    /// Whether the flags for k6 include `--quiet`. If it is in a manifest instead, the runners report it.
    pub fn is_quiet(&self) -> bool {
        match self {
            Self::Run(options) => options.job.k6.iter().any(is_quiet_flag),
            Self::Local(options) => {
                !options.scripts.is_empty() && options.command.iter().any(is_quiet_flag)
            }
            _ => false,
        }
    }
}

fn is_quiet_flag(word: impl AsRef<OsStr>) -> bool {
    word.as_ref() == "--quiet" || word.as_ref() == "-q"
}

/// The options that a first pipeline needs. `-h` shows only these, and `--help` all.
const COMMON_OPTIONS: &str = "file runners env split job wait image agent dry-run namespace context \
    results history threshold start-only min-runners max-wait lead at tests";

fn only_common_in_short_help(argument: Arg) -> Arg {
    let is_common = |name| COMMON_OPTIONS.split(' ').any(|common| common == name);
    let is_shown = argument.get_long().is_none_or(is_common);
    argument.hide_short_help(!is_shown)
}

#[derive(Debug, Clone, Args)]
pub struct RunOptions {
    #[command(flatten)]
    pub job: JobOptions,
    #[command(flatten)]
    pub test: TestOptions,
    #[command(flatten)]
    pub limit: LimitOptions,
    #[command(flatten)]
    pub before: WarmUpOptions,
    #[command(flatten)]
    pub target: ObserveOptions,
}

/// Where a command finds the runners: in Kubernetes Jobs, or through a directory that they share with tminus.
#[derive(Debug, Clone, Args)]
pub struct BackendOptions {
    /// The Kubernetes Job whose pods are the runners. Repeat it if the load test consists of several Jobs
    #[arg(
        value_name = "NAME",
        long = "job",
        value_parser = parse_job_name,
        conflicts_with = "store",
        required_unless_present = "store"
    )]
    jobs: Vec<String>,
    /// Without Kubernetes: the directory that tminus shares with the agents
    #[arg(value_name = "dir:PATH", long, requires = "run", value_parser = store::directory::parse)]
    store: Option<PathBuf>,
    /// Without Kubernetes: the run's ID, the same as the agents' --run
    #[arg(value_name = "ID", long)]
    run: Option<String>,
    #[command(flatten)]
    pub clusters: ClustersOptions,
}

impl BackendOptions {
    /// The shared directory (`--store`) and the run's ID (`--run`). `None` if the runners are in a Kubernetes Job.
    pub fn directory(&self) -> Option<(&Path, &str)> {
        let path = self.store.as_deref()?;
        let run = self.run.as_deref()?;
        Some((path, run))
    }

    /// Every combination of a `--job` and a cluster. Empty with `--store`.
    pub fn jobs(&self) -> Result<Vec<JobAddress>, Error> {
        let mut jobs = Vec::new();
        for cluster in self.clusters.each()? {
            for name in &self.jobs {
                jobs.push(JobAddress { name: name.clone(), cluster: cluster.clone() });
            }
        }
        Ok(jobs)
    }

    /// These options for another command, each with a space before it.
    pub fn options_to_find(&self) -> String {
        if let Some((path, run)) = self.directory() {
            return format!(" --store dir:{} --run {run}", path.display());
        }
        let mut options = String::new();
        for name in &self.jobs {
            options += &format!(" --job {name}");
        }
        options + &self.clusters.options_to_find()
    }

    /// The total number of runners that `--runners` asks for, over all Jobs and clusters.
    pub fn count_runners(&self, counts: &RunnerCounts) -> Result<usize, Error> {
        let mut names: Vec<&str> = self.jobs.iter().map(String::as_str).collect();
        if names.is_empty() {
            // With `--store` there are no Jobs. Count the runners as if they were in one Job without a name.
            names.push("");
        }
        let clusters = self.clusters.each()?;
        // `by_script` returns a table with a row for each script and a column for each cluster. Each Job runs one
        // script, so the Jobs' names serve as the scripts' names.
        let by_job_and_cluster = counts.by_script(&names, &clusters)?;
        Ok(by_job_and_cluster.iter().flatten().sum())
    }
}

#[derive(Debug, Args)]
pub struct StatusOptions {
    /// Test stages to show [default: the pods' warm-ups and main test]
    #[arg(value_name = "NAME", long = "stage", value_delimiter = ',')]
    pub stages: Vec<StageName>,
    /// Show the live numbers until the test ends. This changes nothing, and Ctrl-C leaves the test running
    #[arg(long)]
    pub watch: bool,
    #[command(flatten)]
    pub backend: BackendOptions,
}

#[derive(Debug, Args)]
pub struct AbortOptions {
    #[command(flatten)]
    pub backend: BackendOptions,
}

#[derive(Debug, Args)]
pub struct StartOptions {
    /// Test stages to start, one after another [default: the pods' warm-ups and main test]
    #[arg(value_name = "NAME", long = "stage", value_delimiter = ',')]
    pub stages: Vec<StageName>,
    /// Wait until the main test has finished, and show its result. A Job's warm-up is always awaited
    #[arg(long)]
    pub wait: bool,
    /// Number of runners [default: as many pods as the Job runs at once]
    #[arg(value_name = "N", long, required_unless_present = "jobs")]
    pub runners: Option<RunnerCounts>,
    #[command(flatten)]
    pub sharing: SharingOptions,
    #[command(flatten)]
    pub backend: BackendOptions,
    #[command(flatten)]
    pub test: TestOptions,
    #[command(flatten)]
    pub target: ObserveOptions,
}
