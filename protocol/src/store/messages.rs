//! The scheduler's messages to the runners, and the map in which they are stored. A message is either for the whole
//! run, or for one test stage, such as a warm-up or the main test.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::de::Error;

use super::StoreError;
use crate::clean::first_clean_line;
use crate::format::{decode, decode_message, seal, unseal};
use crate::{
    ApiServerClock, FurtherTests, RENEW_INTERVAL, RunnerName, SharedSetup, StageName,
    StageSettings, StartPlan, Stop, WrongClock, is_plausible,
};

/// The keys of the messages for the whole run. All other keys begin with a stage's name.
const ABORT: &str = "abort";
const KILL: &str = "kill";
/// What comes before the runner's name in the key of a [`Message::MetricsOfScript`].
const METRICS_FOR: &str = "figures-for-";
const STORED_RUN: &str = "rules";
const METRICS_OF_ALL: &str = "figures";
/// In a cancelled run, runners wait only seconds for a scheduler that may have been killed.
const HEARTBEAT_IF_CANCELLED: Duration = Duration::from_secs(3);

/// All of a run's messages as they are stored: a ConfigMap's data, or the names and contents of files.
pub type Entries = BTreeMap<String, String>;

/// A message for one stage's runners. Each is published once, and never changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    /// How long the scheduler waits for enough runners before it publishes the start time. No runner gives up earlier.
    MaxWait(Duration),
    /// Only for later schedulers: the Jobs and options of the command that started this stage, as JSON.
    StoredRun(String),
    /// What the runners must know before they read the script. It comes before `MaxWait`, so a runner that finds only
    /// that knows that there are none.
    Settings(StageSettings),
    /// It comes before `Settings`, and applies to all tests of the stage's container.
    FurtherTests(FurtherTests),
    /// It comes before `Settings`, and only for a run in one cluster without `--at`.
    ApiServerClock(ApiServerClock),
    /// The scheduler has nothing more to say to the main test's containers: no verdict, and no further test.
    Closed,
    /// Only for later schedulers: a command has shown the main test's result, and has written its files.
    Delivered,
    /// Like [`RunMessage::Abort`], but for one test. The script around k6 decides whether another one follows.
    Abort(String),
    /// The start time.
    StartPlan(StartPlan),
    /// Runners must run setup() now, right before the start time, because enough of them are otherwise ready.
    SetUpNow,
    /// With `--setup once`: this runner runs setup() for all. `attempt` counts from 0. If the runner is lost, the
    /// scheduler chooses another one, and publishes it as the next attempt.
    SetUp { attempt: usize, runner: RunnerName },
    /// With `--setup once`: setup() has run, and this is where the other runners find its data.
    SetupData(SharedSetup),
    /// This runner must not start, and its times do not count as it reports them. `number` counts these messages from 0.
    WrongClock { number: usize, clock: WrongClock },
    /// Only for later schedulers: `--stop-if-missed` is the reason for the run's abort.
    Stop(Stop),
    /// The load of all runners is over, so teardown() can run.
    TearDown,
    /// All of the stage's runners have finished. A runner that becomes ready only now has no test to join.
    Over,
    /// The scheduler is still there, and waits for other runners before its `Verdict`. `number` counts from 0.
    Heartbeat { number: u32 },
    /// The exit code that `k6` returns.
    Verdict(u8),
    /// The metrics of all runners together, for the script's handleSummary(): JSON, packed into a text.
    MetricsOfAll(String),
    /// Replaces `MetricsOfAll` if the runners have different scripts: the metrics of all runners of one script, and the
    /// runner that passes them to that script's handleSummary().
    MetricsOfScript { runner: RunnerName, metrics: String },
}

/// A message for the runners of all stages.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RunMessage {
    /// Every runner stops k6 gracefully, for this reason.
    Abort(String),
    /// Every runner that is still stopping k6 kills it.
    Kill,
}

