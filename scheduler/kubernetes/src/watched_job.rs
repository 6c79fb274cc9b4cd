//! Runners on Kubernetes. They are a Job's pods. Each one writes its status reports to a Lease, and reads messages from
//! a ConfigMap.
//!
//! `tminus` keeps copies of the Job, its pods and their reports. Watches keep these up to date, so checking the runners
//! needs no request.

use std::fmt::Debug;
use std::hash::Hash;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use coordinator::{Messages, Snapshot, machine_now};
use futures_util::StreamExt;
use futures_util::future::BoxFuture;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, Pod};
use kube::api::{ListParams, Patch, PatchParams};
use kube::runtime::{WatchStreamExt, reflector, watcher};
use kube::{Api, Client, Resource, ResourceExt};
use model::{Error, LOST_AFTER, Status, Waiting};
use program::{lock, warn_if_it_lasts};
use protocol::store::Entries;
use protocol::store::kubernetes;
use protocol::store::kubernetes::{pause_after_watch_error, watch_config};
use protocol::store::retry::{retry_unless_refused, retry_while_busy};
use protocol::{Published, RunMessage, RunnerName, StageName, Store, StoreError, Uncompared};
use serde::de::DeserializeOwned;
use serde_json::json;
use tokio::sync::mpsc::{UnboundedReceiver, unbounded_channel};
use tokio::time::{Instant, sleep};

use super::runner_status::{self, ClusterState};
use crate::job_expiry::JobExpiry;
use crate::known_pods::KnownPods;
use crate::reports::Reports;
use crate::{JobAddress, client, job_objects, server_name};

const JOB_POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the nodes may take to publish the ends of containers that came just before their Job's deletion.
const LAST_STATUS_TIMEOUT: Duration = Duration::from_secs(5);

/// One Job and its runners, with the connection to their cluster.
pub struct WatchedJob {
    /// The Job as it was when `tminus` connected.
    pub job: Job,
    client: Client,
    pub messages: Messages,
    /// The watched copy of the Job with `job`'s name. It is empty if that Job was deleted, and contains a different Job
    /// if the user created it again.
    jobs: reflector::Store<Job>,
    /// The pods of the Job.
    pods: reflector::Store<Pod>,
    /// Their versions that `known_pods` has yet to see. A pod can fail and be deleted between two polls.
    pod_versions: UnboundedReceiver<Pod>,
    /// None until the Job is known to be deleted.
    last_status_deadline: Option<Instant>,
    /// All events of the namespace. They explain why the Job cannot create pods, and what prevents a pod from starting.
    events: reflector::Store<Event>,
    pub(crate) reports: Reports,
    /// All pods that the Job has had, including deleted ones, to tell real reports from forged ones.
    pub(crate) known_pods: KnownPods,
    last_outage: LastOutage,
    expiry: JobExpiry,
}

/// The last time that a watch could not start, because the API server was unreachable or rejected it.
#[derive(Clone, Default)]
struct LastOutage {
    noticed: Arc<Mutex<Option<Outage>>>,
}

#[derive(Clone, Copy)]
struct Outage {
    noticed_at: Instant,
    is_rejected_login: bool,
}

impl LastOutage {
    fn set_to_now(&self, error: &StoreError) {
        *self.lock() = Some(Outage {
            noticed_at: Instant::now(),
            is_rejected_login: error.is_rejected_login(),
        });
    }

    /// Whether the outage may be the reason for old reports. A runner normally counts as lost if it does not report
    /// for `LOST_AFTER`, so it gets that much time again after an outage.
    fn is_recent(&self) -> bool {
        self.lock()
            .is_some_and(|outage| outage.noticed_at.elapsed() <= LOST_AFTER)
    }

    fn is_login_rejected(&self) -> bool {
        self.is_recent() && self.lock().is_some_and(|outage| outage.is_rejected_login)
    }

    fn lock(&self) -> MutexGuard<'_, Option<Outage>> {
        lock(&self.noticed)
    }
}

