//! The Jobs of a load test. There is one for each script in each cluster, so usually just one.
//!
//! `tminus` sends the runners messages separately for each test stage (a warm-up, or the main test). The most important
//! message is the start plan, which contains the start time.
//!
//! `tminus` publishes the start plan for the first Job, then copies it to the others. If the first Job already has a
//! plan, `tminus` copies that one. This way, all runners get the same start time, even if two `tminus` processes start
//! the same run, or if one is killed and another takes over.

mod job_settings;
mod stage_end;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::slice;
use std::time::Duration;

use coordinator::{Backend, Messages, Publishing, Snapshot};
use futures_util::future::{BoxFuture, join_all};
use kube::ResourceExt;
use model::{AfterK6, Error, RunnerState, ScriptRunners, Stage, StageKind, StageOutcome, check};
use program::guessed_k6::{ignores_failure_of_k6, starts_k6_in_shell};
use protocol::{Message, Published, RunMessage, RunnerName, StageName, StartPlan, Uncompared};
use tokio::time::timeout;

use crate::{JobAddress, WatchedJob, job_objects};

pub struct Jobs {
    test_name: String,
    /// At least one, sorted by their Jobs' UIDs. The start time of the first one applies to all.
    members: Vec<Member>,
    /// Whether the Jobs have different scripts. Otherwise, they run the same one in several clusters.
    has_several_scripts: bool,
    /// The position in `members` of each runner's Job. `poll` adds each runner that it sees.
    member_of_runner: HashMap<RunnerName, usize>,
    /// Whether `poll` keeps finished Jobs from expiring.
    keeps_finished_jobs: bool,
}

/// A Job that takes part in the load test.
pub struct Member {
    /// How the user specified the Job.
    pub address: JobAddress,
    /// The Job itself, and the connection to its cluster.
    pub watched: WatchedJob,
}

impl Jobs {
    /// Fails if these Jobs cannot run one test together.
    pub fn new(mut members: Vec<Member>) -> Result<Self, Error> {
        let test_name = display_name(&members);
        let scripts: BTreeSet<_> = members.iter().map(Member::script).collect();
        let has_several_scripts = scripts.len() > 1;
        // Sort by UID, because all `tminus` processes of a run must choose the same first Job. Cluster names may differ
        // between their kubeconfigs, but the UIDs do not.
        members.sort_by_key(|member| member.watched.job.uid());
        for member in &members {
            // A cluster has a name only if the user specified several. Counting the members would not work, because
            // with `--min-runners`, unreachable clusters can be missing from them.
            let are_several_clusters = member.cluster_name().is_some();
            if are_several_clusters || has_several_scripts {
                // For instance, `--setup once` works only within one Job.
                job_objects::check_for_several_jobs(&member.watched.job, None)?;
            }
        }
        // Comparing neighbours is enough to find duplicates, because the members are sorted by UID.
        for [member, next] in members.array_windows() {
            let one = &member.watched.job;
            let other = &next.watched.job;
            check(one.uid() != other.uid(), "--job and --context select the same Job twice")?;
            let have_same_stages = job_objects::stages(one)? == job_objects::stages(other)?;
            check(
                have_same_stages,
                "the Jobs have different stages, and can start together only if all have the same warm-ups",
            )?;
        }
        Ok(Self {
            test_name,
            members,
            has_several_scripts,
            member_of_runner: HashMap::new(),
            keeps_finished_jobs: false,
        })
    }

    /// The options that `tminus` needs to find this run, each with a space before it.
    pub fn options_to_find(&self) -> String {
        let mut namespaces = BTreeSet::new();
        let mut job_options = BTreeSet::new();
        let mut context_options = BTreeSet::new();
        for Member { address, watched } in &self.members {
            if let Some(namespace) = watched.job.namespace() {
                namespaces.insert(namespace);
            }
            job_options.insert(format!(" --job {}", address.name));
            if let Some(context) = &address.cluster.context {
                context_options.insert(format!(" --context {context}"));
            }
        }
        let mut options: String = job_options.into_iter().collect();
        // If the namespaces differ, each comes from its kubeconfig context, and `-n` would override all of them.
        if namespaces.len() == 1
            && let Some(only_namespace) = namespaces.first()
        {
            options += &format!(" -n {only_namespace}");
        }
        options.extend(context_options);
        options
    }

    /// From now on, no Job expires while another one is active.
    pub fn keep_finished_jobs(&mut self) {
        self.keeps_finished_jobs = self.members.len() > 1;
    }

