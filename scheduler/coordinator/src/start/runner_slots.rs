//! Accepts no more runners than the user asked for when the test runs on one machine. There, runners report by writing
//! files to a shared directory, and a forged file could pose as an extra runner.

use model::{RunnerState, Status};
use protocol::RunnerName;

/// There is one slot for each wanted runner. A runner takes one when it starts its test, and frees it if it is lost.
#[derive(Debug, Default)]
pub struct RunnerSlots {
    taken_by: Vec<RunnerName>,
}

impl RunnerSlots {
    /// Gives slots to runners that have started, and rejects those for which no slot is left.
    pub fn assign(&mut self, runners: &mut [RunnerState], wanted: usize) {
        for runner in runners {
            if runner.status.is_lost() {
                self.taken_by.retain(|name| *name != runner.name);
                continue;
            }
            let has_slot = self.taken_by.contains(&runner.name);
            let needs_slot = runner.reported_start().is_some() && !has_slot;
            if !needs_slot {
                continue;
            }
            if self.taken_by.len() < wanted {
                self.taken_by.push(runner.name.clone());
            } else {
                // Discard the runner's report, so that its metrics do not count.
                let no_report = None;
                *runner = RunnerState::new(&runner.name, no_report, Status::Unexpected);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::fixtures;
    use protocol::exit;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_runners_count_and_a_lost_one_is_replaced() {
        let finished = |name| fixtures::finished(name, 0, json!({}));
        let lost = |name| fixtures::finished(name, exit::SIGKILLED, json!({}));
        let mut slots = RunnerSlots::default();
        for (mut runners, expected) in [
            (vec![finished("m")], vec![]),
            (vec![finished("a"), finished("m"), finished("z")], vec!["z"]),
            (vec![lost("a"), finished("m"), finished("z")], vec![]),
            (vec![lost("a"), finished("b"), finished("m"), finished("z")], vec!["b"]),
        ] {
            slots.assign(&mut runners, 2);
            let mut unexpected = Vec::new();
            for runner in &runners {
                if runner.status == Status::Unexpected {
                    unexpected.push(runner.name.to_string());
                }
            }
            assert_eq!(unexpected, expected);
        }
    }
}
