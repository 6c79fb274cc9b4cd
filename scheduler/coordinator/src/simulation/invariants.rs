//! What must be true of every history. Each rule goes by what the agents really did.

use std::time::Duration;

use protocol::{LatePolicy, Phase};

use super::Simulation;
use super::history::History;
use super::modelled_agent::{ModelledAgent, SETUP_TIMEOUT, true_time};
use super::modelled_cluster::STEP;
use super::modelled_test::{Proposal, Test};
use crate::CONTAINER_EXIT_TIMEOUT;

/// The manual promises that `k6` waits for the verdict while there is no scheduler for this long.
pub const MAX_TAKE_OVER_DELAY: Duration = Duration::from_mins(1);

/// Returns the first rule that is broken.
pub fn check(history: &History, simulation: &Simulation) -> Result<(), &'static str> {
    let tests = &simulation.cluster.tests;
    for test in tests {
        check_start(history, test)?;
    }
    for ending in &simulation.endings {
        for (judged, test) in ending.tests.iter().zip(tests) {
            require(
                judged.plan.is_none() || judged.plan == test.published.plan,
                "there are two start times",
            )?;
            require(
                judged.verdict.has_failed() || is_complete(history, test, ending.at),
                "a lost runner passed",
            )?;
            require(
                judged.verdict.has_failed()
                    || judged.warns_of_extra_load
                    || !has_extra_load(history, test),
                "extra load passed without a warning",
            )?;
        }
        let has_passed_all = ending.exit_code == 0 && ending.tests.len() == tests.len();
        require(has_passed_all || !is_harmless(history), "a healthy test failed")?;
    }
    Ok(())
}

fn check_start(history: &History, test: &Test) -> Result<(), &'static str> {
    for proposal in &test.proposals {
        require(has_quorum(history, proposal), "a plan has no quorum")?;
        // A further test does not wait for pods that have ended.
        require(
            test.stage.is_further_test() || has_waited_for_others(history, proposal),
            "the others were not waited for",
        )?;
    }
    require(is_start_ahead(history, test), "the plan arrived too late for its start time")?;
    require(is_late_load_wanted(history, test), "a late runner made load")?;
    require(is_teardown_last(test), "teardown() ran during the load")
}

pub fn require(is_true: bool, otherwise: &'static str) -> Result<(), &'static str> {
    if is_true { Ok(()) } else { Err(otherwise) }
}

fn has_quorum(history: &History, proposal: &Proposal) -> bool {
    let minimum = history.stage_options().min_runners;
    let may_start = |agent: &&ModelledAgent| {
        agent.was_ready && !proposal.plan.wrong_clocks.contains(&agent.name)
    };
    let ready = proposal.agents.iter().filter(may_start).count();
    let enough = minimum.unwrap_or(history.wanted)..=ready;
    enough.contains(&proposal.plan.runners)
}

fn has_waited_for_others(history: &History, proposal: &Proposal) -> bool {
    let options = history.stage_options();
    let mut ready_times: Vec<_> = history.agents.iter().map(|life| life.ready_at).collect();
    ready_times.sort();
    let minimum_ready_at = ready_times[options.min_runners.unwrap_or(history.wanted) - 1];
    let wait_ends_at = options
        .max_wait
        .min(minimum_ready_at + options.wait_for_others);
    proposal.plan.runners == history.wanted || proposal.at >= wait_ends_at
}

/// Half of the lead is left when the plan is stored, unless a wrong clock has set the time.
fn is_start_ahead(history: &History, test: &Test) -> bool {
    let (Some(plan), Some(stored_at)) = (&test.published.plan, test.plan_stored_at) else {
        return true;
    };
    let has_wrong_clock = history.agents.iter().any(|life| !life.has_right_clock());
    has_wrong_clock || plan.start_at >= true_time(stored_at + history.stage_options().lead / 2)
}

fn is_late_load_wanted(history: &History, test: &Test) -> bool {
    let mut agents = test.agents.iter();
    history.stage_options().late == Some(LatePolicy::Join)
        || !agents.any(|agent| agent.life.has_right_clock() && is_late(history, test, agent))
}

fn is_late(history: &History, test: &Test, agent: &ModelledAgent) -> bool {
    let (Some(plan), Some(began_at)) = (&test.published.plan, agent.load_began_at) else {
        return false;
    };
    true_time(began_at) > plan.start_at + history.stage_options().late_tolerance
}

/// A runner that joins late may begin while the message is on its way, so only those that were on time count.
fn is_teardown_last(test: &Test) -> bool {
    let (Some(plan), Some(stored_at)) = (&test.published.plan, test.teardown_stored_at) else {
        return true;
    };
    test.agents.iter().all(|agent| {
        let began_at = agent.load_began_at.map(true_time);
        let was_on_time = began_at.is_some_and(|at| at <= plan.start_at + STEP);
        let has_ended = agent.load_ended_at.is_some_and(|at| at <= stored_at);
        has_ended || agent.is_cut_off() || !was_on_time || !agent.life.has_right_clock()
    })
}

/// Whether all runners began together, made their whole load, and reported a result by this time.
pub fn is_complete(history: &History, test: &Test, by: Duration) -> bool {
    let mut beginnings = Vec::new();
    for agent in &test.agents {
        let last_report = agent.stored.as_ref();
        let has_result = last_report
            .is_some_and(|it| it.phase == Phase::Finished && it.numbers.result().is_some());
        let has_ended = agent.load_ended_at.is_some_and(|at| at <= by);
        if agent.has_made_whole_load && has_result && has_ended {
            beginnings.extend(agent.load_began_at);
        }
    }
    beginnings.sort();
    let tolerance = history.stage_options().late_tolerance;
    beginnings.len() >= history.wanted
        && beginnings[history.wanted - 1] - beginnings[0] <= tolerance
}

/// Whether more runners made load at once than the test should have.
fn has_extra_load(history: &History, test: &Test) -> bool {
    let count_at = |time: Duration| {
        let is_active = |agent: &&ModelledAgent| {
            agent.load_began_at.is_some_and(|at| at <= time)
                && agent.load_ended_at.is_none_or(|at| at > time)
        };
        test.agents.iter().filter(is_active).count()
    };
    let mut beginnings = test.agents.iter().filter_map(|agent| agent.load_began_at);
    beginnings.any(|time| count_at(time) > history.wanted)
}

/// Whether nothing happens but what must not fail a test, such as a second scheduler.
fn is_harmless(history: &History) -> bool {
    let are_agents_healthy = history.agents.iter().all(|life| {
        life.fault.is_none()
            && life.has_right_clock()
            && life.ready_at <= Duration::from_secs(2)
            && life.setup_takes <= SETUP_TIMEOUT
    });
    let options = history.stage_options();
    let is_script_healthy = history.script.is_none_or(|script| {
        script.failing_test.is_none()
            && options.tests.is_none_or(|wanted| wanted <= script.tests)
            && !script.fails_at_end
            && script.pause < options.max_wait.max(CONTAINER_EXIT_TIMEOUT)
    });
    let is_taken_over_in_time = history.schedulers.array_windows().all(|[first, next]| {
        first
            .killed_at
            .is_none_or(|killed_at| next.begins_at <= killed_at + MAX_TAKE_OVER_DELAY)
    });
    is_script_healthy
        && is_taken_over_in_time
        && are_agents_healthy
        && history.store_is_away.is_empty()
        && history.aborted_at.is_none()
}
