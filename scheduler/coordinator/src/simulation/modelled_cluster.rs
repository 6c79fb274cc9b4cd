//! A store and its agents, as a [`Backend`].

use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use model::{AfterK6, Error, RunnerState, StageOutcome};
use protocol::store::Entries;
use protocol::{Message, Published, RunMessage, RunnerName, StageName};
use tokio::time::{Instant, sleep};

use super::history::{History, Life};
use super::modelled_pod::Pod;
use super::modelled_test::{Proposal, Test};
use crate::{Backend, Messages, Publishing, Snapshot};

/// The agents act this often.
pub const STEP: Duration = Duration::from_millis(100);
/// A Job replaces no pod sooner.
const BACKOFF_OF_JOB: Duration = Duration::from_secs(10);

#[derive(Clone)]
pub struct Cluster {
    pub pods: Vec<Pod>,
    pub tests: Vec<Test>,
    history: History,
    entries: Entries,
    next_step_at: Duration,
}

impl Cluster {
    pub fn have_scripts_ended(&self) -> bool {
        self.history.script.is_none() || self.pods.iter().all(Pod::has_ended)
    }

    fn advance_to(&mut self, now: Duration) {
        while self.next_step_at <= now {
            let at = self.next_step_at;
            let can_reach_store = !self.history.store_is_away.contains(&at);
            if can_reach_store {
                let is_abort_due = self
                    .history
                    .aborted_at
                    .is_some_and(|aborted_at| aborted_at <= at);
                if is_abort_due && !self.tests[0].published.is_run_complete() {
                    self.store(RunMessage::Abort("by a user".to_owned()).entry(), at);
                }
                for test in &mut self.tests {
                    test.delivered.clone_from(&test.published);
                }
                self.replace_pods(at);
            }
            for pod in &mut self.pods {
                pod.step(at, &mut self.tests, can_reach_store);
            }
            self.next_step_at += STEP;
        }
    }

    /// Each index gets one replacement, as soon as its pod fails or is being removed.
    fn replace_pods(&mut self, now: Duration) {
        for index in 0..self.history.agents.len() {
            let pod = &mut self.pods[index];
            if self.history.replaces_pods
                && !pod.is_replaced
                && (pod.is_removed || pod.has_failed_by_itself())
            {
                pod.is_replaced = true;
                let life = Life { ready_at: now + BACKOFF_OF_JOB, fault: None, ..pod.life };
                let name = format!("runner-{index}-again");
                let mut replacement = Pod::new(name, index, life, self.history.script);
                replacement.starts_at = life.ready_at;
                self.pods.push(replacement);
            }
        }
    }

    /// Whether the last step could reach the store.
    fn is_current(&self) -> bool {
        !self
            .history
            .store_is_away
            .contains(&(self.next_step_at - STEP))
    }

    /// The first message with each key stays.
    fn store(&mut self, (key, value): (&str, &str), now: Duration) {
        if self.entries.contains_key(key) {
            return;
        }
        self.entries.insert(key.to_owned(), value.to_owned());
        for test in &mut self.tests {
            test.published = Published::from_entries(&self.entries, &test.stage).unwrap();
            if test.published.plan.is_some() {
                test.plan_stored_at.get_or_insert(now);
            }
            if test.published.tear_down {
                test.teardown_stored_at.get_or_insert(now);
            }
        }
    }
}

/// A scheduler's access to the cluster.
#[derive(Clone)]
pub struct Connection {
    pub began: Instant,
    latency: Duration,
    cluster: Arc<Mutex<Cluster>>,
    /// The pods, and the runners of each test, at the last poll that reached the store.
    pods: Vec<Pod>,
    runners: Vec<Vec<RunnerState>>,
}

impl Connection {
    pub fn to_new_cluster(history: &History) -> Self {
        let mut pods = Vec::new();
        for (index, life) in history.agents.iter().enumerate() {
            pods.push(Pod::new(format!("runner-{index}"), index, *life, history.script));
        }
        let numbers = 1..=history.script.map_or(1, |script| script.tests);
        let cluster = Cluster {
            pods,
            tests: numbers
                .map(|number| Test {
                    stage: history.stage().name.for_test(number),
                    ..Test::default()
                })
                .collect(),
            history: history.clone(),
            entries: Entries::new(),
            next_step_at: Duration::ZERO,
        };
        Self {
            began: Instant::now(),
            latency: history.latency,
            cluster: Arc::new(Mutex::new(cluster)),
            pods: Vec::new(),
            runners: Vec::new(),
        }
    }