impl WatchedJob {
    /// Waits until a Job of this name exists, then watches its pods and reports.
    pub async fn connect(address: &JobAddress, longest_wait: Duration) -> Result<Self, Error> {
        let client = client(&address.cluster).await?;
        let job = wait_for_job(&client, &address.name, longest_wait).await?;
        Self::watch(client, job).await
    }

    /// Watches a Job's pods and reports. Fails if the Job does not exist.
    pub async fn open(address: &JobAddress) -> Result<Self, Error> {
        let client = client(&address.cluster).await?;
        let job = existing_job(&client, &address.name).await?;
        Self::watch(client, job).await
    }

    async fn watch(client: Client, job: Job) -> Result<Self, Error> {
        let jobs = Api::default_namespaced(client.clone());
        let pods = Api::default_namespaced(client.clone());
        let events = Api::default_namespaced(client.clone());
        let leases = Api::default_namespaced(client.clone());

        let uid = uid_of(&job);

        // Check that the user is allowed to read pods and events, and fail with the API server's message if not. The
        // watches below would just retry forever.
        let one_object = ListParams::default().limit(1);
        retry_unless_refused(async || {
            tokio::try_join!(pods.list(&one_object), events.list(&one_object))
        })
        .await?;

        let last_outage = LastOutage::default();
        let jobs_of_name = watch_config().fields(&format!("metadata.name={}", job.name_any()));
        let pods_of_job = watch_config().labels(&job_objects::pod_selector(&job));
        let (sender, pod_versions) = unbounded_channel();
        // This fails only if the receiver has been dropped.
        let keep_version = move |pod| drop(sender.send(pod));
        let mut cluster = Self {
            messages: Messages::new(store(&client, &job)),
            jobs: keep_copy(jobs, jobs_of_name, &last_outage, drop),
            pods: keep_copy(pods, pods_of_job, &last_outage, keep_version),
            pod_versions,
            last_status_deadline: None,
            events: keep_copy(events, watch_config(), &last_outage, drop),
            reports: Reports::watch(leases, &uid).await?,
            // This is filled in below, once the watch has delivered the pods.
            known_pods: KnownPods::default(),
            last_outage,
            expiry: JobExpiry::default(),
            job,
            client,
        };
        // Wait for the first copies of the Job and its pods, or the Job would look deleted, and all runners missing.
        // There is no need to wait for the events, which only explain problems.
        let cannot_fail = "each watch writes its copy until this program ends";
        cluster.jobs.wait_until_ready().await.expect(cannot_fail);
        cluster.pods.wait_until_ready().await.expect(cannot_fail);
        let current_pods = cluster.pods.state();
        cluster.known_pods = KnownPods::new(&cluster.job, &current_pods, &cluster.reports.all());
        Ok(cluster)
    }

    /// The Job and its pods as they are now. Fails if the Job was deleted.
    pub fn job_and_pods(&self) -> Result<(Arc<Job>, Vec<Arc<Pod>>), Error> {
        Ok((self.current_job()?, self.pods.state()))
    }

    /// The same, or what was last seen of them if the Job was deleted.
    pub fn last_job_and_pods(&self) -> (Arc<Job>, Vec<Arc<Pod>>) {
        self.job_and_pods().unwrap_or_else(|_deleted| {
            (Arc::new(self.job.clone()), self.known_pods.all_last_seen())
        })
    }

    pub(crate) fn is_deleted(&self) -> bool {
        self.current_job().is_err()
    }

    /// See [`Jobs::catch_up_after_deletion`](crate::jobs::Jobs::catch_up_after_deletion).
    pub(crate) async fn catch_up_after_deletion(&mut self, may_wait: bool) {
        if may_wait && self.is_deleted() {
            let deadline = *self
                .last_status_deadline
                .get_or_insert(Instant::now() + LAST_STATUS_TIMEOUT);
            while Instant::now() < deadline && !self.have_pods_finished() {
                sleep(JOB_POLL_INTERVAL).await;
            }
        }
        while let Ok(pod) = self.pod_versions.try_recv() {
            self.known_pods
                .observe_after_deletion(&self.job, Arc::new(pod));
        }
    }

