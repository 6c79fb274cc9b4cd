//! What must be true of every history in which a script or a Job acts on what `k6` returns.

use std::collections::HashMap;
use std::time::Duration;

use protocol::LatePolicy;

use super::history::History;
use super::invariants::{is_complete, require};
use super::modelled_agent::ModelledAgent;
use super::modelled_pod::Pod;
use super::modelled_test::Test;
use super::{SchedulerEnd, Simulation};

const MAX_WAIT_AFTER_ABORT: Duration = Duration::from_secs(10);

/// Returns the first rule that is broken.
pub fn check(history: &History, simulation: &Simulation) -> Result<(), &'static str> {
    if history.is_warm_up {
        return Ok(());
    }
    let cluster = &simulation.cluster;
    require(cluster.have_scripts_ended(), "a script waits forever")?;
    for test in &cluster.tests {
        require(is_load_sent_once(history, test), "a load was repeated")?;
        for agent in &test.agents {
            let Some(returned) = agent.returned else { continue };
            if returned.code == 0 {
                require(!returned.knew_of_abort, "k6 returned 0 in an aborted test")?;
                require(has_passed(history, test), "k6 returned 0 in a failed test")?;
            }
            require(
                returned.silence_after_abort <= MAX_WAIT_AFTER_ABORT,
                "an abort did not end the wait",
            )?;
        }
    }
    for ending in &simulation.endings {
        require(
            keeps_its_word(history, simulation, ending),
            "the run failed after the scripts were told that it passed",
        )?;
        let has_seen_all = ending.tests.len() == history.script.map_or(1, |script| script.tests);
        // Nothing shows whether a script that was cut off had further tests.
        let are_all_removed = pods_with_load(simulation, ending)
            .iter()
            .all(|pod| pod.is_removed);
        require(
            ending.exit_code != 0 || has_seen_all || are_all_removed,
            "the run passed without one of its tests",
        )?;
        let has_missed_load = cluster.tests[ending.tests.len()..]
            .iter()
            .any(|test| test.published.plan.is_some());
        require(
            ending.exit_code != 0 || !has_missed_load,
            "the run passed without judging a test",
        )?;
    }
    Ok(())
}

/// A report that never arrives cannot fail a threshold. The test is then only complete if it had a runner to spare.
fn has_passed(history: &History, test: &Test) -> bool {
    !test
        .agents
        .iter()
        .any(ModelledAgent::has_reported_missed_threshold)
        && is_complete(history, test, Duration::MAX)
}

/// A replacement may start together with its predecessor, which is extra load. It must not start after it.
fn is_load_sent_once(history: &History, test: &Test) -> bool {
    let options = history.stage_options();
    let mut first_beginnings = HashMap::new();
    let is_with_first = |agent: &ModelledAgent| {
        agent.load_began_at.is_none_or(|began_at| {
            let first = *first_beginnings.entry(agent.index).or_insert(began_at);
            began_at.abs_diff(first) <= options.late_tolerance
        })
    };
    options.late == Some(LatePolicy::Join) || test.agents.iter().all(is_with_first)
}

/// Those of the last test that a scheduler has seen.
fn pods_with_load<'a>(simulation: &'a Simulation, ending: &SchedulerEnd) -> Vec<&'a Pod> {
    let cluster = &simulation.cluster;
    let agents = &cluster.tests[ending.tests.len() - 1].agents;
    let has_made_load = |pod: &&Pod| {
        agents
            .iter()
            .any(|agent| agent.name == pod.name && agent.load_began_at.is_some())
    };
    cluster.pods.iter().filter(has_made_load).collect()
}

fn keeps_its_word(history: &History, simulation: &Simulation, ending: &SchedulerEnd) -> bool {
    let tests = &ending.tests;
    let pods = pods_with_load(simulation, ending);
    // Nothing shows whether such a suite had further tests.
    let is_suite_cut_off =
        tests.len() > 1 && (history.aborted_at.is_some() || pods.iter().all(|pod| pod.is_removed));
    ending.exit_code == 0
        || !ending.were_told_passed
        || is_suite_cut_off
        || ending.has_given_up_on_container
        || history
            .stage_options()
            .tests
            .is_some_and(|wanted| tests.len() < wanted)
        || pods.iter().any(|pod| pod.has_failed_by_itself())
}