    /// Undoes [`keep_finished_jobs`](Self::keep_finished_jobs). Call this when the run is over.
    pub async fn let_jobs_expire(&mut self) {
        self.keeps_finished_jobs = false;
        join_all(
            self.members
                .iter_mut()
                .map(|member| member.watched.restore_expiry()),
        )
        .await;
    }

    fn postpone_expiry(&mut self, plan: Option<&StartPlan>) {
        let is_any_active = self.members.iter().any(|member| member.watched.is_active());
        if self.keeps_finished_jobs && is_any_active {
            let longest_load = plan.and_then(|plan| plan.longest_load).unwrap_or_default();
            for member in &mut self.members {
                member.watched.postpone_expiry(longest_load);
            }
        }
    }

    /// If a Job was deleted, learns which containers had failed by then. A poll cannot, because it fails.
    ///
    /// `may_wait`: whether to wait a few seconds for what the nodes have yet to publish.
    pub async fn catch_up_after_deletion(&mut self, may_wait: bool) {
        if self
            .members
            .iter()
            .any(|member| member.watched.is_deleted())
        {
            let members = self.members.iter_mut();
            join_all(members.map(|member| member.watched.catch_up_after_deletion(may_wait))).await;
        }
    }

    pub fn members(&self) -> &[Member] {
        &self.members
    }

    /// The warm-ups and the main test, which are the same in all Jobs.
    pub fn stages(&self) -> Result<Vec<Stage>, Error> {
        let job = &self.members[0].watched.job;
        let mut stages = Stage::named(&job_objects::stages(job)?);
        let containers_by_job: Vec<_> = self.members.iter().map(Member::stage_containers).collect();
        for (position, stage) in stages.iter_mut().enumerate() {
            let mut containers = containers_by_job.iter().map(|of_job| &of_job[position]);
            if containers_by_job[0][position].is_added_warm_up() {
                stage.kind = StageKind::AddedWarmUp;
            } else if stage.kind != StageKind::Main {
                stage.may_miss_thresholds =
                    containers.all(|container| ignores_failure_of_k6(&container.users_words()));
            }
        }
        Ok(stages)
    }

    /// The latest test in this stage's container that a runner has got ready for, or waits for.
    pub fn current_test(&self, stage: &StageName) -> StageName {
        let mut reports = self.members[0].watched.reports.all();
        reports.retain(|report| {
            report.stage.for_container() == *stage
                && (report.start.is_some() || report.end.exit_code.is_none())
        });
        let numbers = reports.iter().map(|report| report.stage.test_number());
        stage.for_test(numbers.max().unwrap_or(1))
    }

    /// This runner's Job, and the name of its pod. Panics unless `poll` has returned this runner.
    fn job_and_pod_of(&self, runner: &RunnerName) -> (&Member, RunnerName) {
        let known_position = self.member_of_runner.get(runner);
        let position = known_position.expect("`look` has found each runner in one of the clusters");
        let member = &self.members[*position];
        let pod = pod_name(member.cluster_name(), runner);
        (member, pod.expect("the runner is in this cluster"))
    }
}

/// The load test's display name: `Job checkout in load-test`, `Jobs checkout, search in load-test`, or with the
/// clusters `eu` and `us`, `Job checkout in load-test of eu, us`.
fn display_name(members: &[Member]) -> String {
    // A script goes by the name of its Job, so these are the Jobs' names.
    let jobs: Vec<_> = members.iter().map(Member::script).collect();
    let namespace = members[0].watched.job.namespace().unwrap_or_default();
    let clusters = members
        .iter()
        .filter_map(Member::cluster_name)
        .filter(|_| members.len() > 1);
    name_of_jobs(jobs.iter().map(String::as_str).collect(), &namespace, clusters.collect())
}

/// `Job load in shop`, or `Jobs a, b in shop of eu, us`. `clusters` is empty if there is only one.
pub fn name_of_jobs(jobs: BTreeSet<&str>, namespace: &str, clusters: BTreeSet<&str>) -> String {
    let list = |names: BTreeSet<&str>| names.into_iter().collect::<Vec<_>>().join(", ");
    let word = if jobs.len() > 1 { "Jobs" } else { "Job" };
    let mut name = format!("{word} {} in {namespace}", list(jobs));
    if !clusters.is_empty() {
        name += &format!(" of {}", list(clusters));
    }
    name
}

impl Member {
    /// `None` if the user named only one cluster.
    fn cluster_name(&self) -> Option<&str> {
        self.address.cluster.name.as_deref()
    }