    fn have_pods_finished(&self) -> bool {
        self.pods
            .state()
            .iter()
            .all(|pod| job_objects::has_finished(pod))
    }

    /// Whether any `tminus` has begun to start the Job's runners, or has aborted them.
    pub async fn has_messages(&self) -> Result<bool, Error> {
        let store =
            kubernetes::Store::new(self.client.clone(), &uid_of(&self.job), Some(&self.job));
        Ok(!retry_unless_refused(|| store.entries()).await?.is_empty())
    }

    /// See [`server_name::ask_for_name`].
    pub(crate) fn api_server_name(&self) -> BoxFuture<'static, Result<String, Uncompared>> {
        Box::pin(server_name::ask_for_name(self.client.clone()))
    }

    /// Ends the Job. This deletes all pods that are still running or waiting, and no more are created.
    pub async fn end_job(&self) -> Result<(), Error> {
        Ok(end_job(&self.client, &self.job).await?)
    }

    /// Whether the Job has neither finished nor been deleted.
    pub(crate) fn is_active(&self) -> bool {
        self.current_job()
            .is_ok_and(|job| !job_objects::is_over(&job))
    }

    /// See [`JobExpiry::postpone`].
    pub(crate) fn postpone_expiry(&mut self, longest_load: Duration) {
        if let Ok(job) = self.current_job() {
            self.expiry.postpone(&job, longest_load, &self.client);
        }
    }

    /// See [`JobExpiry::restore`].
    pub(crate) async fn restore_expiry(&mut self) {
        if let Ok(job) = self.current_job() {
            self.expiry.restore(&job, &self.client).await;
        }
    }

    /// Whether Kubernetes ended the pods because of the Job's deadline.
    pub fn is_past_deadline(&self) -> bool {
        self.current_job()
            .is_ok_and(|job| job_objects::is_past_deadline(&job))
    }

    /// The Job as it is now. Fails if it was deleted, even if there is a new one with the same name.
    pub(crate) fn current_job(&self) -> Result<Arc<Job>, Error> {
        for job in self.jobs.state() {
            if job.uid() == self.job.uid() && !is_being_deleted(&job) {
                return Ok(job);
            }
        }
        Err(Error::JobDeleted(self.job.name_any()))
    }

    /// Returns the current state of a stage in this Job.
    pub(crate) async fn poll(&mut self, stage: &StageName) -> Result<Snapshot, Error> {
        let (job, pods) = self.job_and_pods()?;
        while let Ok(pod) = self.pod_versions.try_recv() {
            self.known_pods.observe(&job, Arc::new(pod));
        }
        self.known_pods.update(&job, &pods);
        // Kueue keeps a Job suspended while it waits in its queue.
        let is_queued = job_objects::is_suspended(&job) && job_objects::queue(&job).is_some();
        let mut reports = self.reports.all();
        // Anyone who can write Leases can forge a report. Drop the reports that match no pod, but list their senders
        // with the runners, so that the user sees them.
        let unknown_senders = self.known_pods.take_invented(&mut reports, stage);
        let events = self.events.state();
        let gone_pods = self.known_pods.gone();
        let state = ClusterState { job, pods, gone_pods, events, reports, now: machine_now() };
        let published = self.messages.for_stage(stage);
        let mut runners = runner_status::runners(stage, &state);
        for runner in &mut runners {
            self.known_pods.describe(runner);
            // An agent may not be able to report before a scheduler is there.
            if published.max_wait.is_none()
                && let Status::Waiting(waiting @ Waiting::RunningWithoutReport(_)) =
                    &mut runner.status
            {
                *waiting = Waiting::NoReport;
            }
        }
        runners.extend(unknown_senders);
        Ok(Snapshot {
            runners,
            published,
            is_current: !self.last_outage.is_recent(),
            is_queued,
        })
    }

    pub(crate) fn is_login_rejected(&self) -> bool {
        self.last_outage.is_login_rejected()
    }

    /// Reads all status reports again, in case the watch that delivers new ones is dead.
    pub(crate) async fn refresh(&self) {
        if let Err(error) = self.reports.read_all().await {
            warn_if_it_lasts(StoreError::from(error));
        }
    }

    /// Whether a new pod may still replace this runner's.
    pub(crate) fn may_replace(&self, runner: &RunnerName) -> bool {
        // A runner has the name of its pod.
        let pod_name: &str = runner;
        if let Ok(job) = self.current_job()
            && (job_objects::creates_no_more_pods(&job)
                || job_objects::has_index_failed(&job, pod_name))
        {
            return false;
        }
        match self.pods.find(|pod| pod.name_any() == pod_name) {
            // Even a Job that does not replace failed pods replaces evicted and deleted ones.
            Some(pod) if job_objects::is_evicted_or_deleted(&pod) => true,
            Some(pod) => {
                job_objects::replaces_failed_pods(&self.job) && !job_objects::has_succeeded(&pod)
            }
            // The pod has been deleted, for example together with its node.
            None => true,
        }
    }
}

