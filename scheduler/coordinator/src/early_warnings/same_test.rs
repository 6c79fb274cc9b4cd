//! Makes sure that all containers are about to start the same test.

use std::collections::BTreeSet;

use model::{Error, GroupedRunners, Outcome, Runner};
use protocol::Refusal;

pub fn check(outcome: &Outcome) -> Result<(), Error> {
    let runners = &outcome.runners;
    // Chance has decided in each pod which of the two is this test.
    if runners
        .iter()
        .any(|runner| runner.refusal() == Some(Refusal::AtSameTime))
    {
        return Err(Error::TestsAtSameTime);
    }
    let files = BTreeSet::from_iter(runners.iter().filter_map(Runner::script_file));
    // In a single test, a pod may choose its script by its index.
    if files.len() <= 1 || !outcome.stage.is_further_test() {
        return Ok(());
    }
    let mut by_file = GroupedRunners::default();
    for runner in runners {
        if let Some(file) = runner.script_file() {
            by_file.add_by_name(&runner.name, None, file.to_owned());
        }
    }
    Err(Error::DifferentScripts(by_file.lines().join("; ")))
}