    /// The name of a runner's pod. `None` if the runner is in another cluster than this Job.
    pub fn pod_of(&self, runner: &RunnerName) -> Option<RunnerName> {
        pod_name(self.cluster_name(), runner)
    }

    /// The name of the Job's script. A script goes by the name of its Job.
    fn script(&self) -> String {
        // With `generateName`, leave out the random suffix, so that the name is the same in each run.
        match &self.watched.job.metadata.generate_name {
            Some(prefix) => prefix.trim_end_matches('-').to_owned(),
            None => self.watched.job.name_any(),
        }
    }

    /// Publishes a message for this Job's runners. Returns all messages that are now in effect for them.
    fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published> {
        let cluster_name = self.address.cluster.name.clone();
        let cluster = cluster_name.as_deref();
        // These kinds of messages name runners. Convert `eu/load-0-x7k2p` to `load-0-x7k2p` in them, because a runner
        // knows only its pod's name.
        let message = match message {
            Message::StartPlan(plan) => {
                let mut containers = self.stage_containers().into_iter();
                let precedes_container = containers.any(|container| {
                    container.is_init && container.stage() == Some(stage.for_container())
                });
                Message::StartPlan(StartPlan {
                    precedes_container,
                    ..with_pod_names(cluster, plan)
                })
            }
            Message::MetricsOfScript { runner, metrics } => {
                let runner = pod_name(cluster, &runner).unwrap_or(runner);
                Message::MetricsOfScript { runner, metrics }
            }
            Message::WrongClock { number, mut clock } => {
                clock.runner = pod_name(cluster, &clock.runner).unwrap_or(clock.runner);
                Message::WrongClock { number, clock }
            }
            other => other,
        };
        let publishing = self.watched.messages.publish(stage, message);
        Box::pin(async move {
            match publishing.await {
                Ok(published) => Ok(with_full_names(cluster_name.as_deref(), published)),
                Err(error) => Err(error.in_cluster(cluster_name.as_deref())),
            }
        })
    }

    /// Copies the first Job's start plan to this Job. Fails if its runners do not get the same start time.
    async fn copy_plan(
        &self,
        stage: &StageName,
        plan: &StartPlan,
        longest_wait: Duration,
    ) -> Result<(), Error> {
        let publishing = self.publish(stage, Message::StartPlan(plan.clone()));
        let published = match timeout(longest_wait, publishing).await {
            Ok(published) => published?,
            Err(_too_late) => {
                let start_at = plan.start_at;
                let error = Error::Cluster(format!(
                    "the API server did not confirm the start time. If the runners received it anyway, they start at \
                    {start_at}"
                ));
                return Err(error.in_cluster(self.cluster_name()));
            }
        };
        // Publishing does not replace a plan that this Job already had.
        let start_here = published.plan.map(|plan_in_effect| plan_in_effect.start_at);
        if start_here != Some(plan.start_at) {
            let error = Error::Cluster("its runners already have another start time".to_owned());
            return Err(error.in_cluster(self.cluster_name()));
        }
        Ok(())
    }
}

/// The name that `tminus` uses for a runner. If there are several clusters, the cluster's name comes before the pod's:
/// `eu/load-0-x7k2p`. The runner itself knows only the pod's name.
fn full_name(cluster: Option<&str>, runner: &RunnerName) -> RunnerName {
    // A start plan can name runners in other clusters, by their full names. Pod names contain no `/`.
    let is_full_name = runner.contains('/');
    match cluster {
        Some(cluster) if !is_full_name => RunnerName::new(format!("{cluster}/{runner}")),
        _ => runner.clone(),
    }
}

/// The name of a runner's pod in this cluster. `None` if the runner is in another cluster.
fn pod_name(cluster: Option<&str>, full_name: &RunnerName) -> Option<RunnerName> {
    let Some(cluster) = cluster else {
        // There is only one cluster, so the full name is the pod's name.
        return Some(full_name.clone());
    };
    let after_cluster = full_name.strip_prefix(cluster)?;
    let pod = after_cluster.strip_prefix('/')?;
    Some(RunnerName::new(pod))
}

/// Replaces pod names with full names in the messages that were read from this cluster.
fn with_full_names(cluster: Option<&str>, mut published: Published) -> Published {
    if let Some(plan) = &mut published.plan {
        rename_runners(plan, |runner| full_name(cluster, runner));
    }
    for clock in &mut published.wrong_clocks {
        clock.runner = full_name(cluster, &clock.runner);
    }
    published
}

