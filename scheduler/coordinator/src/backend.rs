//! Where a run's runners are: in the pods of a Job, or on this machine.

use std::time::Duration;

use futures_util::future::BoxFuture;
use model::{AfterK6, Error, RunnerState, ScriptRunners, Stage, StageKind, StageOutcome};
use protocol::{
    Message, Published, RunMessage, RunnerName, StageName, StartPlan, Store, Uncompared,
};
use tokio::sync::watch;
use tokio::task::JoinSet;

/// The state of a stage at one moment.
pub struct Snapshot {
    /// Sorted by name.
    pub runners: Vec<RunnerState>,
    /// The messages for the stage's runners.
    pub published: Published,
    /// Whether the status reports are up to date. False while the API server is unreachable: an old report then does
    /// not mean that its runner is lost.
    pub is_current: bool,
    /// Whether the Job is waiting in a Kueue queue, which can take hours.
    pub is_queued: bool,
}

/// Access to a run's runners, wherever they are.
// The scheduler has one thread, so no future has to be `Send`.
#[expect(async_fn_in_trait)]
pub trait Backend {
    /// Whether the runners share a directory, and are not the pods of a Job. Lost ones are then not replaced.
    const IS_ONE_MACHINE: bool;

    /// The display name of the load test: `Job checkout in load-test`, or a script's name.
    fn test_name(&self) -> String;

    /// The scripts of the load test. Empty if all runners have the same one.
    fn scripts(&self) -> Vec<ScriptRunners> {
        Vec::new()
    }

    /// Whether `tminus local` started only one runner. Like plain k6, it starts as soon as it is ready, because there
    /// are no others to wait for.
    fn has_single_runner(&self) -> bool {
        false
    }

    /// Prints k6's last output after the test. If some of k6's output is only in log files, returns a text that names
    /// them, such as `runner-2.log in results`.
    fn finish_output(&mut self) -> Option<String> {
        None
    }

    /// A command that shows the output of a runner's k6. None if there is none, as for a pod that is gone.
    fn command_for_log(&self, _runner: &RunnerName, _stage: &StageName) -> Option<String> {
        None
    }

    /// Whether `start_agents` starts the agents, as in `tminus local`.
    fn starts_agents(&self) -> bool {
        false
    }

    /// Whether the output names this stage. `tminus local` does not name its main test.
    fn names(&self, stage: &Stage) -> bool {
        !self.starts_agents() || stage.kind != StageKind::Main
    }

    /// Starts the agents of a stage, unless something else does: a pod goes from one container to the next by itself.
    fn start_agents(&mut self, _stage: &Stage) -> Result<(), Error> {
        Ok(())
    }

    /// The runners whose containers are worth waiting for, `waited` after their test, each with the words for it in
    /// [`AfterK6::StillRunning`].
    fn awaited_containers(
        &self,
        _outcome: &StageOutcome,
        _waited: Duration,
    ) -> Vec<(RunnerName, String)> {
        Vec::new()
    }

    /// Whether the runners are the pods of one Job in one cluster.
    fn is_single_job(&self) -> bool {
        false
    }

    /// Asks the runners' API server for its name. None unless they are all in one cluster.
    fn api_server_name(&self) -> Option<BoxFuture<'static, Result<String, Uncompared>>> {
        None
    }

    /// The runners whose commands did not end as their k6 did. This first waits for any agents of `start_agents`.
    ///
    /// `is_cancelled`: whether a signal has already ended the waiting.
    async fn ends_of_commands(
        &mut self,
        _outcome: &StageOutcome,
        _is_cancelled: bool,
    ) -> Vec<(RunnerName, AfterK6)> {
        Vec::new()
    }

    /// Whether a runner reports a script around its k6 that its command does not show, such as an image's entrypoint.
    fn has_hidden_script(&self, _runner: &RunnerState) -> bool {
        false
    }

    /// Whether an API server has rejected this program's login, and no reports can arrive for that reason.
    fn is_login_rejected(&self) -> bool {
        false
    }

    /// Returns the current state of a stage.
    async fn poll(&mut self, stage: &StageName) -> Result<Snapshot, Error>;

    /// Reads all status reports again, in case the watch that delivers new ones is dead. Not needed on one machine,
    /// where `poll` reads them from files each time.
    async fn refresh(&self) {}

    /// The messages of a runner's Job or machine, and the name that the runner has there.
    fn messages_of(&self, runner: &RunnerName) -> (&Messages, RunnerName);

    /// Whether a new runner may still replace this one. Call this for a runner that ended before it started k6.
    fn may_replace(&self, _runner: &RunnerName) -> bool {
        false
    }

    /// Publishes a message for a stage's runners. Messages never change: if the stage already has a start time, for
    /// example, a second one is ignored. Returns all messages that are now in effect.
    fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published>;

    /// Copies the start plan, which contains the start time, from the first Job to the load test's other Jobs. Fails if
    /// that takes longer than `longest_wait`. By default, there are no other Jobs.
    async fn share_plan(
        &self,
        _stage: &StageName,
        _plan: &StartPlan,
        _longest_wait: Duration,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Publishes a message for the runners of all stages.
    fn publish_to_run(&self, message: RunMessage) -> Publishing<()>;
}

/// A request to publish a message. It does not borrow the [`Backend`], so the caller can keep checking the runners while
/// it waits for the request.
pub type Publishing<T> = BoxFuture<'static, Result<T, Error>>;

/// Publishes a run's messages, and reads them one stage at a time.
pub struct Messages {
    /// Where the messages are stored: in the cluster, or in a directory.
    pub(crate) store: Store,
    /// The stage of the last call to `of_stage`. None before the first call.
    followed: Option<FollowedStage>,
}

/// The stage whose messages are read in the background.
struct FollowedStage {
    stage: StageName,
    published: watch::Receiver<Published>,
    /// The task that reads the messages. It is in a `JoinSet`, because that stops it when this is dropped.
    _task: JoinSet<()>,
}

impl Messages {
    pub fn new(store: Store) -> Self {
        Self { store, followed: None }
    }

    pub fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published> {
        let store = self.store.clone();
        let stage = stage.clone();
        Box::pin(async move { Ok(store.publish(&stage, &message).await?) })
    }

    pub fn publish_to_run(&self, message: RunMessage) -> Publishing<()> {
        let store = self.store.clone();
        Box::pin(async move { Ok(store.publish_to_run(&message).await?) })
    }

    pub async fn read(&self, stage: &StageName) -> Result<Published, Error> {
        Ok(self.store.read(stage).await?)
    }

    /// Returns a stage's messages. The first call for a stage returns none, because it only starts reading them in the
    /// background.
    pub fn for_stage(&mut self, stage: &StageName) -> Published {
        if let Some(followed) = &self.followed
            && followed.stage == *stage
        {
            return followed.published.borrow().clone();
        }
        let (sender, published) = watch::channel(Published::default());
        let store = self.store.clone();
        let followed_stage = stage.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            // `follow` returns only on an error. It is safe to ignore here, because publishing a message then fails in
            // the same way, and that error reaches the user.
            let _error = store.follow(&followed_stage, &sender).await;
        });
        // This drops the previous stage's task, which stops it.
        self.followed = Some(FollowedStage { stage: stage.clone(), published, _task: task });
        Published::default()
    }
}
