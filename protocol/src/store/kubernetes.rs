//! How the scheduler and the runners communicate in a cluster. The scheduler writes messages, such as the start time,
//! and each runner writes a status report.
//!
//! All of a run's messages are in one ConfigMap, `tminus-RUN`. Each report is in its own Lease. All of these objects
//! belong to the runners' Job, and are deleted with it.

mod client_key;
#[cfg(test)]
mod config_map_tests;
pub(super) mod connection;
pub mod lease_quota;
mod poll_timing;
pub mod server_answer;

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use futures_util::{Stream, StreamExt, stream};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::core::response::reason;
use kube::runtime::{WatchStreamExt, watcher};
use kube::{Api, Client, Error, Resource, ResourceExt};
use program::{lock, warn_if_it_lasts};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout};

use super::jitter::with_jitter;
use super::messages::remove_outdated;
use super::retry::{Patience, RETRY_AFTER, retry_while_away};
use super::{DataKey, Entries, MessageReader, StoreError};
use crate::{Report, RunnerName, StageName};
pub use connection::{client, in_short, pause_after_watch_error, watch_config};
use poll_timing::PollHistory;

/// The label on every Lease with a report. Its value is the run, which is the Job's UID.
pub const RUN_LABEL: &str = "tminus/run";
/// The annotation that contains a report.
const REPORT_ANNOTATION: &str = "tminus/report";
/// The annotation that contains a part of what setup() returned or, despite its name, of what handleSummary() returned.
const DATA_ANNOTATION: &str = "tminus/setup";

#[derive(Clone)]
pub struct Store {
    config_maps: Api<ConfigMap>,
    leases: Api<Lease>,
    /// The Job's UID.
    run: String,
    /// The owner reference and the labels that tie new objects to the runners' Job. Empty until the Job is known.
    metadata_from_job: Arc<OnceLock<ObjectMeta>>,
    /// Tracks how long the API server has been refusing to store messages. It is kept between calls of `set_once`, so
    /// that this time keeps counting if a caller cancels a call and tries again.
    patience: Arc<Mutex<Patience>>,
}

impl Store {
    /// `job`: the runners' Job. A runner does not know it, and passes None. It later copies the owner reference and the
    /// labels from the ConfigMap that the scheduler creates.
    pub fn new(client: Client, run: &str, job: Option<&Job>) -> Self {
        let metadata_from_job = match job {
            Some(job) => OnceLock::from(metadata_from_job(job)),
            None => OnceLock::new(),
        };
        Self {
            config_maps: Api::default_namespaced(client.clone()),
            leases: Api::default_namespaced(client),
            run: run.to_owned(),
            metadata_from_job: Arc::new(metadata_from_job),
            patience: Arc::default(),
        }
    }

    /// All of the run's messages.
    pub async fn entries(&self) -> Result<Entries, Error> {
        let found = self.config_maps.get_opt(&self.config_map_name()).await?;
        Ok(found.and_then(|map| map.data).unwrap_or_default())
    }

    fn config_map_name(&self) -> String {
        format!("tminus-{}", self.run)
    }

    /// Keeps passing the current messages to `reader`, by both watching and polling them. Returns only after an error
    /// that is not worth another retry.
    pub(super) async fn follow(&self, reader: &MessageReader<'_>) -> StoreError {
        let mut watch = pin!(self.watch_messages());
        let mut polls = pin!(self.poll_messages(reader));
        // This tolerates rejections for some seconds, because an API server that is starting up may reject everything.
        let mut patience = Patience::default();
        loop {
            // Each stream keeps its place when the other one wins, so a failing watch never holds up a poll.
            let received = tokio::select! {
                Some(event) = watch.next() => {
                    if event.is_ok() {
                        // The response to a poll that is under way could be older than this.
                        polls.set(self.poll_messages(reader));
                    }
                    event.map(Some)
                }
                Some(response) = polls.next() => response,
            };
            let result = match received {
                Ok(Some(map)) => self.read_messages(map, reader),
                Ok(None) => Ok(()),
                Err(error) => Err(error),
            };
            match result {
                // A success resets the time after which repeated errors become final.
                Ok(()) => patience.renew(),
                Err(error) => {
                    if patience.gives_up_after(&error) {
                        return error;
                    }
                    warn_if_it_lasts(error);
                }
            }
        }
    }

