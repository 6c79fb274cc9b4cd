//! A store and its agents, as a [`Backend`].

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use model::{Error, Runner};
use protocol::{Message, Plan, Published, RunMessage, RunnerName, StageName};
use tokio::time::{Instant, sleep};

use super::history::History;
use super::modelled_agent::Agent;
use crate::{Backend, Messages, Publishing, Snapshot};

/// The agents act this often.
pub const STEP: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub struct Cluster {
    pub agents: Vec<Agent>,
    pub published: Published,
    /// Each plan that a scheduler has sent, even if it never arrived.
    pub proposals: Vec<Proposal>,
    pub plan_stored_at: Option<Duration>,
    pub teardown_stored_at: Option<Duration>,
    /// What the agents and the schedulers have read. It does not change while the store is away.
    delivered: Published,
    is_away: Range<Duration>,
    aborted_at: Option<Duration>,
    next_step_at: Duration,
}

#[derive(Clone)]
pub struct Proposal {
    pub plan: Plan,
    pub at: Duration,
    /// The agents at that time.
    pub agents: Vec<Agent>,
}

impl Cluster {
    fn advance_to(&mut self, now: Duration) {
        while self.next_step_at <= now {
            let at = self.next_step_at;
            let can_reach_store = !self.is_away.contains(&at);
            if can_reach_store {
                if self.aborted_at.is_some_and(|aborted_at| aborted_at <= at) {
                    self.abort("by a user".to_owned());
                }
                self.delivered.clone_from(&self.published);
            }
            for agent in &mut self.agents {
                agent.step(at, &self.delivered, can_reach_store);
            }
            self.next_step_at += STEP;
        }
    }

    /// Whether the last step could reach the store.
    fn is_current(&self) -> bool {
        !self.is_away.contains(&(self.next_step_at - STEP))
    }

    fn abort(&mut self, reason: String) {
        self.published.abort.get_or_insert(reason);
    }

    /// The first message of each kind stays.
    fn store(&mut self, message: Message, now: Duration) {
        let published = &mut self.published;
        match message {
            Message::Plan(plan) => {
                published.plan.get_or_insert(plan);
                self.plan_stored_at.get_or_insert(now);
            }
            Message::TearDown => {
                published.tear_down = true;
                self.teardown_stored_at.get_or_insert(now);
            }
            Message::MaxWait(wait) => published.max_wait = published.max_wait.or(Some(wait)),
            Message::SetupFollows => published.setup_follows = true,
            Message::SetUpNow => published.set_up_now = true,
            Message::Stop(stop) => {
                published.stop.get_or_insert(stop);
            }
            Message::Over => published.is_over = true,
            Message::WrongClock { number, clock } => {
                if number == published.wrong_clocks.len() {
                    published.wrong_clocks.push(clock);
                }
            }
            other => panic!("no modelled agent asks for {other:?}"),
        }
    }
}

/// A scheduler's access to the cluster.
#[derive(Clone)]
pub struct Connection {
    pub began: Instant,
    latency: Duration,
    cluster: Arc<Mutex<Cluster>>,
    /// The runners at the last poll that reached the store.
    runners: Vec<Runner>,
}

impl Connection {
    pub fn to_new_cluster(history: &History) -> Self {
        let mut agents = Vec::new();
        for (number, life) in history.agents.iter().enumerate() {
            agents.push(Agent::new(RunnerName::new(format!("runner-{number}")), *life));
        }
        let cluster = Cluster {
            agents,
            published: Published::default(),
            proposals: Vec::new(),
            plan_stored_at: None,
            teardown_stored_at: None,
            delivered: Published::default(),
            is_away: history.store_is_away.clone(),
            aborted_at: history.aborted_at,
            next_step_at: Duration::ZERO,
        };
        Self {
            began: Instant::now(),
            latency: history.latency,
            cluster: Arc::new(Mutex::new(cluster)),
            runners: Vec::new(),
        }
    }

    /// The cluster as it is now.
    pub fn cluster(&self) -> MutexGuard<'_, Cluster> {
        let mut cluster = self.cluster.lock().expect("nothing has panicked");
        cluster.advance_to(self.began.elapsed());
        cluster
    }

    /// Waits for as long as a message takes to the store, or back.
    async fn travel(&self) {
        sleep(self.latency).await;
        self.wait_for_store().await;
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

    async fn poll(&mut self, _stage: &StageName) -> Result<Snapshot, Error> {
        let cluster = self.cluster();
        let is_current = cluster.is_current();
        let published = cluster.delivered.clone();
        let runners = Vec::from_iter(cluster.agents.iter().map(Agent::as_runner));
        drop(cluster);
        if is_current {
            self.runners = runners;
        }
        Ok(Snapshot { runners: self.runners.clone(), published, is_current, is_queued: false })
    }

    fn messages_of(&self, _runner: &RunnerName) -> (&Messages, RunnerName) {
        panic!("no modelled agent has data to read")
    }

    fn publish(&self, _stage: &StageName, message: Message) -> Publishing<Published> {
        if let Message::Plan(plan) = &message {
            let mut cluster = self.cluster();
            assert!(
                cluster.delivered.max_wait.is_some(),
                "a plan comes before any message was read"
            );
            let agents = cluster.agents.clone();
            let proposal = Proposal { plan: plan.clone(), at: self.began.elapsed(), agents };
            cluster.proposals.push(proposal);
        }
        let connection = self.clone();
        Box::pin(async move {
            connection.travel().await;
            let now = connection.began.elapsed();
            connection.cluster().store(message, now);
            let published = connection.cluster().published.clone();
            connection.travel().await;
            Ok(published)
        })
    }

    fn publish_to_run(&self, message: RunMessage) -> Publishing<()> {
        let connection = self.clone();
        Box::pin(async move {
            connection.travel().await;
            if let RunMessage::Abort(reason) = message {
                connection.cluster().abort(reason);
            }
            Ok(())
        })
    }
}
