//! `run`: creates a Job from a manifest or a script, and starts its runners.

use std::cell::Cell;
use std::{env, fs};

use chrono::Utc;
use coordinator::{Quorum, STOPPED_BY_SIGNAL, StageOptions};
use delivery::{begin_build, end_with_error};
use kube::Client;
use kubernetes::manifest::{
    Carrier, CreationError, Manifest, Package, ScriptFile, Summaries, waiting_for_cluster,
    warn_of_config_maps,
};
use kubernetes::{ClusterOptions, JobAddress};
use model::{Error, check};
use program::Signals;
use program::signs_of_life::with_signs_of_life;
use program::terminal::{print, print_error_line};
use program::units::{bytes_text, counted};
use results::ExitReason;

use crate::cli::{RunOptions, SharingOptions, TestOptions};
use crate::find_limit::{SearchOptions, find_limit};
use crate::jobs::subject_of_jobs;
use crate::jobs::{JobStart, accept_missing_cluster, end_unstarted_jobs, start_jobs};
use crate::machine::agent_program;
use crate::stages::RunEnd;
use crate::stages::before_load::{
    check_directories, check_directories_of_stages, check_target_thresholds,
};

pub async fn run(options: RunOptions) -> Result<ExitReason, Error> {
    let scripts: Vec<_> = options
        .job
        .scripts
        .iter()
        .map(|script| script.display().to_string())
        .collect();
    match run_in_cluster(options).await {
        Err(Error::NoCluster(why)) if !scripts.is_empty() => Err(Error::NoCluster(format!(
            "{why}\nTo run it on this machine: tminus local {}",
            scripts.join(" ")
        ))),
        other => other,
    }
}

async fn run_in_cluster(mut options: RunOptions) -> Result<ExitReason, Error> {
    check_time_source(&options)?;
    // There is one manifest per script.
    let mut manifests = Manifest::from_options(&options.job).await?;
    let summaries = summaries(&options);
    for manifest in &mut manifests {
        if let Some(path) = manifest.keep_written_files(&options.job, summaries)? {
            options.test.result.summary_export = Some(path);
        }
    }
    if options.job.dry_run {
        let mut yaml = Vec::new();
        for manifest in &mut manifests {
            add_warm_up(manifest, &options)?;
            if options.job.bundle.verbose {
                let files = manifest.files_beside_script();
                print_error_line(format_args!(
                    "the Job {} gets its script{}",
                    manifest.name(),
                    describe_files(files)
                ));
                list_files(files);
            }
            yaml.push(manifest.to_yaml()?);
        }
        print(&yaml.join("---\n"));
        return Ok(ExitReason::Passed);
    }
    let subject = subject(&options, &manifests)?;
    begin_build(&subject, &mut options.test.result);
    let result_options = options.test.result.clone();
    run_manifests(options, manifests, subject.clone())
        .await
        .inspect_err(|error| end_with_error(error, subject, &result_options))
}

/// The agents would refuse this too, but only once their pods run.
fn check_time_source(options: &RunOptions) -> Result<(), Error> {
    if options.job.ntp.as_deref() != Some(protocol::API_SERVER_SOURCE) {
        return Ok(());
    }
    check(
        options.test.stage.at.is_none(),
        "--at needs UTC, which --ntp api-server does not give: name NTP servers",
    )?;
    check(
        options.job.clusters.each()?.len() == 1,
        "--ntp api-server works only within one cluster: name NTP servers",
    )
}

fn summaries(options: &RunOptions) -> Summaries {
    if options.test.stage.start_only {
        Summaries::ByRunner
    } else if options.limit.find_limit.is_some() {
        Summaries::OfSearch
    } else if options.job.scripts.len() > 1 {
        Summaries::ByScript
    } else {
        Summaries::Merged
    }
}

/// What the results are going to be called.
fn subject(options: &RunOptions, manifests: &[Manifest]) -> Result<String, Error> {
    let clusters = options.job.clusters.each()?;
    let cluster_names = clusters
        .iter()
        .filter_map(|cluster| cluster.name.as_deref())
        .collect();
    let names = manifests.iter().map(Manifest::lasting_name).collect();
    Ok(subject_of_jobs(names, options.job.clusters.namespace.as_deref(), cluster_names))
}