/// Aborts a Job's run, which may not have started yet. Returns false if the run was already over.
pub async fn abort(address: &JobAddress, why: &str) -> Result<bool, Error> {
    let client = client(&address.cluster).await?;
    let job = existing_job(&client, &address.name).await?;
    // Check the messages too, because a sidecar keeps the Job running after the main test is over.
    if job_objects::is_over(&job)
        || messages_for_main_test(&client, &job)
            .await?
            .is_run_complete()
    {
        return Ok(false);
    }
    let message = RunMessage::Abort(why.to_owned());
    store(&client, &job).publish_to_run(&message).await?;
    Ok(true)
}

/// The Jobs and options that are stored with a Job's first stage, as JSON. None if there are none.
pub async fn stored_run(address: &JobAddress) -> Result<Option<String>, Error> {
    let client = client(&address.cluster).await?;
    let job = existing_job(&client, &address.name).await?;
    let stages = job_objects::stages(&job)?;
    let entries = entries(&client, &job).await?;
    Ok(Published::stored_run_in(&entries, &stages[0]))
}

/// Ends a Job whose runners will never get a start time. This needs only the Job's address, so it works even if
/// `tminus` gave up before it had connected to the Job.
///
/// `why`: the reason that the runners log.
pub async fn end_unstarted_job(address: &JobAddress, why: &str) -> Result<(), Error> {
    let client = client(&address.cluster).await?;
    let job = existing_job(&client, &address.name).await?;
    let message = RunMessage::Abort(why.to_owned());
    // Abort the run, and also end the Job. Either stops the runners, and a pipeline may have permission for only one,
    // so continue even if the abort fails.
    let _ = store(&client, &job).publish_to_run(&message).await;
    Ok(end_job(&client, &job).await?)
}

/// Ends a Job by setting a deadline of one second. Kubernetes then deletes all unfinished pods, and creates no more.
async fn end_job(client: &Client, job: &Job) -> kube::Result<()> {
    let jobs = Api::<Job>::default_namespaced(client.clone());
    let change =
        Patch::Merge(json!({"spec": {"activeDeadlineSeconds": job_objects::DEADLINE_TO_END_JOB}}));
    let options = PatchParams::default();
    let name = job.name_any();
    retry_while_busy(|| jobs.patch(&name, &options, &change)).await?;
    Ok(())
}

