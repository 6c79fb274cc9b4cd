//! Counts what became of each scenario's iterations, and finds out from the samples' own times when it ended.

use load::{PlannedScenario, ScenarioLoad};
use protocol::error_message::shortened;
use protocol::measurements::{ALL_SCENARIOS, EARLY_END_SECONDS, Scenario, Scenarios};

use super::connection_tags::{ConnectionTags, TagsOfIterations};
use super::scenario_event::ScenarioEvent;
use super::selection::Tags;
use super::stuck_iterations::Progress;
use crate::steady_time::{Nanoseconds, SteadyTime};

/// How many characters of a script's own tag `scenario` are kept.
const MAX_NAME_LEN: usize = 100;

/// What the samples show about the parts of a test.
#[derive(Debug, Default)]
pub struct ScenarioCounts {
    /// The script's scenarios.
    named: Vec<(PlannedScenario, Counts)>,
    /// The samples whose tag `scenario` is missing, or names none of them.
    unnamed: Counts,
    setup_ended_at: SteadyTime,
    teardown_ended_at: SteadyTime,
    /// The highest value of the metric `vus_max`.
    initialized_vus: f64,
}

#[derive(Debug, Default)]
struct Counts {
    dropped: u64,
    requests: u64,
    progress: Progress,
    tags: TagsOfIterations,
    /// See [`ScenarioLoad::least_seconds_with_interruptions`].
    least_seconds: Option<f64>,
    last_sample_at: SteadyTime,
}

/// The part of the test that a sample comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SampleSource {
    Setup,
    /// A position among the scenarios that have a name.
    Scenario(usize),
    UnnamedScenario,
    Teardown,
    /// Only the tag `group` tells these two apart.
    SetupOrTeardown,
}

/// When a runner's test ran.
#[derive(Debug, Clone, Copy)]
pub struct TestTime {
    /// When k6 was resumed.
    pub resumed_at: SteadyTime,
    /// How many seconds later the agent saw that it was over. The test ended no later than that, but a busy k6 takes
    /// seconds to write its last samples.
    pub seen_over_after: f64,
}

impl TestTime {
    /// How many seconds after the start a sample was measured.
    pub fn seconds_until(self, time: SteadyTime) -> f64 {
        let seconds = time.seconds_since(self.resumed_at);
        seconds.clamp(0.0, self.seen_over_after)
    }
}

impl ScenarioCounts {
    pub fn new(planned: Vec<PlannedScenario>) -> Self {
        let loads: Vec<_> = planned.iter().map(|plan| &plan.load).collect();
        let unnamed = Counts::new(&loads);
        let named: Vec<_> = planned
            .into_iter()
            .map(|plan| {
                let counts = Counts::new(&[&plan.load]);
                (plan, counts)
            })
            .collect();
        Self { named, unnamed, ..Self::default() }
    }

    pub fn part_of(&self, tags: &impl Tags) -> SampleSource {
        let name = tags.get("scenario");
        let mut plans = self.named.iter().map(|(plan, _)| plan);
        let named_position = plans.position(|plan| plan.load.name == name);
        // A scenario may have a group `setup` of its own, so its name decides, unless all samples have that.
        if let Some(position) = named_position
            && !self.named[position].0.load.is_named_by_test_tag
        {
            return SampleSource::Scenario(position);
        }
        match (tags.get("group").split("::").nth(1), named_position) {
            (Some("setup"), _) => SampleSource::Setup,
            (Some("teardown"), _) => SampleSource::Teardown,
            (_, Some(position)) => SampleSource::Scenario(position),
            _ if name.is_empty() && tags.is_enabled("scenario") => SampleSource::SetupOrTeardown,
            // The script's own tag has replaced the name of its only scenario.
            _ if self.named.len() == 1 && !name.is_empty() => SampleSource::Scenario(0),
            _ => SampleSource::UnnamedScenario,
        }
    }