impl Message {
    /// The key and the value of the entry in which this message is stored.
    pub fn entry(&self, stage: &StageName) -> Result<(String, String), StoreError> {
        let key = |name: &str| format!("{stage}.{name}");
        let key_of_container = |name: &str| format!("{}.{name}", stage.for_container());
        Ok(match self {
            Self::FurtherTests(rule) => (key_of_container("further-tests"), seal(rule)?),
            Self::Closed => (key_of_container("closed"), String::new()),
            Self::Delivered => (key_of_container("delivered"), String::new()),
            Self::Abort(reason) => (key(ABORT), reason.clone()),
            Self::MaxWait(wait) => (key("max-wait"), seal(wait)?),
            Self::ApiServerClock(clock) => (key("api-server"), seal(clock)?),
            Self::StoredRun(json) => (key(STORED_RUN), json.clone()),
            Self::Settings(settings) => {
                let variables: BTreeMap<_, _> = settings.variables().into_iter().collect();
                (key("settings"), seal(&variables)?)
            }
            // Only the start plan's key has no suffix.
            Self::StartPlan(plan) => (stage.to_string(), serde_json::to_string(plan)?),
            Self::SetUpNow => (key("setup-now"), String::new()),
            Self::SetUp { attempt, runner } => {
                (key(&format!("setup-{attempt}")), runner.to_string())
            }
            Self::SetupData(data) => (key("setup-data"), serde_json::to_string(data)?),
            Self::WrongClock { number, clock } => {
                (key(&format!("wrong-clock-{number}")), serde_json::to_string(clock)?)
            }
            Self::Stop(stop) => (key("stop"), serde_json::to_string(stop)?),
            Self::TearDown => (key("teardown"), String::new()),
            Self::Over => (key("over"), String::new()),
            Self::Heartbeat { number } => (key(&format!("heartbeat-{number}")), String::new()),
            Self::Verdict(code) => (key("verdict"), code.to_string()),
            Self::MetricsOfAll(packed) => (key(METRICS_OF_ALL), packed.clone()),
            Self::MetricsOfScript { runner, metrics } => {
                (key(&format!("{METRICS_FOR}{runner}")), metrics.clone())
            }
        })
    }
}

/// Makes room for the message with this key. Metrics are large, and those of an earlier test have been used by now.
pub(super) fn remove_outdated(entries: &mut Entries, new_key: &str) {
    let has_metrics = |key: &str| {
        key.rsplit_once('.')
            .is_some_and(|(_stage, name)| name == METRICS_OF_ALL)
    };
    if has_metrics(new_key) {
        entries.retain(|key, _value| !has_metrics(key));
    }
}

impl RunMessage {
    /// The key and the value of the entry in which this message is stored.
    pub fn entry(&self) -> (&str, &str) {
        match self {
            Self::Abort(reason) => (ABORT, reason),
            Self::Kill => (KILL, ""),
        }
    }
}

/// All messages that one stage's runners can read. [`Message`] and [`RunMessage`] explain what each of them means.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Published {
    pub plan: Option<StartPlan>,
    pub max_wait: Option<Duration>,
    pub stored_run: Option<String>,
    pub settings: Option<StageSettings>,
    pub api_server_clock: Option<ApiServerClock>,
    pub set_up_now: bool,
    /// The runners chosen to run setup() for all. Only the last one still counts, because the others were lost.
    pub chosen_for_setup: Vec<RunnerName>,
    pub setup_data: Option<SharedSetup>,
    pub wrong_clocks: Vec<WrongClock>,
    pub stop: Option<Stop>,
    pub tear_down: bool,
    pub is_over: bool,
    pub heartbeats: u32,
    pub verdict: Option<u8>,
    pub metrics_of_all: Option<String>,
    /// If runners have different scripts: the metrics for each runner that calls a handleSummary().
    pub metrics_by_runner: BTreeMap<RunnerName, String>,
    pub further_tests: Option<FurtherTests>,
    pub is_closed: bool,
    pub is_delivered: bool,
    /// Why this test, or the whole run, was aborted.
    pub abort: Option<String>,
    pub is_run_aborted: bool,
    pub kill: bool,
}

