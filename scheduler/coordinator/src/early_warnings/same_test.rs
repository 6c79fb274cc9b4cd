//! Makes sure that all containers are about to start the same test.

use model::{Error, GroupedRunners, StageOutcome};
use protocol::Refusal;

pub fn check(outcome: &StageOutcome) -> Result<(), Error> {
    let runners = &outcome.runners;
    // Chance has decided in each pod which of the two is this test.
    if runners
        .iter()
        .any(|runner| runner.refusal() == Some(Refusal::AtSameTime))
    {
        return Err(Error::TestsAtSameTime);
    }
    match different_scripts(outcome) {
        Some(list) if outcome.stage.is_further_test() => Err(Error::DifferentScripts(list)),
        _ => Ok(()),
    }
}

/// The first test only gets a warning, because a Job with a single test may give each pod its own script.
pub fn warning(outcome: &StageOutcome) -> Option<String> {
    let list = different_scripts(outcome)?;
    Some(format!(
        "the pods run different scripts, which get one result together ({list})"
    ))
}

/// Each script with its runners, if those of one Job have several.
fn different_scripts(outcome: &StageOutcome) -> Option<String> {
    let runners = &outcome.runners;
    if !outcome.has_different_scripts() || !outcome.is_in_cluster || !outcome.scripts.is_empty() {
        return None;
    }
    let mut by_file = GroupedRunners::default();
    for runner in runners {
        if let Some(file) = runner.script_file() {
            by_file.add_by_name(&runner.name, None, file.to_owned());
        }
    }
    Some(by_file.lines().join("; "))
}