    /// The name of a sample's scenario, or else its own tag `scenario`. None in setup() and teardown().
    pub fn name_of(&self, part: SampleSource, tags: &impl Tags) -> Option<String> {
        match part {
            SampleSource::Scenario(position) => Some(self.name_at(position).to_owned()),
            // Two colons would end the name in the key of a group.
            SampleSource::UnnamedScenario => {
                Some(shortened(&tags.get("scenario").replace(':', " "), MAX_NAME_LEN))
            }
            SampleSource::Setup | SampleSource::Teardown | SampleSource::SetupOrTeardown => None,
        }
    }

    pub fn add(&mut self, part: SampleSource, event: ScenarioEvent, time: SteadyTime) {
        match part {
            SampleSource::Setup => self.setup_ended_at = self.setup_ended_at.max(time),
            SampleSource::Scenario(position) => self.named[position].1.add(event, time),
            SampleSource::UnnamedScenario => self.unnamed.add(event, time),
            SampleSource::Teardown => self.teardown_ended_at = self.teardown_ended_at.max(time),
            SampleSource::SetupOrTeardown => {
                let part = if self.has_load_begun() {
                    SampleSource::Teardown
                } else {
                    SampleSource::Setup
                };
                self.add(part, event, time);
            }
        }
    }

    fn has_load_begun(&self) -> bool {
        let mut all = self
            .named
            .iter()
            .map(|(_, counts)| counts)
            .chain([&self.unnamed]);
        all.any(|counts| counts.last_sample_at > SteadyTime::EPOCH)
    }

    /// Records a pair of `data_sent` and `data_received`. k6 has no metric for interrupted iterations, but it writes
    /// these two at the end of every iteration.
    pub fn add_transfer(&mut self, part: SampleSource, tags: &ConnectionTags, time: SteadyTime) {
        if self
            .counts_of(part)
            .is_none_or(|counts| counts.tags.include(tags))
        {
            self.add(part, ScenarioEvent::Ended, time);
        }
    }

    /// Records the tags of a completed iteration, because a script can also set them while it runs.
    pub fn learn_tags(&mut self, part: SampleSource, tags: &ConnectionTags, time: SteadyTime) {
        if let Some(counts) = self.counts_of(part)
            && !counts.tags.include(tags)
        {
            counts.tags.add(tags.clone());
            // Its end has just been mistaken for an extension's data.
            counts.add(ScenarioEvent::Ended, time);
        }
    }

    fn counts_of(&mut self, part: SampleSource) -> Option<&mut Counts> {
        match part {
            SampleSource::Scenario(position) => Some(&mut self.named[position].1),
            SampleSource::UnnamedScenario => Some(&mut self.unnamed),
            SampleSource::Setup | SampleSource::Teardown | SampleSource::SetupOrTeardown => None,
        }
    }

    /// Records a sample of the metric `vus_max`.
    pub fn set_initialized_vus(&mut self, vus: f64) {
        self.initialized_vus = self.initialized_vus.max(vus);
    }

    /// What each scenario planned and did. If the samples do not tell the scenarios apart, they become one.
    ///
    /// `has_tag`: whether the option `systemTags` includes a tag.
    pub fn scenarios(&self, time: TestTime, has_tag: impl Fn(&str) -> bool) -> Scenarios {
        // If k6 runs setup() itself, the scenarios start after it.
        let setup_seconds = time.seconds_until(self.setup_ended_at);
        let mut scenarios = Scenarios::new();
        for (plan, counts) in &self.named {
            let mut scenario = plan.scenario;
            scenario.start += setup_seconds;
            counts.add_to(&mut scenario, time, Some(plan));
            plan.count_new_vus(&mut scenario, self.initialized_vus);
            scenarios.insert(plan.load.name.clone(), scenario);
        }
        let are_told_apart = has_tag("scenario") && self.unnamed.progress.completed() == 0;
        if are_told_apart && !scenarios.is_empty() {
            return scenarios;
        }

        let mut parts = scenarios.into_values();
        let mut all = parts.next().unwrap_or_default();
        parts.for_each(|scenario| all.add(&scenario));
        let only_plan = match &self.named[..] {
            [(plan, _)] => Some(plan),
            _ => None,
        };
        // Without either tag, setup() and teardown() would count as arrivals.
        let knows_load = has_tag("group") || has_tag("scenario");
        self.unnamed
            .add_to(&mut all, time, only_plan.filter(|_| knows_load));
        if let Some(plan) = only_plan {
            plan.count_new_vus(&mut all, self.initialized_vus);
        }
        if !knows_load {
            // setup() and teardown() then look like interrupted iterations.
            all.interrupted = all.interrupted.saturating_sub(2);
            all.stuck = all.stuck_iterations();
        }
        Scenarios::from([(ALL_SCENARIOS.to_owned(), all)])
    }