    /// Each version of the ConfigMap, and each error that prevents the watch.
    fn watch_messages(&self) -> impl Stream<Item = Result<ConfigMap, StoreError>> {
        let name = self.config_map_name();
        let only_this_map = watch_config().fields(&format!("metadata.name={name}"));
        let events = watcher(self.config_maps.clone(), only_this_map).applied_objects();
        events.filter_map(|event| async move {
            match event {
                Ok(map) => Some(Ok(map)),
                // This is `None` if the watch was only interrupted, and restarts.
                Err(error) => pause_after_watch_error(error).await.map(Err),
            }
        })
    }

    /// The result of each poll. It is `Ok(None)` if nothing has been published yet, or if the poll timed out.
    fn poll_messages(
        &self,
        reader: &MessageReader<'_>,
    ) -> impl Stream<Item = Result<Option<ConfigMap>, StoreError>> {
        stream::unfold(PollHistory::default(), move |mut history| async move {
            let result = self.poll_once(&mut history, reader.has_plan()).await;
            Some((result, history))
        })
    }

    async fn poll_once(
        &self,
        history: &mut PollHistory,
        has_plan: bool,
    ) -> Result<Option<ConfigMap>, StoreError> {
        let next = history.next_poll(has_plan);
        sleep(next.after).await;
        let began = Instant::now();
        let name = self.config_map_name();
        // This works even if the watch's connection is dead, because kube uses HTTP/1.1, where no other request can
        // share a connection with a watch.
        let result = timeout(next.time_limit, self.config_maps.get_opt(&name)).await;
        if let Ok(Ok(_) | Err(Error::Api(_))) = result {
            history.record_response(began.elapsed());
        } else {
            history.record_no_response();
        }
        Ok(result.unwrap_or(Ok(None))?)
    }

    fn read_messages(&self, map: ConfigMap, reader: &MessageReader<'_>) -> Result<(), StoreError> {
        // Remember the ConfigMap's owner, which is the Job, and its labels. This runner's Leases need the same ones.
        if !map.owner_references().is_empty() {
            let metadata_from_job = ObjectMeta {
                owner_references: map.metadata.owner_references.clone(),
                labels: map.metadata.labels.clone(),
                ..ObjectMeta::default()
            };
            // Only the first `set` succeeds, and one is enough.
            let _ = self.metadata_from_job.set(metadata_from_job);
        }
        reader.read(&map.data.unwrap_or_default())
    }

    /// Adds a message to the ConfigMap, unless its key is there already. Returns all messages.
    ///
    /// Fails if the API server keeps rejecting the request for some seconds. If the API server is unreachable, this
    /// retries forever, so callers must set a timeout.
    pub(super) async fn set_once(&self, key: &str, value: &str) -> Result<Entries, StoreError> {
        loop {
            let error = match self.try_set_once(key, value).await {
                Ok(entries) => {
                    self.patience().renew();
                    return Ok(entries);
                }
                Err(error) => error,
            };
            if is_conflict(&error) {
                // Another program wrote at the same time. Try again immediately, based on its version.
                continue;
            }
            let is_final = self.patience().gives_up_after(&error);
            if is_final {
                return Err(error);
            }
            warn_if_it_lasts(error);
            sleep(with_jitter(RETRY_AFTER)).await;
        }
    }