async fn run_manifests(
    options: RunOptions,
    manifests: Vec<Manifest>,
    subject: String,
) -> Result<ExitReason, Error> {
    check_directories(&options.test.result)?;
    check_target_thresholds(&options.test.result, options.target.is_wanted())?;
    let mut scripts = Vec::new();
    for manifest in manifests {
        let mut package = None;
        if !has_agent_in_images(&options, &manifest)? {
            // There is one agent per CPU architecture that the nodes may have.
            let program = agent_program(options.job.agent.as_ref());
            let agents = manifest.read_agents(&options.job, program).await?;
            package = Some(Package::new(&agents, &manifest)?);
        }
        scripts.push(ScriptToRun { manifest, package });
    }
    if let Some(precision) = options.limit.find_limit {
        return search(options, scripts, precision, subject).await;
    }
    let mut test = LoadTest::prepare(options, scripts).await?;
    // Catch Ctrl-C only from here on. Until now there was nothing to clean up, so it could end this program at once.
    let mut signals = Signals::listen();
    if test.create_jobs(&mut signals).await? == Creation::Interrupted {
        let error = Error::Aborted(STOPPED_BY_SIGNAL.to_owned());
        end_with_error(&error, subject, &test.options.test.result);
        return Ok(ExitReason::Aborted);
    }
    test.print_created()?;
    let end = test.start(signals).await?;
    Ok(end.verdict().reason())
}

/// `--find-limit`: runs the test repeatedly, each time with a new Job.
async fn search(
    options: RunOptions,
    scripts: Vec<ScriptToRun>,
    precision: f64,
    subject: String,
) -> Result<ExitReason, Error> {
    let search_options = SearchOptions {
        subject,
        precision,
        limit: options.limit.clone(),
        test: options.test.clone(),
    };
    let is_first_run = Cell::new(true);
    let carrier = Cell::new(None);

    // `find_limit` calls this for each run of the test, and changes some of the user's `TestOptions` for it.
    let run_test = async |test: TestOptions, _name_of_run: &str| {
        // Listen before `prepare`, or a Ctrl-C during it would be missed: the search already catches signals, so
        // they no longer kill this process.
        let mut signals = Signals::listen();
        let mut options_of_run = RunOptions { test, ..options.clone() };
        if !is_first_run.get() {
            options_of_run.before.warm_up = None;
        }
        let scripts = scripts.iter().map(ScriptToRun::for_next_run).collect();
        let mut test = LoadTest::prepare(options_of_run, scripts).await?;
        // Only the first run asks the clusters.
        test.carrier = carrier.get();
        if test.create_jobs(&mut signals).await? == Creation::Interrupted {
            return Err(Error::Aborted(STOPPED_BY_SIGNAL.to_owned()));
        }
        carrier.set(test.carrier);
        // Announce only the first run's Jobs, because the lines for later runs would be nearly the same.
        if is_first_run.get() {
            test.print_created()?;
            is_first_run.set(false);
        }
        test.start(signals).await
    };
    Ok(find_limit(search_options, run_test).await?.exit_reason())
}

/// One of a load test's scripts. Most load tests have only one.
#[derive(Clone)]
struct ScriptToRun {
    /// The manifest for all of the script's runners. It is later split into one manifest per cluster.
    manifest: Manifest,
    /// The agent and the script's files. `None` if the images contain the agent.
    package: Option<Package>,
}

impl ScriptToRun {
    /// A copy whose objects have new names, because Kubernetes may still be deleting those of the previous run.
    fn for_next_run(&self) -> Self {
        let job_name = self.manifest.name();
        let old_package = self.package.as_ref();
        let package = old_package.map(|old| old.for_next_run(job_name));
        Self { manifest: self.manifest.clone(), package }
    }
}

/// A load test, which has a Job for each script in each cluster. The pods of all these Jobs are its runners.
struct LoadTest {
    options: RunOptions,
    /// The expected number of runners.
    runners: usize,
    has_several_clusters: bool,
    jobs: Vec<JobInCluster>,
    /// What the files of all scripts travel in. `None` until the clusters have been asked.
    carrier: Option<Carrier>,
}

/// A script's Job in one cluster, which may not have been created yet.
struct JobInCluster {
    /// The kubeconfig context and the namespace.
    cluster_options: ClusterOptions,
    client: Client,
    /// The manifest with only this cluster's runners.
    manifest: Manifest,
    package: Option<Package>,
}

/// The outcome of creating the Jobs, unless that failed.
#[derive(PartialEq)]
enum Creation {
    Complete,
    /// A signal such as Ctrl-C arrived. Any Jobs that were already created have been deleted again.
    Interrupted,
    /// A cluster has refused the Secrets with a script's files, for this reason. The Jobs have been deleted again.
    FilesRefused(String),
}

