//! Which Jobs belong to a run, and its options. The command that starts a test stage stores this under the key `rules`,
//! so that a later `tminus start` gives the same verdict.

use std::collections::BTreeSet;

use coordinator::Messages;
use kube::ResourceExt;
use kubernetes::JobAddress;
use kubernetes::jobs::{Jobs, Member};
use model::{Error, check};
use protocol::clean::clean_text;
use protocol::{StageName, StoreError};
use serde::{Deserialize, Serialize};

use crate::cli::{SharingOptions, StoredOptions, TestOptions};

/// The largest number of Jobs that a stored run may add to a command.
const MAX_JOBS: usize = 1000;

#[derive(Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct StoredRun {
    pub options: StoredOptions,
    /// These apply to the later stages too, even if another command starts them.
    pub sharing: SharingOptions,
    /// This also applies to the later stages.
    start_only: bool,
    /// How many runners the user asked for, if that is not simply what the Jobs have.
    pub runners: Option<u32>,
    /// A Job has the same name in each cluster.
    job_names: BTreeSet<String>,
    job_uids: BTreeSet<String>,
    clusters: usize,
    /// Such as ` --job a -n shop --context eu --context us`. Only for messages, because kubeconfigs differ.
    options_to_find: String,
}

impl StoredRun {
    pub fn without_jobs(options: &TestOptions, sharing: SharingOptions) -> Self {
        Self {
            options: options.given.to_store(),
            sharing,
            start_only: options.stage.start_only,
            ..Self::default()
        }
    }

    pub fn from_jobs(
        jobs: &Jobs,
        runners: Option<usize>,
        options: &TestOptions,
        sharing: SharingOptions,
    ) -> Self {
        let members = jobs.members();
        Self {
            runners: runners.and_then(|runners| runners.try_into().ok()),
            job_names: members
                .iter()
                .map(|member| member.address.name.clone())
                .collect(),
            job_uids: members
                .iter()
                .filter_map(|member| member.watched.job.uid())
                .collect(),
            clusters: count_clusters(members.iter().map(|member| &member.address)),
            options_to_find: jobs.options_to_find(),
            ..Self::without_jobs(options, sharing)
        }
    }

    /// None if no command has begun to start this stage.
    pub async fn read(messages: &Messages, stage: &StageName) -> Result<Option<Self>, Error> {
        let Some(json) = messages.read(stage).await?.stored_run else {
            return Ok(None);
        };
        Ok(serde_json::from_str(&json).map_err(StoreError::from)?)
    }

    /// None if the Job has none, or cannot be reached.
    pub async fn from_job(job: &JobAddress) -> Option<Self> {
        let json = kubernetes::stored_run(job).await.ok()??;
        serde_json::from_str(&json).ok()
    }

    /// What still applies if another command starts a later stage: the Jobs, and what their runners share.
    pub fn for_later_stage(self) -> Self {
        Self { options: StoredOptions::new(), runners: None, ..self }
    }

    /// Gives a later command the run's `--start-only`. Fails if that command needs measurements.
    pub fn pass_on_start_only(&self, options: &mut TestOptions) -> Result<(), Error> {
        options.stage.start_only |= self.start_only;
        let is_search = false;
        options.check_start_only(is_search)
    }

    pub fn are_of_same_run(&self, other: &Self) -> bool {
        self.job_uids == other.job_uids
    }

    pub fn to_json(&self) -> String {
        serde_json::to_string(self).expect("it has only texts and numbers")
    }

    /// Fails if the Jobs that the user `named` are in too few clusters.
    pub fn check_clusters(&self, named: &[JobAddress]) -> Result<(), Error> {
        let options = clean_text(&self.options_to_find);
        check(
            count_clusters(named.iter()) >= self.clusters,
            format!("this test runs in {} clusters: tminus start{options} --wait", self.clusters),
        )
    }

    /// The run's Jobs besides those that the user `named`, in the same clusters.
    pub fn other_jobs(&self, named: &[JobAddress]) -> Result<Vec<JobAddress>, Error> {
        // The user's first Job is there once for each cluster.
        let clusters: Vec<_> = named
            .iter()
            .filter(|job| job.name == named[0].name)
            .collect();
        let mut others = Vec::new();
        for name in self.job_names.iter().take(MAX_JOBS) {
            check(is_job_name(name), "the run's rules are damaged: start a new run")?;
            if named.iter().all(|job| job.name != *name) {
                for job in &clusters {
                    others.push(JobAddress { name: name.clone(), cluster: job.cluster.clone() });
                }
            }
        }
        Ok(others)
    }

    /// Fails if a Job has only the name of one of the run's Jobs.
    pub fn check_member(&self, member: &Member) -> Result<(), Error> {
        let uid = member.watched.job.uid().unwrap_or_default();
        let name = &member.address.name;
        check(
            self.job_uids.contains(&uid),
            format!(
                "this test's Job {name} has been replaced by another run's, so its result is gone: run the test again"
            ),
        )
    }
}

fn count_clusters<'a>(jobs: impl Iterator<Item = &'a JobAddress>) -> usize {
    let contexts: BTreeSet<_> = jobs.map(|job| &job.cluster.context).collect();
    contexts.len()
}

/// A name becomes part of a URL, and of messages.
fn is_job_name(name: &str) -> bool {
    let is_allowed = |char: char| char.is_ascii_alphanumeric() || "-.".contains(char);
    name.starts_with(|char: char| char.is_ascii_alphanumeric()) && name.chars().all(is_allowed)
}