/// Replaces the full names of this cluster's runners with their pod names. Runners in other clusters keep their full
/// names.
fn with_pod_names(cluster: Option<&str>, mut plan: StartPlan) -> StartPlan {
    rename_runners(&mut plan, |runner| pod_name(cluster, runner).unwrap_or(runner.clone()));
    plan
}

/// Applies `new_name` to every runner that the plan mentions.
fn rename_runners(plan: &mut StartPlan, new_name: impl Fn(&RunnerName) -> RunnerName) {
    if let Some(runner) = &mut plan.runner_for_teardown {
        *runner = new_name(runner);
    }
    if let Some(runner) = &mut plan.runner_for_summary {
        *runner = new_name(runner);
    }
    for runner in plan.wrong_clocks.iter_mut().chain(&mut plan.left_out) {
        *runner = new_name(runner);
    }
    for runner in &mut plan.runners_for_script_summaries {
        *runner = new_name(runner);
    }
    plan.offsets.rename_runners(new_name);
}

impl Backend for Jobs {
    const IS_ONE_MACHINE: bool = false;

    fn test_name(&self) -> String {
        self.test_name.clone()
    }

    /// Each script with its number of runners in all clusters. Empty if there is only one script.
    fn scripts(&self) -> Vec<ScriptRunners> {
        if !self.has_several_scripts {
            return Vec::new();
        }
        let mut runners_by_script: BTreeMap<String, usize> = BTreeMap::new();
        for member in &self.members {
            let runners = job_objects::pods_at_once(&member.watched.job);
            *runners_by_script.entry(member.script()).or_default() += runners;
        }
        runners_by_script
            .into_iter()
            .map(|(name, wanted)| ScriptRunners { name, wanted })
            .collect()
    }

    fn awaited_containers(
        &self,
        outcome: &StageOutcome,
        waited: Duration,
    ) -> Vec<(RunnerName, String)> {
        self.members
            .iter()
            .flat_map(|member| member.awaited_containers(outcome, waited))
            .collect()
    }

    fn command_for_log(&self, runner: &RunnerName, stage: &StageName) -> Option<String> {
        let (member, pod) = self.job_and_pod_of(runner);
        let mut stages = self.stages_with_containers(member).into_iter();
        let (_, container) = stages.find(|(own, _)| own.name == stage.for_container())?;
        let place = job_objects::options_to_find(&member.watched.job, &member.address.cluster);
        let exists = member.watched.known_pods.exists(&pod);
        // The Job may delete any one pod at this moment, so the command takes those that are left.
        let pods = format!("-l job-name={}", member.watched.job.name_any());
        let container = &container.spec.name;
        exists.then(|| {
            format!("kubectl logs {pods} -c {container}{place} --prefix --tail=-1 --ignore-errors")
        })
    }

    fn is_single_job(&self) -> bool {
        matches!(&self.members[..], [only] if only.cluster_name().is_none())
    }