impl LoadTest {
    /// Determines which Jobs to create, and checks the options. Nothing changes in the clusters.
    async fn prepare(mut options: RunOptions, scripts: Vec<ScriptToRun>) -> Result<Self, Error> {
        let clusters = options.job.clusters.each()?;
        // Without `-n`, the Jobs get the namespace from the manifest.
        let namespace_option = options.job.clusters.namespace.take();
        let has_several_scripts = scripts.len() > 1;
        let mut runners = 0;
        let mut jobs = Vec::new();
        for ScriptToRun { mut manifest, package } in scripts {
            add_warm_up(&mut manifest, &options)?;
            if let Some(load) = options.test.part_of_load {
                manifest.end_trial_after_k6(&options.job, load)?;
            }
            let ships_agent = package.is_some();
            manifest.turn_pods_into_runners(
                &options.job,
                &options.test.stage,
                &options.test.settings(),
                ships_agent,
                has_several_scripts,
            )?;
            if has_several_scripts {
                // Fails if this Job cannot run in one test together with other Jobs.
                manifest.check_beside_others()?;
            }
            check_directories_of_stages(&options.test.result, &manifest.stages()?)?;
            runners += manifest.runners()?;
            let namespace = manifest.namespace(namespace_option.as_deref())?;
            // `for_clusters` returns one manifest per cluster, in the same order as `clusters`.
            let manifests_of_clusters = manifest.for_clusters(ships_agent)?;
            for (cluster, cluster_manifest) in clusters.iter().zip(manifests_of_clusters) {
                let cluster_options =
                    ClusterOptions { namespace: namespace.clone(), ..cluster.clone() };
                let client = kubernetes::client(&cluster_options).await?;
                if let Some(namespace_option) = &namespace_option {
                    // Fails if an object in the manifest names a different namespace than `-n`.
                    cluster_manifest
                        .check_namespaces(&client, namespace_option)
                        .await?;
                }
                jobs.push(JobInCluster {
                    cluster_options,
                    client,
                    manifest: cluster_manifest,
                    package: package.clone(),
                });
            }
        }
        check_start(&options.test.stage, runners)?;
        let has_several_clusters = clusters.len() > 1;
        Ok(Self { options, runners, has_several_clusters, jobs, carrier: None })
    }

    /// Creates all Jobs, or none if one fails. With `--min-runners`, a failed one is skipped if enough runners remain.
    async fn create_jobs(&mut self, signals: &mut Signals) -> Result<Creation, Error> {
        tokio::select! {
            asked = self.ask_clusters() => asked?,
            _signal = signals.next() => return Ok(Creation::Interrupted),
        }
        let creation = self.replace_jobs(signals).await?;
        let Creation::FilesRefused(why) = creation else {
            return Ok(creation);
        };
        self.give_up_secrets(&why)?;
        self.replace_jobs(signals).await
    }

    /// Decides what the scripts' files and the values of `-e` travel in. Nothing changes in the clusters, so an old Job
    /// keeps running if this fails.
    async fn ask_clusters(&mut self) -> Result<(), Error> {
        let is_undecided = self.carrier.is_none();
        let mut refusal = None;
        self.in_each_cluster(async |job| {
            let question = job.ask_for_secrets(is_undecided && refusal.is_none());
            if let Some(why) = with_signs_of_life(question, waiting_for_cluster).await? {
                refusal = Some(why);
            }
            Ok(())
        })
        .await?;
        if let Some(why) = refusal {
            return self.give_up_secrets(&why);
        }
        match self.carrier.get_or_insert(Carrier::Secrets) {
            Carrier::Secrets => Ok(()),
            Carrier::ConfigMaps => self.pack_for_config_maps(),
        }
    }

    /// Sends the files of all scripts in ConfigMaps from now on. Fails if one of them must not be there.
    fn give_up_secrets(&mut self, why: &str) -> Result<(), Error> {
        for job in &self.jobs {
            job.manifest.check_files_for_config_maps(why)?;
        }
        warn_of_config_maps(why);
        self.carrier = Some(Carrier::ConfigMaps);
        self.pack_for_config_maps()
    }

    fn pack_for_config_maps(&mut self) -> Result<(), Error> {
        for job in &mut self.jobs {
            if let Some(package) = &mut job.package {
                *package = package.without_secrets(job.manifest.name())?;
            }
        }
        Ok(())
    }

    async fn replace_jobs(&mut self, signals: &mut Signals) -> Result<Creation, Error> {
        tokio::select! {
            deleted = self.delete_old_jobs() => deleted?,
            _signal = signals.next() => return Ok(Creation::Interrupted),
        }
        let creation = tokio::select! {
            created = self.create_new_jobs() => created,
            _signal = signals.next() => Ok(Creation::Interrupted),
        };
        if matches!(creation, Ok(Creation::Interrupted) | Err(_)) {
            // Delete whatever was created before the error or the signal.
            delete_jobs(&self.jobs).await;
        }
        creation
    }