/// The messages for a Job's main test. Empty if they cannot be parsed, as if they have another format.
pub async fn messages_for_main_test(client: &Client, job: &Job) -> kube::Result<Published> {
    let stages = job_objects::stages(job).unwrap_or_default();
    // The main test is the last stage. Any others are warm-ups.
    let main_stage = stages.last().cloned().unwrap_or(StageName::main());
    let entries = entries(client, job).await?;
    Ok(Published::from_entries(&entries, &main_stage).unwrap_or_default())
}

async fn entries(client: &Client, job: &Job) -> kube::Result<Entries> {
    let store = kubernetes::Store::new(client.clone(), &uid_of(job), Some(job));
    retry_while_busy(|| store.entries()).await
}

/// Where the messages for a Job's runners are published. They belong to the Job, and are deleted with it.
fn store(client: &Client, job: &Job) -> Store {
    let kubernetes_store = kubernetes::Store::new(client.clone(), &uid_of(job), Some(job));
    Store::Kubernetes(Box::new(kubernetes_store))
}

fn uid_of(job: &Job) -> String {
    job.uid().expect("the API server gives each Job a UID")
}

/// Finds a Job that may be about to be created.
async fn wait_for_job(client: &Client, name: &str, longest_wait: Duration) -> Result<Job, Error> {
    let jobs = Api::default_namespaced(client.clone());
    let began = Instant::now();
    loop {
        if let Some(job) = retry_while_busy(|| find_job(&jobs, name)).await? {
            return Ok(job);
        }
        if began.elapsed() > longest_wait {
            return Err(missing_job_error(&jobs, name));
        }
        sleep(JOB_POLL_INTERVAL).await;
    }
}

/// Finds a Job that must already exist.
async fn existing_job(client: &Client, name: &str) -> Result<Job, Error> {
    let jobs = Api::default_namespaced(client.clone());
    match retry_while_busy(|| find_job(&jobs, name)).await? {
        Some(job) => Ok(job),
        None => Err(missing_job_error(&jobs, name)),
    }
}

/// Finds a Job by the name in its manifest. Its actual name can differ, because `tminus run` replaces dots and shortens
/// long names.
pub async fn find_job(jobs: &Api<Job>, name_in_manifest: &str) -> kube::Result<Option<Job>> {
    for name in job_objects::possible_names(name_in_manifest) {
        // Skip a Job that is being deleted, because another one may be about to replace it.
        if let Some(job) = jobs.get_opt(&name).await?
            && !is_being_deleted(&job)
        {
            return Ok(Some(job));
        }
    }
    Ok(None)
}

fn missing_job_error(jobs: &Api<Job>, name: &str) -> Error {
    let namespace = jobs.namespace().unwrap_or_default();
    Error::Cluster(format!(
        "there is no Job {name} in the namespace {namespace}: check --job and --namespace"
    ))
}

fn is_being_deleted(job: &Job) -> bool {
    job.meta().deletion_timestamp.is_some()
}

/// Returns a copy of all objects that match `selection`. A background watch keeps it up to date until this program
/// ends, and records in `last_outage` when the API server is unreachable. `on_version` gets each version of each object.
fn keep_copy<K>(
    api: Api<K>,
    selection: watcher::Config,
    last_outage: &LastOutage,
    on_version: impl Fn(K) + Send + 'static,
) -> reflector::Store<K>
where
    K: Resource + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
    K::DynamicType: Clone + Default + Eq + Hash,
{
    let (copy, writer) = reflector::store();
    let mut changes = watcher(api, selection)
        .reflect(writer)
        .applied_objects()
        .boxed();
    let last_outage = last_outage.clone();
    tokio::spawn(async move {
        while let Some(change) = changes.next().await {
            let watch_error = match change {
                Ok(object) => {
                    // `reflect` has already written it to the copy.
                    on_version(object);
                    continue;
                }
                Err(error) => error,
            };
            // This returns `None` if the watch was only interrupted, which is normal. kube restarts it in any case.
            if let Some(error) = pause_after_watch_error(watch_error).await {
                last_outage.set_to_now(&error);
                warn_if_it_lasts(Error::from(error));
            }
        }
    });
    copy
}