impl Published {
    /// Reads the messages for this stage and those for the whole run. Ignores the entries of other stages.
    pub fn from_entries(entries: &Entries, stage: &StageName) -> Result<Self, StoreError> {
        let stage_entry = |name: &str| entries.get(&format!("{stage}.{name}"));
        let container_entry =
            |name: &str| entries.get(&format!("{}.{name}", stage.for_container()));
        let mut published = Self {
            stored_run: Self::stored_run_in(entries, stage),
            set_up_now: stage_entry("setup-now").is_some(),
            tear_down: stage_entry("teardown").is_some(),
            is_over: stage_entry("over").is_some(),
            verdict: stage_entry("verdict").and_then(|code| code.parse().ok()),
            metrics_of_all: stage_entry(METRICS_OF_ALL).cloned(),
            abort: stage_entry(ABORT).or(entries.get(ABORT)).cloned(),
            is_run_aborted: entries.contains_key(ABORT),
            is_closed: container_entry("closed").is_some(),
            is_delivered: container_entry("delivered").is_some(),
            kill: entries.contains_key(KILL),
            ..Self::default()
        };
        // The start plan's key is the stage's name, without a suffix.
        let key_of_plan: &str = stage;
        if let Some(json) = entries.get(key_of_plan) {
            let plan: StartPlan = decode_message(json)?;
            // Ignore a start plan with a damaged start time. The runners then wait until they give up, as they do if no
            // start plan arrives.
            if is_plausible(plan.start_at) {
                published.plan = Some(plan);
            }
        }
        if let Some(json) = container_entry("further-tests") {
            published.further_tests = Some(unseal(json)?);
        }
        if let Some(json) = stage_entry("max-wait") {
            published.max_wait = Some(unseal(json)?);
        }
        if let Some(json) = stage_entry("api-server") {
            published.api_server_clock = Some(unseal(json)?);
        }
        if let Some(json) = stage_entry("settings") {
            let variables: Entries = unseal(json)?;
            let settings =
                StageSettings::from_variables(|name| variables.get(name).map(String::as_str));
            published.settings = Some(settings.map_err(serde_json::Error::custom)?);
        }
        if let Some(json) = stage_entry("setup-data") {
            published.setup_data = Some(decode(json)?);
        }
        if let Some(json) = stage_entry("stop") {
            let stop: Stop = decode(json)?;
            published.stop = Some(Stop { threshold: first_clean_line(&stop.threshold), ..stop });
        }
        let metrics_key_prefix = format!("{stage}.{METRICS_FOR}");
        for (key, metrics) in entries {
            if let Some(runner_name) = key.strip_prefix(&metrics_key_prefix) {
                let runner = RunnerName::new(runner_name);
                published.metrics_by_runner.insert(runner, metrics.clone());
            }
        }
        // The attempts to run setup() are numbered without gaps, so the first missing number ends the list.
        for attempt in 0.. {
            let Some(runner) = stage_entry(&format!("setup-{attempt}")) else {
                break;
            };
            published.chosen_for_setup.push(RunnerName::new(runner));
        }
        while let Some(json) = stage_entry(&format!("wrong-clock-{}", published.wrong_clocks.len()))
        {
            published.wrong_clocks.push(decode(json)?);
        }
        while stage_entry(&format!("heartbeat-{}", published.heartbeats)).is_some() {
            published.heartbeats += 1;
        }
        Ok(published)
    }

    /// Reads only the [`Message::StoredRun`], so that a run of any format can be aborted in all of its Jobs.
    pub fn stored_run_in(entries: &Entries, stage: &StageName) -> Option<String> {
        entries.get(&format!("{stage}.{STORED_RUN}")).cloned()
    }

    /// The time from the last heartbeat to the next. It grows, because each one stays in the store: a day has 130.
    pub fn heartbeat_interval(&self) -> Duration {
        if self.is_cancelled() {
            HEARTBEAT_IF_CANCELLED
        } else {
            RENEW_INTERVAL * (self.heartbeats + 1)
        }
    }

    /// Whether the whole run was aborted, and not by `--stop-if-missed`.
    pub fn is_cancelled(&self) -> bool {
        self.is_run_aborted && self.stop.is_none()
    }

    /// Whether a runner that comes now has no load to join.
    pub fn is_load_over(&self) -> bool {
        self.is_over || self.tear_down || self.verdict.is_some()
    }

    /// For the main test's messages: whether nothing is left that an abort could stop.
    pub fn is_run_complete(&self) -> bool {
        if self.further_tests.is_some() {
            self.is_closed
        } else {
            self.is_over
        }
    }

    pub fn wrong_clock_of(&self, runner: &RunnerName) -> Option<&WrongClock> {
        let mut clocks = self.wrong_clocks.iter();
        clocks.find(|clock| clock.runner == *runner)
    }
}