    /// Deletes the Jobs of earlier runs with the same names. Fails if one of them is still running, unless the user
    /// wants to replace it.
    async fn delete_old_jobs(&mut self) -> Result<(), Error> {
        let replace = self.options.job.replace;
        self.in_each_cluster(async |JobInCluster { cluster_options, client, manifest, .. }| {
            manifest
                .delete_old_job(client, cluster_options, replace)
                .await
        })
        .await
    }

    /// Creates the Job in each cluster. If this fails, `jobs` contains only those that were created.
    async fn create_new_jobs(&mut self) -> Result<Creation, Error> {
        let mut created = 0;
        let mut refusal = None;
        let create = async |job: &mut JobInCluster| {
            if refusal.is_none() {
                let JobInCluster { cluster_options, client, manifest, package } = job;
                match manifest
                    .create(client, cluster_options, package.as_ref())
                    .await
                {
                    Ok(()) => created += 1,
                    Err(CreationError::FilesRefused(why)) => refusal = Some(why),
                    Err(CreationError::Other(error)) => return Err(error),
                }
            }
            Ok(())
        };
        if let Err(error) = self.in_each_cluster(create).await {
            self.jobs.truncate(created);
            return Err(error);
        }
        let Some(why) = refusal else {
            return Ok(Creation::Complete);
        };
        // The refused Job comes right after those that were created.
        delete_jobs(&self.jobs[..=created]).await;
        Ok(Creation::FilesRefused(why))
    }

    /// Takes the `step` for one Job after the other, and [leaves out](Self::leave_out_cluster) each for which it fails.
    async fn in_each_cluster(
        &mut self,
        mut step: impl AsyncFnMut(&mut JobInCluster) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut position = 0;
        while let Some(job) = self.jobs.get_mut(position) {
            match step(job).await {
                Ok(()) => position += 1,
                // This removes the Job from the list, so `position` then points to the next one.
                Err(error) => self.leave_out_cluster(position, error)?,
            }
        }
        Ok(())
    }

    /// Removes the Job at `position` from `jobs` after an error in its cluster, and warns the user. Returns the error
    /// instead if the run cannot continue, for example because fewer than `--min-runners` remain.
    fn leave_out_cluster(&mut self, position: usize, error: Error) -> Result<(), Error> {
        let failed = self.jobs.remove(position);
        let mut runners_elsewhere = 0;
        for job in &self.jobs {
            runners_elsewhere += job.manifest.runners()?;
        }
        let error_with_cluster = error.in_cluster(failed.cluster_options.name.as_deref());
        accept_missing_cluster(error_with_cluster, runners_elsewhere, &self.options.test.stage)
    }

    /// Prints which Jobs were created, and what their pods can use.
    fn print_created(&self) -> Result<(), Error> {
        for job in &self.jobs {
            job.print_created(self.options.job.bundle.verbose)?;
        }
        // The default limits apply to a Job made from a script, not to the user's own manifest.
        let has_default_limits =
            !self.options.job.scripts.is_empty() && self.options.job.limits.is_empty();
        if has_default_limits && let Some(job) = self.jobs.first() {
            let limits = job.manifest.limits_of_script();
            print_error_line(format_args!(
                "each runner can use up to {limits}; change this with --limits"
            ));
        }
        Ok(())
    }

    /// Starts the runners, and waits until they finish.
    async fn start(self, signals: Signals) -> Result<RunEnd, Error> {
        let is_run_of_search = self.options.test.part_of_load.is_some();
        let addresses: Vec<_> = self
            .jobs
            .iter()
            .map(|job| JobAddress {
                name: job.manifest.name().to_owned(),
                cluster: job.cluster_options.clone(),
            })
            .collect();
        let start = JobStart {
            jobs: addresses.clone(),
            // An empty list means all stages of the Jobs.
            stages: Vec::new(),
            // With one cluster, `start_jobs` gets the number of runners from the Jobs. With several, a cluster may have
            // been left out, and its runners count as missing.
            runners: self.has_several_clusters.then_some(self.runners),
            wait: true,
            is_created_by_others: false,
            sharing: SharingOptions::default(),
            options: self.options.test,
            target: self.options.target,
            reason_after_signal: STOPPED_BY_SIGNAL.to_owned(),
        };
        let ended = start_jobs(start, signals).await;
        if let Err(error) = &ended {
            // End the Jobs, or their pods would keep waiting for a start time.
            end_unstarted_jobs(&addresses, error).await;
        }

        // If k6 failed, or the runners could not be started, the pods' logs may say why.
        let may_need_logs = match &ended {
            Ok(end) => matches!(end.verdict().reason(), ExitReason::Runner(_)),
            Err(_) => true,
        };
        for job in &self.jobs {
            if let Some(package) = &job.package {
                package.delete(&job.client).await;
            }
            // Keep a single run's Job for its logs. In a search, delete it now, so that the next run need not wait.
            if is_run_of_search && !may_need_logs {
                job.manifest.delete_job(&job.client).await;
            }
        }
        ended
    }
}

