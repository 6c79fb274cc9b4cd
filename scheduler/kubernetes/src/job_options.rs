//! The options from which `tminus run` builds its Jobs.

use std::path::PathBuf;

use bundle::BundleOptions;
use clap::Args;
use model::Error;
use protocol::{Setup, StageName};

use crate::manifest::PodChanges;
use crate::{ClustersOptions, RunnerCounts, parse_quantity};

/// The heading in `--help` of the options for the Job and its pods.
const PODS: &str = "Job and pods";

#[derive(Debug, Clone, Args)]
pub struct JobOptions {
    /// The k6 script to run, or several that run at the same time. Files that they import or open are sent with them
    #[arg(
        value_name = "SCRIPT",
        required_unless_present = "files",
        conflicts_with = "files"
    )]
    pub scripts: Vec<PathBuf>,
    /// Run the load test defined in this Kubernetes manifest instead of a script: a file, a directory, or `-` for
    /// standard input
    #[arg(short, long = "file", value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Number of runners for each script in each cluster, or one number per script or context: search=2,checkout=6
    /// [default: from the manifest, or 1]
    #[arg(value_name = "N", long)]
    pub runners: Option<RunnerCounts>,
    /// The Job to run, if the manifest contains several. Can be repeated [default: every Job that runs k6, all started
    /// together]
    #[arg(value_name = "NAME", long = "job", value_parser = crate::job_objects::parse_job_name)]
    pub jobs: Vec<String>,
    /// The Job's name [default: from the script's name or the manifest]
    #[arg(value_name = "NAME", long, help_heading = PODS)]
    pub name: Option<String>,
    /// Pod fields to change: inline YAML such as '{spec: {nodeSelector: {pool: load}}}', or the path to a YAML file
    #[arg(long, value_name = "FIELDS", value_parser = PodChanges::parse, help_heading = PODS)]
    pub pod: Option<PodChanges>,
    /// Print the manifest instead of running it. You can edit it, and run it with -f
    #[arg(long)]
    pub dry_run: bool,
    /// Set an environment variable for the script. NAME alone passes on your shell's variable
    #[arg(short, long, value_name = "NAME[=VALUE]")]
    pub env: Vec<String>,
    /// The k6 image [default: from the manifest, or grafana/k6:2.4.0]
    #[arg(long, help_heading = PODS)]
    pub image: Option<String>,
    /// Resources to reserve for each pod, such as cpu=500m,memory=512Mi [default: from the manifest, or
    /// cpu=100m,memory=128Mi]
    #[arg(long, value_name = "NAME=AMOUNT,…", value_delimiter = ',', value_parser = parse_resource, help_heading = PODS)]
    pub requests: Vec<Resource>,
    /// Resource limits for each pod, or cpu=none for no CPU limit [default: from the manifest, or cpu=2,memory=2Gi]
    #[arg(long, value_name = "NAME=AMOUNT,…", value_delimiter = ',', value_parser = parse_resource, help_heading = PODS)]
    pub limits: Vec<Resource>,
    /// Replace a Job with the same name even if it is still running
    #[arg(long, help_heading = PODS)]
    pub replace: bool,
    /// Share the script's load between the runners, instead of having each one generate the full load
    #[arg(long)]
    pub split: bool,
    /// NTP servers for the runners: `HOST[:PORT],…`, `api-server` or `none` [default: the cloud provider's NTP server,
    /// or else `api-server`]
    #[arg(long, value_name = "SERVERS", help_heading = PODS)]
    pub ntp: Option<String>,
    /// When the script's setup() runs: `early` = before the start time, `k6` = after the start time, `once` = before
    /// the start time, in a
    /// single runner that shares the data with the others [default: early]
    #[arg(long, value_name = "WHEN")]
    pub setup: Option<Setup>,
    /// Use CONTAINER as the stage NAME, if it is not obvious from its command that it runs k6
    #[arg(long = "stage", value_name = "NAME=CONTAINER", value_parser = parse_stage_of_container)]
    pub stages: Vec<(StageName, String)>,
    /// The statically linked tminus-agent binary to send to the pods. With -f, use `none` if the image contains it
    /// [default: the
    /// tminus-agent next to tminus]
    #[arg(value_name = "FILE", long, help_heading = PODS)]
    pub agent: Option<PathBuf>,
    /// Flags for k6, after `--`. With -f, they apply to the main test, but not to a warm-up
    #[arg(last = true, value_name = "K6 FLAGS")]
    pub k6: Vec<String>,
    #[command(flatten)]
    pub clusters: ClustersOptions,
    #[command(flatten)]
    pub bundle: BundleOptions,
}

impl JobOptions {
    /// The numbers of runners as a table, with a row for each script and a column for each cluster.
    ///
    /// `defaults`: each script's name, and its number of runners per cluster if `--runners` is not set.
    pub fn count_runners(&self, defaults: &[(&str, usize)]) -> Result<Vec<Vec<usize>>, Error> {
        // There is one cluster for each `--context`, or else only the current one.
        let clusters = self.clusters.each()?;
        let Some(counts) = &self.runners else {
            let rows = defaults
                .iter()
                .map(|(_name, count)| vec![*count; clusters.len()]);
            return Ok(rows.collect());
        };
        let script_names: Vec<&str> = defaults.iter().map(|(name, _count)| *name).collect();
        counts.by_script(&script_names, &clusters)
    }
}

/// One of a pod's resource requests or limits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resource {
    /// Such as `cpu` or `memory`.
    pub name: String,
    /// Such as `500m`. `None` if the user wrote `none`, for no request or no limit.
    pub amount: Option<String>,
}

/// Reads `cpu=500m` or `cpu=none`.
pub fn parse_resource(text: &str) -> Result<Resource, &'static str> {
    const USAGE_HINT: &str = "write it like cpu=500m,memory=512Mi";
    let (name, amount) = text.split_once('=').ok_or(USAGE_HINT)?;
    if name.is_empty() {
        return Err(USAGE_HINT);
    }
    if amount == "none" {
        return Ok(Resource { name: name.to_owned(), amount: None });
    }
    let is_valid_amount = parse_quantity(amount).is_some();
    if !is_valid_amount {
        return Err(USAGE_HINT);
    }
    Ok(Resource { name: name.to_owned(), amount: Some(amount.to_owned()) })
}

/// Reads `main=CONTAINER`.
fn parse_stage_of_container(text: &str) -> Result<(StageName, String), &'static str> {
    match text.split_once('=') {
        Some((stage, container)) => Ok((stage.into(), container.to_owned())),
        None => Err("write it like main=CONTAINER"),
    }
}