    fn api_server_name(&self) -> Option<BoxFuture<'static, Result<String, Uncompared>>> {
        let first = &self.members[0];
        // A cluster has a name only if the user specified several.
        let is_only_cluster = first.cluster_name().is_none();
        is_only_cluster.then(|| first.watched.api_server_name())
    }

    async fn ends_of_commands(
        &mut self,
        outcome: &StageOutcome,
        is_cancelled: bool,
    ) -> Vec<(RunnerName, AfterK6)> {
        self.catch_up_after_deletion(!is_cancelled && outcome.error.is_none())
            .await;
        self.members
            .iter()
            .flat_map(|member| member.after_k6(outcome))
            .collect()
    }

    fn has_hidden_script(&self, runner: &RunnerState) -> bool {
        let (member, _pod) = self.job_and_pod_of(&runner.name);
        let main_test = member.stage_containers().pop();
        let shows_line =
            main_test.is_some_and(|container| starts_k6_in_shell(&container.command()));
        runner.is_ready_behind_script() && !shows_line
    }

    fn is_login_rejected(&self) -> bool {
        self.members
            .iter()
            .any(|member| member.watched.is_login_rejected())
    }

    /// Combines the current state of a stage in all Jobs.
    async fn poll(&mut self, stage: &StageName) -> Result<Snapshot, Error> {
        let mut runners = Vec::new();
        // The first Job's messages apply to all Jobs. The exception is an abort, which counts if any Job has one.
        let mut messages_of_first_job = None;
        let mut abort = None;
        let mut is_run_aborted = false;
        // Whether the reports from all clusters are up to date. They are not while an API server is unreachable.
        let mut is_current = true;
        // Whether any Job is waiting in a Kueue queue.
        let mut is_queued = false;
        for (position, member) in self.members.iter_mut().enumerate() {
            let result = member.watched.poll(stage).await;
            let snapshot = result.map_err(|error| error.in_cluster(member.cluster_name()))?;
            for mut runner in snapshot.runners {
                runner.name = full_name(member.cluster_name(), &runner.name);
                runner.cluster = member.address.cluster.name.clone();
                runner.script = self.has_several_scripts.then(|| member.script());
                self.member_of_runner.insert(runner.name.clone(), position);
                runners.push(runner);
            }
            if abort.is_none() {
                abort = snapshot.published.abort.clone();
            }
            is_run_aborted |= snapshot.published.is_run_aborted;
            if position == 0 {
                messages_of_first_job =
                    Some(with_full_names(member.cluster_name(), snapshot.published));
            }
            is_current &= snapshot.is_current;
            is_queued |= snapshot.is_queued;
        }
        // Sort by cluster, then by script. The sort is stable, so the runners of each Job stay sorted by name.
        runners.sort_by(|one, other| {
            (&one.cluster, &one.script).cmp(&(&other.cluster, &other.script))
        });

        let published =
            Published { abort, is_run_aborted, ..messages_of_first_job.unwrap_or_default() };
        self.postpone_expiry(published.plan.as_ref());
        Ok(Snapshot { runners, published, is_current, is_queued })
    }

    /// Reads the reports in all clusters again, in case a connection that delivers new ones is dead.
    async fn refresh(&self) {
        for member in &self.members {
            member.watched.refresh().await;
        }
    }

    fn messages_of(&self, runner: &RunnerName) -> (&Messages, RunnerName) {
        let (member, pod) = self.job_and_pod_of(runner);
        (&member.watched.messages, pod)
    }

    /// Whether Kubernetes may replace this runner's pod.
    fn may_replace(&self, runner: &RunnerName) -> bool {
        let (member, pod) = self.job_and_pod_of(runner);
        member.watched.may_replace(&pod)
    }

    fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published> {
        let recipients = match &message {
            // A plan goes only to the first Job, which may already have one from another `tminus` process. The caller
            // then uses `share_plan` to copy the plan that is in effect to the other Jobs.
            Message::StartPlan(_) => &self.members[..1],
            // These metrics are only for the one runner that calls its script's handleSummary().
            Message::MetricsOfScript { runner, .. } => {
                let (member, _pod) = self.job_and_pod_of(runner);
                slice::from_ref(member)
            }
            _ => &self.members,
        };
        let mut publishing = Vec::new();
        for member in recipients {
            let message_for_job = match &message {
                Message::Settings(settings) => {
                    Message::Settings(self.settings_of_job(member, settings))
                }
                other => other.clone(),
            };
            publishing.push(member.publish(stage, message_for_job));
        }
        Box::pin(async move {
            // `join_all` waits for all clusters, so if one fails, the others still get the message.
            let results = join_all(publishing).await;
            let mut published_in_each: Vec<_> = results.into_iter().collect::<Result<_, _>>()?;
            // Return the first Job's messages, which apply to all Jobs.
            Ok(published_in_each.swap_remove(0))
        })
    }

    /// Copies the first Job's start plan to all other Jobs.
    async fn share_plan(
        &self,
        stage: &StageName,
        plan: &StartPlan,
        longest_wait: Duration,
    ) -> Result<(), Error> {
        let copying: Vec<_> = self.members[1..]
            .iter()
            .map(|member| member.copy_plan(stage, plan, longest_wait))
            .collect();
        // `join_all` waits for all clusters, so if one fails, the others still get the plan.
        for copied in join_all(copying).await {
            copied?;
        }
        Ok(())
    }

    /// Publishes a message for the runners of all stages.
    fn publish_to_run(&self, message: RunMessage) -> Publishing<()> {
        let mut publishing = Vec::new();
        for member in &self.members {
            let cluster = member.address.cluster.name.clone();
            let publishing_here = member.watched.messages.publish_to_run(message.clone());
            publishing.push(async move {
                let result = publishing_here.await;
                result.map_err(|error| error.in_cluster(cluster.as_deref()))
            });
        }
        Box::pin(async move {
            // `join_all` waits for all clusters, so if one fails, the others still get the message.
            for result in join_all(publishing).await {
                result?;
            }
            Ok(())
        })
    }
}