    fn patience(&self) -> MutexGuard<'_, Patience> {
        lock(&self.patience)
    }

    /// Fails with the status 409 if another program writes at the same time.
    async fn try_set_once(&self, key: &str, value: &str) -> Result<Entries, StoreError> {
        let name = self.config_map_name();
        let Some(mut map) = self.config_maps.get_opt(&name).await? else {
            // This is the run's first message, so create the ConfigMap.
            let entries = Entries::from([(key.to_owned(), value.to_owned())]);
            let map = ConfigMap {
                metadata: self.metadata(&name),
                data: Some(entries.clone()),
                ..ConfigMap::default()
            };
            let created = self.config_maps.create(&PostParams::default(), &map).await;
            created.map_err(write_error)?;
            return Ok(entries);
        };
        let mut entries = map.data.take().unwrap_or_default();
        if entries.contains_key(key) {
            return Ok(entries);
        }
        remove_outdated(&mut entries, key);
        entries.insert(key.to_owned(), value.to_owned());
        map.data = Some(entries.clone());
        // The map still contains the resourceVersion that was read. So if another program has changed it since then,
        // the API server rejects this change.
        let options = PostParams::default();
        let replaced = self.config_maps.replace(&name, &options, &map).await;
        replaced.map_err(write_error)?;
        Ok(entries)
    }

    pub(super) async fn publish_report(&self, report: &Report) -> Result<(), StoreError> {
        if self.metadata_from_job.get().is_none() {
            // The scheduler has not created its ConfigMap yet, so it is not reading reports. The Job, which must own
            // the Lease, is not known yet either.
            return Ok(());
        }
        let json = serde_json::to_string(report)?;
        let mut metadata = self.metadata(&lease_name(&report.runner, &report.stage));
        let labels = metadata.labels.get_or_insert_default();
        labels.insert(RUN_LABEL.to_owned(), self.run.clone());
        metadata.annotations = Some(BTreeMap::from([(REPORT_ANNOTATION.to_owned(), json)]));
        self.write_lease(metadata).await?;
        Ok(())
    }

    /// Sets [`is_out_of_leases`](crate::ReportedEnd::is_out_of_leases) in a runner's report.
    pub async fn report_lack_of_leases(
        &self,
        runner: &RunnerName,
        stage: &StageName,
    ) -> Result<(), StoreError> {
        let lease = self.read_lease(&lease_name(runner, stage)).await?;
        let Some(mut report) = report(&lease)? else {
            return Ok(());
        };
        report.end.is_out_of_leases = true;
        self.publish_report(&report).await
    }

    /// Writes one part of what a runner's setup() or handleSummary() returned. Each part has its own Lease, because all
    /// of the data may not fit into one.
    pub(super) async fn write_part(
        &self,
        key: DataKey<'_>,
        number: usize,
        part: &str,
    ) -> Result<(), StoreError> {
        // Do not add `RUN_LABEL`, because the scheduler expects a report in every Lease with that label.
        let mut metadata = self.metadata(&part_name(key, number));
        metadata.annotations =
            Some(BTreeMap::from([(DATA_ANNOTATION.to_owned(), part.to_owned())]));
        retry_while_away(|| self.write_lease(metadata.clone())).await
    }

    pub(super) async fn read_part(
        &self,
        key: DataKey<'_>,
        number: usize,
    ) -> Result<String, StoreError> {
        let name = part_name(key, number);
        let lease = retry_while_away(|| self.read_lease(&name)).await?;
        // `write_part` creates no Lease without this annotation.
        Ok(lease
            .annotations()
            .get(DATA_ANNOTATION)
            .cloned()
            .unwrap_or_default())
    }

    /// Reads a Lease with `get`, or with `list` if that is forbidden. Runners are allowed to get Leases, but the
    /// scheduler is only allowed to list them.
    async fn read_lease(&self, name: &str) -> Result<Lease, Error> {
        let forbidden = match self.leases.get(name).await {
            Ok(lease) => return Ok(lease),
            Err(Error::Api(status)) if status.code == 403 => Error::Api(status),
            Err(other) => return Err(other),
        };
        let only_this_lease = ListParams::default().fields(&format!("metadata.name={name}"));
        let found = self.leases.list(&only_this_lease).await?.items;
        // If the list is empty too, report the error of `get`.
        found.into_iter().next().ok_or(forbidden)
    }

    /// Removes a part of a runner's data. Its Lease stays, because runners have no permission to delete one. Returns
    /// false if there is no such Lease.
    pub(super) async fn remove_part(
        &self,
        key: DataKey<'_>,
        number: usize,
    ) -> Result<bool, StoreError> {
        let name = part_name(key, number);
        // In a merge patch, null removes the annotation.
        let without_part =
            Patch::Merge(json!({"metadata": {"annotations": {DATA_ANNOTATION: null}}}));
        let options = PatchParams::default();
        let remove = async || match self.leases.patch(&name, &options, &without_part).await {
            Ok(_) => Ok(true),
            Err(Error::Api(status)) if status.code == 404 => Ok(false),
            Err(error) => Err(error),
        };
        retry_while_away(remove).await
    }

    /// Changes a Lease, or creates it if it does not exist. A server-side apply would do the same with one request, but
    /// cause twice the work for the API server.
    async fn write_lease(&self, metadata: ObjectMeta) -> Result<(), Error> {
        // The name is never missing, because all callers build the metadata with `Self::metadata`.
        let name = metadata.name.clone().unwrap_or_default();
        let lease = Lease { metadata, spec: None };
        let patched = self
            .leases
            .patch(&name, &PatchParams::default(), &Patch::Merge(&lease))
            .await;
        match patched {
            Ok(_) => Ok(()),
            Err(Error::Api(status)) if status.code == 404 => {
                let namespace = self.leases.namespace().unwrap_or_default();
                let created = self.leases.create(&PostParams::default(), &lease).await;
                created.map_err(|error| lease_quota::explain(error, namespace))?;
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// The metadata for an object that belongs to the Job.
    fn metadata(&self, name: &str) -> ObjectMeta {
        let mut metadata = self.metadata_from_job.get().cloned().unwrap_or_default();
        metadata.name = Some(name.to_owned());
        metadata
    }
}

/// The metadata for all objects that are created for a Job. The Job is their owner, so Kubernetes deletes them with it.
/// They have its labels, because a cluster's policies may require some, such as the team that pays.
pub fn metadata_from_job(job: &Job) -> ObjectMeta {
    ObjectMeta {
        // `owner_ref` returns None for a Job that has not been created yet, because it has no UID.
        owner_references: job.owner_ref(&()).map(|owner| vec![owner]),
        labels: job.metadata.labels.clone(),
        ..ObjectMeta::default()
    }
}

/// Converts the error of a write that follows a successful read. A refusal becomes `MayNotWrite`, which is never retried:
/// an API server that is merely starting up would have rejected the read too, so the permission really is missing.
///
/// Only Kubernetes gives a reason. kube's `is_forbidden` and the like also accept the status of a gateway's error page.
fn write_error(error: Error) -> StoreError {
    match error {
        Error::Api(status) if status.reason == reason::FORBIDDEN => {
            StoreError::MayNotWrite(status.message)
        }
        other => other.into(),
    }
}

fn is_conflict(error: &StoreError) -> bool {
    matches!(error, StoreError::Kubernetes(Error::Api(status)) if status.reason == reason::CONFLICT)
}

/// Reads the report in a Lease. Returns None if there is none, or if the scheduler cannot use it.
pub fn report(lease: &Lease) -> Result<Option<Report>, StoreError> {
    let Some(json) = lease.annotations().get(REPORT_ANNOTATION) else {
        return Ok(None);
    };
    let Some(report) = Report::read(json, "Rebuild its image with")? else {
        return Ok(None);
    };
    // Ignore a report in any Lease but its runner's own, so that a copied Lease cannot override the real report.
    let is_in_its_lease = lease.metadata.name == Some(lease_name(&report.runner, &report.stage));
    Ok(if is_in_its_lease { Some(report) } else { None })
}

/// The name of the Lease that contains a part of a runner's data, such as `tminus-load-0-main-setup-0`.
fn part_name(key: DataKey<'_>, number: usize) -> String {
    format!("{}-{}-{number}", lease_name(key.runner, key.stage), key.of.name())
}

/// The name of the Lease that contains a runner's report, such as `tminus-load-0-main`.
///
/// Kubernetes allows neither capitals nor `_`, so `Load_0` becomes `load-0`. A name that was changed like this gets a
/// hash of the original as a suffix, so that it cannot collide with a runner that really is called `load-0`.
fn lease_name(runner: &RunnerName, stage: &StageName) -> String {
    let name = format!("tminus-{runner}-{stage}");
    let allowed = name.to_lowercase().replace('_', "-");
    if allowed == name {
        return name;
    }
    format!("{allowed}-{:x}", stable_hash(&name))
}

/// A simple hash that, unlike Rust's default hasher, gives the same result in every version of this program.
fn stable_hash(text: &str) -> u32 {
    let mut hash = 0_u32;
    for byte in text.bytes() {
        hash = hash.wrapping_mul(31).wrapping_add(byte.into());
    }
    hash
}