    /// The cluster as it is now.
    pub fn cluster(&self) -> MutexGuard<'_, Cluster> {
        let mut cluster = self.cluster.lock().unwrap();
        cluster.advance_to(self.began.elapsed());
        cluster
    }

    /// Waits for as long as a message takes to the store, or back.
    async fn travel(&self) {
        sleep(self.latency).await;
        self.wait_for_store().await;
    }

    fn after_k6(&self, outcome: &StageOutcome) -> Vec<(RunnerName, AfterK6)> {
        let mut all = Vec::new();
        for (runner, pod) in outcome.runners.iter().zip(&self.pods) {
            let after = pod
                .after_k6(runner)
                .filter(|_| outcome.has_taken_part(runner));
            all.extend(after.map(|after| (runner.name.clone(), after)));
        }
        all
    }

    pub async fn wait_for_store(&self) {
        while !self.cluster().is_current() {
            sleep(STEP).await;
        }
    }
}

impl Backend for Connection {
    const IS_ONE_MACHINE: bool = false;

    fn test_name(&self) -> String {
        "a".to_owned()
    }

    fn is_single_job(&self) -> bool {
        true
    }

    fn may_replace(&self, _runner: &RunnerName) -> bool {
        self.cluster().history.replaces_pods
    }

    fn awaited_containers(
        &self,
        outcome: &StageOutcome,
        _waited: Duration,
    ) -> Vec<(RunnerName, String)> {
        self.after_k6(outcome)
            .into_iter()
            .filter_map(AfterK6::running)
            .collect()
    }

    async fn ends_of_commands(
        &mut self,
        outcome: &StageOutcome,
        _is_cancelled: bool,
    ) -> Vec<(RunnerName, AfterK6)> {
        self.after_k6(outcome)
    }

    async fn poll(&mut self, stage: &StageName) -> Result<Snapshot, Error> {
        let position = stage.test_number() - 1;
        let cluster = self.cluster();
        let is_current = cluster.is_current();
        let published = cluster.tests[position].delivered.clone();
        let pods = cluster.pods.clone();
        let runners_of = |test: usize| {
            pods.iter()
                .map(|pod| pod.as_runner(&cluster.tests[test..]))
                .collect()
        };
        let runners = (0..cluster.tests.len()).map(runners_of).collect();
        drop(cluster);
        if is_current {
            self.pods = pods;
            self.runners = runners;
        }
        Ok(Snapshot {
            runners: self.runners[position].clone(),
            published,
            is_current,
            is_queued: false,
        })
    }

    fn messages_of(&self, _runner: &RunnerName) -> (&Messages, RunnerName) {
        panic!("no modelled agent has data to read")
    }

    fn publish(&self, stage: &StageName, message: Message) -> Publishing<Published> {
        let position = stage.test_number() - 1;
        let (key, value) = message.entry(stage).unwrap();
        if let Message::StartPlan(plan) = &message {
            let mut cluster = self.cluster();
            let test = &mut cluster.tests[position];
            assert!(test.delivered.max_wait.is_some(), "a plan comes before any message was read");
            let agents = test.agents.clone();
            let proposal = Proposal { plan: plan.clone(), at: self.began.elapsed(), agents };
            test.proposals.push(proposal);
        }
        let connection = self.clone();
        Box::pin(async move {
            connection.travel().await;
            let now = connection.began.elapsed();
            connection.cluster().store((&key, &value), now);
            let published = connection.cluster().tests[position].published.clone();
            connection.travel().await;
            Ok(published)
        })
    }

    fn publish_to_run(&self, message: RunMessage) -> Publishing<()> {
        let connection = self.clone();
        Box::pin(async move {
            connection.travel().await;
            connection
                .cluster()
                .store(message.entry(), connection.began.elapsed());
            Ok(())
        })
    }
}