impl JobInCluster {
    /// Fails if the values of `-e` need a Secret that the user may not create. With `tries_files`, it also returns why
    /// the script's files cannot be in Secrets in this cluster.
    async fn ask_for_secrets(&mut self, tries_files: bool) -> Result<Option<String>, Error> {
        self.manifest
            .check_right_to_create_secret(&self.client)
            .await?;
        let Some(package) = self.package.as_ref().filter(|_| tries_files) else {
            return Ok(None);
        };
        self.manifest
            .refusal_of_secrets(&self.client, &self.cluster_options, package)
            .await
    }

    /// Prints that the Job was created. `verbose`: also lists the files that were sent with a script.
    fn print_created(&self, verbose: bool) -> Result<(), Error> {
        // With several clusters, the line starts with this cluster's name.
        let cluster = match &self.cluster_options.name {
            Some(name) => format!("{name}: "),
            None => String::new(),
        };
        let job = self.manifest.name();
        let number_of_runners = counted(self.manifest.runners()?, "runner");
        let namespace = self.client.default_namespace();
        let files = self.manifest.files_beside_script();
        let files_text = describe_files(files);
        print_error_line(format_args!(
            "{cluster}created the Job {job} with {number_of_runners} in the namespace {namespace}{files_text}"
        ));
        if verbose {
            list_files(files);
        }
        Ok(())
    }
}

/// Deletes Jobs that were just created, and their ConfigMaps, which in a queue may not have their owner yet.
async fn delete_jobs(jobs: &[JobInCluster]) {
    for job in jobs {
        job.manifest.delete_job(&job.client).await;
        if let Some(package) = &job.package {
            package.delete(&job.client).await;
        }
    }
}

fn add_warm_up(manifest: &mut Manifest, options: &RunOptions) -> Result<(), Error> {
    match &options.before.warm_up {
        Some(warm_up) => {
            manifest.add_warm_up(&options.job, &options.test.settings_of_warm_up(warm_up))
        }
        None => Ok(()),
    }
}

fn list_files(files: &[ScriptFile]) {
    let working_directory = env::current_dir().unwrap_or_default();
    for file in files {
        let relative_path = file.path.strip_prefix(&working_directory);
        let path = relative_path.unwrap_or(&file.path);
        print_error_line(format_args!("  {}", path.display()));
    }
}

/// Whether the Job's images contain tminus-agent. Otherwise `run` has to ship it.
fn has_agent_in_images(options: &RunOptions, manifest: &Manifest) -> Result<bool, Error> {
    if !options.job.scripts.is_empty() {
        // A script runs in a plain k6 image: the default one, or the one from `--image`.
        return Ok(false);
    }
    match &options.job.agent {
        // `--agent none` means that the images contain the agent.
        Some(agent) => Ok(agent == "none"),
        None => manifest.has_agent(),
    }
}

/// Rejects `--min-runners` if there are fewer `runners`, and `--at` if its time has passed.
fn check_start(options: &StageOptions, runners: usize) -> Result<(), Error> {
    // Fails if `--min-runners` requires more runners than there are.
    Quorum::new(options, runners)?;
    if let Some(at) = options.at {
        check(at >= Utc::now(), format!("--at {at} is in the past: choose a later time"))?;
    }
    Ok(())
}

/// The end of the line about a Job: the number and size of the files sent with the script. Empty if there are none.
fn describe_files(files: &[ScriptFile]) -> String {
    let mut bytes = 0;
    for file in files {
        if let Ok(metadata) = fs::metadata(&file.path) {
            bytes += metadata.len();
        }
    }
    let size = bytes_text(bytes as f64);
    match files.len() {
        0 => String::new(),
        1 => format!(", plus 1 file that the script uses ({size})"),
        count => format!(", plus {count} files that the script uses ({size})"),
    }
}