    /// `position`: that of a [`SampleSource::Scenario`].
    pub fn name_at(&self, position: usize) -> &str {
        &self.named[position].0.load.name
    }

    pub fn plan_of(&self, name: &str) -> Option<&PlannedScenario> {
        self.named
            .iter()
            .map(|(plan, _)| plan)
            .find(|plan| plan.load.name == name)
    }

    pub fn has_interrupted_iterations(&self) -> bool {
        self.named
            .iter()
            .any(|(_, counts)| counts.progress.interrupted() > 0)
    }

    /// How many seconds after the start teardown() ended. 0 if there was none.
    pub fn end_of_teardown(&self, time: TestTime) -> f64 {
        self.teardown_ended_at
            .seconds_since(time.resumed_at)
            .max(0.0)
    }
}

impl Counts {
    /// For the samples of any of these scenarios.
    fn new(loads: &[&ScenarioLoad]) -> Self {
        let mut tags = TagsOfIterations::default();
        for load in loads {
            tags.add(ConnectionTags::from_tags(&load.tags));
        }
        // Several scenarios have no common grace time.
        let [load] = loads else {
            return Self { tags, ..Self::default() };
        };
        Self {
            progress: Progress::new(load.grace_seconds()),
            tags,
            least_seconds: load.least_seconds_with_interruptions(),
            ..Self::default()
        }
    }

    fn add(&mut self, event: ScenarioEvent, time: SteadyTime) {
        self.last_sample_at = self.last_sample_at.max(time);
        self.progress.add(event, time);
        match event {
            ScenarioEvent::IterationsDropped(count) => self.dropped += count,
            ScenarioEvent::Request => self.requests += 1,
            _ => {}
        }
    }

    /// `plan`: None if the samples may be of several scenarios.
    fn add_to(&self, scenario: &mut Scenario, time: TestTime, plan: Option<&PlannedScenario>) {
        scenario.start = scenario.start.min(time.seen_over_after);
        // A scenario lasts as long as planned even if its last iteration ends sooner, unless the test is stopped.
        let planned_end = scenario.planned_end().unwrap_or(scenario.start);
        let end_of_time = planned_end.min(time.seen_over_after);
        let last_sample = time.seconds_until(self.last_sample_at);
        scenario.end = scenario.end.max(end_of_time).max(last_sample);
        scenario.requests += self.requests;
        scenario.completed += self.progress.completed();
        scenario.dropped += self.dropped;
        let started_at = time.resumed_at.plus((1e9 * scenario.start) as Nanoseconds);
        let seconds_until_over = time.seen_over_after - scenario.start;
        let was_stopped = self
            .least_seconds
            .is_none_or(|least| seconds_until_over < least - EARLY_END_SECONDS);
        let mut stuck = scenario.stuck_iterations();
        let arrivals_within = |seconds| plan?.arrivals_within(seconds);
        if self
            .progress
            .has_hung(started_at, was_stopped, arrivals_within)
        {
            stuck += self.progress.interrupted();
        }
        scenario.interrupted += self.progress.interrupted();
        scenario.stuck = stuck;
        scenario.has_long_iterations = scenario.interrupted > 0 && stuck == 0;
    }
}
